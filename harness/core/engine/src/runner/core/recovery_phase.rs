//! The steps of the [recovery phase](crate::runner::recovery), as both runners take them:
//!
//! 1. [`begin_recovery`](RunnerCore::begin_recovery), and operations until there is no
//!    [deadline](RunnerCore::recovery_deadline) any more;
//! 2. the same again if [`begin_probe`](RunnerCore::begin_probe) says so;
//! 3. [`end_recovery`](RunnerCore::end_recovery).

use std::time::Duration;

use grudge_workloads::generator::{Generator, Next, Worker};
use grudge_workloads::operation::{ErrorKind, Invocation};

use super::{HistoryWriter, Order, RunnerCore, WorkerState};
use crate::runner::recovery::{Ending, Probe, Recovery, RecoveryClock, UnrecoveredWorker};

impl<H: HistoryWriter> RunnerCore<H> {
    /// Begins the recovery phase, whose load ends after so long without progress.
    pub(crate) fn begin_recovery(&mut self, recovery: Duration) {
        self.begin();
        self.recovery = Some(RecoveryClock::new(self.history.now(), recovery));
    }

    /// Returns the time at which the load or the probe ends, unless there is further progress; none if it is over. An
    /// operation of the load that is still pending then may yet be progress, and continue it. A probe waits for its calls.
    pub(crate) fn recovery_deadline(&mut self) -> Option<Duration> {
        let now = self.history.now();
        if self.finished() || self.violation().is_some() || self.has_probe_ended() {
            return None;
        }

        match &self.probe {
            Some(probe) if now < probe.end() => Some(probe.end()),
            Some(probe) => Some(now + probe.patience()),
            None => Some(self.recovery.as_mut()?.end()).filter(|end| now < *end),
        }
    }

    /// Begins the probe if the load has ended for want of progress, and returns true if so. No call may be pending.
    pub(crate) fn begin_probe(&mut self) -> bool {
        let now = self.history.now();
        if self.finished() || self.violation().is_some() || self.probe.is_some() {
            return false;
        }

        let Some(clock) = &mut self.recovery else { return false };
        if clock.headway(now).is_some() {
            return false;
        }

        let is_failing = self.free.iter().any(|i| self.slots[*i].last_error.is_some());
        let probe = Probe::new(now, clock.recovery(), self.timeout, &self.speed, is_failing);

        for i in self.free.clone() {
            self.enter(i, WorkerState::Free(probe.start()));
        }
        self.idle_until = None;
        self.probe = Some(probe);
        true
    }

    /// Gives the long timeout of a probe to each worker whose last call has timed out. They all drop their clients at once,
    /// since a server may be waiting on one of those connections.
    ///
    /// An error that has come promptly does not go away by waiting longer, so the other workers keep theirs.
    pub(super) fn extend_timeouts(&mut self) -> Vec<(Worker, Order)> {
        let Some(timeout) = self.probe.as_ref().map(Probe::patience) else { return Vec::new() };

        let concurrency = self.slots.len() as u64;
        let mut orders = Vec::new();
        for &i in &self.free {
            let slot = &mut self.slots[i];
            if slot.last_error == Some(ErrorKind::Timeout) && slot.timeout != timeout {
                // A client may keep a session, such as the newest version that it has seen. Its successor does not
                // have that, so it must not pass for the same process.
                if std::mem::take(&mut slot.has_client) {
                    slot.process += concurrency;
                }

                slot.timeout = timeout;
                orders.push((Worker(i), Order::Reconnect { timeout }));
            }
        }
        orders
    }

    /// Returns true if there is a probe, and no call of it is pending or left.
    pub(super) fn has_probe_ended(&self) -> bool {
        let Some(probe) = &self.probe else { return false };
        let now = self.history.now();
        !self.busy() && !self.free.iter().any(|i| probe.has_call_for(Worker(*i), now))
    }

    /// Ends the recovery phase.
    pub(crate) fn end_recovery(&mut self, generator: &mut dyn Generator<Invocation>) -> Recovery {
        let now = self.history.now();

        // A worker whose last operation has ended after the deadline has not heard yet that it is done.
        for i in self.free.clone() {
            if generator.next(now, Worker(i)) == Next::Done {
                self.enter(i, WorkerState::Done);
            }
        }

        let unrecovered = self.unrecovered();
        let unfinished: Vec<Worker> = unrecovered.iter().map(|worker| worker.worker).collect();
        let headway = self.recovery.take().and_then(|mut clock| clock.headway(now));

        let ending = match self.probe.take() {
            Some(probe) => probe.ending(now, &unfinished),
            None if unrecovered.is_empty() => Ending::Recovered,
            // Without either of the two, the phase was stopped from outside.
            None => headway.unwrap_or(Ending::StillSucceeding),
        };
        Recovery { unrecovered, ending }
    }

    /// Returns the workers that are not done.
    fn unrecovered(&self) -> Vec<UnrecoveredWorker> {
        self.slots
            .iter()
            .enumerate()
            .filter(|(_, slot)| slot.state != WorkerState::Done)
            .map(|(i, slot)| UnrecoveredWorker {
                worker: Worker(i),
                process: slot.process,
                node: slot.node.clone(),
                errors: slot.errors.iter().cloned().collect(),
                said: slot.said.clone(),
            })
            .collect()
    }
}
