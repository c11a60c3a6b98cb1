//! All that differs between one shrinking and another. It follows from what a run costs, from whether it repeats
//! exactly, and from where the faults of the failed run came from.

use grudge_lab::Cost;
use grudge_testbed::spec::TestSpec;

use super::attempts::{Cutoff, MEASURING_SEEDS, Seeds};
use super::failed_run::{self, Original};
use super::passes::{self, Pass};
use super::undecided::UndecidedRuns;
use super::{episodes, omissions};

/// Where runs repeat exactly, it suffices that a candidate fails with one in so many of its seeds.
const ENOUGH_ONE_IN: u32 = 4;
/// The further seeds of a candidate in a search, which has to share its time among all its findings.
const SEEDS_IN_A_SEARCH: u32 = 12;
/// The same when its last faults are pruned. It is short by then, so its runs cost little.
const PRUNING_SEEDS: u32 = 60;
/// The same where each run takes seconds.
const FEW_SEEDS: u32 = 3;
/// The runs of each candidate that repeats an episode. With fewer, luck would explain too much to tell what is needed.
const TRIES_OF_AN_EPISODE: u32 = 4;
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

/// The rules of one shrinking.
pub(super) struct Policy {
    /// Set if a script of many episodes first loses those without which it still fails with its own seed.
    pub(super) thins_out: bool,
    /// Lists the tests of which one has to fail before anything is removed.
    pub(super) starts: fn(&Original<'_>) -> Vec<TestSpec>,
    /// Set if the original test is known to fail here with its seed, so that it serves if none of those does.
    pub(super) trusts_original: bool,
    /// Set if those tests differ only in their triggers and targets, so that the one which decides most checks is best.
    pub(super) has_equal_starts: bool,
    /// The passes that come before `fail-fast` is turned off, and those that follow.
    pub(super) first_passes: &'static [Pass],
    pub(super) passes: &'static [Pass],
    /// The result should be valid once the defect is mended, so a candidate should leave no further check
    /// [undecided](super::undecided).
    pub(super) undecided: UndecidedRuns,
    /// The most candidates that are run together. Of these, the one that fails most often is chosen.
    pub(super) rivals: usize,
    pub(super) seeds: Seeds,
    /// The number of failures beyond which none are asked for; without one, each candidate has all its tries.
    enough: Option<u32>,
    /// A candidate may fail so many times fewer than the test that it replaces.
    tolerance: u32,
    /// Set if the first run starts although it cannot end in time.
    pub(super) always_runs_once: bool,
    /// The seeds of the last stages. In each, the smallest candidate loses every fault without which any of them fails.
    /// Until then it has kept those that only make its failure more frequent, and a reader would take them for its cause.
    pub(super) pruning: &'static [Seeds],
    pub(super) confirmation: Confirmation,
}

/// What is done with the smallest candidate, which may have failed by luck.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Confirmation {
    /// It is run with so many seeds by which it was not chosen. The time limit ends them unless they `may_overrun` it.
    OtherSeeds { count: u32, may_overrun: bool },
    /// It is run again, and so are larger candidates if it seldom fails. Time is kept back for that.
    FurtherRuns,
    /// Unless it has failed in every try, its steps are repeated more often.
    MoreRounds,
}

impl Policy {
    pub(super) fn new(cost: Cost, repeats_exactly: bool, origin: Origin) -> Policy {
        let is_cheap = cost.is_low();

        match origin {
            Origin::Test { tries } if repeats_exactly => Policy {
                confirmation: Confirmation::OtherSeeds { count: MEASURING_SEEDS, may_overrun: is_cheap },
                ..Policy::by_seeds(bounded(tries))
            },
            Origin::Test { tries } => Policy::by_one_failure(bounded(tries)),
            Origin::Search if !repeats_exactly => Policy::by_comparison(),
            Origin::Search if is_cheap => Policy::by_many_seeds(),
            Origin::Search => Policy::by_few_seeds(),
        }
    }

    /// Removing something from a test changes the rest of its run, and another seed may bring the failure back. A test
    /// that fails with one lucky seed only is worth little, so the failure must not become rarer step by step.
    fn by_seeds(count: u32) -> Policy {
        Policy {
            starts: |original| failed_run::scripted(original.spec, original.schedule),
            trusts_original: false,
            has_equal_starts: true,
            first_passes: &passes::BEFORE_ALL,
            passes: &passes::ALL,
            undecided: UndecidedRuns::Discounted,
            rivals: 1,
            seeds: Seeds::OwnAndLowest { count },
            enough: Some((count / ENOUGH_ONE_IN).max(1)),
            tolerance: 0,
            always_runs_once: false,
            thins_out: false,
            pruning: &[],
            confirmation: Confirmation::OtherSeeds { count: MEASURING_SEEDS, may_overrun: true },
        }
    }

