//! `grudge report`: shows an earlier run from its folder.

use std::path::PathBuf;

use clap::Args;

use crate::console::exit::{Exit, Failure};
use crate::report::{self, terminal};
use crate::store::RunFolder;

const EXAMPLE: &str = "\
Example:
  grudge report store/zab-lock/latest

The exit code is that of the run.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLE)]
pub(super) struct ReportArgs {
    /// The run's folder
    #[arg(value_parser = super::stored_path())]
    run: PathBuf,
    /// Print results.json instead of the summary
    #[arg(long)]
    json: bool,
}

/// Prints the summary and rewrites the files of the report. The exit code is that of the run.
pub(super) fn run(args: &ReportArgs) -> Result<Exit, Failure> {
    let folder = RunFolder::open(&args.run).map_err(|error| Failure::BadArguments(format!("{error:#}")))?;
    let results = report::rewrite(&folder)?;
    terminal::print(&if args.json { results.to_json()? } else { terminal::summary(&results, Some(folder.path())) });
    Ok(Exit::from(&results.verdict))
}
