//! Runs a test with some of its faults, and remembers what each set has shown.
//!
//! A run that could not be checked does not count.

use std::collections::BTreeMap;

use grudge_lab::{Budget, Lab};
use grudge_reports::explanation::{OtherEndings, Tries};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::spec::TestSpec;

use super::Progress;
use super::reproduction::Reproduction;
use super::subsets::Oracle;
use crate::shrink::attempts::{Attempts, Cutoff, Goal, Outcome, Seeds};

/// The runs of one reproduction.
pub(super) struct Experiments<'a> {
    reproduction: &'a Reproduction,
    lab: &'a mut Lab,
    goal: &'a Goal,
    budget: Budget,
    /// The seed of the last failure, which is the most likely one to fail again.
    lucky_seed: Option<u64>,
    seen: BTreeMap<Vec<usize>, Evidence>,
    runs: u32,
    on_progress: &'a dyn Fn(Progress),
}

/// What the runs with one set of faults have shown.
#[derive(Clone, Default)]
struct Evidence {
    /// The number of runs that were asked for.
    planned: u32,
    tries: Tries,
    others: Option<OtherEndings>,
    failing_seed: Option<u64>,
}

impl<'a> Experiments<'a> {
    pub(super) fn new(
        reproduction: &'a Reproduction,
        lab: &'a mut Lab,
        goal: &'a Goal,
        budget: Budget,
        on_progress: &'a dyn Fn(Progress),
    ) -> Self {
        Experiments { reproduction, lab, goal, budget, lucky_seed: None, seen: BTreeMap::new(), runs: 0, on_progress }
    }

    /// Returns the runs that a set of faults has had.
    pub(super) fn tries(&self, faults: &[usize]) -> Tries {
        self.evidence(faults).tries
    }

    /// Returns those of its runs that have failed in another way, or were not checked.
    pub(super) fn others(&self, faults: &[usize]) -> Option<OtherEndings> {
        self.evidence(faults).others
    }

    /// Returns the test with these faults, and with the seed with which it has failed.
    pub(super) fn test(&self, faults: &[usize]) -> TestSpec {
        let test = self.reproduction.with_only(faults);
        TestSpec { seed: self.evidence(faults).failing_seed.or(self.lucky_seed).unwrap_or(test.seed), ..test }
    }

    /// Runs a test so many times, as far as the time allows.
    pub(super) fn measure(&mut self, test: &TestSpec, tries: u32) -> Result<Outcome, Failure> {
        self.run(test, tries, None)
    }

    fn evidence(&self, faults: &[usize]) -> Evidence {
        self.seen.get(faults).cloned().unwrap_or_default()
    }

    fn run(&mut self, test: &TestSpec, tries: u32, cutoff: Option<Cutoff>) -> Result<Outcome, Failure> {
        let all_faults = self.reproduction.indices().len();
        (self.on_progress)(Progress { faults: test.script.len().min(all_faults), all_faults, runs: self.runs });

        let attempts = Attempts::new(self.lab, self.goal, Seeds::Near { tries }, self.budget);
        let outcome = Attempts { cutoff, ..attempts }.run_one(test)?;
        self.runs += outcome.checked_tries().runs;
        Ok(outcome)
    }
}

impl Oracle for Experiments<'_> {
    fn fails(&mut self, faults: &[usize], tries: u32) -> Result<bool, Failure> {
        let mut evidence = self.evidence(faults);

        if evidence.failing_seed.is_none() && evidence.planned < tries {
            let outcome = self.run(&self.test(faults), tries, Some(Cutoff::AT_FIRST_FAILURE))?;
            let failing_seed = outcome.first_failure.as_ref().map(|trial| trial.spec.seed);

            evidence =
                Evidence { planned: tries, tries: outcome.checked_tries(), others: outcome.others, failing_seed };
            self.seen.insert(faults.to_vec(), evidence.clone());
        }

        self.lucky_seed = evidence.failing_seed.or(self.lucky_seed);
        Ok(evidence.failing_seed.is_some())
    }
}
