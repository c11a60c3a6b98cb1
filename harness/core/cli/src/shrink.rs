//! `grudge shrink`: reduces the test of a failed run.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use grudge_campaign::replay::open_run;
use grudge_campaign::shrink::{FailedRun, Goal, Origin, Original, SearchEnd, Shrinker, ShrunkTest};
use grudge_lab::{Folders, Lab};
use grudge_reports::{Results, first_line, small_test, terminal};
use grudge_run::sim;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::interrupt;
use grudge_testbed::console::names::{counted, shortened};
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::console::text::escaped;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::finding::Findings;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::spec::{self, TestSpec};
use grudge_testbed::store;
use jiff::SignedDuration;

use super::recorded_system::RecordedSystemArgs;
use super::{next_step, output};

/// Default number of runs per candidate on real processes.
const DEFAULT_TRIES: u64 = 3;
/// The most characters that tell how one run has ended.
const MAX_ENDING_CHARS: usize = 160;

/// Returns the default number of other seeds per candidate in a simulation.
pub(super) fn default_seeds(backend: BackendKind) -> u64 {
    if backend == BackendKind::Programs { 4 } else { 16 }
}

/// Returns the default time limit.
pub(super) fn default_budget(backend: BackendKind) -> Duration {
    Duration::from_secs(match backend {
        BackendKind::Simulation => 120,
        BackendKind::Programs => 600,
        BackendKind::Processes | BackendKind::Hosts => 1_800,
    })
}

const AFTER_HELP: &str = "\
Example:
  grudge shrink store/sim-raft-register/latest --budget 5m

Shrinking removes faults, nodes, clients, keys and time while the test still has the findings of the run: in \
simulation for the run's seed or one of --tries others, on real processes its main findings at least once in --tries runs. The test that \
is written has itself failed, and says how often. Ctrl-C ends the search and writes the smallest test that was found.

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
    /// Run candidates only in simulation, without falling back on real processes
    #[arg(long, conflicts_with = "real")]
    sim: bool,
    /// Seeds or runs to try per candidate [default: 16 seeds, for simulated programs 4, on real processes 3 runs]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=1000))]
    tries: Option<u64>,
    /// Time limit [default: 2m, for simulated programs 10m, on real processes 30m]
    #[arg(long, value_name = "T", value_parser = spec::parse_duration)]
    budget: Option<SignedDuration>,
    /// Number of runs at a time [default: one simulation per core, or one cluster]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1024))]
    jobs: Option<u16>,
    /// Write the smaller test to this file [default: small.toml in the run's folder]
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// Print the smaller test and the path of its file as JSON
    #[arg(long)]
    json: bool,
}

pub(super) fn run(args: &ShrinkArgs) -> Result<Exit, Failure> {
    let folder = open_run(&args.run)?;
    let results = Results::read(&folder)?;
    let mut run = FailedRun::of(&folder, &results)?;

    args.system.apply(&mut run.spec, &folder)?;
    interrupt::install_handlers().context("cannot install signal handlers")?;

    let file = args.output.clone().unwrap_or_else(|| args.run.join(small_test::FILE_NAME));
    output::check(&file, "name another file with --output")?;

    // The run may belong to another user, and its tries then go beside the output.
    let is_writable = store::try_writing(&folder.path().join(small_test::FILE_NAME)).is_ok();
    let workplace = if is_writable { args.run.clone() } else { file.with_file_name(".") };

    let Some(small) = search(args, &run, &results, &workplace)? else {
        terminal::print_error(match interrupt::requested() {
            true => "interrupted before the failure was reproduced",
            false => "the failure has not come back in these tries of the run's recorded faults",
        });
        next_step::suggest_option("try harder", "more --tries and a longer --budget");
        return Ok(Exit::Unknown);
    };

    // A disk may have filled up meanwhile, and the result has been dear.
    let text = small.write(&file).inspect_err(|_| terminal::print(&small.text().unwrap_or_default()))?;

    if args.json {
        let test = text.parse::<toml::Table>().ok();
        let findings = small.findings();
        terminal::print_json(&serde_json::json!({
            "file": file.to_string_lossy(),
            "test": test,
            "findings": Vec::from_iter(findings.iter()),
            "tries": small.reliability.tries(),
        }))?;
    } else {
        terminal::print(&text);
    }

    // The bug report of the run offers the small test in its folder.
    if args.output.is_none()
        && let Err(error) = grudge_reports::rewrite(&folder)
    {
        tracing::warn!("the report of the run does not offer the small test: {error:#}");
    }

    terminal::print_status(&comparison(&run, small.spec()));
    terminal::print_status(&format!("written to {}\n", file.display()));
    next_step::suggest("run it", &format!("{} {}", small.command, next_step::argument(&file)));
    Ok(Exit::Valid)
}

