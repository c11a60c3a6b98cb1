//! The triggers that a nemesis watches for.

use std::collections::BTreeMap;

use tokio::task::{AbortHandle, JoinError, JoinSet};

use super::StepId;
use super::executor::{FaultTask, FaultTaskResult};

/// A task for each step that waits for something at a node. The end of the run does not wait for them.
///
/// They are tasks, and not futures that the nemesis polls: one may be next in the queue for the cluster's lock while the
/// nemesis waits for that lock itself.
#[derive(Default)]
pub(super) struct Watches {
    tasks: JoinSet<FaultTaskResult>,
    handles: BTreeMap<StepId, AbortHandle>,
}

impl Watches {
    pub(super) fn add(&mut self, step: StepId, task: FaultTask) {
        self.handles.insert(step, self.tasks.spawn(task));
    }

    /// Ends those of the steps that no longer wait.
    pub(super) fn retain(&mut self, waits: impl Fn(StepId) -> bool) {
        for (step, handle) in &self.handles {
            if !waits(*step) {
                handle.abort();
            }
        }

        self.handles.retain(|step, _| waits(*step));
    }

    /// Waits until a trigger fires. Returns none if none is watched for.
    pub(super) async fn next(&mut self) -> Option<Result<FaultTaskResult, JoinError>> {
        loop {
            let done = self.tasks.join_next().await?;
            if !done.as_ref().is_err_and(JoinError::is_cancelled) {
                return Some(done);
            }
        }
    }
}
