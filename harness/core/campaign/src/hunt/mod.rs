//! A benchmark of grudge itself: how many of the planted bugs its tests find, and how fast.
//!
//! The row of a bug has its [scenario], the test that should find it. A [round] runs it with one seed after the other,
//! until a run is invalid or the time limit is reached; several rounds with other seeds give a median. The control row
//! runs the same scenarios without bugs: an invalid run there is a false positive. A lab whose runs are costly gets a
//! [single round](single_round).
//!
//! The [report] is stored, and a later hunt that misses a bug that an earlier one found fails.

pub mod report;
pub mod round;
pub mod scenario;
pub mod table;
#[cfg(test)]
mod tests;

/// The paths of earlier releases.
#[doc(hidden)]
pub mod real {
    pub use super::report::RealOutcome;
    pub use crate::released::hunt_on_processes as hunt;
}

use std::time::{Duration, Instant};

use clap::ValueEnum;
use grudge_lab::{Budget, Lab};
use grudge_nodes::replica::bugs::Bug;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::finding::Findings;
use grudge_testbed::spec::TestSpec;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use report::{BugRow, ControlRow, FalsePositive, RealOutcome};
use round::HuntRound;
use scenario::BugScenario;

use crate::shrink::{Goal, Origin, ShrinkSearch, Shrinker};

/// The random stream for the control row's seeds; that of a bug is its number.
const CONTROL_STREAM: u64 = u64::MAX;
/// The distance between the first seeds of rounds. No round has time for so many runs, so they share no seed.
const SEEDS_OF_A_ROUND: u64 = 1 << 20;
/// The control row has so many times the runs that the hardest bug needed.
const CONTROL_FACTOR: u64 = 10;
/// The minimum number of runs of the control row.
const MIN_CONTROL_RUNS: u64 = 500;
/// Time limit for isolating the faults that a failure needs.
const ISOLATION_BUDGET: Duration = Duration::from_secs(10);
/// Number of other seeds to try when a fault is removed.
const ISOLATION_SEEDS: u64 = 4;

/// The settings of a hunt in simulation.
#[derive(Clone, Copy, Debug)]
pub struct Hunt {
    /// The seed from which all other seeds are drawn.
    pub seed: u64,
    /// Number of rounds for each bug.
    pub rounds: u32,
    /// Time limit of a round.
    pub budget: Duration,
    /// Number of runs in parallel.
    pub jobs: usize,
}

impl Hunt {
    /// Hunts one bug in all rounds, and calls `on_round` with the number of each round. Ctrl-C ends it early.
    pub fn bug_in(
        &self,
        lab: &mut Lab,
        bug: Bug,
        scenario: &BugScenario,
        on_round: &dyn Fn(u32),
    ) -> Result<BugRow, Failure> {
        let world = lab.world();
        let spec = |seed| scenario.sim.spec(Some(bug), bug, seed, world);

        let mut rng = self.rng(Bug::value_variants().iter().take_while(|other| **other != bug).count() as u64);
        let mut rounds = Vec::new();
        for round in (1..=self.rounds).take_while(|_| !interrupt::requested()) {
            on_round(round);
            let tests = (first_seed(&mut rng)..).map(spec);
            let round = round::until_invalid(lab, tests, Budget::of(self.budget))?;

            // An interrupted round does not count as a miss.
            if round.found.is_some() || !interrupt::requested() {
                rounds.push(round);
            }
        }

        let find = rounds.iter().find_map(|round| round.found.as_ref());
        let faults = find.map(|find| isolate_faults(lab, &spec(find.seed), self.budget.min(ISOLATION_BUDGET)));
        Ok(BugRow::new(bug, scenario, rounds, faults.transpose()?.unwrap_or_default()))
    }

    /// Runs the scenarios of these rows without bugs: in total ten times as many runs as the hardest bug needed, each
    /// scenario for no longer than a round.
    pub fn control_in(
        &self,
        lab: &mut Lab,
        rows: &[BugRow],
        scenarios: &[(Bug, BugScenario)],
    ) -> Result<ControlRow, Failure> {
        let world = lab.world();
        let begun = Instant::now();

        let successful_rounds = rows.iter().flat_map(|row| &row.rounds).filter(|round| round.found.is_some());
        let hardest = successful_rounds.map(|round| round.runs).max();
        let wanted = (CONTROL_FACTOR * hardest.unwrap_or_default()).max(MIN_CONTROL_RUNS);
        let share = wanted.div_ceil(scenarios.len().max(1) as u64);

        let mut control = ControlRow { wanted, ..ControlRow::default() };
        let mut rng = self.rng(CONTROL_STREAM);

        for (bug, scenario) in scenarios {
            let first = first_seed(&mut rng);
            let tests = (first..first + share).map(|seed| scenario.sim.spec(None, *bug, seed, world));
            let HuntRound { found, runs, unknown, .. } = round::until_invalid(lab, tests, Budget::of(self.budget))?;

            control.runs += runs;
            control.unknown += unknown;
            control.invalid.extend(found.map(|find| FalsePositive { recipe: *bug, find }));
        }

        control.seconds = begun.elapsed().as_secs_f64();
        Ok(control)
    }

    /// Returns a random stream of its own, so that the seeds of a bug do not depend on which others are hunted.
    fn rng(&self, stream: u64) -> ChaCha8Rng {
        let mut rng = ChaCha8Rng::seed_from_u64(self.seed);
        rng.set_stream(stream);
        rng
    }
}

/// Hunts a bug in one round of its [real](BugScenario::real) test, with the seeds from `first_seed` on. Returns `None`
/// if Ctrl-C interrupted it.
pub fn single_round(
    lab: &mut Lab,
    bug: Bug,
    scenario: &BugScenario,
    first_seed: u64,
    budget: Duration,
) -> Result<Option<RealOutcome>, Failure> {
    let test = match scenario.real() {
        Ok(test) => test,
        Err(because) => return Ok(Some(RealOutcome::Impossible { because: because.to_owned() })),
    };

    let world = lab.world();
    let tests = (first_seed..).map(|seed| test.spec(Some(bug), bug, seed, world));
    let HuntRound { found, runs, seconds, .. } = round::until_invalid(lab, tests, Budget::of(budget).with_first_run())?;

    // Ctrl-C reaches the run too, so its result says nothing about the bug.
    if interrupt::requested() {
        return Ok(None);
    }
    Ok(Some(match found {
        Some(find) => RealOutcome::Found { find, runs, seconds },
        None => RealOutcome::Missed { runs, seconds },
    }))
}

/// Returns the first of a round's consecutive seeds, far from those of other rounds.
fn first_seed(rng: &mut ChaCha8Rng) -> u64 {
    u64::from(rng.random::<u32>()) * SEEDS_OF_A_ROUND
}

/// Returns the faults that a run needs in order to fail, in words.
fn isolate_faults(lab: &mut Lab, spec: &TestSpec, budget: Duration) -> Result<Vec<String>, Failure> {
    let trial = lab.run_one(spec.clone())?;
    let goal = Goal::Findings(Findings::of(trial.judgements()));
    let mut shrinker = Shrinker::new(lab.another(), goal, Origin::Test { tries: ISOLATION_SEEDS }, budget);
    let mut search = ShrinkSearch::new(&mut shrinker, &|_| {});

    let Some(failing) = search.reproduce(spec, &trial.schedule()?)? else { return Ok(Vec::new()) };
    Ok(search.isolate(failing).script.iter().map(|step| step.fault.to_string()).collect())
}
