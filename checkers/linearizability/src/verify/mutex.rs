//! Reference model of the strict mutex.

use grudge_checkers_history::Operation;

use super::Replay;
use crate::models::Mutex;

impl Replay for Mutex {
    /// True if it is held.
    type Memory = bool;

    fn start(&self) -> bool {
        false
    }

    fn apply(&self, held: &mut bool, operation: &Operation<'_>) -> bool {
        let legal = (operation.f() == "release") == *held;
        *held = !*held;
        legal
    }

    fn are_a_pair(&self, one: &Operation<'_>, next: &Operation<'_>) -> bool {
        one.f() != next.f()
    }

    fn gives_back(&self, operation: &Operation<'_>) -> bool {
        operation.f() == "release"
    }

    fn is_same(&self, one: &bool, other: &bool) -> bool {
        one == other
    }
}
