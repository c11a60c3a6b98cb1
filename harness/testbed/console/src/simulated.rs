//! Marks the code of simulated replicas. Their panics are findings and not defects of the harness, and their log lines
//! are not for the screen.

use std::cell::Cell;

thread_local! {
    static IS_SIMULATED: Cell<bool> = const { Cell::new(false) };
}

/// Returns true while this thread runs replicas, whose panics the world catches and reports.
pub fn is_simulated() -> bool {
    IS_SIMULATED.get()
}

/// Runs replicas, and marks their panics and log lines.
pub fn contain<T>(act: impl FnOnce() -> T) -> T {
    let outer = IS_SIMULATED.replace(true);
    let done = act();
    IS_SIMULATED.set(outer);
    done
}
