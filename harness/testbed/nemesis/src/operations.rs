//! The triggers that wait for an operation of a client, in a run of programs.

use std::future::pending;
use std::sync::{Arc, Mutex, MutexGuard};

use grudge_checkers_history::Event;
use grudge_cluster::cluster::{Countdown, NodeCondition};
use grudge_linux::mutex;
use tokio::sync::oneshot;

use super::StepId;
use super::executor::{FaultTask, FaultTaskResult};

/// The triggers that the nemesis has set, and to which the writer of the history shows each row.
#[derive(Clone, Default)]
pub struct OperationTriggers(Arc<Mutex<Vec<Waiting>>>);

struct Waiting {
    countdown: Countdown,
    /// Gets the name of the node.
    fired: oneshot::Sender<String>,
}

impl OperationTriggers {
    /// Returns a task that ends when a later row meets the condition of a step.
    pub(super) fn wait_for(&self, step: StepId, condition: NodeCondition) -> FaultTask {
        let (fired, node) = oneshot::channel();
        self.lock().push(Waiting { countdown: Countdown::new(condition), fired });

        Box::pin(async move {
            match node.await {
                Ok(node) => FaultTaskResult::Observed { step, node },
                Err(_) => pending().await,
            }
        })
    }

    /// Fires the triggers that a new row meets, and forgets those that were given up.
    pub fn show(&self, row: &Event) {
        let is_over = |it: &mut Waiting| it.fired.is_closed() || it.countdown.count_row(row).is_some();
        for waiting in self.lock().extract_if(.., is_over) {
            let _ = waiting.fired.send(row.node.clone().unwrap_or_default());
        }
    }

    fn lock(&self) -> MutexGuard<'_, Vec<Waiting>> {
        mutex::lock(&self.0)
    }
}
