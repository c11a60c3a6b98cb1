//! Reconstructs the linearization from the uses on the way to the last configuration.
//!
//! The search only records which kinds were used and when. Here the same way is followed again with the actual calls.
//! This yields two matchings of uses with calls: one covers all uses (it took the call that was left and ended first),
//! the other all calls that were owed until a use discharged them. Together they form paths and cycles in which the two
//! alternate, and in each the matching is chosen that leaves out nothing that is needed. Calls that nothing observes
//! are placed where the search removed them from the owed ones.

use super::super::budget::{Budget, BudgetExhausted, SharedBudget};
use super::bits::Bits;
use super::frontier::Configuration;
use super::path::{BEGINNING, CallUse};
use super::plan::Plan;
use super::states::{Object, StateCache};
use super::used;
use super::window::{PendingWindow, UncountedMode};

const NONE: u32 = u32::MAX;

/// A linearization, possibly of a prefix only.
#[derive(Debug, Default)]
pub(super) struct RebuiltOrder {
    pub(super) order: Vec<usize>,
    /// Kinds that were used more often than there were calls. The order ends before the first such use.
    pub(super) overused: Vec<u32>,
    /// The reason why the order ends before the uses do, if it does.
    pub(super) cut_short: Option<BudgetExhausted>,
}

/// Orders the calls according to these uses, up to the return with this rank.
pub(super) fn rebuild<B: Bits>(
    object: &dyn Object,
    plan: &Plan,
    uses: &[CallUse],
    ranks: usize,
    shared: &SharedBudget,
) -> RebuiltOrder {
    let budget = &mut shared.budget();
    let rebuilt = object.states(plan, budget).and_then(|mut store| {
        let none = B::none(plan.width.div_ceil(64));
        let mut rebuilder = Rebuilder {
            plan,
            window: PendingWindow::<B>::new(plan, UncountedMode::Counted, budget)?,
            states: StateCache::new(&mut *store, plan),
            now: Configuration { owed: none.clone(), left: none, state: 0, cost: 0, path: BEGINNING },
            clock: 0,
            matched: Vec::with_capacity(uses.len()),
            unobserved: Vec::new(),
            overused: Vec::new(),
        };

        let cut_short = rebuilder.follow(uses, ranks, budget).err();
        let overused = std::mem::take(&mut rebuilder.overused);
        Ok(RebuiltOrder { order: rebuilder.order(), overused, cut_short })
    });
    rebuilt.unwrap_or_else(|exhausted| RebuiltOrder { cut_short: Some(exhausted), ..RebuiltOrder::default() })
}

/// A use, the call that it took of those left, and the call that was owed and no longer is, if any.
#[derive(Clone, Copy, Debug)]
struct MatchedUse {
    at: u32,
    left: u32,
    owed: u32,
}

struct Rebuilder<'a, B> {
    plan: &'a Plan,
    window: PendingWindow<'a, B>,
    states: StateCache<'a>,
    now: Configuration<B>,
    clock: u32,
    matched: Vec<MatchedUse>,
    /// Owed calls that were linearized without being observed, with the time.
    unobserved: Vec<(u32, u32)>,
    overused: Vec<u32>,
}