    /// A search with cheap runs also has the time to prune its result.
    fn by_many_seeds() -> Policy {
        Policy {
            trusts_original: true,
            // The first stage takes one run for each candidate, and so gets through a long script in little time.
            pruning: &[Seeds::Own { tries: 1 }, Seeds::OwnAndLowest { count: PRUNING_SEEDS }],
            ..Policy::by_seeds(SEEDS_IN_A_SEARCH)
        }
    }

    /// A search with costly runs has time for only a few dozen. So it begins with single episodes, and makes
    /// only the largest cuts.
    fn by_few_seeds() -> Policy {
        Policy {
            starts: episodes::suspects,
            trusts_original: true,
            thins_out: true,
            has_equal_starts: false,
            first_passes: &passes::BEFORE_COARSE,
            passes: &passes::COARSE,
            enough: Some(2),
            confirmation: Confirmation::OtherSeeds { count: FEW_SEEDS + 1, may_overrun: false },
            ..Policy::by_seeds(FEW_SEEDS)
        }
    }

    /// Where no two runs are the same and each is costly, one failure proves that a candidate can fail.
    fn by_one_failure(tries: u32) -> Policy {
        Policy {
            starts: |original| failed_run::scripted_with_round_times(&original.up_to_early_end(), original.schedule),
            trusts_original: false,
            has_equal_starts: true,
            first_passes: &passes::BEFORE_ALL,
            passes: &passes::ALL,
            undecided: UndecidedRuns::Discounted,
            rivals: 1,
            seeds: Seeds::Own { tries },
            enough: Some(1),
            tolerance: 0,
            always_runs_once: true,
            thins_out: false,
            pruning: &[],
            confirmation: Confirmation::FurtherRuns,
        }
    }

    /// A search has time for only a few costly runs one after another, but for many side by side. It compares the last
    /// episodes, and then the ways to leave out one part of the best. Those runs also tell which parts are needed.
    fn by_comparison() -> Policy {
        Policy {
            // An early end saves no time here, since a comparison waits for the runs that pass.
            starts: |original| {
                episodes::suspects(&Original {
                    spec: &TestSpec { fail_fast: false, ..original.spec.clone() },
                    ..*original
                })
            },
            trusts_original: false,
            has_equal_starts: false,
            first_passes: &[],
            passes: &[omissions::candidates],
            undecided: UndecidedRuns::PutDownToChance,
            rivals: usize::MAX,
            seeds: Seeds::Near { tries: TRIES_OF_AN_EPISODE },
            enough: None,
            tolerance: 1,
            always_runs_once: false,
            thins_out: false,
            pruning: &[],
            confirmation: Confirmation::MoreRounds,
        }
    }

    /// Changes to the rules of a stage of the pruning.
    pub(super) fn prune_with(&mut self, seeds: Seeds) {
        self.seeds = seeds;
        self.enough = Some(1);

        // A fault that only keeps a check decided would be taken for a cause as well.
        self.undecided = UndecidedRuns::Counted;
    }

    /// Returns how often a candidate must fail to replace a test that has failed so often.
    pub(super) fn failures_needed(&self, before: u32) -> u32 {
        before.min(self.enough.unwrap_or(u32::MAX)).saturating_sub(self.tolerance).max(1)
    }

    pub(super) fn cutoff(&self, needed: u32) -> Option<Cutoff> {
        self.enough.map(|enough| Cutoff { needed, enough })
    }
}

fn bounded(tries: u64) -> u32 {
    tries.min(MAX_TRIES) as u32
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_candidate_must_fail_about_as_often_as_the_test_that_it_replaces() {
        let needed = |policy: Policy| [0, 1, 2, 4, 9].map(|before| policy.failures_needed(before));

        assert_eq!(needed(Policy::by_seeds(16)), [1, 1, 2, 4, 4]);
        assert_eq!(needed(Policy::by_one_failure(3)), [1; 5]);
        assert_eq!(needed(Policy::by_comparison()), [1, 1, 1, 3, 8]);
    }
}
