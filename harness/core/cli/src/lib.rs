//! The command line, with one file per command: first its arguments, then its implementation.
// Some code serves only what a feature adds.
#![cfg_attr(not(all(feature = "hosts", feature = "serve")), allow(dead_code, unused_imports))]

use std::ffi::OsString;
use std::panic;
use std::path::PathBuf;

use clap::builder::{PathBufValueParser, TypedValueParser};
use clap::error::ErrorKind;
use clap::{ArgAction, CommandFactory, Parser, Subcommand};
use grudge_reports::terminal::{self, print_error};
use grudge_testbed::console::exit::{Exit, Failure, require_linux};
use grudge_testbed::console::{heading, logging, program, width};
use grudge_workloads::client::panic_is_contained;
use helper::Helper;

#[cfg(feature = "hosts")]
mod agent;
mod bisect;
mod catalog;
mod check;
mod client;
mod clock;
mod completions;
mod container;
mod debug;
mod disk;
mod doctor;
mod explain;
mod explore;
mod export;
mod firewall_args;
#[doc(hidden)]
pub mod help;
mod helper;
mod history;
mod history_input;
mod hold;
mod hosts_args;
mod hunt;
mod init;
mod install;
mod list;
mod maelstrom;
mod merge;
mod next_step;
mod node;
mod other_file;
mod output;
mod prune;
mod recorded_system;
mod replay;
mod report;
mod run_summary;
mod serve;
mod show;
mod shrink;
mod sim;
mod spec_args;
mod suite;
mod test;
mod try_client;
mod up;
mod usage_mistake;
mod world;

const AFTER_HELP: &str = "\
Examples:
  grudge doctor                        Check that this machine can run clusters
  grudge init                          Describe a system of your own, and try it
  grudge test zab --workload lock      Test locks for 30 s under partitions, pauses and kills
  grudge sim raft --seeds 0..1000      Run 1,000 seeds in simulation
  grudge explore my-system.toml        Search a system for unknown defects for 10 minutes
  grudge check history.csv             Check a recorded history

Exit codes:
  0    valid: every check passed
  1    invalid: a check found a violation
  2    unknown: inconclusive
  254  bad arguments or a bad input file
  255  grudge itself failed; this says nothing about the system under test

The manual begins at docs/how-it-works.md, in the repository or in /usr/share/doc/grudge.";

/// Returns the parser of a path that may lead into a store.
fn stored_path() -> impl TypedValueParser<Value = PathBuf> {
    PathBufValueParser::new().map(grudge_testbed::store::follow_latest)
}

