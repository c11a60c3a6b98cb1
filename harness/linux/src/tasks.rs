//! Runs futures concurrently, as `tokio` and `futures` do, but with their types erased.
//!
//! Those libraries compile a task or a queue of futures once for each `async` block that they are given, and the harness
//! has dozens. Its futures run seldom or for long, so allocating them costs less.

use std::convert::Infallible;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::task::JoinHandle;

/// Starts a task, like [`tokio::spawn`].
pub fn spawn<T: Send + 'static>(future: impl Future<Output = T> + Send + 'static) -> JoinHandle<T> {
    tokio::spawn(future.boxed())
}

/// Waits for all futures at once, and returns their outputs in order.
pub fn join_all<'a, T: Send + 'a>(
    futures: impl IntoIterator<Item: Future<Output = T> + Send + 'a>,
) -> BoxFuture<'a, Vec<T>> {
    let infallible = futures.into_iter().map(|future| future.map(Ok::<T, Infallible>));
    try_join_all(infallible).map(|Ok(outputs)| outputs).boxed()
}

/// Waits for all futures at once, and returns their outputs in order. The first error ends the wait, and drops the
/// other futures.
pub fn try_join_all<'a, T: Send + 'a, E: Send + 'a>(
    futures: impl IntoIterator<Item: Future<Output = Result<T, E>> + Send + 'a>,
) -> BoxFuture<'a, Result<Vec<T>, E>> {
    let mut boxed = Vec::new();
    for future in futures {
        boxed.push(future.boxed());
    }

    try_join_boxed(boxed).boxed()
}

async fn try_join_boxed<T: Send, E: Send>(futures: Vec<BoxFuture<'_, Result<T, E>>>) -> Result<Vec<T>, E> {
    let mut results: Vec<Option<Result<T, E>>> = Vec::new();
    results.resize_with(futures.len(), || None);

    // Each future leaves its result in a place of its own, so that the library sees one type for all callers.
    let mut erased: Vec<BoxFuture<'_, Result<(), ()>>> = Vec::new();
    for (future, place) in futures.into_iter().zip(&mut results) {
        erased.push(Box::pin(async move {
            let result = place.insert(future.await);
            if result.is_ok() { Ok(()) } else { Err(()) }
        }));
    }
    let _ = futures::future::try_join_all(erased).await;

    // Places are empty only if another has an error.
    results.into_iter().flatten().collect()
}

#[cfg(test)]
mod tests {
    use futures::future::{pending, ready};
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn outputs_are_in_the_order_of_the_futures_not_of_their_ends() {
        let (sender, receiver) = oneshot::channel();
        let waits = receiver.map(|received| received.expect("the other future sends")).boxed();
        let sends = async { sender.send("first").map_or("nobody waits", |()| "second") }.boxed();

        assert_eq!(join_all([waits, sends]).await, ["first", "second"]);
    }

    #[tokio::test]
    async fn an_error_ends_the_wait_for_the_others() {
        let futures = [ready(Ok(1)).boxed(), pending().boxed(), ready(Err("refused")).boxed()];

        assert_eq!(try_join_all(futures).await, Err("refused"));
    }
}
