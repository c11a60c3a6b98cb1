//! `grudge prune`: removes old runs from a store.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{ArgGroup, Args};
use grudge_reports::terminal;
use grudge_testbed::console::exit::{Exit, Failure};
use jiff::{SignedDuration, Span, SpanRelativeTo, Timestamp};

use crate::catalog::prune::{Retention, remove};

const AFTER_HELP: &str = "\
Example:
  grudge prune --keep-data 2d --keep-valid 14d --keep-failed 90d

Unfinished runs, the summaries of suites, and the first and the last run of each defect are always kept.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, group = ArgGroup::new("rule").required(true).multiple(true))]
pub(super) struct PruneArgs {
    /// Remove the data folders of nodes from runs that are older than this, as in 12h or 2d
    #[arg(long, value_name = "AGE", group = "rule", value_parser = parse_age)]
    keep_data: Option<SignedDuration>,
    /// Remove valid runs that are older than this
    #[arg(long, value_name = "AGE", group = "rule", value_parser = parse_age)]
    keep_valid: Option<SignedDuration>,
    /// Remove invalid and unknown runs that are older than this
    #[arg(long, value_name = "AGE", group = "rule", value_parser = parse_age)]
    keep_failed: Option<SignedDuration>,
    /// Only list what would be removed
    #[arg(long)]
    dry_run: bool,
    /// The folder with the runs
    #[arg(long, value_name = "DIR", default_value = "store")]
    store: PathBuf,
    /// Print the folders as JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: &PruneArgs) -> Result<Exit, Failure> {
    args.store.read_dir().map_err(|error| no_store(&args.store, &error))?;
    let retention = Retention { valid: args.keep_valid, failed: args.keep_failed, data: args.keep_data };
    let expired = retention.expired(&args.store, Timestamp::now());
    for folder in &expired {
        if !args.dry_run {
            remove(folder).with_context(|| format!("cannot remove {}", folder.display()))?;
        }
        if !args.json {
            terminal::print(&terminal::escaped(&format!("{}\n", folder.display())));
        }
    }

    if args.json {
        terminal::print_json(&expired)?;
    }

    let verb = if args.dry_run { "would be" } else { "were" };
    terminal::print_status(&format!("{} folders {verb} removed\n", expired.len()));
    Ok(Exit::Valid)
}

pub(super) fn no_store(store: &Path, error: &std::io::Error) -> Failure {
    Failure::BadArguments(format!("cannot read the store {}: {error}; name it with --store DIR", store.display()))
}

/// Parses an age. Unlike other durations, it may have days and weeks.
fn parse_age(text: &str) -> Result<SignedDuration, &'static str> {
    let age = text.parse::<Span>().and_then(|span| span.to_duration(SpanRelativeTo::days_are_24_hours()));
    age.ok().filter(|age| !age.is_negative()).ok_or("expected an age such as 12h, 7d or 4w")
}
