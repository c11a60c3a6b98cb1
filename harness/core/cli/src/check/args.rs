//! The arguments of `grudge check`.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use grudge_checkers::checker::Checker;
use grudge_checkers::gate::{Assumption, Assumptions, Criterion, FalseAnswers, Request};
use grudge_checkers::history::log::{ClockOwner, Field, TimeUnit, ValueForm};
use grudge_checkers::linearizability::Limits;
use grudge_checkers::model::{FailedCas, NullReads, ToldRules};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::spec;
use grudge_testbed::store::bundled;
use jiff::SignedDuration;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::memory::MemoryBudget;
use super::presets::Preset;
use super::watchdog::Watchdog;
use super::{bytes, program};
use crate::{heading, stored_path};

const DEFAULT_BUDGET: &str = "60s";

const EXAMPLES: &str = "\
Examples:
  grudge check history.csv
  grudge check --model mutex store/*/latest/history.csv
  grudge check store/raft-register/latest
  grudge check jepsen/latest/history.edn --output history.csv
  grudge check --map client=process --map operation=f log.csv
  grudge check --preset nginx access.log
  grudge check --mapping web.toml --clock-skew 50ms web-1.csv web-2.csv

A CSV history needs the columns process, type, f and value; its rows are in the order of time. Exit codes: 0 valid, \
1 invalid, 2 unknown, 254 bad arguments or a file that is not a history.";

/// Heading of the options with facts that the history lacks.
const MODEL: &str = "Model";
/// Heading of the options about the format of a file.
const INPUT: &str = "Input";
/// Heading of the options for the logs of several hosts.
const LOGS: &str = "Several files and clocks";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(crate) struct CheckArgs {
    /// Histories as CSV, EDN (Jepsen), JSON lines, Parquet or OpenTelemetry spans, or as etcd's tests, Plume and dbcop
    /// write them, also compressed (.gz, .zst); `-` reads standard input; the folder of a run is checked as that run was
    #[arg(required = true, value_name = "HISTORY", value_parser = stored_path())]
    pub(super) files: Vec<PathBuf>,
    /// The model or checker to use, such as register, cas-register, mutex, queue, set or list-append; an unknown name
    /// lists all [default: inferred from the operations]
    #[arg(long, value_name = "M", value_parser = parse_checker)]
    model: Option<Checker>,
    /// Check linearizability by a model of your own: a program that gets each operation as a line of JSON with the
    /// state before it, and answers with the state after it; --initial is the first state
    #[arg(long, value_name = "COMMAND", conflicts_with = "model")]
    pub(super) model_program: Option<String>,
    /// Operations of that program that never change the state, as in get,size; the search is faster for knowing them
    #[arg(long, value_name = "NAMES", value_delimiter = ',', requires = "model_program", help_heading = MODEL)]
    model_reads: Vec<String>,
    /// What else that program gets, as in key,client
    #[arg(long, value_name = "WHAT", value_delimiter = ',', requires = "model_program", help_heading = MODEL)]
    model_gets: Vec<ModelInput>,
    /// Time limit for each history, once it is read; beyond it the verdict is `unknown`
    #[arg(long = "budget", alias = "limit", value_name = "T", value_parser = spec::parse_duration, default_value = DEFAULT_BUDGET)]
    pub(super) limit: SignedDuration,
    /// Memory limit for each history, as in 500MB or 2GiB; beyond it the verdict is `unknown` [default: 2GiB for
    /// searches, and in all what `ulimit` and the control group allow]
    #[arg(long, value_name = "SIZE", value_parser = bytes::parse_size)]
    memory: Option<usize>,

    /// Initial state of each object, as JSON: a value, or the list of the elements of a set, queue or stack [default:
    /// empty; for registers in Jepsen's EDN histories 0]
    #[arg(long, value_name = "VALUE", value_parser = parse_json, help_heading = MODEL)]
    initial: Option<Value>,
    /// The history begins after its registers were first written, so each may have held any value
    #[arg(long, conflicts_with = "initial", help_heading = MODEL)]
    pub(super) unknown_initial: bool,
    /// How to use a failed compare-and-set: ignore it (drop), or conclude that the value was another one (observe)
    #[arg(long, value_name = "HOW", value_enum, default_value = "drop", help_heading = MODEL)]
    failed_cas: FailedCasArg,
    /// What it means if an update is `ok` with the answer `false`: that it was refused (refusal), or that it has taken
    /// effect and returned that value (value) [default: refusal]
    #[arg(long, value_name = "HOW", value_enum, help_heading = MODEL)]
    false_answers: Option<FalseAnswersArg>,
    /// Number of permits of a semaphore
    #[arg(long, value_name = "N", default_value_t = 1, help_heading = MODEL)]
    #[arg(value_parser = clap::value_parser!(u32).range(1..))]
    permits: u32,
    /// How registers judge a read that returned null: it found nothing (empty), or its result was not recorded (ignore)
    /// [default: empty; for Jepsen's EDN histories ignore]
    #[arg(long, value_name = "HOW", value_enum, help_heading = MODEL)]
    null_reads: Option<NullReadsArg>,
    /// Sum of all balances of a bank [default: the sum that most reads found]
    #[arg(long, value_name = "N", allow_negative_numbers = true, help_heading = MODEL)]
    total: Option<i64>,
    /// The versions of all keys come from one counter, as zxids and revisions do
    #[arg(long, help_heading = MODEL)]
    one_version_counter: bool,

    /// A TOML file that says what the columns and values of a log mean
    #[arg(long, value_name = "FILE", help_heading = INPUT)]
    pub(super) mapping: Option<PathBuf>,
    /// Read the log of this program, configured as the manual says; --mapping adds to it
    #[arg(long, value_name = "PROGRAM", help_heading = INPUT)]
    pub(super) preset: Option<Preset>,
    /// Read a column or member of another name as a field of the history, as in client=process; can be repeated
    #[arg(long, value_name = "COLUMN=FIELD", value_parser = parse_field_mapping, help_heading = INPUT)]
    pub(super) map: Vec<MappedColumn>,
    /// Let this column belong to the key, as a bucket does in which a key names an object; can be repeated
    #[arg(long = "key-part", value_name = "COLUMN", help_heading = INPUT)]
    pub(super) key_parts: Vec<String>,
    /// Use no column for this field, although one has its name or looks like it, as in result or key; can be repeated
    #[arg(long, value_name = "FIELD", value_parser = parse_field, help_heading = INPUT)]
    pub(super) without: Vec<Field>,
    /// How values are written: as JSON or bare words (json), or as plain text (text) [default: json]
    #[arg(long, value_name = "FORM", value_parser = parse_word::<ValueForm>, help_heading = INPUT)]
    pub(super) values: Option<ValueForm>,
    /// Unit of times that are numbers: ns, us, ms or s [default: ns]
    #[arg(long, value_name = "UNIT", value_parser = parse_word::<TimeUnit>, help_heading = INPUT)]
    pub(super) time_unit: Option<TimeUnit>,
    /// Whether values are pairs [key, value], as Jepsen writes operations on independent keys [default: inferred from
    /// the values]
    #[arg(long, value_name = "BOOL", help_heading = INPUT)]
    #[arg(num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    pub(super) independent: Option<bool>,

    /// Take all files as one history, and order their rows by time
    #[arg(long, help_heading = LOGS)]
    merge: bool,
    /// The most by which two clocks differ, as in 50ms; implies --merge
    #[arg(long, value_name = "T", value_parser = parse_skew, help_heading = LOGS)]
    pub(super) clock_skew: Option<SignedDuration>,
    /// The most at which a clock gains or loses, as in 500ppm; violations shorter than the skew may then show [default:
    /// clocks may jump within the skew]
    #[arg(long, value_name = "RATE", value_parser = parse_drift, requires = "clock_skew", help_heading = LOGS)]
    pub(super) clock_drift: Option<f64>,
    /// What has a clock of its own, unless a column says so: each file or each client [default: file; for a single file
    /// client]
    #[arg(long, value_name = "OWNER", value_parser = parse_word::<ClockOwner>, help_heading = LOGS)]
    pub(super) clocks: Option<ClockOwner>,
    /// However long the history is, search the smallest --clock-skew that would explain a violation, or else the offsets
    /// of the clocks; implies --merge
    #[arg(long, help_heading = LOGS)]
    pub(super) find_skew: bool,

    /// Verify each verdict with an independent program: it replays a linearization, or tries every order of the
    /// operations in a counterexample
    #[arg(long)]
    pub(super) verify: bool,
    /// Draw into this folder: the counterexample as SVG and DOT, and plots of latencies and rates if the history has
    /// times
    #[arg(long, value_name = "FOLDER", conflicts_with = "to", help_heading = heading::OUTPUT)]
    pub(super) draw: Option<PathBuf>,
    /// Write the history graph with the order that was found to this file, as DOT (.dot) or JSON (.json)
    #[arg(long, value_name = "FILE", conflicts_with = "to", help_heading = heading::OUTPUT)]
    pub(super) graph: Option<PathBuf>,
    /// Convert instead of checking: write the history to this file, in the format of its extension
    #[arg(long = "output", alias = "to", value_name = "FILE", help_heading = heading::OUTPUT)]
    pub(super) to: Option<PathBuf>,
    /// Print JSON
    #[arg(long, help_heading = heading::OUTPUT)]
    pub(super) json: bool,
}

/// A column with the field that it stands for.
#[derive(Clone, Debug)]
pub(super) struct MappedColumn {
    pub(super) column: String,
    pub(super) field: Field,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum NullReadsArg {
    Empty,
    Ignore,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum FalseAnswersArg {
    Refusal,
    Value,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum FailedCasArg {
    Drop,
    Observe,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum ModelInput {
    Key,
    Client,
    Failures,
}

impl CheckArgs {
    /// Returns true if all files are one history.
    pub(super) fn merges(&self) -> bool {
        self.merge || self.clock_skew.is_some() || self.find_skew
    }

    /// Returns true if an option needs the files to be read as logs, whatever their rows are.
    pub(super) fn needs_log(&self) -> bool {
        let of_logs =
            [Field::Duration, Field::Argument, Field::Result, Field::Expected, Field::Clock, Field::Id, Field::After];
        let has_mapping = self.mapping.is_some()
            || self.preset.is_some()
            || self.clocks.is_some()
            || !self.without.is_empty()
            || !self.key_parts.is_empty()
            || self.map.iter().any(|mapped| of_logs.contains(&mapped.field));
        let has_other_forms = self.values == Some(ValueForm::Text) || self.time_unit.is_some();
        let has_unknown_initial = self.unknown_initial && self.to.is_none();
        self.merges() || has_mapping || has_other_forms || has_unknown_initial || self.graph.is_some()
    }

    /// Returns the options that were given and say how to check a history, not how to read it.
    pub(super) fn options_of_checking(&self) -> Vec<&'static str> {
        let others = [
            ("--model", self.model.is_some()),
            ("--model-program", self.model_program.is_some()),
            ("--false-answers", self.false_answers.is_some()),
            ("--clock-skew", self.clock_skew.is_some()),
            ("--clock-drift", self.clock_drift.is_some()),
            ("--find-skew", self.find_skew),
            ("--verify", self.verify),
        ];

        let mut options: Vec<&str> = self.assumptions(false).stated().map(Assumption::option).collect();
        options.extend(others.into_iter().filter_map(|(option, is_given)| is_given.then_some(option)));
        options
    }

    /// Returns true if no option says what to check, or how to read it.
    pub(super) fn is_plain(&self) -> bool {
        let has_assumptions = self.initial.is_some() || self.null_reads.is_some() || self.total.is_some();
        let has_rules = self.failed_cas != FailedCasArg::Drop
            || self.permits != 1
            || self.one_version_counter
            || self.false_answers.is_some();
        let has_input = !self.map.is_empty() || self.independent.is_some() || self.needs_log();
        !(self.model.is_some() || self.model_program.is_some() || has_assumptions || has_rules || has_input)
    }

    pub(super) fn needs_versions(&self) -> bool {
        self.one_version_counter || self.model.is_some_and(Checker::needs_versions)
    }

    /// Returns true if they choose a limit of time or memory.
    pub(super) fn has_limits(&self) -> bool {
        self.memory.is_some() || spec::parse_duration(DEFAULT_BUDGET) != Ok(self.limit)
    }

    pub(super) fn time_limit(&self) -> Duration {
        spec::to_std(self.limit)
    }

    /// Returns a watchdog for its limits.
    pub(super) fn watchdog(&self) -> Watchdog {
        Watchdog::new(self.memory_budget().total, self.time_limit())
    }

    fn memory_budget(&self) -> MemoryBudget {
        let histories = if self.merges() { 1 } else { self.files.len() };
        MemoryBudget::new(self.memory, histories.min(rayon::current_num_threads()))
    }

    /// Returns the title of the model, if one is named.
    pub(super) fn title(&self) -> Option<String> {
        self.model.map(Checker::title).or_else(|| self.model_program.as_ref().map(|_| "linearizable".to_owned()))
    }

    /// Returns the question about one history, and starts the user's model if there is one.
    pub(super) fn request(&self, is_jepsen: bool) -> Result<Request, Failure> {
        let limits = Limits { time: self.time_limit(), memory: self.memory_budget().of_search };
        let program = |command: &String| {
            program::model(command, self.initial.clone().unwrap_or_default(), self.model_rules(), limits.time)
        };
        let program = self.model_program.as_ref().map(program).transpose()?;

        let criterion = program.map(Criterion::Program).or(self.model.map(Criterion::Checker));
        Ok(Request { criterion, assumptions: self.assumptions(is_jepsen), limits })
    }

    fn model_rules(&self) -> ToldRules {
        let mut rules = ToldRules::default();
        rules.reads.clone_from(&self.model_reads);
        rules.gets_key = self.model_gets.contains(&ModelInput::Key);
        rules.gets_client = self.model_gets.contains(&ModelInput::Client);
        rules.gets_failures = self.model_gets.contains(&ModelInput::Failures);
        rules
    }

    fn assumptions(&self, is_jepsen: bool) -> Assumptions {
        let mut assumptions = Assumptions::default();
        assumptions.is_jepsen = is_jepsen;
        assumptions.initial.clone_from(&self.initial);
        assumptions.has_unknown_initial = self.unknown_initial;
        assumptions.permits = Some(self.permits);
        assumptions.total = self.total;
        assumptions.has_one_version_counter = self.one_version_counter;

        assumptions.null_reads = self.null_reads.map(|null_reads| match null_reads {
            NullReadsArg::Empty => NullReads::FoundNothing,
            NullReadsArg::Ignore => NullReads::TellNothing,
        });
        assumptions.false_answers = self.false_answers.map(|meaning| match meaning {
            FalseAnswersArg::Refusal => FalseAnswers::Refusal,
            FalseAnswersArg::Value => FalseAnswers::Value,
        });
        assumptions.failed_cas = match self.failed_cas {
            FailedCasArg::Drop => FailedCas::TellsNothing,
            FailedCasArg::Observe => FailedCas::FoundAnother,
        };
        assumptions
    }
}

fn parse_checker(name: &str) -> Result<Checker, String> {
    name.parse().map_err(|error: String| {
        let meant = bundled::did_you_mean(&bundled::similar(name, Checker::all().map(Checker::name)));

        // The list of all names is long, and would hide a suggestion at its end.
        error.replacen("; ", &format!("{meant}; "), 1)
    })
}

/// Parses `COLUMN=FIELD`.
fn parse_field_mapping(text: &str) -> Result<MappedColumn, String> {
    let parts = text.rsplit_once('=').filter(|(column, _)| !column.is_empty());
    let (column, field) = parts.ok_or("expected COLUMN=FIELD, as in client=process")?;
    Ok(MappedColumn { column: column.to_owned(), field: parse_field(field)? })
}

fn parse_field(name: &str) -> Result<Field, String> {
    parse_word(name).map_err(|_| {
        let fields = Field::ALL.map(|field| field.to_string()).join(", ");
        format!("`{name}` is no field of a history; the fields are {fields}")
    })
}

/// Parses a word as a mapping file would have it.
fn parse_word<T: DeserializeOwned>(word: &str) -> Result<T, String> {
    serde_json::from_value(word.into()).map_err(|error| error.to_string())
}

fn parse_skew(text: &str) -> Result<SignedDuration, String> {
    let skew = if text == "0" { Some(SignedDuration::ZERO) } else { text.parse().ok() };
    skew.filter(|skew| !skew.is_negative()).ok_or_else(|| "expected a duration such as 50ms or 2s".to_owned())
}

fn parse_drift(text: &str) -> Result<f64, String> {
    let in_unit = |(unit, parts): (&str, f64)| Some(text.strip_suffix(unit)?.trim().parse::<f64>().ok()? / parts);
    let rate = if text == "0" { Some(0.0) } else { [("ppm", 1e6), ("%", 100.0)].into_iter().find_map(in_unit) };
    rate.filter(|rate| (0.0..=0.25).contains(rate))
        .ok_or_else(|| "expected a rate of up to 25%, such as 500ppm or 0".to_owned())
}

/// Parses JSON, or takes a bare word as a string.
#[expect(clippy::unnecessary_wraps, reason = "the shape of a parser of arguments")]
fn parse_json(text: &str) -> Result<Value, String> {
    Ok(serde_json::from_slice(text.as_bytes()).unwrap_or_else(|_| Value::String(text.to_owned())))
}
