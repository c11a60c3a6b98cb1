//! `grudge sim`: runs a test in simulation, with one seed or many.

mod command;

use std::cell::Cell;
use std::fmt::Write as _;
use std::ops::{ControlFlow, Range};
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::builder::ArgPredicate;
use clap::{Arg, Args};
use grudge_campaign::series::{FailureGroup, SeedError, SeedResult, Series, SeriesResults};
use grudge_checkers::verdict::Verdict;
use grudge_lab::{Folders, Lab};
use grudge_reports::{CheckRecord, Results, WorldRecord, small_test, terminal};
use grudge_run::{FinishedRun, programs, sim};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::names::quoted;
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::console::{interrupt, program, width};
use grudge_testbed::fault::BackendKind;
use grudge_testbed::finding::Findings;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::spec::{self, TestSpec};
use grudge_testbed::store::{self, RunFolder};
use jiff::Timestamp;

use super::spec_args::{self, SpecArgs};
use super::{heading, shrink};

/// Maximum length of a reason in characters; the run folder has all of it.
const REASON_WIDTH: usize = 200;

const EXAMPLES: &str = "\
Examples:
  grudge sim my-system.toml --seed 7
  grudge sim etcd@3.5.1 --seeds 0..200 --faults all
  grudge sim raft --bug raft-stale-read --seeds 0..100 --shrink
  grudge sim --seeds 0..100 -- python3 -m pytest

Any system runs unmodified, one thread at a time, with simulated clocks, network and disks. The built-in replicas, and \
those that you add in Rust, run as state machines instead, which is much faster and uses no sockets, files or threads.

A command after `--` runs alone in such a world, with its own output and exit code. Its changes to files are thrown away, \
and it is killed after --time [default: 1h], with exit code 124. With --seeds, the first seed with which it fails is shown.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, mut_arg("system", unless_command))]
pub(super) struct SimArgs {
    #[command(flatten)]
    spec: SpecArgs,
    /// Run the programs of a built-in replica, and not its state machine
    #[arg(long)]
    programs: bool,
    /// Run every seed from A to B-1, in parallel
    #[arg(long, value_name = "A..B", value_parser = spec::parse_seeds, conflicts_with = "seed")]
    seeds: Option<Range<u64>>,
    /// Run one seed after the other until a run is invalid
    #[arg(long, conflicts_with = "name_folder_in")]
    until_failure: bool,
    /// Number of seeds to run in parallel [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Reduce a failing test to a smaller one, written to small.toml in the run's folder (see `grudge shrink`). With
    /// --seeds, shrink one run for each kind of failure. This takes at most 2 minutes, or 10 minutes for programs
    #[arg(long)]
    shrink: bool,
    /// Write the run's folder below this directory; of many seeds, only the first 20 that fail and one of each kind
    #[arg(long, value_name = "DIR", default_value = "store", help_heading = heading::OUTPUT)]
    store: PathBuf,
    /// Print results.json instead of the summary; of many seeds, the failing ones by their fingerprints
    #[arg(long, help_heading = heading::OUTPUT)]
    json: bool,
    /// Write the path of the run's folder to this file, for the command that has started this one
    #[arg(long, value_name = "FILE", hide = true, conflicts_with = "seeds")]
    name_folder_in: Option<PathBuf>,
    /// Run this command, such as a test suite, instead of a system
    #[arg(last = true, index = 2, value_name = "COMMAND")]
    command: Vec<String>,
}

/// Makes the system optional where there is a command.
fn unless_command(system: Arg) -> Arg {
    system.index(1).required(false).required_unless_present("command").default_value_if(
        "command",
        ArgPredicate::IsPresent,
        NO_SYSTEM,
    )
}

/// Stands for the system where there is a command.
const NO_SYSTEM: &str = "-";

