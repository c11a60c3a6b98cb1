//! Simulated clients: the operations of the real ones, over sessions that speak to simulated replicas.

use std::time::Duration;

use grudge_nodes::replica::{Replica, Time};
use grudge_workloads::client::{ClientOptions, ClientSession, Operations, wait_limit};
use grudge_workloads::operation::Outcome;

use super::client_io::{ClientIo, Completed, Task};

/// The time limits of clients.
#[derive(Clone, Copy, Debug)]
pub(super) struct TimeLimits {
    /// The time after which the outcome of an operation is unknown.
    pub(super) operation: Duration,
    /// The time to live of sessions and leases.
    pub(super) ttl: Duration,
}

impl TimeLimits {
    /// Returns the end of a wait for `timeout`, in an operation with that deadline.
    pub(super) fn end_of_wait(self, deadline: Time, timeout: Duration) -> Time {
        deadline - self.operation + wait_limit(timeout, self.operation)
    }
}

/// A session with a simulated replica.
pub(super) trait SimSession<R: Replica>: ClientSession {
    /// Connects. The error is a short token.
    fn open(io: &ClientIo<R>, limits: TimeLimits) -> impl Future<Output = Result<Self, &'static str>> + Send
    where
        Self: Sized;

    /// Starts the time of a new operation.
    fn begin(&mut self);

    /// Returns true if another operation can be performed.
    fn alive(&self) -> bool;
}

/// The main task of a client: connects with the first operation, and performs one after the other.
pub fn run<R: Replica, S: SimSession<R>>(
    io: ClientIo<R>,
    limits: TimeLimits,
    options: ClientOptions,
    mut operations: Box<dyn Operations<S>>,
) -> Task
where
    ClientIo<R>: Send + Sync,
{
    operations.configure(options);
    Box::pin(async move {
        let mut invocation = io.next_operation().await;
        let mut session = match S::open(&io, limits).await {
            Ok(session) => session,
            Err(token) => {
                // Nothing was sent, so nothing happened.
                io.end();
                return io.complete(Completed { outcome: Outcome::fail(token), reached: false, node: None });
            }
        };

        loop {
            session.begin();
            let outcome = operations.perform(&mut session, &invocation).await.unwrap_or_else(Into::into);
            let is_alive = session.alive();
            if !is_alive {
                io.end();
            }

            let reached = is_alive || !matches!(outcome, Outcome::Fail { .. });
            io.complete(Completed { outcome, reached, node: session.answered_by() });
            invocation = io.next_operation().await;
        }
    })
}
