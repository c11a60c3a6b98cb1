//! Marks the code that a user's program has added, so that a panic there is not reported as a bug of Grudge.

use std::cell::Cell;

thread_local! {
    static RUNNING: Cell<Option<&'static str>> = const { Cell::new(None) };
}

/// Returns what this thread runs of the user's code, such as `model`.
pub fn running() -> Option<&'static str> {
    RUNNING.get()
}

/// Runs that part of the user's code.
pub fn run<T>(part: &'static str, code: impl FnOnce() -> T) -> T {
    let _outer = Outer(RUNNING.replace(Some(part)));
    code()
}

/// Restores the mark, also after a panic.
struct Outer(Option<&'static str>);

impl Drop for Outer {
    fn drop(&mut self) {
        RUNNING.set(self.0);
    }
}
