//! Runs tests several times each, and counts how often they fail as the original did.

use std::ops::ControlFlow;
use std::{fmt, iter};

use grudge_lab::{Budget, Job, Lab, Snapshots, Study, Trial};
use grudge_reports::explanation::{OtherEndings, Tries};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::interrupt;
use grudge_testbed::finding::Findings;
use grudge_testbed::spec::TestSpec;

use super::standard::Standard;
use crate::symptom::{self, Symptom};

/// The seeds with which it is measured how reliably a test fails. They are not those that it was chosen by.
const FIRST_MEASURING_SEED: u64 = 1_000;
pub(crate) const MEASURING_SEEDS: u32 = 20;

/// The way in which a run has to fail.
pub enum Goal {
    /// All of these show again.
    Findings(Findings),
    /// This shows again. A failure to recover is none beside a violation, or on a machine that has stalled.
    Symptom(Symptom),
}

impl Goal {
    pub(super) fn is_met_by(&self, trial: &Trial) -> bool {
        match self {
            Goal::Findings(findings) => findings.recur_in(trial.judgements()),
            Goal::Symptom(symptom) => symptom.is_among(&Symptom::of_trial(trial)),
        }
    }
}

/// The seeds of the tries of a test.
#[derive(Clone, Copy)]
pub(crate) enum Seeds {
    /// Always its own, which fixes the targets of its faults.
    Own { tries: u32 },
    /// Its own first, and then others that differ in their last bits.
    Near { tries: u32 },
    /// Its own first, and then those from 0 on.
    OwnAndLowest { count: u32 },
    /// So many that no search tries.
    Measuring { count: u32 },
}

impl Seeds {
    fn of(self, test: &TestSpec) -> Vec<u64> {
        let own = test.seed;
        match self {
            Seeds::Own { tries } => vec![own; tries as usize],
            Seeds::Near { tries } => (0..tries).map(|turn| own ^ u64::from(turn)).collect(),
            Seeds::OwnAndLowest { count } => {
                iter::once(own).chain((0..u64::from(count)).filter(|seed| *seed != own)).collect()
            }
            Seeds::Measuring { count } => (FIRST_MEASURING_SEED..).take(count as usize).collect(),
        }
    }
}

/// The numbers of failures that settle the question about a test before it has had all its tries.
#[derive(Clone, Copy)]
pub(crate) struct Cutoff {
    /// It is given up once it cannot fail so often any more.
    pub(super) needed: u32,
    /// More failures than these tell nothing further.
    pub(super) enough: u32,
    /// Set if it is also given up unless its first try fails.
    pub(super) screens: bool,
}

/// The way in which tests are tried.
pub(crate) struct Attempts<'a> {
    pub(crate) lab: &'a mut Lab,
    pub(crate) goal: &'a Goal,
    pub(crate) seeds: Seeds,
    /// Without one, each test has all its tries.
    pub(crate) cutoff: Option<Cutoff>,
    /// If present, a failure counts only if its run meets this.
    pub(crate) standard: Option<&'a Standard>,
    /// The test of which they are variants, if any. A snapshot before their first change can serve the next variant.
    pub(crate) original: Option<&'a TestSpec>,
    pub(crate) budget: Budget,
    pub(crate) on_try: Option<&'a TryObserver>,
}

/// Gets each test that was run, and in words how its run has ended.
pub(crate) type TryObserver = dyn Fn(&TestSpec, &str) + Send;

/// The runs of one test.
#[derive(Default)]
pub(crate) struct Outcome {
    pub(crate) tries: Tries,
    /// The number of those that were not checked to their end.
    unchecked: u32,
    /// The number of failures that do not count, since they do not meet the standard.
    discounted: u32,
    /// Those that have failed in another way, or were not checked.
    pub(crate) others: Option<OtherEndings>,
    pub(crate) first_failure: Option<Trial>,
    /// The error of the first run that the harness could not finish. Such a run is no try.
    pub(super) refusal: Option<Failure>,
}

/// The end of one run.
enum Try {
    Failed(Box<Trial>),
    /// It has failed, but does not meet the [standard](Attempts::standard).
    Discounted,
    Passed,
    /// It has only this other symptom.
    FailedOtherwise(String),
    /// It was not checked to its end, for this reason.
    Unchecked(String),
}