/// A Jepsen-style test harness: runs a cluster, injects faults under load, and checks the recorded history for
/// consistency violations
#[derive(Debug, Parser)]
#[command(name = "grudge", version = env!("CARGO_PKG_VERSION"), long_version = grudge_reports::version(), after_help = AFTER_HELP, propagate_version = true)]
struct Cli<C: Subcommand = Command> {
    #[command(subcommand)]
    command: C,
    /// Print the full summary, and log more to standard error; repeat for more detail (-vv, -vvv)
    #[arg(short, long, global = true, action = ArgAction::Count)]
    verbose: u8,
    /// Print no progress and no warnings: only results and errors
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    quiet: bool,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Check what this machine can run, and print how to install or enable the rest
    Doctor(doctor::DoctorArgs),
    /// Write the file that describes a system of your own, and try it
    Init(init::InitArgs),
    /// List the systems, releases, parameters, ready-made tests, workloads and faults
    List(list::ListArgs),
    /// Print the file of a system, script or suite, as a start for your own
    Show(show::ShowArgs),
    /// Install releases of systems into a cache, beside the packages of this machine
    Install(install::InstallArgs),
    /// Test a system: start a cluster, inject faults under load, check the history
    Test(Box<test::TestArgs>),
    /// Run a test in deterministic simulation, where its seed repeats it exactly
    Sim(Box<sim::SimArgs>),
    /// Search a system for unknown defects, and shrink what fails
    Explore(Box<explore::ExploreArgs>),
    /// Test a program for Maelstrom, with Maelstrom's options
    Maelstrom(Box<maelstrom::MaelstromArgs>),
    /// Check recorded histories for consistency violations
    Check(Box<check::CheckArgs>),
    /// Show the summary of an earlier run, search or suite, and write its report again
    Report(report::ReportArgs),
    /// Run a recorded run's faults again, and report whether the verdict is the same
    Replay(replay::ReplayArgs),
    /// Reduce the test of a failed run to a smaller one that fails in the same way
    Shrink(shrink::ShrinkArgs),
    /// Find what had to happen for the violation of a run, and add that to its report
    Explain(explain::ExplainArgs),
    /// Repeat a simulated run up to a moment, and look at a node there
    Debug(debug::DebugArgs),
    /// Name the release of a system in which the verdict of a test has changed
    Bisect(Box<bisect::BisectArgs>),
    /// Run a suite file: many tests with one time budget, for nightly CI
    Suite(Box<suite::SuiteArgs>),
    /// Show a store in the browser: runs, defects, trends, suites and searches
    Serve(serve::ServeArgs),
    /// Write a run as a Perfetto trace, OpenTelemetry spans or a Parquet table
    Export(export::ExportArgs),
    /// Draw the latencies and rates of a history as SVG or PNG
    Plot(export::PlotArgs),
    /// Count, cut or print a history
    History(history::HistoryArgs),
    /// Remove old runs from a store
    Prune(prune::PruneArgs),
    /// Try a client program against one node, and show its operations
    Try(try_client::TryArgs),

    /// Start a cluster to use by hand, until Ctrl-C
    Up(up::UpArgs),
    /// Measure how fast the planted bugs are found, to test grudge itself
    #[command(hide = true)]
    Hunt(hunt::HuntArgs),
    #[command(flatten)]
    Helper(Helper),
    /// Print a script that completes commands and options in your shell
    Completions(completions::CompletionsArgs),
    /// Write the manual pages into a folder
    #[command(hide = true)]
    Man(completions::ManArgs),
}

impl Command {
    /// Returns true if it is of use without Linux. Those that start runs refuse there all but those of state machines.
    fn is_portable(&self) -> bool {
        use Command::*;

        let reads_files = matches!(self, Check(_) | History(_) | Plot(_) | Report(_) | Serve(_) | Export(_) | Prune(_));
        let describes_grudge = matches!(self, List(_) | Show(_) | Completions(_) | Man(_));
        let starts_runs = matches!(self, Sim(_) | Explore(_) | Replay(_) | Shrink(_) | Explain(_) | Suite(_) | Hunt(_));
        reads_files || describes_grudge || starts_runs
    }
}

/// Returns the definition of the command line, for completions, man pages and tests of the documentation.
#[must_use]
pub fn command() -> clap::Command {
    help::arrange(Cli::<Command>::command())
}

/// Runs the command in the arguments. Never panics: a bug in the harness is an exit code, too.
pub fn main(args: impl IntoIterator<Item = OsString>) -> Exit {
    let args = Vec::from_iter(args);
    let cli = match parse(&args) {
        Ok(cli) => cli,
        // The help is laid out only now, since the start of every node and client would pay for that.
        Err(error) => return refuse(&command().try_get_matches_from(&args).err().unwrap_or(error), &args),
    };

    if !matches!(&cli.command, Command::Helper(helper) if helper.writes_own_log()) {
        logging::init(cli.verbose, cli.quiet);
    }

    report_panics();
    let outcome = panic::catch_unwind(panic::AssertUnwindSafe(|| dispatch(cli.command)));
    match outcome {
        Ok(Ok(exit)) => match terminal::take_print_error() {
            None => exit,
            Some(error) => {
                print_error(&format!("cannot write the result to standard output: {error}"));
                // A caller that reads only the exit code must not miss a violation.
                if exit == Exit::Invalid { exit } else { Exit::HarnessFailed }
            }
        },
        Ok(Err(failure)) => {
            tracing::debug!("failed: {failure:?}");
            print_error(&failure.to_string());
            failure.exit()
        }
        // The panic hook has printed the error.
        Err(_) => Exit::HarnessFailed,
    }
}

