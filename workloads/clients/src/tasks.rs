//! Ties the background tasks of a client library to the lifetime of its connection.

use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use tokio::task::AbortHandle;

/// Tasks that a library spawned, aborted together when this is dropped: what they still had to send is not sent.
#[derive(Default)]
pub(super) struct Tasks(Spawner);

/// Executor that a library spawns its tasks with.
#[derive(Clone, Default)]
pub(super) struct Spawner(Arc<Mutex<Vec<AbortHandle>>>);

impl Tasks {
    /// Returns a spawner whose tasks are aborted when this is dropped.
    pub(super) fn spawner(&self) -> Spawner {
        self.0.clone()
    }
}

impl Drop for Tasks {
    fn drop(&mut self) {
        self.0.handles().drain(..).for_each(|task| task.abort());
    }
}

impl Spawner {
    pub(super) fn spawn(&self, future: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(Box::pin(future));
    }

    /// Boxed futures have one type, so tokio's task is compiled once for all libraries.
    fn spawn_boxed(&self, future: Pin<Box<dyn Future<Output = ()> + Send>>) {
        let task = tokio::spawn(future).abort_handle();

        // A library may spawn a task for each request, so finished ones must not pile up.
        let mut handles = self.handles();
        handles.retain(|task| !task.is_finished());
        handles.push(task);
    }

    fn handles(&self) -> MutexGuard<'_, Vec<AbortHandle>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<F: Future<Output = ()> + Send + 'static> hyper::rt::Executor<F> for Spawner {
    fn execute(&self, future: F) {
        self.spawn(future);
    }
}
