//! Decides when a search leaves the simulation of programs for real processes.
//!
//! A node that spins for ever keeps the simulation from judging its run. Whether that run is excused, halted or given up
//! depends on the loop and on the speed of the machine, so all three are treated as suspects.

use grudge_reports::first_line;
use grudge_testbed::console::interrupt;
use grudge_testbed::console::names::shortened;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::spec::TestSpec;

use super::recording::Recording;
use crate::campaign::symptom::MAX_REASON;
use crate::lab::{Halt, HaltCause, Lab};

/// The simulation is left once it has failed to finish so many runs, and one in so many of all.
const MAX_HALTS: u64 = 3;
/// The most suspects that are tried on real processes. That takes time beyond the budget.
const MAX_SUSPECTS: usize = 2;

/// The reason why a system has to be searched in another world.
pub(crate) struct Obstacle {
    pub(super) reason: String,
    /// A run that has already failed in that other world.
    pub(super) failure: Option<Box<Recording>>,
}

impl Obstacle {
    pub(super) fn new(reason: &str) -> Obstacle {
        Obstacle { reason: shortened(first_line(reason), MAX_REASON), failure: None }
    }
}

/// A test that the simulation could not judge.
struct Suspect {
    test: TestSpec,
    halt: Halt,
}

/// The runs of a search that the simulation could not judge.
#[derive(Default)]
pub(super) struct Halts {
    count: u64,
    /// The likeliest one first.
    suspects: Vec<Suspect>,
    obstacle: Option<Obstacle>,
}

impl Halts {
    /// Notes a run that has halted after so many drawn tests had ended.
    pub(super) fn add(&mut self, halt: &Halt, test: &TestSpec, earlier_runs: u64) {
        self.count += 1;

        let is_frequent = self.count >= MAX_HALTS && self.count * MAX_HALTS > earlier_runs;
        if is_frequent || halt.cause == HaltCause::Handicap {
            self.obstacle.get_or_insert_with(|| Obstacle::new(&halt.reason));
        }

        // The threads of real processes cannot be preempted.
        if !has_preemptions(test) {
            self.suspects.push(Suspect { test: test.clone(), halt: halt.clone() });
            self.suspects.sort_by_key(|suspect| suspect.halt.cause != HaltCause::Handicap);
            self.suspects.truncate(MAX_SUSPECTS);
        }
    }

    pub(super) fn ends_simulation(&self) -> bool {
        self.obstacle.is_some()
    }

    /// Tries the suspects on real processes, each alone. Returns the reason for going on there, if there is one.
    pub(super) fn into_obstacle(self, simulation: &Lab) -> Option<Obstacle> {
        for Suspect { test, halt } in self.suspects.into_iter().take_while(|_| !interrupt::requested()) {
            match simulation.real_counterpart()?.run_one(test).and_then(Recording::of) {
                Ok(run) if run.symptoms.is_empty() => {}
                Ok(run) => return Some(Obstacle { failure: Some(Box::new(run)), ..Obstacle::new(&halt.reason) }),
                Err(failure) => tracing::warn!("an inconclusive test could not be tried on real processes: {failure}"),
            }
        }
        self.obstacle
    }
}

pub(super) fn has_preemptions(test: &TestSpec) -> bool {
    test.script.iter().any(|step| step.fault.kind() == FaultKind::Preempt)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::campaign::example_test;

    /// Returns the halts of a long search. The seed of each test is its position.
    fn halts_of(causes: &[HaltCause]) -> Halts {
        let mut halts = Halts::default();
        for (&cause, seed) in causes.iter().zip(0..) {
            halts.add(&Halt { cause, reason: String::new() }, &TestSpec { seed, ..example_test() }, 100);
        }
        halts
    }

    #[test]
    fn rare_halts_are_suspects_and_do_not_end_the_simulation() {
        let halts = halts_of(&[HaltCause::GivenUp, HaltCause::Limit]);
        assert_eq!((halts.suspects.len(), halts.ends_simulation()), (2, false));
    }

    #[test]
    fn an_excused_test_is_tried_before_those_that_have_halted_earlier() {
        let halts = halts_of(&[HaltCause::Limit, HaltCause::GivenUp, HaltCause::Handicap]);
        assert_eq!(Vec::from_iter(halts.suspects.iter().map(|suspect| suspect.test.seed)), [2, 0]);
    }
}
