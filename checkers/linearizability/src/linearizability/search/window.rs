//! The pending calls. Each has a slot, a small number that is reused when the call leaves.

use super::super::budget::{Budget, BudgetExhausted};
use super::bits::Bits;
use super::plan::{Plan, Role};
use super::states::StateCache;

const NONE: u32 = u32::MAX;

pub(super) struct PendingWindow<'p, B> {
    plan: &'p Plan,
    words: usize,
    /// Index of the next call to enter, and of the next to expire.
    coming: usize,
    expiring: usize,
    /// The call in each slot.
    calls: Vec<u32>,
    free: Vec<u32>,
    /// For each kind its first slot; for each slot the next of its kind. The call that ends first comes first.
    first: Vec<u32>,
    next: Vec<u32>,
    /// The kinds with pending calls.
    kinds: Vec<u32>,
    /// Pending calls that overwrite.
    overwriting: B,
    /// Pending calls that certainly happened, change the state, and do not overwrite.
    hard: B,
    /// Pending calls that can be used several times.
    uncounted: B,
    mode: UncountedMode,
    /// By state.
    no_ops: Vec<CachedNoOps<B>>,
    /// The rank of the next return.
    rank: u32,
}

/// The pending calls that change nothing in one state.
#[derive(Clone)]
struct CachedNoOps<B> {
    /// One more than the rank of the return for which `slots` was computed; 0 if it is out of date.
    stamp: u32,
    slots: B,
}

/// Treatment of calls of kinds that are not counted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UncountedMode {
    /// They can be used several times.
    Reusable,
    /// They are counted nevertheless.
    Counted,
}

/// The calls that entered and left before a return.
pub(super) struct WindowChange<B> {
    /// Calls that have to be linearized.
    pub(super) owed: B,
    /// Calls that can be used.
    pub(super) left: B,
    /// Calls that no longer matter.
    pub(super) gone: B,
}

impl<'p, B: Bits> PendingWindow<'p, B> {
    pub(super) fn new(plan: &'p Plan, mode: UncountedMode, budget: &mut Budget<'_>) -> Result<Self, BudgetExhausted> {
        budget.reserve_bytes(plan.width * 3 * size_of::<u32>())?;
        let words = plan.width.div_ceil(64);
        Ok(PendingWindow {
            plan,
            words,
            coming: 0,
            expiring: 0,
            calls: vec![NONE; plan.width],
            free: (0..plan.width as u32).rev().collect(),
            first: vec![NONE; plan.kinds.len()],
            next: vec![NONE; plan.width],
            kinds: Vec::new(),
            overwriting: B::none(words),
            hard: B::none(words),
            uncounted: B::none(words),
            mode,
            no_ops: Vec::new(),
            rank: 0,
        })
    }

    pub(super) fn none(&self) -> B {
        B::none(self.words)
    }

    /// Adds the calls made before the return with this rank, and removes those that no longer matter then.
    pub(super) fn advance(&mut self, rank: usize) -> WindowChange<B> {
        let plan = self.plan;
        let now = plan.calls[plan.returns[rank] as usize].end;
        let mut change = WindowChange { owed: self.none(), left: self.none(), gone: self.none() };
        self.rank = rank as u32;

        // Calls leave first, to make room; a call that ended before now never enters.
        while let Some(&call) = plan.expiring.get(self.expiring).filter(|&&call| plan.calls[call as usize].end < now) {
            self.expiring += 1;
            if (call as usize) < self.coming {
                let slot = self.slot(call);
                change.gone.insert(slot);
                self.leave(slot);
            }
        }

        while let Some(call) = plan.calls.get(self.coming).filter(|call| call.start < now) {
            let number = self.coming as u32;
            self.coming += 1;
            if call.role == Role::Ignored || call.end < now {
                continue;
            }

            let slot = self.enter(number);
            if call.role == Role::Must {
                change.owed.insert(slot);
            }

            // A pure call never changes the state, so it is never used.
            if !plan.kinds[call.kind as usize].pure {
                change.left.insert(slot);
            }
        }

        change
    }

