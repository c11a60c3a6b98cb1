//! `grudge suite`: runs many tests with one time limit.

use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use anyhow::Context;
use clap::Args;
use grudge_campaign::suite::atlas::{self, Atlas, AtlasRun};
use grudge_campaign::suite::checksum::Checksums;
use grudge_campaign::suite::outcome::TestOutcome;
use grudge_campaign::suite::report::{self, SuiteReport, TestRow};
use grudge_campaign::suite::run::SuiteRunner;
use grudge_campaign::suite::shard::Shard;
use grudge_campaign::suite::{Suite, SuiteTest, WhenMissing, child, museum, table};
use grudge_lab::{Budget, Folders, Lab, World};
use grudge_linux::mutex;
use grudge_reports::terminal;
use grudge_run::sim;
use grudge_testbed::console::exit::{Exit, Failure};
use grudge_testbed::console::names::counted;
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::console::{logging, stop};
use grudge_testbed::fault::BackendKind;
use grudge_testbed::spec::{self, fresh_seed};
use jiff::{SignedDuration, Timestamp};

use super::merge::{self, MergeArgs, SuiteOutput};
use super::other_file::{self, Purpose};

const AFTER_HELP: &str = "\
Examples:
  grudge suite nightly.toml --list
  grudge suite nightly.toml --seed 7 --shard 2/8 --jobs 2 --budget 50m

Exit codes, the first that applies:
  254  bad arguments or a bad suite file; no test was run
  1    a test was invalid, or one with `expect = \"invalid\"` was not
  255  grudge itself failed in a test
  2    a test was unknown or was not run
  0    every test ended as expected";

#[derive(Debug, Args)]
#[command(after_help = AFTER_HELP, disable_help_subcommand = true)]
#[command(args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(super) struct SuiteArgs {
    #[command(subcommand)]
    command: Option<SuiteCommand>,
    /// A suite (see `grudge list suites`), or the file of one
    #[arg(value_name = "SUITE|FILE.toml", required = true)]
    file: Option<PathBuf>,
    /// Seed from which the tests' seeds are drawn, unless the file sets them [default: random, printed]
    #[arg(long, value_name = "S", allow_negative_numbers = true)]
    seed: Option<u64>,
    /// Run only share I of N, as in 2/8, with about equal times; give all shares the same --seed
    #[arg(long, value_name = "I/N")]
    shard: Option<Shard>,
    /// Run the tests in simulation: as state machines if all systems have one, and otherwise as programs
    #[arg(long)]
    sim: bool,
    /// Run the tests on real processes, as is the default
    #[arg(long, conflicts_with = "sim")]
    real: bool,
    /// With --sim, run the programs of built-in replicas, and not their state machines
    #[arg(long, requires = "sim")]
    programs: bool,
    /// Number of tests to run in parallel
    #[arg(long, value_name = "N", default_value = "1")]
    jobs: NonZeroUsize,
    /// Time limit for the whole suite; tests that do not fit are reported as not run [default: the file's `budget`]
    #[arg(long, value_name = "T", value_parser = spec::parse_duration)]
    budget: Option<SignedDuration>,
    /// Run only tests whose name contains this text
    #[arg(long, value_name = "TEXT")]
    only: Option<String>,
    /// List the tests with their commands, without running them
    #[arg(long)]
    list: bool,
    #[command(flatten)]
    output: SuiteOutput,
}

#[derive(Debug, clap::Subcommand)]
enum SuiteCommand {
    /// Join the shards of one night into one report, and name those that are missing
    Merge(MergeArgs),
}

impl SuiteArgs {
    /// Returns the world for all tests of a suite.
    fn backend(&self, file: &Path) -> BackendKind {
        if !self.sim {
            return BackendKind::Processes;
        }

        // The suite is read again, so what it has to say about its file is said only then.
        let as_programs = || logging::silently(|| Suite::read_for(BackendKind::Programs.into(), file, 0));
        let needs_programs = |test: &SuiteTest| sim::backend_for(&test.spec) == BackendKind::Programs;
        match self.programs || as_programs().is_ok_and(|suite| suite.tests.iter().any(needs_programs)) {
            true => BackendKind::Programs,
            false => BackendKind::Simulation,
        }
    }
}