impl<'a> Attempts<'a> {
    /// Returns attempts in which each test has all its tries, and every failure counts.
    pub(crate) fn new(lab: &'a mut Lab, goal: &'a Goal, seeds: Seeds, budget: Budget) -> Attempts<'a> {
        Attempts { lab, goal, seeds, cutoff: None, standard: None, original: None, budget, on_try: None }
    }

    pub(crate) fn run_one(&mut self, test: &TestSpec) -> Result<Outcome, Failure> {
        Ok(self.run(std::slice::from_ref(test))?.remove(0))
    }

    /// Returns an outcome for each test.
    pub(crate) fn run(&mut self, tests: &[TestSpec]) -> Result<Vec<Outcome>, Failure> {
        self.run_if(tests, &mut |_| true)
    }

    /// Does the same, but asks `may_start` just before each run.
    pub(super) fn run_if(
        &mut self,
        tests: &[TestSpec],
        may_start: &mut dyn FnMut(&TestSpec) -> bool,
    ) -> Result<Vec<Outcome>, Failure> {
        let seeds: Vec<Vec<u64>> = tests.iter().map(|test| self.seeds.of(test)).collect();
        let turns = seeds.iter().map(Vec::len).max().unwrap_or_default();

        // The tests take turns, so that all get equally many tries if the time ends.
        let order = (0..turns).flat_map(|turn| (0..tests.len()).map(move |label| (turn, label)));
        let sharing = Sharing::of(self);
        let jobs = order.filter_map(|(turn, label)| {
            let seed = *seeds[label].get(turn)?;
            if !may_start(&tests[label]) {
                return None;
            }
            Some(Job { label, ..sharing.job(&tests[label], seed) })
        });

        let Attempts { goal, cutoff, standard, budget, on_try, .. } = *self;
        let mut outcomes: Vec<Outcome> = tests.iter().map(|_| Outcome::default()).collect();

        let examine = |trial| Ok(Try::of(trial, goal, standard));
        self.lab.run_each(jobs, budget, examine, |job, ended| {
            if let (Some(on_try), Ok(ended), false) = (on_try, &ended, interrupt::requested()) {
                on_try(&tests[job.label], &ended.to_string());
            }

            let outcome = &mut outcomes[job.label];
            match ended {
                Ok(ended) => outcome.count(ended),
                Err(_) if outcome.refusal.is_some() => {}
                Err(failure) => {
                    // With a cutoff it settles the test, and the caller tells of it.
                    if cutoff.is_none() {
                        tracing::warn!("a try could not be run: {failure}");
                    }
                    outcome.refusal = Some(failure);
                }
            }

            let Some(cutoff) = cutoff else { return Ok(ControlFlow::Continue(())) };
            let is_settled = iter::zip(&outcomes, &seeds).all(|(outcome, seeds)| cutoff.settles(outcome, seeds.len()));
            Ok(if is_settled { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
        })?;
        Ok(outcomes)
    }
}

/// The part of their runs that tries have in common, and so can take from a snapshot.
#[derive(Clone, Copy)]
enum Sharing<'a> {
    Nothing,
    /// The start, if their test has a seed for that.
    GivenStart,
    /// The start, whichever seeds they have afterwards.
    Start,
    /// All up to their first change of this test.
    Steps(&'a TestSpec),
}

impl<'a> Sharing<'a> {
    fn of(attempts: &Attempts<'a>) -> Sharing<'a> {
        match (attempts.seeds, attempts.original) {
            _ if !attempts.lab.world().has_snapshots() => Sharing::Nothing,
            (Seeds::Measuring { .. }, _) => Sharing::GivenStart,
            (Seeds::Own { .. }, Some(original)) => Sharing::Steps(original),
            // Most of these end after the try with their own seed.
            (_, Some(original)) if attempts.cutoff.is_some_and(|cutoff| cutoff.screens) => Sharing::Steps(original),
            _ => Sharing::Start,
        }
    }

    /// Returns the job of a try. If it fails and is kept, it is run once more from its beginning.
    fn job(self, test: &TestSpec, seed: u64) -> Job {
        let mut spec = TestSpec { seed, ..test.clone() };
        if matches!(self, Sharing::Start | Sharing::Steps(_)) && seed != test.seed {
            spec.start_seed = Some(test.start().seed);
        }

        let snapshots = match self {
            Sharing::Nothing => Snapshots::None,
            Sharing::GivenStart if spec.start_seed.is_none() => Snapshots::None,
            Sharing::GivenStart | Sharing::Start => Snapshots::AtStart,
            Sharing::Steps(original) => Snapshots::for_sibling(&spec, Some(original)),
        };
        Job { study: Study { snapshots, trusts_branch: true, ..Study::default() }, ..Job::from(spec) }
    }
}

impl Cutoff {
    /// Asks only whether a test can fail.
    pub(crate) const AT_FIRST_FAILURE: Cutoff = Cutoff { needed: 1, enough: 1, screens: false };

    /// Returns true if the rest of the planned tries cannot change what becomes of a test.
    fn settles(self, outcome: &Outcome, planned: usize) -> bool {
        let Tries { failed, runs } = outcome.tries;
        let most_failures = planned - (runs - failed) as usize;
        let is_screened_out = self.screens && runs > 0 && failed == 0;
        outcome.refusal.is_some() || is_screened_out || failed >= self.enough || most_failures < self.needed as usize
    }
}

impl Try {
    fn of(trial: Trial, goal: &Goal, standard: Option<&Standard>) -> Try {
        let has_failed = goal.is_met_by(&trial);
        tracing::debug!(
            "a try has {} after {:.2} s: {} for {:#}, seed {}, steps {}",
            if has_failed { "failed" } else { "not failed" },
            trial.took.as_secs_f64(),
            trial.spec.nodes_and_clients(),
            trial.spec.time,
            trial.spec.seed,
            trial.spec.script.len(),
        );

        if has_failed {
            let counts = standard.is_none_or(|standard| standard.is_met_by(&trial));
            return if counts { Try::Failed(Box::new(trial)) } else { Try::Discounted };
        }

        match symptom::why_not_valid(&trial) {
            None => Try::Passed,
            Some(reason) if Symptom::of_trial(&trial).is_empty() => Try::Unchecked(reason),
            Some(symptom) => Try::FailedOtherwise(symptom),
        }
    }
}

impl fmt::Display for Try {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Try::Failed(_) => f.write_str("failed in the same way"),
            Try::Discounted => f.write_str("failed, but left another check unknown or ran over its time"),
            Try::Passed => f.write_str("did not fail"),
            Try::FailedOtherwise(symptom) => write!(f, "failed in another way: {symptom}"),
            Try::Unchecked(reason) => write!(f, "had no verdict: {reason}"),
        }
    }
}

