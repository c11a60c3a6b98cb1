//! The time that a shrinking has for its candidates.

use std::time::Duration;

use grudge_lab::{Budget, Cost};
use grudge_testbed::console::interrupt;
use grudge_testbed::spec;
use jiff::SignedDuration;

use super::policy::{Method, Policy};
use super::shrunk_test::RELIABLE;

/// At most one in so many parts of the budget is kept back for further runs of the result.
const MEASURING_PART: u32 = 2;
/// One in so many parts of the budget is kept back for the pruning, if there is one.
const PRUNING_PART: u32 = 3;

/// Decides whether a run may still start.
pub(super) struct TimeLimit {
    pub(super) budget: Budget,
    cost: Cost,
    max_reserve: Duration,
    /// The time that is kept back until the pruning begins.
    pub(super) pruning_reserve: Duration,
    /// Set if the next run starts although it cannot end in time.
    has_free_run: bool,
    /// The time that the smallest candidate has taken, with the start and the end of its cluster.
    pub(super) last_run: Duration,
}

impl TimeLimit {
    pub(super) fn new(time: Duration, cost: Cost, policy: Policy) -> TimeLimit {
        let has_reserve = policy.method == Method::Statistical;
        TimeLimit {
            budget: Budget::of(time),
            cost,
            max_reserve: if has_reserve { time / MEASURING_PART } else { Duration::ZERO },
            pruning_reserve: if policy.pruning().is_empty() { Duration::ZERO } else { time / PRUNING_PART },
            has_free_run: policy.always_runs_once(),
            last_run: Duration::ZERO,
        }
    }

    /// Returns true if there is time for a test of that length, and for confirming the result afterwards.
    pub(super) fn allows(&self, length: SignedDuration) -> bool {
        if self.has_free_run {
            return !interrupt::requested();
        }

        // A run also takes time to compute, and its script may go on after the time of its test.
        let run = self.cost.of_waiting(spec::to_std(length)).max(self.last_run);
        let reserve = (self.last_run * RELIABLE.runs).min(self.max_reserve);
        self.budget.fits(run + reserve + self.pruning_reserve)
    }

    /// Returns the same for a run that then starts.
    pub(super) fn start(&mut self, length: SignedDuration) -> bool {
        let is_allowed = self.allows(length);
        self.has_free_run = false;
        is_allowed
    }
}