/// Returns a small test: from the simulation if the failure shows there, and otherwise from real processes. The runs
/// of its candidates have their folders in `workplace`.
fn search(
    args: &ShrinkArgs,
    run: &FailedRun,
    results: &Results,
    workplace: &Path,
) -> Result<Option<ShrunkTest>, Failure> {
    let FailedRun { spec, schedule, kind, simulated } = run;
    let budget = |backend| args.budget.map_or(default_budget(backend), SignedDuration::unsigned_abs);
    let jobs = args.jobs.map(usize::from);

    let backend = if *simulated {
        results.backend()
    } else if args.sim {
        sim::backend_for(spec)
    } else {
        BackendKind::Simulation
    };
    if !args.real && (args.sim || backend == BackendKind::Programs || sim::can_simulate(spec)) {
        let seeds = args.tries.unwrap_or(default_seeds(backend));
        let lab = || Lab::new(backend, jobs, Folders::Temporary(workplace.to_owned()));
        let shrink = |findings| in_simulation(lab(), spec, schedule, findings, seeds, budget(backend));

        let mut outcome = shrink(kind.clone());
        if *simulated || interrupt::requested() {
            return outcome;
        }

        // Which other checks fail beside the main ones depends on the timing of a real run.
        let main = results.main_findings();
        if matches!(outcome, Ok(None)) && main != *kind {
            terminal::print_status(&format!(
                "the simulation does not show all findings, so only `{main}` has to show\n"
            ));
            outcome = shrink(main);
        }

        if args.sim || matches!(outcome, Ok(Some(_))) || interrupt::requested() {
            return outcome;
        }
        terminal::print_status("the simulation does not show this failure, so real processes are used\n");
    }

    let tries = args.tries.unwrap_or(DEFAULT_TRIES);
    let lab = Lab::clusters(jobs.unwrap_or(1), &workplace.join("tries"));
    let goal = Goal::Findings(results.main_findings());
    let shrinker = Shrinker::new(lab, goal, Origin::Test { tries }, budget(BackendKind::Processes));
    smallest(shrinker, &Original { spec, schedule, moment: results.moment() }, Progress::EachRun)
}

/// Returns a small test that fails like this in simulation; `None` if the failure is not reproduced.
pub(super) fn in_simulation(
    lab: Lab,
    spec: &TestSpec,
    schedule: &Schedule,
    kind: Findings,
    seeds: u64,
    budget: Duration,
) -> Result<Option<ShrunkTest>, Failure> {
    let shrinker = Shrinker::new(lab, Goal::Findings(kind), Origin::Test { tries: seeds }, budget);
    smallest(shrinker, &Original { spec, schedule, moment: None }, Progress::StatusOnly)
}

fn size(spec: &TestSpec) -> String {
    size_with(spec.script.len(), spec)
}

fn size_with(faults: usize, spec: &TestSpec) -> String {
    format!("{}, {}, {:#}", counted(faults, "fault"), spec.nodes_and_clients(), spec.time)
}

/// Says what shrinking has gained.
fn comparison(run: &FailedRun, small: &TestSpec) -> String {
    let before = size_with(run.schedule.faults.len(), &run.spec);
    match size(small) {
        after if after == before => format!("the test is no smaller than the run: {after}\n"),
        after => format!("the run had {before}; the test has {after}\n"),
    }
}

/// What is shown while a test is shrunk.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    /// A line for each run. Those on real processes are few, and take long.
    EachRun,
    /// Only the size of the smallest test so far.
    StatusOnly,
}

/// Shrinks a run, and prints statistics of the search.
fn smallest(
    mut shrinker: Shrinker,
    original: &Original<'_>,
    progress: Progress,
) -> Result<Option<ShrunkTest>, Failure> {
    let status = Arc::new(StatusLine::new("shrinking: repeating the run until it fails again"));
    if progress == Progress::EachRun {
        let status = Arc::clone(&status);
        shrinker.observe(move |test, ending| {
            let ending = escaped(&shortened(first_line(ending), MAX_ENDING_CHARS));
            status.above(|| terminal::print_status(&format!("a run with {} {ending}\n", size(test))));
        });
    }

    let end = shrinker.search(original, &|spec| status.set_step(format!("shrinking: {}", size(spec))))?;
    status.above(|| terminal::print_status(&format!("{}{}\n", end.tried, advice(&end))));

    shrinker.confirm(&|spec| status.set_step(format!("measuring how often it fails: {}", size(spec))))
}

/// Returns the clause that says what may lead to a better result.
fn advice(end: &SearchEnd) -> &'static str {
    match (end.has_reproduced, end.is_out_of_time) {
        // Ctrl-C uses up the budget too, but then a longer one would not have helped.
        _ if interrupt::requested() => "",
        (true, true) => "; the time is over, and a longer --budget may find a smaller test",
        (true, false) => "",
        (false, true) => "; the time is over, and a longer --budget may show the failure",
        (false, false) => "; more --tries may show the failure",
    }
}
