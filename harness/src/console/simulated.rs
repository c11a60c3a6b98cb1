//! Panics of simulated replicas, which are findings and not defects of the harness.

use std::cell::Cell;

thread_local! {
    static CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// Returns true if a panic on this thread is that of a replica, which the world catches and reports. For the panic
/// hook.
pub(crate) fn panic_is_contained() -> bool {
    CONTAINED.get()
}

/// Runs replicas, and marks their panics.
pub(super) fn contain<T>(act: impl FnOnce() -> T) -> T {
    let outer = CONTAINED.replace(true);
    let done = act();
    CONTAINED.set(outer);
    done
}
