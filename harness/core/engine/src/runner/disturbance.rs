//! Which workers a fault can have disturbed, so that it explains an answer that was lost or could not be read.

use grudge_checkers::history::{Event, Kind, Process};

/// The kinds of faults that can change stored data. They explain nothing, since a client may have met such data.
const CHANGING_DATA: [&str; 2] = ["action", "file"];

/// Follows a history. A client may notice a broken connection long after the fault, so a worker counts as disturbed
/// until one of its operations has succeeded with no fault in force.
#[derive(Clone)]
pub struct Disturbance {
    faults_in_force: usize,
    is_disturbed: Vec<bool>,
}

impl Disturbance {
    pub fn new(workers: usize) -> Disturbance {
        Disturbance { faults_in_force: 0, is_disturbed: vec![false; workers.max(1)] }
    }

    /// Takes the next event.
    pub fn follow(&mut self, event: &Event) {
        if let Some(worker) = self.worker_of(event) {
            if event.kind == Kind::Ok {
                self.is_disturbed[worker] = self.faults_in_force > 0;
            }
            return;
        }

        let step = event.f.split_once('-').filter(|(_, fault)| !CHANGING_DATA.contains(fault));
        match (step.map(|(step, _)| step), event.kind) {
            (Some("start"), Kind::Invoke) => {
                self.faults_in_force += 1;
                self.is_disturbed.fill(true);
            }
            (Some("start"), Kind::Fail) | (Some("stop"), Kind::Ok) => {
                self.faults_in_force = self.faults_in_force.saturating_sub(1);
            }
            _ => {}
        }
    }

    /// Returns the worker of an event, unless a fault can have disturbed it or the event is the nemesis's.
    pub fn undisturbed_worker(&self, event: &Event) -> Option<usize> {
        self.worker_of(event).filter(|worker| !self.is_disturbed[*worker])
    }

    fn worker_of(&self, event: &Event) -> Option<usize> {
        match event.process {
            Process::Client(process) => Some((process % self.is_disturbed.len() as u64) as usize),
            Process::Nemesis => None,
        }
    }
}
