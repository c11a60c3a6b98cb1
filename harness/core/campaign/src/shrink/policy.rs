//! The two ways of shrinking.
//!
//! - *Exact*, where a test with its seed always gives the same run. Removing something changes the rest of the run, and
//!   another seed may bring the failure back. A test that fails with one lucky seed only is worth little, so the failure
//!   must not become rarer step by step.
//! - *Statistical*, where no two runs are the same and each is costly. One failure proves that a candidate can fail, and
//!   further runs of the result tell whether that was luck.

use grudge_lab::Cost;
use grudge_testbed::spec::TestSpec;

use super::attempts::{Cutoff, MEASURING_SEEDS, Seeds};
use super::episodes;
use super::failed_run::{self, Original};

/// Where runs repeat exactly, it suffices that a candidate fails with one in so many of its seeds.
const ENOUGH_ONE_IN: u32 = 4;
/// The tries of each candidate in a search, which has to share its time among all its findings: where runs are cheap, and
/// where each takes seconds.
const MANY_TRIES: u32 = 12;
const FEW_TRIES: u32 = 3;
/// When its last faults are pruned, a candidate gets so many times its usual seeds. It is short by then.
const PRUNING_FACTOR: u32 = 5;
/// A search on real processes has time for only a few runs one after another, so it tries so many candidates at once.
const RIVALS_IN_A_SEARCH: usize = 4;
/// No candidate gets more tries, since their seeds are listed before the first is run.
const MAX_TRIES: u64 = 100_000;

/// Where a failed run comes from.
#[derive(Clone, Copy)]
pub enum Origin {
    /// From any test, perhaps in another world. The user has chosen the number of runs or seeds for each candidate.
    Test { tries: u64 },
    /// From a search in this lab, whose faults come in episodes.
    Search,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Method {
    Exact,
    Statistical,
}

/// The rules of one shrinking.
#[derive(Clone, Copy)]
pub(super) struct Policy {
    pub(super) method: Method,
    /// The runs or the seeds of each candidate.
    tries: u32,
    is_of_search: bool,
    /// Set if runs cost so little that nobody waits for a few more.
    is_cheap: bool,
}

impl Policy {
    pub(super) fn new(cost: Cost, repeats_exactly: bool, origin: Origin) -> Policy {
        let is_cheap = cost.is_low();
        let tries = match origin {
            Origin::Test { tries } => tries.min(MAX_TRIES) as u32,
            Origin::Search if is_cheap => MANY_TRIES,
            Origin::Search => FEW_TRIES,
        };

        let method = if repeats_exactly { Method::Exact } else { Method::Statistical };
        Policy { method, tries, is_of_search: matches!(origin, Origin::Search), is_cheap }
    }

    /// Returns true if the original test is known to fail here with its seed.
    pub(super) fn trusts_original(self) -> bool {
        self.method == Method::Exact && self.is_of_search
    }

    /// Lists the tests of which one has to fail before anything is removed.
    pub(super) fn starts(self, original: &Original<'_>) -> Vec<TestSpec> {
        match self.method {
            Method::Exact => failed_run::scripted(original.spec, original.schedule),
            Method::Statistical if self.is_of_search => episodes::suspects(original),
            Method::Statistical => {
                failed_run::scripted_with_round_times(&original.up_to_early_end(), original.schedule)
            }
        }
    }

    /// Returns true if those tests differ only in their triggers and targets.
    pub(super) fn has_equal_starts(self) -> bool {
        self.method == Method::Exact || !self.is_of_search
    }

    /// Returns true if the first run starts although it cannot end in time. A user who asks for it wants an answer.
    pub(super) fn always_runs_once(self) -> bool {
        self.method == Method::Statistical && !self.is_of_search
    }

    /// Returns true if an [edit](super::edit) that was rejected gets further seeds only once it fails with its own. A search
    /// needs all those runs, since it explains a defect by them.
    pub(super) fn screens_old_edits(self) -> bool {
        self.method == Method::Exact && !self.is_cheap && !self.is_of_search
    }

    /// Returns the most candidates that are run together. Of these, the one that fails most often is chosen.
    pub(super) fn rivals(self) -> usize {
        if self.method == Method::Statistical && self.is_of_search { RIVALS_IN_A_SEARCH } else { 1 }
    }

    /// Returns the demand on a candidate while it is shrunk.
    pub(super) fn usual_demand(self) -> Demand {
        let (seeds, enough) = match self.method {
            Method::Exact => (Seeds::OwnAndLowest { count: self.tries }, (self.tries / ENOUGH_ONE_IN).max(1)),
            Method::Statistical => (Seeds::Own { tries: self.tries }, 1),
        };
        Demand { seeds, enough, keeps_standard: true }
    }

    /// Returns the demands of the last stages. In each, the smallest candidate loses every fault without which any of its
    /// seeds fails. Until then it has kept those that only make its failure more frequent, or only keep a check decided,
    /// and a reader would take them for its cause.
    pub(super) fn pruning(self) -> Vec<Demand> {
        // The first stage takes one run for each candidate, and so gets through a long script in little time.
        let stages = [Seeds::Own { tries: 1 }, Seeds::OwnAndLowest { count: PRUNING_FACTOR * self.tries }];
        let demands = stages.map(|seeds| Demand { seeds, enough: 1, keeps_standard: false });

        if self.trusts_original() { demands.into() } else { Vec::new() }
    }

    /// Returns the number of the seeds by which an exact result is measured, and whether the time limit ends that.
    pub(super) fn measurement(self) -> Measurement {
        let seeds = if self.is_cheap || !self.is_of_search { MEASURING_SEEDS } else { self.tries + 1 };
        Measurement { seeds, may_overrun: self.is_cheap }
    }
}

/// What a candidate has to do to replace the test.
#[derive(Clone, Copy)]
pub(super) struct Demand {
    pub(super) seeds: Seeds,
    /// The number of failures beyond which none are asked for.
    enough: u32,
    /// Set if it has to meet the [standard](super::standard) of the test that it replaces.
    pub(super) keeps_standard: bool,
}

/// The runs of an exact result with seeds by which it was not chosen.
pub(super) struct Measurement {
    pub(super) seeds: u32,
    pub(super) may_overrun: bool,
}

impl Demand {
    /// One failure with the candidate's own seed.
    pub(super) const OWN_SEED: Demand = Demand { seeds: Seeds::Own { tries: 1 }, enough: 1, keeps_standard: true };

    /// Returns how often a candidate must fail to replace a test that has failed so often.
    pub(super) fn cutoff(self, before: u32) -> Cutoff {
        Cutoff { needed: before.clamp(1, self.enough), enough: self.enough, screens: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_exact_candidate_must_fail_about_as_often_as_the_test_that_it_replaces() {
        let needed = |method| {
            let demand = Policy { method, tries: 16, is_of_search: false, is_cheap: true }.usual_demand();
            [0, 1, 2, 4, 9].map(|before| demand.cutoff(before).needed)
        };

        assert_eq!(needed(Method::Exact), [1, 1, 2, 4, 4]);
        assert_eq!(needed(Method::Statistical), [1; 5]);
    }
}
