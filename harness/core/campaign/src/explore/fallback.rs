//! Decides when a search leaves the simulation of programs for real processes.
//!
//! A node that spins for ever keeps the simulation from judging its run. Whether that run is excused, halted or given up
//! depends on the loop and on the speed of the machine, so all three are treated as suspects.
//!
//! A simulated run is given up if 4 s of it take more than 30 s, and longer than the control took. A real run is
//! inconclusive if its operations only time out after the faults, while it shares processors that are over 95% busy.
//!
//! The simulation is also left if it cannot finish the control, needs over a minute for 4 s of it, or is
//! [dearer](Expense) than real processes. A search
//! that has moved reports only its runs on real processes. If it had halted at a spinning thread, and the real try
//! misses a fault or cannot be checked, the search is inconclusive.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use grudge_lab::{Halt, HaltCause, Job, Lab};
use grudge_testbed::console::interrupt;
use grudge_testbed::fault::FaultKind;
use grudge_testbed::spec::TestSpec;
use jiff::SignedDuration;

use super::real_try::{RealTry, TryOutcome};
use super::recording::Recording;
use super::{Progress, real_runs};
use crate::symptom::brief;

/// The simulation is left once it has failed to finish so many runs, and one in so many of all.
const MAX_HALTS: u64 = 3;
/// The most suspects that are tried on real processes. That takes time beyond the budget.
const MAX_SUSPECTS: usize = 2;
/// The longest test that is tried there, where all its time has to be waited for.
const MAX_SUSPECT_TIME: SignedDuration = SignedDuration::from_mins(2);
/// A run that the end of the search cuts short is a suspect if it has taken this long, and twice as long as any other.
const MIN_OVERDUE: Duration = Duration::from_secs(10);

/// The first so many outages tell which world is cheaper.
const OUTAGES_COMPARED: u32 = 3;

/// The reason why a system has to be searched in another world.
pub struct Obstacle {
    pub(super) reason: String,
    /// The suspects that have already been run in that other world.
    pub(super) tries: Vec<RealTry>,
    /// The run of the last of them, if it has failed.
    pub(super) failure: Option<Box<Recording>>,
}

impl Obstacle {
    pub(super) fn new(reason: &str) -> Obstacle {
        Obstacle { reason: brief(reason), tries: Vec::new(), failure: None }
    }
}

/// A test that the simulation could not judge.
struct Suspect {
    test: TestSpec,
    halt: Halt,
}

struct BegunRun {
    test: TestSpec,
    began: Instant,
}

/// The cost of the first outages, beside their length.
///
/// Programs compute as much in either world. The simulation adds its work on each of their system calls, and real
/// processes add the time in which they wait. That work is declared and not measured, so a busy machine does not decide.
#[derive(Default)]
struct Expense {
    runs: u32,
    work: Duration,
    length: Duration,
}

/// The runs of a search that the simulation could not judge.
#[derive(Default)]
pub(super) struct Halts {
    count: u64,
    /// The likeliest one first.
    suspects: Vec<Suspect>,
    obstacle: Option<Obstacle>,
    /// The runs that have not ended, by their labels.
    under_way: BTreeMap<usize, BegunRun>,
    longest_run: Duration,
    outages: Expense,
}

impl Halts {
    pub(super) fn note_begin(&mut self, job: &Job, now: Instant) {
        self.under_way.insert(job.label, BegunRun { test: job.spec.clone(), began: now });
    }

    pub(super) fn note_end(&mut self, job: &Job, took: Duration) {
        self.under_way.remove(&job.label);
        self.longest_run = self.longest_run.max(took);
    }

    /// Notes the work and the length of a run with a single fault under little load.
    pub(super) fn note_outage(&mut self, work: Duration, length: Duration) {
        let outages = &mut self.outages;
        outages.runs += 1;
        outages.work += work;
        outages.length += length;

        if outages.runs == OUTAGES_COMPARED && outages.work > outages.length {
            let factor = outages.work.div_duration_f64(outages.length);
            let reason = format!("the nodes make so many system calls that it takes {factor:.1} times as long");
            self.obstacle.get_or_insert_with(|| Obstacle::new(&reason));
        }
    }

