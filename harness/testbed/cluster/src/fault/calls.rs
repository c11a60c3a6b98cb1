//! Attempts that a fault repeats until they succeed, without the cluster's lock.

use std::sync::Mutex;
use std::time::Duration;

use grudge_linux::mutex;
use grudge_system::NodeCall;
use tokio::time::sleep;

use super::FaultError;
use super::recovery::patience;
use crate::cluster::SharedState;

/// The pause between two attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// The pause grows by as much with each attempt after so many, since a command that fails for long mostly fails for good.
const PROMPT_ATTEMPTS: usize = 20;
/// It grows up to so many times its first length.
const MAX_PAUSES: usize = 20;

/// The work of one fault on one node.
#[derive(Clone)]
pub(super) struct Job {
    pub cluster: SharedState,
    /// The number of the fault.
    pub id: u64,
    pub node: usize,
    /// The name of the fault in errors.
    pub fault: String,
}

/// The outcome of a call.
pub(super) enum Called {
    Answered(String),
    /// The node has exited instead, for a reason that this fault excuses.
    Exited,
}

/// What a call does while its node is down.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum WhileDown {
    /// It waits until another fault has started the node again.
    Wait,
    /// It ends, if the node has exited by itself.
    AcceptExit,
    /// It is made all the same.
    Call,
}

impl Job {
    /// Repeats an attempt, numbered from 0, until it succeeds. Gives up when the system's `patience` has passed without
    /// other faults, or when a node has crashed.
    pub(super) async fn retry<T, F: Future<Output = Result<T, String>>>(
        &self,
        what: &str,
        attempt: impl Fn(usize) -> F,
    ) -> Result<T, FaultError> {
        let last_error = Mutex::new("no answer".to_owned());
        let last_error = || mutex::lock(&last_error);
        let give_up = |why: &str| FaultError::no_receipt(&self.fault, format!("{what} {why}: {}", last_error()));

        let attempts = async {
            for number in 0.. {
                match attempt(number).await {
                    Ok(done) => return Ok(done),
                    Err(error) => *last_error() = error,
                }
                if self.cluster.lock().await?.has_crashes() {
                    break;
                }
                sleep(RETRY_INTERVAL * number.saturating_sub(PROMPT_ATTEMPTS).clamp(1, MAX_PAUSES) as u32).await;
            }
            Err(give_up("did not succeed before a node ended"))
        };

        tokio::select! {
            done = attempts => done,
            waited = patience(&self.cluster, Some(self.id)) => {
                Err(give_up(&format!("did not succeed within {:?}", waited?)))
            }
        }
    }

    /// Repeats the call of that key of the system file until it succeeds.
    pub(super) async fn call(&self, key: &str, call: &NodeCall, while_down: WhileDown) -> Result<Called, FaultError> {
        let attempt = |number: usize| async move {
            let state = self.cluster.lock().await?;
            let process = &state.processes[self.node];
            match while_down {
                WhileDown::AcceptExit if process.exited_as_tolerated() => return Ok(Called::Exited),
                WhileDown::Wait | WhileDown::AcceptExit if process.ended().is_some() => {
                    return Err(format!("{} is down", process.node.name));
                }
                _ => {}
            }

            let caller = process.caller();
            let limit = state.start_timeout;
            drop(state);
            caller.call(call, number, limit).await.map(Called::Answered)
        };
        self.retry(&format!("`{key}`"), attempt).await
    }
}
