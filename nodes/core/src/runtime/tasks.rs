//! Starts tasks with their types erased.
//!
//! tokio's task is compiled again for each type of future, and each replica has its own. A task lives as long as a
//! connection or longer, so one more allocation is the smaller cost.

use futures::FutureExt;
use tokio::task::{AbortHandle, JoinHandle, JoinSet};

/// Starts a task, like [`tokio::spawn`].
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(future.boxed())
}

/// Starts a task in a set, like [`JoinSet::spawn`].
pub(crate) fn spawn_in<T: Send + 'static>(
    set: &mut JoinSet<T>,
    future: impl Future<Output = T> + Send + 'static,
) -> AbortHandle {
    set.spawn(future.boxed())
}

/// Frees a value on another thread.
pub fn discard(garbage: crate::replica::Garbage) {
    // While the process ends, there may be no runtime any more.
    if let Ok(runtime) = tokio::runtime::Handle::try_current() {
        runtime.spawn_blocking(move || drop(garbage));
    }
}
