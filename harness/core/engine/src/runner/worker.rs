//! A worker: a task bound to one node, which performs one operation after the other.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use grudge_testbed::cluster::client::slot::ClientState;
use grudge_workloads::client::{Client, Connect, Target, transcript};
use grudge_workloads::generator::Worker;
use grudge_workloads::operation::{Invocation, Outcome, of_program};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};

use super::core::{Completion, Order};

/// A client that exceeds its own timeout is given up after this time. The outcome of its operation is unknown.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// Performs operations until the interpreter closes the channel, then closes the client.
pub(crate) async fn run_worker(
    worker: Worker,
    mut target: Target,
    (connect, mut state): (Arc<dyn Connect>, watch::Receiver<ClientState>),
    mut calls: mpsc::Receiver<Order>,
    completions: mpsc::UnboundedSender<Completion>,
) {
    let time_to_close = target.timeout + GRACE_PERIOD;
    let mut client: Option<Box<dyn Client>> = None;

    while let Some(order) = calls.recv().await {
        let invocation = match order {
            Order::Perform(invocation) => invocation,
            Order::Reconnect { timeout } => {
                target.timeout = timeout;
                client = None;
                connect.disconnect();
                continue;
            }
        };

        let timer = ClientTimer { limit: target.timeout + GRACE_PERIOD, state: &mut state };
        let called = transcript::record(call(&mut client, &target, &*connect, &invocation, timer));
        let (CallResult { outcome, reached }, exchanges) = called.await;

        let node = client.as_ref().and_then(|client| client.answered_by());
        let said = client.as_ref().and_then(|client| client.refused_with());
        let error_kind = client.as_ref().and_then(|client| client.error_kind());
        let has_connected = client.is_some();

        // After an unknown outcome the process may not be used again: the next operation belongs to a new one, with a
        // new client.
        if matches!(outcome, Outcome::Info { .. }) || client.as_ref().is_some_and(|client| !client.alive()) {
            client = None;
        }

        let keeps_client = client.is_some();
        let completion =
            Completion { worker, outcome, error_kind, has_connected, keeps_client, reached, node, said, exchanges };
        if completions.send(completion).is_err() {
            break;
        }
    }

    if let Some(mut client) = client
        && timeout(time_to_close, client.close()).await.is_err()
    {
        tracing::debug!(worker = worker.0, node = target.node, "the client did not close in time");
    }
}

/// The result of an attempt to perform an operation.
struct CallResult {
    outcome: Outcome,
    /// Set if the node was reached.
    reached: bool,
}

/// Performs one operation, and connects first if there is no live client.
async fn call(
    client: &mut Option<Box<dyn Client>>,
    target: &Target,
    connect: &dyn Connect,
    invocation: &Invocation,
    mut timer: ClientTimer<'_>,
) -> CallResult {
    if client.as_ref().is_some_and(|client| !client.alive()) {
        *client = None;
    }

    let ready = match client {
        Some(ready) => ready,
        None => match timer.wait(connect.connect(target)).await {
            Some(Ok(fresh)) => client.insert(fresh),
            // Nothing was sent, so nothing happened.
            Some(Err(token)) => return CallResult { outcome: Outcome::Fail { error: token }, reached: false },
            None => {
                return CallResult { outcome: Outcome::Fail { error: of_program::STUCK.to_owned() }, reached: false };
            }
        },
    };

    match timer.wait(ready.invoke(invocation)).await {
        Some(outcome) => {
            // A definite failure that also ends the client is taken to mean that the node is unreachable.
            let reached = ready.alive() || !matches!(outcome, Outcome::Fail { .. });
            CallResult { outcome, reached }
        }

        // The request may have been sent, so it may still take effect.
        None => CallResult { outcome: Outcome::Info { error: of_program::STUCK.to_owned() }, reached: true },
    }
}

/// The time limit of a client. It does not run while a fault pauses the client.
struct ClientTimer<'a> {
    limit: Duration,
    state: &'a mut watch::Receiver<ClientState>,
}

impl ClientTimer<'_> {
    /// Returns the answer, or `None` after the limit. Each change of the client's state restarts the timer.
    async fn wait<T>(&mut self, answer: impl Future<Output = T>) -> Option<T> {
        let mut answer = pin!(answer);
        loop {
            let paused = *self.state.borrow_and_update() == ClientState::Paused;
            tokio::select! {
                biased;
                answer = &mut answer => return Some(answer),
                Ok(()) = self.state.changed() => {}
                () = sleep(self.limit), if !paused => return None,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use super::*;

    const SHORT: Duration = Duration::from_millis(20);

    #[tokio::test]
    async fn a_paused_client_does_not_time_out() {
        let (fault, mut state) = watch::channel(ClientState::Paused);
        let mut timer = ClientTimer { limit: SHORT, state: &mut state };
        assert!(timeout(10 * SHORT, timer.wait(pending::<()>())).await.is_err(), "a paused client has no time limit");

        fault.send_replace(ClientState::Free);
        assert_eq!(timer.wait(pending::<()>()).await, None, "a resumed client times out");
        assert_eq!(timer.wait(async { 7 }).await, Some(7));
    }
}
