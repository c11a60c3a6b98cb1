//! The command line with only the chosen features, which `make demo` builds.

use std::process::ExitCode;

fn main() -> ExitCode {
    grudge_core::cli::main(std::env::args_os()).into()
}
