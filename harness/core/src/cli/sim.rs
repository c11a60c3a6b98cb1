//! `grudge sim`: runs a test in simulation, with one seed or many.

use std::cell::Cell;
use std::fmt::Write as _;
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use grudge_checkers::verdict::Verdict;
use grudge_reports::{CheckRecord, small_test, terminal};
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::interrupt;
use grudge_testbed::console::names::quoted;
use grudge_testbed::console::program;
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::finding::Findings;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::spec::{self, TestSpec};
use grudge_testbed::store::{self, RunFolder};
use jiff::Timestamp;

use super::spec_args::SpecArgs;
use super::{heading, shrink};
use crate::campaign::series::{FailureGroup, SeedResult, Series, SeriesResults};
use crate::lab::Lab;
use crate::run::{FinishedRun, sim};

/// Maximum length of a reason in characters; the run folder has all of it.
const REASON_WIDTH: usize = 200;

const EXAMPLES: &str = "\
Examples:
  grudge sim zab --workload lock --seed 7
  grudge sim raft --seeds 0..1000 --faults partition,kill
  grudge sim raft --bug raft-stale-read --seeds 0..100 --shrink

Simulation exists for the built-in replicas, and for those that you add in Rust. It does not exercise real sockets, \
files or threads.";

#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct SimArgs {
    #[command(flatten)]
    spec: SpecArgs,
    /// Run every seed from A to B-1, in parallel
    #[arg(long, value_name = "A..B", value_parser = spec::parse_seeds, conflicts_with = "seed")]
    seeds: Option<Range<u64>>,
    /// Number of seeds to run in parallel [default: one per core]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
    jobs: Option<u16>,
    /// Reduce a failing test to a smaller one, written to small.toml in the run's folder (see `grudge shrink`); of many
    /// seeds, the first of each that fail alike. Takes up to 2 minutes in all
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
}

pub(super) fn run(args: &SimArgs) -> Result<Exit, Failure> {
    let spec = args.spec.resolve(BackendKind::Simulation, None)?;

    match &args.seeds {
        None => run_single(args, &spec),
        Some(seeds) => run_sweep(args, &spec, seeds.clone()),
    }
}

/// Runs one seed, and prints its summary.
fn run_single(args: &SimArgs, spec: &TestSpec) -> Result<Exit, Failure> {
    let started = Timestamp::now();
    let simulated = sim::run(spec)?;
    let FinishedRun { results, folder } = simulated.save(spec, started, &args.store)?;
    if let Some(file) = &args.name_folder_in {
        store::write(file, folder.path().as_os_str().as_bytes())?;
    }

    if args.json {
        terminal::print(&results.to_json()?);
    } else {
        let text = terminal::summary(&results, Some(folder.path()));
        terminal::print(&format!("{text}{}\n", speed(simulated.simulated, simulated.wall)));
    }

    let kind = Findings::of(&results.judgements);
    if args.shrink && !kind.is_valid() {
        interrupt::install_handlers().context("cannot install signal handlers")?;
        save_reduced_test(spec, &simulated.schedule, kind, &folder, shrink::DEFAULT_BUDGET)?;
    }

    Ok(Exit::from(&results.verdict))
}

/// Writes a smaller test that fails in the same way to the run folder, if one is found in time.
fn save_reduced_test(
    spec: &TestSpec,
    schedule: &Schedule,
    kind: Findings,
    folder: &RunFolder,
    budget: Duration,
) -> Result<(), Failure> {
    let small = shrink::in_simulation(Lab::simulator(None), spec, schedule, kind, shrink::DEFAULT_SEEDS, budget)?;
    let Some(small) = small else { return Ok(()) };

    let file = folder.path().join(small_test::FILE_NAME);
    store::write(&file, small.text()?.as_bytes())?;
    grudge_reports::rewrite(folder)?;
    terminal::print_status(&format!("reduced test: {} sim {}\n", program::name(), store::relative(&file)));
    Ok(())
}

