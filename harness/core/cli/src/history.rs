//! `grudge history`: counts, cuts and prints histories.

use std::collections::BTreeSet;
use std::io::{self, BufWriter, Write};
use std::path::PathBuf;

use anyhow::Context;
use clap::{Args, Subcommand, ValueEnum};
use grudge_checkers::history::{Event, Format, Process};
use grudge_reports::plot::seconds;
use grudge_reports::{summary, terminal};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::spec::parse_duration;
use jiff::SignedDuration;
use serde_json::json;

use super::history_input::HistoryInput;

const EXAMPLES: &str = "\
Examples:
  grudge history stat store/zab-lock/latest
  grudge history cut history.csv --key 15 --from 9s --until 14s
  grudge history cat history.edn.gz --format json";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct HistoryArgs {
    #[command(subcommand)]
    command: HistoryCommand,
}

#[derive(Debug, Subcommand)]
enum HistoryCommand {
    /// Count operations, errors and faults, and give latencies
    Stat {
        /// A history, or a run's folder
        #[arg(value_parser = super::stored_path())]
        history: PathBuf,
        /// Print JSON
        #[arg(long)]
        json: bool,
    },
    /// Print some of the operations, each with its completion, and all faults
    Cut {
        #[command(flatten)]
        print: PrintArgs,
        #[command(flatten)]
        selection: Selection,
    },
    /// Print a history of any format
    Cat(PrintArgs),
}

#[derive(Debug, Args)]
struct PrintArgs {
    /// A history, or a run's folder
    #[arg(value_parser = super::stored_path())]
    history: PathBuf,
    /// The format to print
    #[arg(long, value_enum, default_value = "csv")]
    format: PrintedFormat,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum PrintedFormat {
    Csv,
    Json,
    Edn,
}

#[derive(Debug, Default, Args)]
struct Selection {
    /// Only operations that were called at this time or later, as in 9s or 1m30s
    #[arg(long, value_name = "T", value_parser = parse_duration)]
    from: Option<SignedDuration>,
    /// Only those that were called before this time
    #[arg(long, value_name = "T", value_parser = parse_duration)]
    until: Option<SignedDuration>,
    /// Only those on this key; can be repeated, as can the following
    #[arg(long)]
    key: Vec<String>,
    /// Only those of this process
    #[arg(long, value_name = "N")]
    process: Vec<u64>,
    /// Only those at this node
    #[arg(long)]
    node: Vec<String>,
    /// Only those of this name, such as read
    #[arg(long, value_name = "NAME")]
    f: Vec<String>,
}

pub(super) fn run(args: &HistoryArgs) -> Result<Exit, Failure> {
    match &args.command {
        HistoryCommand::Stat { history, json } => stat(&HistoryInput::of_run(history)?, *json),
        HistoryCommand::Cut { print, selection } => print.selected(selection),
        HistoryCommand::Cat(print) => print.selected(&Selection::default()),
    }
    .map(|()| Exit::Valid)
}

/// Prints the statistics of a history.
fn stat(input: &HistoryInput, as_json: bool) -> Result<(), Failure> {
    let history = input.whole()?;
    let calls = history.operations().map_err(|error| input.invalid(error))?;
    let operations = summary::operations(&calls);
    let faults = summary::faults(&history);

    let processes = BTreeSet::from_iter(calls.iter().map(|call| call.process())).len();
    let keys = BTreeSet::from_iter(calls.iter().filter_map(|call| call.key())).len();
    let times = history.events.iter().map(|event| event.time);
    let seconds = seconds(times.clone().max().unwrap_or(0) - times.min().unwrap_or(0));

    if as_json {
        let stat = json!({
            "seconds": seconds,
            "processes": processes,
            "keys": keys,
            "operations": operations,
            "faults": faults,
        });
        return Ok(terminal::print_json(&stat)?);
    }

    let tables = terminal::tables(&operations, &faults);
    terminal::print(&format!("{} operations on {keys} keys in {seconds:.1} s\n{tables}", calls.len()));
    Ok(())
}

impl PrintArgs {
    /// Prints the selected operations, and all faults.
    fn selected(&self, selection: &Selection) -> Result<(), Failure> {
        let input = HistoryInput::of_run(&self.history)?;
        let format = match self.format {
            PrintedFormat::Csv => Format::Csv,
            PrintedFormat::Json => Format::JsonLines,
            PrintedFormat::Edn => Format::Edn,
        };

        let recording = input.recording()?;
        let mut sink = BufWriter::new(terminal::data_output());
        match recording.convert_selected(&mut sink, format, &|call| selection.has(call)).and_then(|()| sink.flush()) {
            // A reader such as `head` may stop early.
            Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(()),
            Err(error) if error.kind() == io::ErrorKind::InvalidData => {
                Err(input.invalid(format!("{error}; only the events before that were printed")))
            }
            written => Ok(written.context("cannot write to standard output")?),
        }
    }
}

impl Selection {
    /// Returns true if a call meets every condition that is given.
    fn has(&self, call: &Event) -> bool {
        let among = |wanted: &[String], value: Option<&String>| {
            wanted.is_empty() || value.is_some_and(|it| wanted.contains(it))
        };

        self.from.is_none_or(|from| from.as_nanos() <= call.time.into())
            && self.until.is_none_or(|until| until.as_nanos() > call.time.into())
            && (self.process.is_empty() || self.process.iter().any(|number| call.process == Process::Client(*number)))
            && among(&self.key, call.key.as_ref())
            && among(&self.node, call.node.as_ref())
            && among(&self.f, Some(&call.f))
    }
}
