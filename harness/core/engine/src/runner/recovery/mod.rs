//! The recovery phase, and the verdict on it.
//!
//! The phase lasts as long as workers make progress, so that a slow system is not taken for a dead one, and has a limit,
//! so that every run ends. If progress stalls, a [`probe`] tries whether the system answers single calls with a long
//! timeout. Whatever else may excuse a system that has not recovered is in [`doubt`].
//!
//! The workers of each node share the final reads, and a slow node gets fewer. If progress stalls, the workers that are
//! done close their connections, in case the server admits only a few.

mod countdown;
pub(crate) mod doubt;
mod followers;
mod held_locks;
pub(crate) mod liveness;
mod probe;
mod refusal;
mod speed;

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::history::Event;
use grudge_workloads::generator::{Progress, Worker};
use grudge_workloads::operation::ErrorKind;

use self::countdown::{Backlog, Countdown};
pub(super) use self::probe::Probe;
pub(super) use self::speed::{EndedCall, Speed};
use super::failed_call::FailedCall;

/// The phase lasts at most this multiple of `--recovery`.
const MAX_STRETCH: u32 = 4;
/// The limit is never lower than this, since a short `--recovery` may be over after one slow call.
const MIN_LIMIT: Duration = Duration::from_secs(30);
/// Workers try again without a pause for so long, since most systems are back by then.
const TIME_WITHOUT_BACKOFF: Duration = Duration::from_secs(1);
/// After that, a pause lasts this share of the time for which nothing has worked.
const BACKOFF_SHARE: f64 = 0.25;

/// Returns the longest time for which the phase keeps up its load.
pub(crate) fn limit(recovery: Duration) -> Duration {
    (recovery * MAX_STRETCH).max(MIN_LIMIT)
}

/// Returns the longest time that the phase can take with its probe.
pub fn longest(recovery: Duration, timeout: Duration) -> Duration {
    limit(recovery) + probe::longest(recovery, timeout)
}

/// The end of a recovery phase.
#[derive(Debug)]
pub(crate) struct Recovery {
    /// The workers that had operations left.
    pub(crate) unrecovered: Vec<UnrecoveredWorker>,
    pub(crate) ending: Ending,
}

/// A worker that has not finished a phase.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct UnrecoveredWorker {
    pub(crate) worker: Worker,
    pub(crate) process: u64,
    pub(crate) node: String,
    /// Its last calls that have not succeeded, oldest first.
    pub(crate) errors: Vec<FailedCall>,
    /// The words of the node at the last of them.
    pub(crate) said: Option<String>,
}

/// The way in which a recovery phase has ended.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Ending {
    /// All workers have finished in time.
    Recovered,
    /// Operations still succeeded at its limit.
    StillSucceeding,
    /// A client still reported a shrinking backlog at its limit.
    StillCountingDown(Backlog),
    /// Calls that had kept failing succeeded in the probe. The slowest took so long.
    Revived { slowest: Duration },
    /// The probe has made no progress either.
    Stalled {
        /// The time for which a call has waited in vain at each node; none if a node has answered with an error.
        waited: Option<Duration>,
        /// The time that a correct system may have needed for an answer.
        needed: Duration,
    },
}

/// Decides how long a recovery phase keeps up its load.
pub(super) struct RecoveryClock {
    start: Duration,
    /// The time without progress after which the system has not recovered.
    recovery: Duration,
    progress: Progress,
    countdowns: BTreeMap<Worker, Countdown>,
    /// The time at which a number in an error has last fallen.
    counted_down_at: Duration,
    /// The time at which a backlog has last shrunk, and that backlog.
    backlog: Option<(Duration, Backlog)>,
}

impl RecoveryClock {
    pub(super) fn new(start: Duration, recovery: Duration) -> RecoveryClock {
        RecoveryClock {
            start,
            recovery,
            progress: Progress::default(),
            countdowns: BTreeMap::new(),
            counted_down_at: Duration::ZERO,
            backlog: None,
        }
    }

    pub(super) fn recovery(&self) -> Duration {
        self.recovery
    }

    /// Takes an event of a worker, and returns true if it is progress.
    pub(super) fn record(&mut self, worker: Worker, event: &Event) -> bool {
        self.progress.record(Duration::from_nanos(event.time), worker, event)
    }

    /// Takes a call that has not succeeded, with the answer of its node. Returns the time for which its worker has to pause.
    /// A system that is down is so spared thousands of calls, and a slow one a longer queue.
    pub(super) fn record_failure(
        &mut self,
        worker: Worker,
        call: &FailedCall,
        answer: &str,
        now: Duration,
    ) -> Duration {
        if call.kind == ErrorKind::Refused {
            let countdown = self.countdowns.entry(worker).or_default();
            let backlog = countdown.shrunk_backlog(&call.error);

            if countdown.has_falling_number(&format!("{} {answer}", call.error)) || backlog.is_some() {
                self.counted_down_at = now;
            }
            self.backlog = backlog.map(|backlog| (now, backlog)).or(self.backlog);
        }

        let stalled = now.saturating_sub(self.last_progress() + TIME_WITHOUT_BACKOFF);

        // The pauses get short again towards the end, so that a system gets all of its time.
        let left = self.end().saturating_sub(now);
        stalled.mul_f64(BACKOFF_SHARE).min(left / 2)
    }

    fn last_progress(&mut self) -> Duration {
        self.progress.latest(self.start).max(self.counted_down_at)
    }

    /// Returns the progress that still goes on at this time, if any does.
    pub(super) fn headway(&mut self, now: Duration) -> Option<Ending> {
        if now < self.progress.latest(self.start) + self.recovery {
            return Some(Ending::StillSucceeding);
        }

        let (_, backlog) = self.backlog.filter(|(at, _)| now < *at + self.recovery)?;
        Some(Ending::StillCountingDown(backlog))
    }

    /// Returns the time at which the load ends, unless there is further progress.
    pub(super) fn end(&mut self) -> Duration {
        (self.last_progress() + self.recovery).min(self.start + limit(self.recovery))
    }
}