impl Outcome {
    fn count(&mut self, ended: Try) {
        match ended {
            Try::Failed(trial) => {
                self.tries.add(true);
                self.first_failure.get_or_insert(*trial);
            }
            // The run may have been cut short.
            _ if interrupt::requested() => {}
            Try::Passed => self.tries.add(false),
            Try::Discounted => {
                self.tries.add(false);
                self.discounted += 1;
            }
            Try::FailedOtherwise(symptom) => {
                self.tries.add(false);
                OtherEndings::count(&mut self.others, symptom);
            }
            Try::Unchecked(reason) => {
                self.tries.add(false);
                self.unchecked += 1;
                OtherEndings::count(&mut self.others, reason);
            }
        }
    }

    /// Returns true if it has failed, but only in runs that do not count.
    pub(super) fn is_discounted(&self) -> bool {
        self.discounted > 0 && self.first_failure.is_none()
    }

    /// Returns the tries that were checked to their end, with all their failures. An unchecked run or a discounted
    /// failure would otherwise make a part that the test lacks look needed.
    pub(crate) fn checked_tries(&self) -> Tries {
        Tries { failed: self.tries.failed + self.discounted, runs: self.tries.runs - self.unchecked }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::example_test;

    #[test]
    fn the_first_try_has_the_seed_of_its_test() {
        let seeds = |seeds: Seeds| seeds.of(&TestSpec { seed: 2, ..example_test() });

        assert_eq!(seeds(Seeds::Own { tries: 3 }), [2, 2, 2]);
        assert_eq!(seeds(Seeds::Near { tries: 3 }), [2, 3, 0]);
        assert_eq!(seeds(Seeds::OwnAndLowest { count: 4 }), [2, 0, 1, 3]);
    }

    #[test]
    fn a_discounted_failure_still_shows_that_a_part_is_not_needed() {
        let mut outcome = Outcome::default();
        outcome.count(Try::Discounted);

        assert_eq!(outcome.tries, Tries { failed: 0, runs: 1 });
        assert_eq!(outcome.checked_tries(), Tries { failed: 1, runs: 1 });
    }

    #[test]
    fn another_failure_is_a_checked_try_and_is_remembered() {
        let mut outcome = Outcome::default();
        outcome.count(Try::FailedOtherwise("processes: crashed".to_owned()));
        outcome.count(Try::Unchecked("no operation succeeded".to_owned()));

        assert_eq!(outcome.checked_tries(), Tries { failed: 0, runs: 1 });
        assert_eq!(outcome.others, Some(OtherEndings { runs: 2, reason: "processes: crashed".to_owned() }));
    }

    #[test]
    fn a_test_is_settled_once_it_has_failed_enough_or_cannot_fail_as_often_as_needed() {
        let is_settled = |failed, runs| {
            let outcome = Outcome { tries: Tries { failed, runs }, ..Outcome::default() };
            Cutoff { needed: 2, enough: 3, screens: false }.settles(&outcome, 8)
        };

        assert!(is_settled(3, 3) && is_settled(0, 7));
        assert!(!is_settled(2, 7) && !is_settled(1, 7) && !is_settled(0, 6));
    }

    #[test]
    fn a_screened_test_gets_further_tries_only_if_its_first_has_failed() {
        let is_settled = |failed| {
            let outcome = Outcome { tries: Tries { failed, runs: 1 }, ..Outcome::default() };
            Cutoff { needed: 2, enough: 3, screens: true }.settles(&outcome, 8)
        };

        assert!(is_settled(0) && !is_settled(1));
    }
}