    /// Notes that the runs which are under way have been cut short.
    pub(super) fn note_end_of_search(&mut self, now: Instant) {
        let Some(BegunRun { test, began }) = std::mem::take(&mut self.under_way).into_values().next() else { return };

        let took = now - began;
        if took > MIN_OVERDUE.max(2 * self.longest_run) {
            let reason = format!("a run had not ended after {} s, when the search was over", took.as_secs());
            self.suspect(&Halt { cause: HaltCause::GivenUp, reason }, &test);
        }
    }

    /// Notes a run that has halted after so many drawn tests had ended.
    pub(super) fn add(&mut self, halt: &Halt, test: &TestSpec, earlier_runs: u64) {
        self.count += 1;

        let is_frequent = self.count >= MAX_HALTS && self.count * MAX_HALTS > earlier_runs;
        if is_frequent || halt.cause == HaltCause::Handicap {
            self.obstacle.get_or_insert_with(|| Obstacle::new(&halt.reason));
        }
        self.suspect(halt, test);
    }

    fn suspect(&mut self, halt: &Halt, test: &TestSpec) {
        // The threads of real processes cannot be preempted.
        if !has_preemptions(test) && test.time <= MAX_SUSPECT_TIME {
            self.suspects.push(Suspect { test: test.clone(), halt: halt.clone() });
            self.suspects.sort_by_key(|suspect| suspect.halt.cause);
            self.suspects.truncate(MAX_SUSPECTS);
        }
    }

    pub(super) fn ends_simulation(&self) -> bool {
        self.obstacle.is_some()
    }

    /// Tries the suspects on real processes, each alone.
    ///
    /// # Errors
    /// The search has to go on there.
    pub(super) fn try_suspects(
        self,
        simulation: &Lab,
        on_progress: &dyn Fn(Progress<'_>),
    ) -> Result<Vec<RealTry>, Obstacle> {
        let mut tries = Vec::new();
        let mut real_lab = simulation.real_counterpart();

        for Suspect { test, halt } in self.suspects {
            let Some(lab) = real_lab.as_mut().filter(|_| !interrupt::requested()) else { break };
            on_progress(Progress::TryingOnRealProcesses);

            let run = lab.run_one(real_runs::adapted(test)).and_then(Recording::of);
            let outcome = TryOutcome::of(&run);
            let has_failed = outcome == TryOutcome::Failed;
            tries.push(RealTry::new(&halt, outcome));

            if has_failed {
                return Err(Obstacle { tries, failure: run.ok().map(Box::new), ..Obstacle::new(&halt.reason) });
            }
        }

        match self.obstacle {
            Some(obstacle) => Err(Obstacle { tries, ..obstacle }),
            None => Ok(tries),
        }
    }
}

pub(super) fn has_preemptions(test: &TestSpec) -> bool {
    test.script.iter().any(|step| step.fault.kind() == FaultKind::Preempt)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example_test;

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
    fn the_simulation_is_left_if_its_first_outages_cost_more_than_waiting_for_them() {
        let is_left = |seconds_of_work: &[u64]| {
            let mut halts = Halts::default();
            for seconds in seconds_of_work {
                halts.note_outage(Duration::from_secs(*seconds), Duration::from_secs(14));
            }
            halts.ends_simulation()
        };
        assert_eq!([is_left(&[20, 20, 20]), is_left(&[20, 5, 5, 100])], [true, false]);
    }

    #[test]
    fn an_excused_test_is_tried_before_those_that_have_halted_earlier() {
        let halts = halts_of(&[HaltCause::Limit, HaltCause::GivenUp, HaltCause::Handicap]);
        assert_eq!(Vec::from_iter(halts.suspects.iter().map(|suspect| suspect.test.seed)), [2, 1]);
    }

    #[test]
    fn a_run_that_is_cut_short_is_a_suspect_only_if_it_is_overdue() {
        let suspects_after = |seconds| {
            let began = Instant::now();
            let mut halts = Halts { longest_run: Duration::from_secs(20), ..Halts::default() };

            halts.note_begin(&Job::from(example_test()), began);
            halts.note_end_of_search(began + Duration::from_secs(seconds));
            halts.suspects.len()
        };
        assert_eq!([30, 50].map(suspects_after), [0, 1]);
    }
}
