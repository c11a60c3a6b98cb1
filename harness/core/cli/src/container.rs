//! `grudge container`: the first process of a node's container. The harness starts it.

use std::fs::File;
use std::os::fd::{FromRawFd, RawFd};

use grudge_linux::container::{self, Launch};
use grudge_testbed::console::exit::{Exit, Failure};

/// The arguments of `grudge container`.
#[derive(Debug, clap::Args)]
pub(super) struct ContainerArgs {
    /// What to run, as JSON
    #[arg(value_parser = |text: &str| serde_json::from_slice::<Launch>(text.as_bytes()))]
    launch: Launch,
    /// The file descriptor on which to report
    reports: RawFd,
}

pub(super) fn run(args: &ContainerArgs) -> Result<Exit, Failure> {
    // SAFETY: the harness has opened this descriptor for us, and nothing else in this process uses it.
    let reports = unsafe { File::from_raw_fd(args.reports) };
    container::run(&args.launch, reports).map_err(|error| Failure::Harness(error.into()))?;
    Ok(Exit::Valid)
}