pub(super) fn run(mut args: SimArgs) -> Result<Exit, Failure> {
    match &args.command[..] {
        [] => {}
        _ if args.spec.system != NO_SYSTEM => {
            return Err(Failure::BadArguments(
                "name either a system, or a command after `--`, but not both".to_owned(),
            ));
        }

        // `--` may also only end the options.
        [word] if spec_args::names_test(word) => args.spec.system.clone_from(word),
        _ => return command::run(&args),
    }

    let args = &args;
    let backend = args.spec.simulation(args.programs)?;
    let spec = args.spec.resolve(backend, None)?;

    match &args.seeds {
        None if args.until_failure => run_sweep(args, &spec, backend, spec.seed..i64::MAX.cast_unsigned()),
        None => run_single(args, &spec, backend),
        Some(seeds) => run_sweep(args, &spec, backend, seeds.clone()),
    }
}

impl SimArgs {
    fn lab(&self, backend: BackendKind) -> Lab {
        Lab::new(backend, self.jobs.map(usize::from), Folders::Temporary(self.store.clone()))
    }
}

/// A run with its simulated time, and the real time that that took.
struct TimedRun {
    run: FinishedRun,
    simulated: Duration,
    wall: Duration,
}

fn simulate(args: &SimArgs, spec: &TestSpec, backend: BackendKind) -> Result<TimedRun, Failure> {
    interrupt::install_handlers().context("cannot install signal handlers")?;
    let status = StatusLine::new("starting the simulation");
    let show_time = |time: Duration| match time.as_secs_f64() <= spec.time.as_secs_f64() {
        true => status.set_step(format!("simulated {} of {:.0} s", time.as_secs(), spec.time.as_secs_f64())),
        false => status.set_step("simulating the recovery, and checking".to_owned()),
    };

    if backend == BackendKind::Simulation {
        let started = Timestamp::now();
        let run = sim::watch(spec, sim::Study::default(), &|time| {
            show_time(time);
            if interrupt::requested() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
        return Ok(TimedRun { run: run.save(spec, started, &args.store)?, simulated: run.simulated, wall: run.wall });
    }

    let begun = Instant::now();
    let run = programs::watch(spec, args.spec.row_of(spec), &args.store, &show_time)?;
    let wall = begun.elapsed();

    status.set_step("writing the report, and repeating a failure".to_owned());
    let simulated = run.results.environment.world.as_ref().map_or(0.0, |world| world.seconds);
    Ok(TimedRun { run: programs::conclude(run)?, simulated: Duration::from_secs_f64(simulated), wall })
}

/// Runs one seed, and prints its summary.
fn run_single(args: &SimArgs, spec: &TestSpec, backend: BackendKind) -> Result<Exit, Failure> {
    let TimedRun { run: FinishedRun { results, folder, .. }, simulated, wall } = simulate(args, spec, backend)?;
    if let Some(file) = &args.name_folder_in {
        store::write(file, folder.path().as_os_str().as_bytes())?;
    }

    let shrinks = args.shrink && !Findings::of(&results.judgements).is_valid();
    let digest = results.environment.world.as_ref().map(WorldRecord::sentence).unwrap_or_default();
    let suggest = || {
        if !shrinks && args.name_folder_in.is_none() {
            super::next_step::after_run(Some(&args.spec), &results, &folder);
        }
    };

    match args.json {
        true => terminal::print(&results.to_json()?),
        false => {
            super::run_summary::print(&results, &folder, &format!("{}\n{digest}", speed(simulated, wall)), suggest)
        }
    }

    if shrinks {
        save_reduced_test(spec, &results, &folder, shrink::default_budget(backend))?;
    }
    Ok(Exit::from(&results.verdict))
}

/// Writes a smaller test that fails in the same way to the run folder, if one is found in time.
fn save_reduced_test(spec: &TestSpec, results: &Results, folder: &RunFolder, budget: Duration) -> Result<(), Failure> {
    let backend = results.backend();
    let lab = Lab::new(backend, None, Folders::Temporary(folder.path().to_owned()));
    let schedule = Schedule::read(&folder.schedule())?;

    let kind = Findings::of(&results.judgements);
    let small = shrink::in_simulation(lab, spec, &schedule, kind, shrink::default_seeds(backend), budget)?;
    let Some(small) = small else { return Ok(()) };

    let file = folder.path().join(small_test::FILE_NAME);
    store::write(&file, small.text()?.as_bytes())?;
    grudge_reports::rewrite(folder)?;
    let command = format!("{} sim {}", program::name(), store::relative(&file));
    terminal::print_status(&format!("{}\n", width::command("reduced test", &command)));
    Ok(())
}

/// Runs a range of seeds. Prints each failure at once, and a summary at the end.
fn run_sweep(args: &SimArgs, spec: &TestSpec, backend: BackendKind, seeds: Range<u64>) -> Result<Exit, Failure> {
    let begun = Instant::now();
    interrupt::install_handlers().context("cannot install signal handlers")?;

    let wanted = seeds.end - seeds.start;
    let of_wanted = if args.seeds.is_some() { format!(" of {wanted}") } else { String::new() };
    let status = StatusLine::new("starting");
    let done = Cell::new(0);
    let not_valid = Cell::new(0);

    let series = Series {
        spec,
        until_failure: args.until_failure,
        arguments: Vec::new(),
        store: &args.store,
        on_result: &|result, judgements| {
            done.set(done.get() + 1);
            if result.verdict != Verdict::Valid {
                not_valid.set(not_valid.get() + 1);

                // With --json, standard output has nothing but the summary.
                let text = failure_message(result, judgements);
                status.above(|| if args.json { terminal::print_status(&text) } else { terminal::print_fitted(&text) });
            }
            status.set_step(format!("{}{of_wanted} seeds, {} not valid", done.get(), not_valid.get()));
        },
        on_error: &|SeedError { seed, error }| {
            done.set(done.get() + 1);
            status.above(|| terminal::print_error(&format!("seed {seed} could not be run: {error}")));
        },
    };

    let mut lab = args.lab(backend).with_log();
    let results = series.run(&mut lab, seeds)?;
    drop(status);

    match args.json {
        true => terminal::print_json(&results.summary(spec))?,
        false => terminal::print_fitted(&summary(spec, &results, begun.elapsed())),
    }

    if args.shrink {
        shrink_each_kind(args, spec, backend, &results)?;
    }
    if !args.json {
        super::next_step::after_series(&results);
    }

    let mut worst = results.worst_verdict();
    if !results.errors.is_empty() && !matches!(worst, Verdict::Invalid { .. }) && !interrupt::requested() {
        return Ok(Exit::HarnessFailed);
    }
    let has_found_failure = args.until_failure && matches!(worst, Verdict::Invalid { .. });
    if done.get() < wanted && !has_found_failure {
        let reason = format!("interrupted: {}{of_wanted} seeds were run", done.get());
        terminal::print_error(&reason);
        worst = worst.worst(Verdict::Unknown { reason });
    }

    if !args.json {
        terminal::print(&terminal::verdict_line(&worst));
    }
    Ok(Exit::from(&worst))
}

/// Shrinks the first seed of each kind of failure; they share the time limit.
fn shrink_each_kind(
    args: &SimArgs,
    spec: &TestSpec,
    backend: BackendKind,
    results: &SeriesResults,
) -> Result<(), Failure> {
    let groups = results.groups();
    let first: Vec<_> = groups.iter().map(|group| group.seeds[0]).filter(|trial| !trial.findings.is_valid()).collect();
    let deadline = Instant::now() + shrink::default_budget(backend);

    for (index, trial) in first.iter().enumerate() {
        if interrupt::requested() {
            break;
        }

        // Time that one seed does not need goes to the later ones.
        let remaining = u32::try_from(first.len() - index).unwrap_or(u32::MAX);
        let budget = deadline.saturating_duration_since(Instant::now()) / remaining;
        terminal::print_status(&format!("seed {}: {}\n", trial.seed, trial.findings));

        let spec = TestSpec { seed: trial.seed, ..spec.clone() };
        let folder = match &trial.folder {
            Some(folder) => folder.clone(),
            None => simulate(args, &spec, backend)?.run.folder,
        };
        save_reduced_test(&spec, &Results::read(&folder)?, &folder, budget)?;
    }

    Ok(())
}

/// Formats the message about a seed that is not valid.
fn failure_message(result: &SeedResult, judgements: &[CheckRecord]) -> String {
    let mut text = format!("seed {}: {}\n", result.seed, result.verdict.name());
    for judgement in judgements.iter().filter(|judgement| !judgement.finding) {
        let Some(reason) = judgement.verdict.reason() else { continue };
        let mut line: String = reason.lines().next().unwrap_or_default().chars().take(REASON_WIDTH).collect();
        if line.len() < reason.len() {
            line.push('…');
        }
        let _ = writeln!(text, "  {}: {}: {line}", judgement.checker, judgement.verdict.name());
    }

    let _ = writeln!(text, "{}", width::command("  reproduce", &reproduce_command(result.seed, std::env::args())));
    if let Some(folder) = &result.folder {
        let _ = writeln!(text, "  run: {}", store::relative(folder.path()));
    }
    text
}

/// Builds the command line that runs one seed of this sweep.
fn reproduce_command(seed: u64, args: impl IntoIterator<Item = String>) -> String {
    let mut words = vec![program::name().to_owned()];
    let mut args = args.into_iter().skip(1).peekable();
    while let Some(word) = args.next_if(|word| word != "--") {
        let name = word.split('=').next().unwrap_or_default();
        let is_switch = matches!(name, "--shrink" | "--until-failure");

        if !is_switch && !matches!(name, "--seeds" | "--seed" | "--jobs") {
            words.push(quoted(&word));
        } else if name == word && !is_switch {
            // Without `=`, the value of the dropped flag is the next word.
            args.next();
        }
    }

    words.push(format!("--seed {seed}"));
    words.extend(args.map(|word| quoted(&word)));
    words.join(" ")
}

fn summary(spec: &TestSpec, results: &SeriesResults, wall: Duration) -> String {
    let mut text = String::new();
    for FailureGroup { triage, seeds } in results.groups() {
        let _ = writeln!(text, "{} × {triage}, first with seed {}", seeds.len(), seeds[0].seed);
    }

    let test = format!("{}  {}", spec.name(), spec.nodes_and_clients());
    let operations: u64 = results.runs.iter().map(|run| run.operations).sum();
    let _ = writeln!(text, "{test}, {} seeds: {}; {operations} operations", results.runs.len(), results.verdicts());

    let simulated: Duration = results.runs.iter().map(|run| run.length).sum();
    let _ = writeln!(text, "{}", speed(simulated, wall));
    let _ = writeln!(text, "checksum of all histories: {:08x}", results.checksum());
    text
}

/// Formats the speed of a simulation: `simulated 41.2 s in 0.05 s of real time (824 times as fast)`
fn speed(simulated: Duration, wall: Duration) -> String {
    let ratio = simulated.as_secs_f64() / wall.as_secs_f64().max(1e-9);
    let decimals = if ratio < 1.0 { 2 } else { 0 };
    format!(
        "simulated {:.1} s in {:.2} s of real time ({ratio:.decimals$} times as fast)",
        simulated.as_secs_f64(),
        wall.as_secs_f64()
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_of_seeds_is_not_empty() {
        assert_eq!(spec::parse_seeds("3..7"), Ok(3..7));
        for text in ["7..3", "3..3", "3", "a..b", "..4"] {
            assert!(spec::parse_seeds(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_single_seed_reruns_without_its_range() {
        let table = [
            ("grudge sim raft --seeds 0..10 --bug raft-stale-read", "grudge sim raft --bug raft-stale-read --seed 4"),
            ("/x/grudge sim zab --jobs=2 --shrink --seeds=0..10 --rate max", "grudge sim zab --rate max --seed 4"),
            ("grudge sim --seeds 0..9 -- make --jobs 2", "grudge sim --seed 4 -- make --jobs 2"),
        ];

        for (swept, repeated) in table {
            assert_eq!(reproduce_command(4, swept.split(' ').map(str::to_owned)), repeated);
        }
    }
}
