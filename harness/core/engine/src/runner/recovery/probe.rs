//! The experiment that tells a slow system from a dead one.
//!
//! When recovery has stalled, the load stops. After a quiet moment the workers go on with their last operations, but each
//! node gets only one call at a time. A worker whose last call has timed out gets a new connection and a long timeout.
//! A worker that is served goes on first, since the node may have only one connection to give. A system that makes
//! progress then is slow. One that makes none is down.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_workloads::generator::Worker;
use grudge_workloads::operation::ErrorKind;

use super::{EndedCall, Ending, Speed, limit};

/// The long timeout is as long as the load can last, since a server may have become much slower than it ever was, and
/// then has a queue of calls that were given up. It is also at least this multiple of the usual timeout.
const TIMEOUTS: u32 = 5;
/// It may grow to this for a server that is likely to have work left.
const MAX_PATIENCE: Duration = Duration::from_secs(120);
/// An operation that has never succeeded may take this share of it.
const LONG_CALL_SHARE: f64 = 0.25;
/// It is this multiple of the time that such a server may need, since some clients give up early.
const PATIENCE_MARGIN: f64 = 1.25;
/// The number of calls that a worker may make while nothing makes progress. One may fail by chance, as a compare-and-set
/// does, and a step may have to be repeated before the one that was stuck.
const MAX_CALLS_IN_VAIN: u32 = 4;
/// New calls begin for at most so many long timeouts.
const MAX_ROUNDS: u32 = 2;

fn usual_patience(recovery: Duration, timeout: Duration) -> Duration {
    limit(recovery).max(timeout * TIMEOUTS)
}

fn most_patience(recovery: Duration, timeout: Duration) -> Duration {
    usual_patience(recovery, timeout).max(MAX_PATIENCE)
}

/// Returns the longest time that a probe can take.
pub fn longest(recovery: Duration, timeout: Duration) -> Duration {
    timeout + most_patience(recovery, timeout) * (MAX_ROUNDS + 1)
}

/// A probe that is under way. Nodes are given by their indices.
pub(crate) struct Probe {
    /// The end of the quiet moment.
    start: Duration,
    /// The long timeout.
    patience: Duration,
    /// The time that a correct system may need for its first answer.
    needed: Duration,
    /// Set if calls were failing when it began. Otherwise the workers have only waited for a change of the data.
    were_calls_failing: bool,
    /// The worker whose turn it is at each node: it has a call pending there, or its last one has succeeded.
    turns: BTreeMap<usize, Worker>,
    /// The duration of the slowest success.
    slowest: Option<Duration>,
    stall: Stall,
}

/// What has happened since the last progress.
#[derive(Default)]
struct Stall {
    since: Duration,
    calls_in_vain: BTreeMap<Worker, u32>,
    /// For each node at which a call has failed, the longest time for which one has waited in vain.
    waits: BTreeMap<usize, Duration>,
}

impl Probe {
    pub(crate) fn new(now: Duration, recovery: Duration, timeout: Duration, speed: &Speed, is_failing: bool) -> Probe {
        let start = now + timeout.min(recovery / 4);
        let usual = usual_patience(recovery, timeout);
        let needed = speed.time_to_answer(start, timeout, usual.mul_f64(LONG_CALL_SHARE));

        // If no wait can be long enough, a longer one than usual proves nothing either.
        let can_wait = needed <= most_patience(recovery, timeout).div_f64(PATIENCE_MARGIN);
        let patience = if can_wait { needed.mul_f64(PATIENCE_MARGIN).max(usual) } else { usual };

        let stall = Stall { since: start, ..Stall::default() };
        Probe { start, patience, needed, were_calls_failing: is_failing, turns: BTreeMap::new(), slowest: None, stall }
    }

    /// Returns the time of its first call.
    pub(crate) fn start(&self) -> Duration {
        self.start
    }

    /// Returns the long timeout.
    pub(crate) fn patience(&self) -> Duration {
        self.patience
    }

    /// Returns the time after which no call begins, unless there is further progress.
    pub(crate) fn end(&self) -> Duration {
        (self.stall.since + self.patience).min(self.start + self.patience * MAX_ROUNDS)
    }

    /// Returns true if a worker may make another call once its node is free.
    pub(crate) fn has_call_for(&self, worker: Worker, now: Duration) -> bool {
        now < self.end() && !self.has_used_up_calls(worker)
    }

    fn has_used_up_calls(&self, worker: Worker) -> bool {
        self.stall.calls_in_vain.get(&worker).is_some_and(|calls| *calls >= MAX_CALLS_IN_VAIN)
    }

    /// Returns true if a free worker may call its node now.
    pub(crate) fn admits(&self, worker: Worker, node: usize, now: Duration) -> bool {
        self.has_call_for(worker, now) && self.turns.get(&node).is_none_or(|turn| *turn == worker)
    }

    /// Leaves a node to the others, since its worker has no operation now. Returns true if it was that worker's turn.
    pub(crate) fn pass(&mut self, node: usize) -> bool {
        self.turns.remove(&node).is_some()
    }

    /// Notes that a worker waits for another, so that it has nothing to try until there is progress.
    pub(crate) fn record_wait(&mut self, worker: Worker) {
        self.stall.calls_in_vain.insert(worker, MAX_CALLS_IN_VAIN);
    }

    pub(crate) fn record_call(&mut self, worker: Worker, node: usize) {
        *self.stall.calls_in_vain.entry(worker).or_default() += 1;
        self.turns.insert(node, worker);
    }

    /// Takes the end of a call, with the kind of its error unless it has succeeded.
    pub(crate) fn record_end(&mut self, worker: Worker, call: EndedCall, error: Option<ErrorKind>, is_progress: bool) {
        let lasted = call.end.saturating_sub(call.start);
        if is_progress {
            self.stall = Stall { since: call.end, ..Stall::default() };
        }

        if error.is_some() || self.has_used_up_calls(worker) {
            self.turns.remove(&call.node);
        }

        match error {
            None => self.slowest = self.slowest.max(Some(lasted)),
            Some(kind) => {
                // A client may overrun its timeout, if that applies to each step of a call.
                let is_given_up = kind == ErrorKind::Timeout || lasted >= self.patience;
                let waited = if is_given_up { lasted } else { Duration::ZERO };
                let longest = self.stall.waits.entry(call.node).or_default();
                *longest = waited.max(*longest);
            }
        }
    }

    /// Returns what it has shown, given the workers that are still not done.
    pub(crate) fn ending(&self, now: Duration, unfinished: &[Worker]) -> Ending {
        let is_stalled = |worker: &Worker| self.has_used_up_calls(*worker) || now >= self.stall.since + self.patience;
        if !unfinished.is_empty() && unfinished.iter().all(is_stalled) {
            let waited = self.stall.waits.values().copied().min().filter(|waited| !waited.is_zero());
            return Ending::Stalled { waited, needed: self.needed };
        }

        match self.slowest.filter(|_| self.were_calls_failing) {
            Some(slowest) => Ending::Revived { slowest },
            None if unfinished.is_empty() => Ending::Recovered,
            None => Ending::StillSucceeding,
        }
    }
}
