//! Watches a check from another thread, since a checker cannot be asked to look up from its work.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

/// Runs a check, and meanwhile calls `look` at every interval. The first thing that it finds is passed to `act`.
///
/// If no thread can be started, the check runs unwatched.
pub(super) fn watched<T, Found>(
    check: impl FnOnce() -> T,
    interval: Duration,
    look: impl Fn() -> Option<Found> + Send,
    act: impl FnOnce(Found) + Send,
) -> T {
    thread::scope(|scope| {
        // The sender is dropped when the check ends, which ends the watching thread.
        let (_running, ended) = mpsc::channel::<()>();

        let _ = thread::Builder::new().spawn_scoped(scope, move || {
            while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                if let Some(found) = look() {
                    return act(found);
                }
            }
        });
        check()
    })
}