fn parse(args: &[OsString]) -> Result<Cli, clap::Error> {
    let name = args.get(1).and_then(|name| name.to_str());
    if !name.is_some_and(Helper::has_subcommand) {
        return Cli::try_parse_from(args);
    }

    // Defining the options of all other commands would be a large part of a helper's start.
    let Cli { command, verbose, quiet } = Cli::try_parse_from(args)?;
    Ok(Cli { command: Command::Helper(command), verbose, quiet })
}

fn dispatch(command: Command) -> Result<Exit, Failure> {
    if !command.is_portable() {
        require_linux("this command")?;
    }

    match command {
        Command::Test(args) => test::run(&args),
        Command::Suite(args) => suite::run(&args),
        Command::Sim(args) => sim::run(*args),
        Command::Explore(args) => explore::run(&args),
        Command::Maelstrom(args) => maelstrom::run(&args),
        Command::Explain(args) => explain::run(&args),
        Command::Shrink(args) => shrink::run(&args),
        Command::Bisect(args) => bisect::run(&args),
        Command::Hunt(args) => hunt::run(&args),
        Command::Check(args) => check::run(&args),
        Command::Serve(args) => serve::run(&args),
        Command::Export(args) => export::export(&args),
        Command::Plot(args) => export::plot(&args),
        Command::History(args) => history::run(&args),
        Command::Prune(args) => prune::run(&args),
        Command::Try(args) => try_client::run(&args),
        Command::Up(args) => up::run(&args),
        Command::Replay(args) => replay::run(&args),
        Command::Report(args) => report::run(&args),
        Command::List(args) => list::run(&args),
        Command::Install(args) => install::run(&args),
        Command::Show(args) => show::run(&args),
        Command::Doctor(args) => doctor::run(&args),
        Command::Completions(args) => completions::completions(&args),
        Command::Man(args) => completions::man(&args),
        Command::Debug(args) => debug::run(&args),
        Command::Init(args) => init::run(&args),
        Command::Helper(helper) => helper.run(),
    }
}

/// Prints the message of the parser, and returns the exit code for it.
fn refuse(error: &clap::Error, args: &[OsString]) -> Exit {
    if let Some(message) = usage_mistake::message(error, &command(), args) {
        print_error(&message);
        return Exit::BadArguments;
    }

    // Help and version are results, everything else is an error. A failure to print is ignored.
    match width::columns().filter(|_| error.use_stderr()) {
        Some(_) => terminal::print_fitted_error(&error.render().ansi().to_string()),
        None => drop(error.print()),
    }

    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Exit::Valid,
        _ => Exit::BadArguments,
    }
}

/// Reports a panic as a bug in the harness, in one line. Panics that are contained (in simulated replicas, or in client
/// libraries that parse a node's response) are only logged.
fn report_panics() {
    panic::set_hook(Box::new(|info| {
        let place = info.location().map(ToString::to_string).unwrap_or_default();
        let payload = info.payload();
        let message = payload.downcast_ref::<&str>().copied();
        let message = message.or_else(|| payload.downcast_ref::<String>().map(String::as_str)).unwrap_or("no message");

        if grudge_testbed::console::simulated::is_simulated() {
            tracing::debug!("a simulated replica panicked: {message} (at {place})");
            return;
        }
        if panic_is_contained() {
            tracing::debug!("a client library panicked on a response: {message} (at {place})");
            return;
        }

        print_error(&match (program::is_extended(), grudge_workloads::users_code::running()) {
            (true, Some(part)) => format!("your {part} has panicked: {message} (at {place})"),
            (true, None) => format!("this program or grudge has panicked: {message} (at {place})"),
            (false, _) => format!(
                "this is a bug in grudge, not in the system under test: {message} (at {place}); \
                 please report it and attach the run's folder"
            ),
        });
        tracing::debug!("panic at {place}: {message}\n{}", std::backtrace::Backtrace::force_capture());
    }));
}
