//! Finds clocks under which a log of registers is even linearizable, and lets a weaker checker read it by those.
//!
//! The search for a sequential order follows the times, and may not end if those are off. Convergence looks at so few
//! operations that they say too little about the clocks.
//!
//! So for `convergent`, offsets count only if they make a log of more than 16 operations linearizable. Other offsets
//! might merely hide the last reads from the check.

use grudge_checkers_core::judgement::Decider;
use grudge_checkers_history::log::Timeline;
use grudge_checkers_history::order::HappenedBefore;
use grudge_checkers_linearizability::graph::Bounds;
use grudge_checkers_linearizability::model::Named;

use super::clocks::Times;
use super::outcome::Outcome;
use super::trial::{MAX_TINY, Trial};
use crate::checker::Checker;
use crate::gate::Criterion;
use crate::ladder::Level;

impl Trial<'_> {
    pub(super) fn searches_sequential_order(&self) -> bool {
        matches!(self.criterion.checker(), Some(Checker::Ladder | Checker::Level(Level::Sequential)))
    }

    /// Returns `valid`, or none if that is not shown in this way.
    pub(super) fn as_if_linearizable(&self, order: &HappenedBefore, bounds: Bounds) -> Option<Outcome> {
        let is_blurred = order.skew > 0 || self.log.margin() > 0 && order.has_edges();
        if !is_blurred || self.log.operation_count() <= MAX_TINY {
            return None;
        }

        let criterion = &Criterion::Checker(Checker::Linearizable(Named::CasRegister));
        let trial = Trial { criterion, verifies: false, only: None, ..*self };
        let times = Times::new(self.log, order);

        // Offsets alone do not say where an edge separates two calls that overlap.
        let solved = trial.with_solved_clocks(order, bounds.half()).and_then(|solved| match order.has_edges() {
            true => trial.on_corrected_order(&times, solved.offsets?, bounds.half()),
            false => Some(solved),
        });
        let linearized = Some(solved.unwrap_or_else(|| trial.on_order(order, bounds))).filter(Outcome::is_valid)?;

        let outcome = if linearized.judgement.deciders.contains_key(&Decider::Graph) {
            let ops = linearized.evidence.orders.iter().flatten().copied();
            self.on_timeline(&Timeline::sequential(self.log, ops), bounds)
        } else {
            let offsets = linearized.offsets.as_ref()?;
            self.on_timeline(&Timeline::corrected(self.log, order, &|op| times.corrected(op, offsets)), bounds)
        };

        let mut outcome = Outcome { offsets: linearized.offsets, ..outcome };
        outcome.judgement.operations = self.log.operation_count();
        outcome.is_valid().then_some(outcome)
    }
}
