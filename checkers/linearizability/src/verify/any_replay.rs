//! An object without the type of its memory, so that the check of counterexamples is compiled once for all objects.

use grudge_checkers_history::{Event, Operation};

use super::innocent::{self, Candidate};
use super::{Part, Replay, brute_force};

/// The methods of [`Replay`] that do not name its memory, and the searches that use the others.
pub(super) trait AnyReplay {
    fn part(&self, operation: &Operation<'_>) -> Part;
    fn depends(&self, operation: &Operation<'_>, on: &Operation<'_>) -> bool;
    fn goes_with(&self, operation: &Operation<'_>, other: &Operation<'_>) -> bool;
    fn is_settled(&self, operation: &Operation<'_>, all: &mut dyn Iterator<Item = &Operation<'_>>) -> bool;
    fn overwrites_for(&self, later: &Operation<'_>, operation: &Operation<'_>) -> bool;
    fn are_a_pair(&self, one: &Operation<'_>, next: &Operation<'_>) -> bool;
    fn gives_back(&self, operation: &Operation<'_>) -> bool;
    fn forget(&self, operation: &Operation<'_>) -> Option<Event>;
    fn has_innocent_order(&self, candidates: &[Candidate<'_>], steps: u64) -> Option<bool>;
    fn has_legal_order(&self, operations: &[(Operation<'_>, Part)], steps: u64) -> Option<bool>;
}

impl<R: Replay> AnyReplay for R {
    fn part(&self, operation: &Operation<'_>) -> Part {
        Replay::part(self, operation)
    }

    fn depends(&self, operation: &Operation<'_>, on: &Operation<'_>) -> bool {
        Replay::depends(self, operation, on)
    }

    fn goes_with(&self, operation: &Operation<'_>, other: &Operation<'_>) -> bool {
        Replay::goes_with(self, operation, other)
    }

    fn is_settled(&self, operation: &Operation<'_>, all: &mut dyn Iterator<Item = &Operation<'_>>) -> bool {
        Replay::is_settled(self, operation, all)
    }

    fn overwrites_for(&self, later: &Operation<'_>, operation: &Operation<'_>) -> bool {
        Replay::overwrites_for(self, later, operation)
    }

    fn are_a_pair(&self, one: &Operation<'_>, next: &Operation<'_>) -> bool {
        Replay::are_a_pair(self, one, next)
    }

    fn gives_back(&self, operation: &Operation<'_>) -> bool {
        Replay::gives_back(self, operation)
    }

    fn has_innocent_order(&self, candidates: &[Candidate<'_>], steps: u64) -> Option<bool> {
        innocent::exists(self, candidates, steps)
    }

    fn forget(&self, operation: &Operation<'_>) -> Option<Event> {
        Replay::forget(self, operation)
    }

    fn has_legal_order(&self, operations: &[(Operation<'_>, Part)], steps: u64) -> Option<bool> {
        brute_force::has_legal_order(self, operations, steps)
    }
}