    /// Gives a call a free slot, and returns the slot.
    fn enter(&mut self, call: u32) -> u32 {
        let slot = self.free.pop().expect("the width is the largest number of pending calls");
        let planned = self.plan.calls[call as usize];
        let kind = self.plan.kinds[planned.kind as usize];
        self.calls[slot as usize] = call;

        if kind.overwrites {
            self.overwriting.insert(slot);
        } else if planned.role == Role::Must && !kind.pure {
            self.hard.insert(slot);
        }

        if planned.role == Role::May && !kind.counted && self.mode == UncountedMode::Reusable {
            self.uncounted.insert(slot);
        }

        let mut at = self.first[planned.kind as usize];
        if at == NONE {
            self.kinds.push(planned.kind);
        }

        // The list of a kind stays sorted by end, because a use is best matched with the call that ends first.
        let mut before = NONE;
        while at != NONE && self.plan.calls[self.calls[at as usize] as usize].end <= planned.end {
            before = at;
            at = self.next[at as usize];
        }

        self.next[slot as usize] = at;
        match before {
            NONE => self.first[planned.kind as usize] = slot,
            before => self.next[before as usize] = slot,
        }

        slot
    }

    /// Frees the slot of a call that is over.
    pub(super) fn leave(&mut self, slot: u32) {
        let kind = self.plan.kind(self.calls[slot as usize]);
        let after = self.next[slot as usize];
        let before = self.of_kind(kind).find(|&other| self.next[other as usize] == slot);
        match before {
            Some(before) => self.next[before as usize] = after,
            None => self.first[kind as usize] = after,
        }

        if self.first[kind as usize] == NONE {
            self.kinds.retain(|&other| other != kind);
        }

        self.overwriting.remove(slot);
        self.hard.remove(slot);
        self.uncounted.remove(slot);
        self.free.push(slot);
    }

    /// Iterates over the slots of the pending calls of a kind; the call that ends first comes first.
    #[inline]
    pub(super) fn of_kind(&self, kind: u32) -> impl Iterator<Item = u32> {
        let mut at = self.first[kind as usize];
        std::iter::from_fn(move || {
            if at == NONE {
                return None;
            }

            let slot = at;
            at = self.next[slot as usize];
            Some(slot)
        })
    }

    /// Returns the slot of a pending call.
    pub(super) fn slot(&self, call: u32) -> u32 {
        let mut of_kind = self.of_kind(self.plan.kind(call));
        of_kind.find(|&slot| self.calls[slot as usize] == call).expect("the call is pending")
    }

    pub(super) fn call(&self, slot: u32) -> u32 {
        self.calls[slot as usize]
    }

    /// Returns the kinds of the pending calls.
    pub(super) fn kinds(&self) -> &[u32] {
        &self.kinds
    }

    pub(super) fn overwriting(&self) -> &B {
        &self.overwriting
    }

    pub(super) fn uncounted(&self) -> &B {
        &self.uncounted
    }

    pub(super) fn hard(&self) -> &B {
        &self.hard
    }

    /// Returns the pending calls that are legal in this state and change nothing.
    #[inline]
    pub(super) fn no_ops(
        &mut self,
        state: u32,
        states: &mut StateCache<'_>,
        budget: &mut Budget<'_>,
    ) -> Result<&B, BudgetExhausted> {
        let stamp = self.rank + 1;
        let at = state as usize;
        if at >= self.no_ops.len() {
            let more = states.count() - self.no_ops.len();
            let one = self.none();
            budget.reserve(&mut self.no_ops, more)?;
            budget.reserve_bytes(more * one.heap_bytes())?;
            self.no_ops.resize(states.count(), CachedNoOps { stamp: 0, slots: one });
        }

        // The set is computed once per return and state, however many configurations share the state.
        if self.no_ops[at].stamp != stamp {
            let mut no_ops = self.none();
            for &kind in &self.kinds {
                if states.stays(state, kind, budget)? {
                    self.of_kind(kind).for_each(|slot| no_ops.insert(slot));
                }
            }

            budget.count_steps(self.kinds.len())?;
            self.no_ops[at] = CachedNoOps { stamp, slots: no_ops };
        }

        Ok(&self.no_ops[at].slots)
    }

    /// Clears what is stored by state, after the states were renumbered.
    pub(super) fn forget_states(&mut self) {
        self.no_ops.iter_mut().for_each(|cached| cached.stamp = 0);
    }
}
