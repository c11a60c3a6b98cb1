//! `grudge debug`: repeats a simulated run of programs up to a moment, and shows a node there.

use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use grudge_campaign::replay::open_run;
use grudge_checkers::history::Event;
use grudge_reports::{Results, terminal};
use grudge_run::programs;
use grudge_run::programs::command::CommandRun;
use grudge_run::programs::order::{Inspection, Tool};
use grudge_run::runner::history_file;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::foreground;
use grudge_testbed::spec::{self, TestSpec};
use grudge_testbed::store::RunFolder;

/// The variables of the user that a debugger or a shell needs.
const OF_TERMINAL: [&str; 4] = ["TERM", "COLUMNS", "LINES", "USER"];

const AFTER_HELP: &str = "\
Examples:
  grudge debug store/sim-kv-register/latest --at 214
  grudge debug store/sim-kv-register/latest --at 12.5s --node n2 -- -batch -ex 'thread apply all bt'
  grudge debug store/sim-kv-register/latest --at 12.5s --shell -- ls -l data
  grudge debug store/sim-kv-register/latest --at 214 --calls 50ms

The world stands still meanwhile, so the process can be looked at, but not be run on. The exit code is 1 if gdb \
or the shell has failed.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct DebugArgs {
    /// The folder of a simulated run of programs, or of a command
    #[arg(value_name = "RUN", value_parser = super::stored_path())]
    run: PathBuf,
    /// The index of an event of the history, or a time such as 12.5s [default: the violation, or the end of a command]
    #[arg(long, value_name = "EVENT|TIME")]
    at: Option<String>,
    /// The node [default: that of the event, or n1; with --calls, all nodes and the clients]
    #[arg(long, value_name = "NODE")]
    node: Option<String>,
    /// The name of the node's process that gdb gets [default: the one with the most threads]
    #[arg(long, value_name = "NAME", conflicts_with_all = ["shell", "calls"])]
    process: Option<String>,
    /// Open a shell on the node's files instead of gdb
    #[arg(long)]
    shell: bool,
    /// Print the system calls in so much time before that moment instead
    #[arg(long, value_name = "T", value_parser = spec::parse_duration, conflicts_with_all = ["shell", "arguments"])]
    calls: Option<jiff::SignedDuration>,
    /// Further arguments of gdb, or with --shell a command
    #[arg(last = true, value_name = "ARGUMENTS")]
    arguments: Vec<String>,
}

/// A run that can be repeated exactly.
enum Recorded {
    Test { folder: RunFolder, spec: Box<TestSpec>, results: Box<Results> },
    Command(Box<CommandRun>),
}

pub(super) fn run(args: &DebugArgs) -> Result<Exit, Failure> {
    let recorded = Recorded::open(&args.run)?;

    let (at, node_of_event) = match args.at.as_deref().map(|text| (text, text.parse::<u64>())) {
        Some((_, Ok(index))) => moment_of(index, &recorded.events()?)?,
        Some((time, Err(_))) => {
            let time = spec::parse_duration(time).map_err(|why| Failure::BadArguments(format!("--at: {why}")))?;
            (Duration::try_from(time).map_err(|_| Failure::BadArguments("--at cannot be negative".to_owned()))?, None)
        }
        None => {
            let none = || Failure::BadArguments("this run has no violation at a known time: add --at".to_owned());
            (recorded.telling_moment().ok_or_else(none)?, None)
        }
    };

    let nodes = recorded.nodes();
    let index_of = |name: &str| (0..nodes).find(|index| name == format!("n{}", index + 1));
    let node = match &args.node {
        Some(name) => index_of(name)
            .ok_or_else(|| Failure::BadArguments(format!("unknown node `{name}`; the nodes are n1 to n{nodes}")))?,
        None => node_of_event.as_deref().and_then(index_of).unwrap_or(0),
    };

    if let Some(length) = args.calls {
        let calls = recorded.trace(at.saturating_sub(length.unsigned_abs())..at + Duration::from_nanos(1))?;
        let is_shown = |line: &&str| args.node.is_none() || line.split(' ').nth(1) == args.node.as_deref();
        terminal::print(&calls.lines().filter(is_shown).flat_map(|line| [line, "\n"]).collect::<String>());
        return Ok(Exit::Valid);
    }

    let tool = if args.shell { Tool::Shell(args.arguments.clone()) } else { Tool::Debugger(args.arguments.clone()) };
    let environment =
        OF_TERMINAL.into_iter().filter_map(|name| Some((name.to_owned(), std::env::var(name).ok()?))).collect();
    let inspected = recorded.inspect(Inspection { at, node, process: args.process.clone(), tool, environment });

    foreground::take_if_abandoned();
    inspected.map(|has_succeeded| if has_succeeded { Exit::Valid } else { Exit::Invalid })
}

impl Recorded {
    fn open(path: &Path) -> Result<Recorded, Failure> {
        if CommandRun::is_in(path) {
            return Ok(Recorded::Command(Box::new(CommandRun::read(path)?)));
        }

        let folder = open_run(path)?;
        let results = Box::new(Results::read(&folder)?);
        if results.environment.world.is_none() {
            let sentence = "this run did not simulate programs; `grudge sim --programs` makes one that can be debugged";
            return Err(Failure::BadArguments(format!("{}: {sentence}", path.display())));
        }
        Ok(Recorded::Test { spec: Box::new(TestSpec::read(&folder.test())?), folder, results })
    }

    fn nodes(&self) -> usize {
        match self {
            Recorded::Test { spec, .. } => spec.nodes,
            Recorded::Command(_) => 1,
        }
    }

    fn events(&self) -> Result<Vec<Event>, Failure> {
        match self {
            Recorded::Test { folder, .. } => Ok(history_file::read(&folder.history())?.events),
            Recorded::Command(_) => Ok(Vec::new()),
        }
    }

    /// Returns the time of the violation of a test, or the last moment of a command.
    fn telling_moment(&self) -> Option<Duration> {
        match self {
            Recorded::Test { results, .. } => Duration::try_from_secs_f64(results.first_moment()?).ok(),
            Recorded::Command(run) => Some(run.outcome.time),
        }
    }

    fn trace(&self, times: Range<Duration>) -> Result<String, Failure> {
        match self {
            Recorded::Test { folder, spec, .. } => programs::trace(folder, spec, times),
            Recorded::Command(run) => run.trace(times),
        }
    }

    fn inspect(&self, inspection: Inspection) -> Result<bool, Failure> {
        match self {
            Recorded::Test { folder, spec, .. } => programs::inspect(folder, spec, inspection),
            Recorded::Command(run) => run.inspect(inspection),
        }
    }
}

/// Returns the time of the event with this index, and its node.
fn moment_of(index: u64, events: &[Event]) -> Result<(Duration, Option<String>), Failure> {
    match events.iter().find(|event| event.index == index) {
        Some(event) => Ok((Duration::from_nanos(event.time), event.node.clone())),
        None => Err(Failure::BadArguments(format!(
            "the history has no event {index}, but {} events; a time needs its unit, as in {index}s",
            events.len()
        ))),
    }
}
