//! The functions by which earlier releases offered campaigns, each in one world. They choose its lab.

use std::path::Path;
use std::time::Duration;

use grudge_lab::{Budget, Lab, Trial};
use grudge_nodes::replica::bugs::Bug;
use grudge_reports::CheckRecord;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::finding::Findings;
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;

use super::hunt::report::{BugRow, ControlRow, RealOutcome};
use super::hunt::round::{self, HuntRound};
use super::hunt::scenario::BugScenario;
use super::hunt::{self, Hunt};
use super::shrink::{CandidateRunner, Goal, Origin, Shrinker};
use super::suite::outcome::TestOutcome;
use super::suite::{Suite, SuiteTest, WhenMissing, child};

/// Runs a simulation and returns its check results. The log of the replicas is discarded.
///
/// # Errors
/// The test is not supported in simulation, or the harness failed.
pub fn simulate(spec: &TestSpec) -> Result<Vec<CheckRecord>, Failure> {
    Ok(Lab::simulator(Some(1)).run_one(spec.clone())?.judgements().to_vec())
}

/// Runs each candidate of a shrinking with its own seed and with some others.
pub struct ExactRunner(Shrinker);

/// Runs each candidate until it fails, but only so many times.
pub struct RepeatingRunner(Shrinker);

impl ExactRunner {
    /// Creates one that simulates on all cores, with so many seeds besides each candidate's own.
    #[must_use]
    pub fn new(kind: Findings, seeds: u64, budget: Duration) -> ExactRunner {
        ExactRunner(Shrinker::new(Lab::simulator(None), Goal::Findings(kind), Origin::Test { tries: seeds }, budget))
    }
}

impl RepeatingRunner {
    /// Creates one that runs one cluster of real processes at a time. Run folders are created in `store`.
    #[must_use]
    pub fn new(kind: Findings, tries: u64, budget: Duration, store: &Path) -> RepeatingRunner {
        RepeatingRunner(Shrinker::new(Lab::clusters(1, store), Goal::Findings(kind), Origin::Test { tries }, budget))
    }

    /// Returns the check results of the last candidate that failed.
    #[must_use]
    pub fn last_failure(&self) -> &[CheckRecord] {
        self.0.last_failure().map_or(&[], Trial::judgements)
    }
}

impl CandidateRunner for ExactRunner {
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure> {
        self.0.still_fails(candidate)
    }

    fn out_of_time(&self, length: SignedDuration) -> bool {
        self.0.out_of_time(length)
    }
}

impl CandidateRunner for RepeatingRunner {
    fn still_fails(&mut self, candidate: &TestSpec) -> Result<Option<TestSpec>, Failure> {
        self.0.still_fails(candidate)
    }

    fn out_of_time(&self, length: SignedDuration) -> bool {
        self.0.out_of_time(length)
    }
}

impl Hunt {
    /// Hunts one bug in simulation, and calls `on_round` with the number of each round. Ctrl-C ends it early.
    ///
    /// # Errors
    /// The harness failed, or the scenario is invalid.
    pub fn bug(&self, bug: Bug, scenario: &BugScenario, on_round: &dyn Fn(u32)) -> Result<BugRow, Failure> {
        self.bug_in(&mut Lab::simulator(Some(self.jobs)), bug, scenario, on_round)
    }

    /// Simulates the scenarios of these rows without bugs.
    ///
    /// # Errors
    /// The harness failed.
    pub fn control(&self, rows: &[BugRow], scenarios: &[(Bug, BugScenario)]) -> Result<ControlRow, Failure> {
        self.control_in(&mut Lab::simulator(Some(self.jobs)), rows, scenarios)
    }
}

/// A range of seeds to run.
#[derive(Clone, Copy, Debug)]
pub struct SeedSweep {
    /// The first seed.
    pub first_seed: u64,
    /// Number of runs in parallel.
    pub jobs: usize,
    /// Maximum number of runs.
    pub limit: u64,
}

impl SeedSweep {
    /// Simulates the tests of the seeds until one is invalid, the limit or the end is reached, or Ctrl-C is pressed.
    ///
    /// # Errors
    /// The harness failed, or a test is invalid.
    pub fn until_invalid(&self, spec: impl Fn(u64) -> TestSpec + Sync, budget: Budget) -> Result<HuntRound, Failure> {
        let tests = (0..self.limit).map(|index| spec(self.first_seed + index));
        round::until_invalid(&mut Lab::simulator(Some(self.jobs)), tests, budget)
    }
}

/// Hunts a bug on real processes within this time limit. Run folders are created in `store`. Returns `None` if Ctrl-C
/// interrupted it.
///
/// # Errors
/// The harness failed, which says nothing about the bug.
pub fn hunt_on_processes(
    bug: Bug,
    scenario: &BugScenario,
    seed: u64,
    budget: Duration,
    store: &Path,
) -> Result<Option<RealOutcome>, Failure> {
    hunt::single_round(&mut Lab::clusters(1, store), bug, scenario, seed, budget)
}

impl Suite {
    /// Reads a suite for real processes: a file, or the name of a bundled one.
    ///
    /// # Errors
    /// It cannot be read or is invalid, or grudge does not support one of its tests; the message names the line.
    pub fn read(path: &Path, seed: u64) -> Result<Suite, Failure> {
        Suite::read_for(BackendKind::Processes.into(), path, seed)
    }

    /// Parses the text of such a suite.
    ///
    /// # Errors
    /// As [`Suite::read`].
    pub fn parse(path: &Path, text: &str, seed: u64) -> Result<Suite, Failure> {
        Suite::parse_for(BackendKind::Processes.into(), path, text, seed)
    }
}

/// Runs a test of a suite on real processes. Its run folder is created in `store`. An interrupt is forwarded to the
/// test, and its partial results are awaited.
pub async fn run_suite_test(test: &SuiteTest, when_missing: WhenMissing, store: &Path, stop: Stop) -> TestOutcome {
    let test = test.clone();
    let store = store.to_owned();

    let run = move || child::run_in(&mut Lab::clusters(1, &store), &test, when_missing, &store, &stop);
    tokio::task::spawn_blocking(run).await.unwrap_or_else(|error| TestOutcome::Broken { reason: error.to_string() })
}