pub(super) fn run(args: &SuiteArgs) -> Result<Exit, Failure> {
    if let Some(SuiteCommand::Merge(args)) = &args.command {
        return merge::run(args);
    }

    let file = args.file.as_ref().expect("it is required without a subcommand");
    let world = World::from(args.backend(file));
    let suite = Suite::read_for(world, file, args.seed.unwrap_or_else(fresh_seed));
    let suite = suite.map_err(|failure| other_file::explained(failure, file, Purpose::Suite))?;
    let tests = selected_tests(args, &suite)?;
    if args.list {
        tests.iter().for_each(|test| terminal::print(&format!("{}: {}\n", test.name, test.again)));
        return Ok(Exit::Valid);
    }

    super::output::check_summary(args.output.summary.as_deref())?;
    world.backend().check_machine()?;
    let earlier = args.output.earlier(&suite.name, args.shard.map(|_| suite.seed))?;

    if suite.when_missing == WhenMissing::Fail {
        child::install_releases(&tests);
    }

    let started = Timestamp::now();
    let begun = Instant::now();
    let folder = report::folder(&args.output.store, &suite.name, started)?;
    terminal::print_status(&format!("{}: {}, seed {}\n", suite.name, counted(tests.len(), "test"), suite.seed));

    let rows = perform(args, &suite, &tests, &folder)?;
    let mut checksums = Checksums::default();
    let rows = rows.into_iter().zip(&tests);
    let rows = rows.map(|(row, test)| row.with_run(&folder, test).with_checksum(test, &mut checksums)).collect();
    let mut report = SuiteReport::new(&suite, args.shard, started, begun.elapsed(), rows);
    report.file = Some(file.display().to_string());

    if let Some(museum) = &mut report.museum {
        museum.is_simulated = args.sim;
        museum.machine = format!("{}, {} at a time", atlas::hardware(), counted(args.jobs.get(), "test"));
        museum.check_evidence(&mut report.tests, &folder);
    }

    let atlas_rows = report.tests.iter().zip(&tests).filter(|(_, test)| test.in_atlas);
    let atlas_runs = atlas_rows
        .filter_map(|(row, _)| Some(AtlasRun { folder: folder.join(row.run.as_ref()?), command: row.again.clone() }));
    if let Some(settings) = &suite.atlas {
        let mut atlas = Atlas::of_runs(settings, atlas_runs);

        // A suite that was interrupted ends at once.
        if !report.tests.iter().any(|row| matches!(row.outcome, TestOutcome::NotRun { .. })) {
            let left = args.budget.map(spec::to_std).or(suite.budget).map(|time| time.saturating_sub(begun.elapsed()));
            let mut simulator = Lab::simulator(Some(args.jobs.get()));
            atlas.simulate(settings, &tests, &mut simulator, left.map_or(Budget::UNLIMITED, Budget::of))?;
        }
        report.atlas = Some(atlas);
        report.seconds = begun.elapsed().as_secs_f64();
    }

    let exit = args.output.write(&mut report, earlier, &folder)?;
    atlas::publish(&suite, &report, args.jobs.get(), &folder)?;
    museum::publish(&suite, &report)?;
    Ok(exit)
}

/// Returns the tests that the arguments select.
fn selected_tests(args: &SuiteArgs, suite: &Suite) -> Result<Vec<SuiteTest>, Failure> {
    // The shard is picked before `--only` applies, so that a test is in the same shard with and without it.
    let lengths: Vec<Duration> = suite.tests.iter().map(SuiteTest::length).collect();
    let all = || (0..suite.tests.len()).collect();
    let share = args.shard.map_or_else(all, |shard| shard.pick(&lengths)).into_iter().map(|test| &suite.tests[test]);
    let Some(only) = &args.only else { return Ok(share.cloned().collect()) };

    if !suite.tests.iter().any(|test| test.name.contains(only)) {
        let names: Vec<&str> = suite.tests.iter().map(|test| test.name.as_str()).collect();
        return Err(Failure::BadArguments(format!(
            "no test name contains `{only}`; the tests are {}",
            names.join(", ")
        )));
    }

    Ok(share.filter(|test| test.name.contains(only)).cloned().collect())
}

/// The progress of a suite, for the status line.
#[derive(Default)]
struct Progress {
    /// The names of the tests that are running.
    running: BTreeSet<String>,
    /// Number of tests that have ended.
    ended: usize,
}

/// Runs the tests. A test process is killed when the thread that started it ends, so that thread waits for it.
fn perform(args: &SuiteArgs, suite: &Suite, tests: &[SuiteTest], folder: &Path) -> Result<Vec<TestRow>, Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
    let runtime = runtime.context("cannot start threads: is there a limit on processes (ulimit -u)?")?;
    let runner = SuiteRunner { jobs: args.jobs.get(), budget: args.budget.map(spec::to_std).or(suite.budget) };

    let (stopper, stop) = stop::pair();
    runtime.block_on(async { stop::on_signals(stopper) }).context("cannot install signal handlers")?;

    let status = StatusLine::new("starting");
    let progress = Mutex::new(Progress::default());
    let show = |running: &BTreeSet<String>| status.set_step(Vec::from_iter(running.iter().cloned()).join(", "));

    let on_end = |row: &TestRow| {
        let Progress { running, ended } = &mut *mutex::lock(&progress);
        *ended += 1;
        running.remove(&row.name);
        show(running);
        status.above(|| terminal::print_status(&table::line(row, *ended, tests.len())));
    };

    let run_one = |test: &SuiteTest| {
        if let Ok(Progress { running, .. }) = progress.lock().as_deref_mut() {
            running.insert(test.name.clone());
            show(running);
        }
        let store = folder.join(&test.name);
        let mut lab = Lab::new(test.world, Some(1), Folders::Lasting(store.clone()));
        let outcome = child::run_in(&mut lab, test, suite.when_missing, &store, &stop);
        child::remove_data(test, &outcome, &store);
        outcome
    };

    runner.run_by(tests, |test| test.time_needed(test.world.cost()), &stop, run_one, on_end)
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::test::TestArgs;

    #[derive(Debug, Parser)]
    enum Grudge {
        Test(TestArgs),
    }

    /// Returns the test that a command line of `grudge test` runs.
    fn parsed_test(line: &str) -> spec::TestSpec {
        let words = line.replace('\'', "");
        let Grudge::Test(args) = Grudge::try_parse_from(words.split(' ')).unwrap_or_else(|error| panic!("{error}"));
        args.requested_test().unwrap_or_else(|error| panic!("{error}")).0
    }

    #[test]
    fn the_command_that_runs_a_test_again_runs_that_test() {
        for name in ["nightly", "small", "others"] {
            let file = format!("{}/../../suites/{name}.toml", env!("CARGO_MANIFEST_DIR"));
            for test in Suite::read(Path::new(&file), 7).expect("a good suite").tests {
                assert_eq!(parsed_test(&test.again), test.spec, "{}", test.again);
            }
        }
    }
}
