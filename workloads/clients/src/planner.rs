//! The process in which a client program keeps the plan of its test.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use grudge_checkers_history::{Event, Kind};
use serde_json::Value;

use crate::worker::Worker;

/// The process that has the generators and checks of a plan. An error is a sentence for the program's author.
pub trait Planner: Send + Sync {
    /// Returns its answer to the request `plan`.
    fn description(&self) -> Result<String, String>;

    /// Starts it unless it runs, so that the first operation need not wait for that.
    fn start(&self) -> Result<(), String>;

    /// Returns the record that the clients of its run keep.
    fn refusals(&self) -> &Refusals;

    /// Sends a request, and waits for the line that answers it.
    fn ask(&self, request: &Value) -> Result<String, String>;
}

/// The workers whose operation the application has just refused. A read that gets no answer fails, too, and the history
/// does not tell the two apart.
#[derive(Clone, Default)]
pub struct Refusals(Arc<Mutex<BTreeSet<Worker>>>);

impl Refusals {
    /// Notes that an operation has failed while its connection has stayed usable.
    pub fn note(&self, worker: Worker) {
        self.workers().insert(worker);
    }

    /// Returns the error of a worker's latest event, if that is a refusal.
    pub fn error_in(&self, worker: Worker, event: &Event) -> Option<String> {
        let is_refusal = event.kind == Kind::Fail && self.workers().contains(&worker);
        is_refusal.then(|| event.error.clone().unwrap_or_default())
    }

    /// Drops the note about an earlier call of a worker.
    pub fn forget(&self, worker: Worker) {
        self.workers().remove(&worker);
    }

    fn workers(&self) -> MutexGuard<'_, BTreeSet<Worker>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