impl<B: Bits> Rebuilder<'_, B> {
    /// Repeats the steps of the search for a single configuration, up to the return with rank `ranks`.
    fn follow(&mut self, uses: &[CallUse], ranks: usize, budget: &mut Budget<'_>) -> Result<(), BudgetExhausted> {
        let mut uses = uses.iter().peekable();
        for rank in 0..ranks {
            budget.count_steps(1)?;
            let change = self.window.advance(rank);
            self.now.owed.subtract(&change.gone);
            self.now.left.subtract(&change.gone);
            self.now.owed.add(&change.owed);
            self.now.left.add(&change.left);
            self.linearize_no_ops(budget)?;

            while let Some(one) = uses.next_if(|one| one.rank as usize == rank) {
                self.apply(one.kind, budget)?;
            }

            let slot = self.window.slot(self.plan.returns[rank]);
            self.now.owed.remove(slot);
            self.now.left.remove(slot);
            self.window.leave(slot);
            self.forget_states(budget);
        }

        Ok(())
    }

    /// Linearizes the owed calls that are legal here and change nothing.
    fn linearize_no_ops(&mut self, budget: &mut Budget<'_>) -> Result<(), BudgetExhausted> {
        let mut no_ops = self.window.no_ops(self.now.state, &mut self.states, budget)?.clone();
        no_ops.keep(&self.now.owed);
        self.linearize_unobserved(&no_ops);
        Ok(())
    }

    fn linearize_unobserved(&mut self, slots: &B) {
        self.clock += 1;
        let clock = self.clock;
        let window = &self.window;
        if self.overused.is_empty() {
            self.unobserved.extend(slots.members().map(|slot| (clock, window.call(slot))));
        }

        self.now.owed.subtract(slots);
    }

    /// Uses a call of this kind, and records the calls that the use can be matched with.
    fn apply(&mut self, kind: u32, budget: &mut Budget<'_>) -> Result<(), BudgetExhausted> {
        let first = |of: &B| self.window.of_kind(kind).find(|&slot| of.has(slot)).map(|slot| self.window.call(slot));
        let left = first(&self.now.left);
        let owed = first(&self.now.owed);
        let to = self.states.step(self.now.state, kind, budget)?;
        let to = to.expect("the search has gone this way");

        // No call of this kind is left, so the search reused one. The replay goes on to find all such kinds.
        let Some(left) = left else {
            self.overused.push(kind);
            self.now.state = to;
            return Ok(());
        };

        // The other owed calls that overwrite take effect just before this one, where nothing observes them.
        if self.plan.kinds[kind as usize].overwrites {
            let mut unobserved = self.window.overwriting().clone();
            unobserved.keep(&self.now.owed);
            if let Some(slot) = self.window.of_kind(kind).find(|&slot| unobserved.has(slot)) {
                unobserved.remove(slot);
            }
            self.linearize_unobserved(&unobserved);
        }

        self.clock += 1;
        if self.overused.is_empty() {
            self.matched.push(MatchedUse { at: self.clock, left, owed: owed.unwrap_or(NONE) });
        }

        self.now = used(&self.window, self.plan, &self.now, kind, to);
        self.linearize_no_ops(budget)
    }

    fn forget_states(&mut self, budget: &mut Budget<'_>) {
        const MAX_STATES: usize = 256;
        if self.states.count() > MAX_STATES {
            self.states.keep(&[self.now.state], budget);
            self.window.forget_states();
            self.now.state = 0;
        }
    }

    /// Assigns a call to each use and returns the order.
    fn order(mut self) -> Vec<usize> {
        let count = self.plan.calls.len();
        let mut by_left = vec![NONE; count];
        let mut by_owed = vec![NONE; count];
        for (number, one) in self.matched.iter().enumerate() {
            by_left[one.left as usize] = number as u32;
            if one.owed != NONE {
                by_owed[one.owed as usize] = number as u32;
            }
        }

        // A call that had to be used and was not taken begins a path: there each use gets the call that was owed.
        let mut chosen: Vec<u32> = self.matched.iter().map(|one| one.left).collect();
        for call in 0..count {
            if by_left[call] != NONE {
                continue;
            }

            let mut number = by_owed[call];
            while number != NONE {
                let MatchedUse { left, owed, .. } = self.matched[number as usize];
                chosen[number as usize] = owed;
                number = by_owed[left as usize];
            }
        }

        // A call that was matched with a use takes effect there, and not where it could have gone unobserved.
        let mut is_used = vec![false; count];
        chosen.iter().for_each(|&call| is_used[call as usize] = true);
        let mut order = std::mem::take(&mut self.unobserved);
        order.retain(|&(_, call)| !is_used[call as usize]);
        order.extend(self.matched.iter().zip(chosen).map(|(one, call)| (one.at, call)));
        order.sort_unstable();
        order.into_iter().map(|(_, call)| call as usize).collect()
    }
}