/// Runs a range of seeds. Prints each failure at once, and a summary at the end.
fn run_sweep(args: &SimArgs, spec: &TestSpec, seeds: Range<u64>) -> Result<Exit, Failure> {
    let begun = Instant::now();
    interrupt::install_handlers().context("cannot install signal handlers")?;

    let wanted = seeds.end - seeds.start;
    let status = StatusLine::new("starting");
    let done = Cell::new(0);
    let not_valid = Cell::new(0);

    let series = Series {
        spec,
        until_failure: false,
        arguments: Vec::new(),
        store: &args.store,
        on_result: &|result, judgements| {
            done.set(done.get() + 1);
            if result.verdict != Verdict::Valid {
                not_valid.set(not_valid.get() + 1);

                // With --json, standard output has nothing but the summary.
                let text = failure_message(result, judgements);
                status.above(|| if args.json { terminal::print_status(&text) } else { terminal::print(&text) });
            }
            status.set_step(format!("{} of {wanted} seeds, {} not valid", done.get(), not_valid.get()));
        },
        on_error: &|_| {},
    };

    let mut lab = Lab::simulator(args.jobs.map(usize::from)).with_log();
    let results = series.run(&mut lab, seeds)?;
    drop(status);

    match args.json {
        true => terminal::print_json(&results.summary(spec))?,
        false => terminal::print(&summary(spec, &results, begun.elapsed())),
    }

    if args.shrink {
        shrink_each_kind(args, spec, &results)?;
    }

    let mut worst = results.worst_verdict();
    if done.get() < wanted {
        let reason = format!("interrupted: {} of {wanted} seeds were run", done.get());
        terminal::print_error(&reason);
        worst = worst.worst(Verdict::Unknown { reason });
    }

    Ok(Exit::from(&worst))
}

/// Shrinks the first seed of each kind of failure; they share the time limit.
fn shrink_each_kind(args: &SimArgs, spec: &TestSpec, results: &SeriesResults) -> Result<(), Failure> {
    let groups = results.groups();
    let first: Vec<_> = groups.iter().map(|group| group.seeds[0]).filter(|trial| !trial.findings.is_valid()).collect();
    let deadline = Instant::now() + shrink::DEFAULT_BUDGET;

    for (index, trial) in first.iter().enumerate() {
        if interrupt::requested() {
            break;
        }

        // Time that one seed does not need goes to the later ones.
        let remaining = u32::try_from(first.len() - index).unwrap_or(u32::MAX);
        let budget = deadline.saturating_duration_since(Instant::now()) / remaining;
        terminal::print_status(&format!("seed {}: {}\n", trial.seed, trial.findings));

        // A sweep keeps no schedules, so the seed is simulated again.
        let spec = TestSpec { seed: trial.seed, ..spec.clone() };
        let simulated = sim::run(&spec)?;
        let folder = match &trial.folder {
            Some(folder) => folder.clone(),
            None => simulated.save(&spec, Timestamp::now(), &args.store)?.folder,
        };
        save_reduced_test(&spec, &simulated.schedule, trial.findings.clone(), &folder, budget)?;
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

    let _ = writeln!(text, "  reproduce: {}", reproduce_command(result.seed, std::env::args()));
    if let Some(folder) = &result.folder {
        let _ = writeln!(text, "  run: {}", store::relative(folder.path()));
    }
    text
}

/// Builds the command line that runs one seed of this sweep.
fn reproduce_command(seed: u64, args: impl IntoIterator<Item = String>) -> String {
    let mut words = vec![program::name().to_owned()];
    let mut args = args.into_iter().skip(1);
    while let Some(word) = args.next() {
        let name = word.split('=').next().unwrap_or_default();
        if !matches!(name, "--seeds" | "--jobs" | "--shrink") {
            words.push(quoted(&word));
        } else if name == word && name != "--shrink" {
            // Without `=`, the value of the dropped flag is the next word.
            args.next();
        }
    }

    format!("{} --seed {seed}", words.join(" "))
}

fn summary(spec: &TestSpec, results: &SeriesResults, wall: Duration) -> String {
    let mut text = String::new();
    for FailureGroup { triage, seeds } in results.groups() {
        let _ = writeln!(text, "{} × {triage}, first with seed {}", seeds.len(), seeds[0].seed);
    }

    let test = format!("{}  {}", spec.name(), spec.nodes_and_workers());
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
    format!(
        "simulated {:.1} s in {:.2} s of real time ({ratio:.0} times as fast)",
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
        ];

        for (swept, repeated) in table {
            assert_eq!(reproduce_command(4, swept.split(' ').map(str::to_owned)), repeated);
        }
    }
}
