//! The calls as the search sees them: as numbers, with their intervals.

use rustc_hash::FxHashMap;

use super::super::budget::{Budget, BudgetExhausted};
use super::super::key_history::ModelCall;
use crate::models::Model;

/// A call. Calls with equal operations are of one kind.
#[derive(Clone, Copy, Debug)]
pub(super) struct PlannedCall {
    pub(super) start: u32,
    pub(super) end: u32,
    pub(super) kind: u32,
    pub(super) role: Role,
}

/// The role of a call in a linearization.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    /// It must be included.
    Must,
    /// It may be included.
    May,
    /// It is ignored: it may have happened, and would have changed nothing.
    Ignored,
}

/// Properties of the operations of a kind.
#[derive(Clone, Copy, Debug)]
pub(super) struct OpKind {
    /// Leaves every state as it was.
    pub(super) pure: bool,
    /// Legal in every state, and the state after it does not depend on the one before.
    pub(super) overwrites: bool,
    /// A call that may have happened can be used only once.
    pub(super) counted: bool,
    /// One of its calls.
    pub(super) call: u32,
}

pub(super) struct Plan {
    /// Sorted by their start.
    pub(super) calls: Vec<PlannedCall>,
    pub(super) kinds: Vec<OpKind>,
    /// The calls that certainly happened, by their return.
    pub(super) returns: Vec<u32>,
    /// The calls that may have happened, by the moment after which they no longer matter.
    pub(super) expiring: Vec<u32>,
    /// Maximum number of calls that are pending at once.
    pub(super) width: usize,
}

impl Plan {
    pub(super) fn new<M: Model>(
        model: &M,
        calls: &[ModelCall<M::Op>],
        budget: &mut Budget<'_>,
    ) -> Result<Plan, BudgetExhausted> {
        budget.reserve_bytes(calls.len() * (size_of::<PlannedCall>() + 2 * size_of::<u32>()))?;
        let mut numbers: FxHashMap<&M::Op, u32> = FxHashMap::default();
        let mut kinds: Vec<OpKind> = Vec::new();
        let mut planned = Vec::with_capacity(calls.len());

        for (at, call) in calls.iter().enumerate() {
            budget.count_steps(1)?;
            let kind = *numbers.entry(&call.op).or_insert_with(|| {
                let pure = model.is_pure(&call.op);
                let overwrites = model.overwrites(&call.op);

                // A kind that replaces a value leads to few states however often it is used. Others are better counted.
                let replaces = model.produces(&call.op).is_some() && model.observes(&call.op).is_some();
                let counted = !overwrites && !replaces;
                kinds.push(OpKind { pure, overwrites, counted, call: at as u32 });
                kinds.len() as u32 - 1
            });

            let role = match (call.must, kinds[kind as usize].pure) {
                (true, _) => Role::Must,
                (false, false) => Role::May,
                (false, true) => Role::Ignored,
            };
            planned.push(PlannedCall { start: call.start, end: call.end, kind, role });
        }

        // Held until the search ends, including the window's data for each kind.
        budget.reserve_bytes(kinds.len() * (size_of::<OpKind>() + 8))?;
        let returns = by_end(&planned, Role::Must);
        let expiring = by_end(&planned, Role::May);
        budget.check_clock()?;

        let mut plan = Plan { calls: planned, kinds, returns, expiring, width: 0 };
        plan.width = plan.widest(budget)?;
        Ok(plan)
    }

    /// Returns the maximum number of pending calls at a return: those made before it and not ended before it.
    fn widest(&self, budget: &mut Budget<'_>) -> Result<usize, BudgetExhausted> {
        let mut pending = 0;
        let mut widest = 0;
        let mut coming = self.calls.iter().filter(|call| call.role != Role::Ignored).peekable();
        let mut expiring = self.expiring.iter().map(|&call| &self.calls[call as usize]).peekable();

        for &blocker in &self.returns {
            budget.count_steps(1)?;
            let now = self.calls[blocker as usize].end;
            while coming.next_if(|call| call.start < now).is_some() {
                pending += 1;
            }

            widest = widest.max(pending);
            pending -= 1;

            while expiring.next_if(|call| call.end < now).is_some() {
                pending -= 1;
            }
        }

        Ok(widest)
    }

    /// Counts the calls of these kinds from now on.
    pub(super) fn count(&mut self, kinds: &[u32]) {
        kinds.iter().for_each(|&kind| self.kinds[kind as usize].counted = true);
    }

    pub(super) fn kind(&self, call: u32) -> u32 {
        self.calls[call as usize].kind
    }
}

/// Returns the numbers of the calls with this role, by their ends.
fn by_end(calls: &[PlannedCall], role: Role) -> Vec<u32> {
    let mut numbers: Vec<u32> = (0..calls.len() as u32).filter(|&call| calls[call as usize].role == role).collect();
    numbers.sort_unstable_by_key(|&call| calls[call as usize].end);
    numbers
}
