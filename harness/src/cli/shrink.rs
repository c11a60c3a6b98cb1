//! `grudge shrink`: reduces the test of a failed run.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use jiff::SignedDuration;

use super::recorded_system::RecordedSystemArgs;
use crate::campaign::shrink::{
    self, CandidateRunner, FailedRun, FailureKind, ProcessRunner, ShrinkSearch, SimulationRunner,
};
use crate::console::exit::{Exit, Failure};
use crate::console::interrupt;
use crate::console::names::counted;
use crate::console::status::StatusLine;
use crate::nemesis::Schedule;
use crate::report::terminal;
use crate::run::sim;
use crate::spec::{self, TestSpec};
use crate::store::{self, RunFolder};

/// Default number of other seeds per candidate in simulation.
pub(super) const DEFAULT_SEEDS: u64 = 16;
/// Default number of runs per candidate on real processes.
const DEFAULT_TRIES: u64 = 3;

/// Default time limit in simulation.
pub(super) const DEFAULT_BUDGET: Duration = Duration::from_secs(120);
/// Default time limit on real processes.
const DEFAULT_REAL_BUDGET: Duration = Duration::from_secs(1_800);

const AFTER_HELP: &str = "\
Example:
  grudge shrink store/sim-raft-register/latest --budget 5m

Shrinking removes faults, nodes, workers, keys and time while the checks that were invalid in the run stay invalid: in \
simulation for the run's seed or one of --tries others, on real processes at least once in --tries runs. Ctrl-C ends \
the search and writes the smallest test that was found.

Exit codes: 0 a smaller test was written, 2 the failure could not be reproduced, 254 bad arguments, 255 grudge itself \
failed.";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP)]
pub(super) struct ShrinkArgs {
    /// The folder of an invalid run
    #[arg(value_name = "RUN", value_parser = super::stored_path())]
    run: PathBuf,
    #[command(flatten)]
    system: RecordedSystemArgs,
    /// Run candidates on real processes, without trying the simulation first
    #[arg(long)]
    real: bool,
    /// Seeds or runs to try per candidate [default: 16 seeds, on real processes 3 runs]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1000))]
    tries: Option<u64>,
    /// Time limit [default: 2m, on real processes 30m]
    #[arg(long, value_name = "T", value_parser = spec::parse_duration)]
    budget: Option<SignedDuration>,
    /// Write the smaller test to this file [default: small.toml in the run's folder]
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Print the smaller test and the path of its file as JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: &ShrinkArgs) -> Result<Exit, Failure> {
    let mut run = FailedRun::read(&args.run)?;
    args.system.apply(&mut run.spec, &RunFolder::open(&args.run)?)?;
    interrupt::install_handlers().context("cannot install signal handlers")?;

    let file = args.output.clone().unwrap_or_else(|| args.run.join("small.toml"));
    let text = search(args, &run, &file)?;

    let Some(text) = text else {
        terminal::print_error(match interrupt::requested() {
            true => "interrupted before the failure was reproduced",
            false => "the failure could not be reproduced from the run's recorded faults; try more --tries",
        });
        return Ok(Exit::Unknown);
    };

    store::write(&file, text.as_bytes())?;

    if args.json {
        let test = text.parse::<toml::Table>().ok();
        terminal::print_json(&serde_json::json!({ "file": file.to_string_lossy(), "test": test }))?;
    } else {
        terminal::print(&text);
    }

    terminal::print_status(&format!("written to {}\n", file.display()));
    Ok(Exit::Valid)
}

/// Returns the text of `file`: from the simulation if the failure shows there, and otherwise from real processes.
fn search(args: &ShrinkArgs, run: &FailedRun, file: &Path) -> Result<Option<String>, Failure> {
    let FailedRun { spec, schedule, kind, simulated } = run;
    let budget = |default| args.budget.map_or(default, SignedDuration::unsigned_abs);

    if !args.real && sim::can_simulate(spec) {
        let seeds = args.tries.unwrap_or(DEFAULT_SEEDS);
        let mut runner = SimulationRunner::new(kind.clone(), seeds, budget(DEFAULT_BUDGET));
        match smallest(&shrink::scripted(spec, schedule), &mut runner) {
            Ok(Some(small)) => return shrink::text_for(file, &small, &shrink::simulate(&small)?, "sim").map(Some),
            missed if *simulated || interrupt::requested() => return missed.map(|_| None),
            _ => terminal::print_status("the simulation does not show this failure, so real processes are used\n"),
        }
    }

    let tries = args.tries.unwrap_or(DEFAULT_TRIES);
    let mut runner = ProcessRunner::new(kind.clone(), tries, budget(DEFAULT_REAL_BUDGET), &args.run.join("tries"));
    let Some(small) = smallest(&shrink::scripted_for_processes(spec, schedule), &mut runner)? else { return Ok(None) };
    shrink::text_for(file, &small, runner.last_failure(), "test").map(Some)
}

/// Returns the file of a small test that fails like this in simulation; `None` if the failure is not reproduced.
pub(super) fn in_simulation(
    spec: &TestSpec,
    schedule: &Schedule,
    kind: FailureKind,
    seeds: u64,
    budget: Duration,
) -> Result<Option<String>, Failure> {
    let mut runner = SimulationRunner::new(kind, seeds, budget);
    let Some(small) = smallest(&shrink::scripted(spec, schedule), &mut runner)? else { return Ok(None) };
    shrink::text(&small, &shrink::simulate(&small)?, "sim").map(Some)
}

/// Shrinks the first of these tests that fails, and prints statistics of the search.
fn smallest(tests: &[TestSpec], runner: &mut dyn CandidateRunner) -> Result<Option<TestSpec>, Failure> {
    let status = StatusLine::new("shrinking: reproducing the failure");
    let size = |spec: &TestSpec| {
        let faults = counted(spec.script.len(), "fault");
        status.set_step(format!("shrinking: {faults}, {}, {:#}", spec.nodes_and_workers(), spec.time));
    };

    let mut search = ShrinkSearch::new(runner, &size);
    let small = search.reproduce_by(tests)?.map(|failing| search.shrink(failing));
    let tried = search.tried.to_string();
    drop(status);

    // Ctrl-C uses up the budget too, but then a longer one would not have helped.
    let timed_out = small.is_some() && runner.out_of_time(SignedDuration::ZERO) && !interrupt::requested();
    let more = if timed_out { "; the time is over, and a longer --budget may find a smaller test" } else { "" };
    terminal::print_status(&format!("{tried}{more}\n"));
    Ok(small)
}
