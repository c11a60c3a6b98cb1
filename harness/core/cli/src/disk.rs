//! `grudge disk`: the filesystem under one node's data folder. The harness starts it.

use std::path::PathBuf;

use grudge_linux::disk;
use grudge_testbed::console::exit::{Exit, Failure};

/// The arguments of `grudge disk`.
#[derive(Debug, clap::Args)]
pub(super) struct DiskArgs {
    /// The folder
    folder: PathBuf,
}

#[cfg(not(feature = "disks"))]
pub(super) fn run(_: &DiskArgs) -> Result<Exit, Failure> {
    Err(Failure::left_out("disk faults", "disks"))
}

#[cfg(feature = "disks")]
pub(super) fn run(args: &DiskArgs) -> Result<Exit, Failure> {
    disk::serve(&args.folder).map_err(Failure::Harness)?;
    Ok(Exit::Valid)
}
