//! `grudge show`: prints a bundled file, as a start for one's own.

use clap::Args;
use clap::builder::PossibleValuesParser;

use crate::console::exit::{Exit, Failure};
use crate::report::terminal;
use crate::store::bundled::BundledFile;

const EXAMPLE: &str = "\
Example:
  grudge show etcd > my-system.toml";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub(super) struct ShowArgs {
    /// A system, a script, a suite, a row of the museum or a planted bug, as `grudge list` names it, or a program of one
    #[arg(value_name = "NAME", value_parser = PossibleValuesParser::new(BundledFile::all().map(|file| file.name)))]
    name: String,
}

pub(super) fn run(args: &ShowArgs) -> Result<Exit, Failure> {
    let file = BundledFile::all().find(|file| file.name == args.name).expect("other names are refused");
    terminal::print(file.text);
    Ok(Exit::Valid)
}
