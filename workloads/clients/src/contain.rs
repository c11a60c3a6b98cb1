//! Catches panics in client libraries, so that a malformed answer ends the call and not the run.

use std::cell::Cell;
use std::future::{Future, poll_fn};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::pin::pin;
use std::task::Poll;

thread_local! {
    static CONTAINED: Cell<bool> = const { Cell::new(false) };
}

/// The library panicked while it read a peer's bytes.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Panicked;

/// Returns true while a panic on this thread would be caught and become a call's outcome. A panic hook uses this to
/// tell such a panic from a defect.
pub fn panic_is_contained() -> bool {
    CONTAINED.get()
}

/// Runs `future` and catches its panics. It must be a library's code, since a defect of the harness must not be hidden.
pub(super) async fn contain<F: Future>(future: F) -> Result<F::Output, Panicked> {
    let mut future = pin!(future);
    poll_fn(|context| {
        // The flag is set for one poll at a time, since other tasks run on this thread in between.
        let outer = CONTAINED.replace(true);

        // Unwind safety holds because a future that has panicked is not polled again.
        let polled = catch_unwind(AssertUnwindSafe(|| future.as_mut().poll(context)));
        CONTAINED.set(outer);

        match polled {
            Ok(poll) => poll.map(Ok),
            Err(_) => Poll::Ready(Err(Panicked)),
        }
    })
    .await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_panic_ends_only_its_future() {
        let panicking = async {
            tokio::task::yield_now().await;
            assert!(!panic_is_contained(), "this assertion fails on purpose");
        };

        assert_eq!(contain(panicking).await, Err(Panicked));
        assert!(!panic_is_contained());
        assert_eq!(contain(async { panic_is_contained() }).await, Ok(true));
        assert!(!panic_is_contained());
    }
}
