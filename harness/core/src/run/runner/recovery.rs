//! The length of the recovery phase. It lasts as long as workers make progress, so that a slow system is not taken for
//! a dead one, and has a limit, so that every run ends.
//!
//! The workers of each node share the final reads, and a slow node gets fewer. If progress stalls, the workers that are
//! done close their connections, in case the server admits only a few.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::history::Event;
use grudge_workloads::generator::{Progress, Worker};

use super::core::UnrecoveredWorker;
use super::countdown::{Countdown, FallingNumber};

/// The phase lasts at most this multiple of `--recovery`.
const MAX_STRETCH: u32 = 4;
/// The limit is never lower than this, since a short `--recovery` may be over after one slow call.
const MIN_LIMIT: Duration = Duration::from_secs(30);

/// Returns the longest time for which the phase hands out operations.
pub(crate) fn limit(recovery: Duration) -> Duration {
    (recovery * MAX_STRETCH).max(MIN_LIMIT)
}

/// The end of a recovery phase.
#[derive(Debug)]
pub(crate) struct Recovery {
    /// The workers that had operations left.
    pub(crate) unrecovered: Vec<UnrecoveredWorker>,
    /// Set if the phase has reached its limit while workers made progress.
    pub(crate) headway: Option<Headway>,
}

/// The signs of progress.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Headway {
    Successes,
    /// Operations fail, but their answers have a [`Countdown`].
    Countdown(FallingNumber),
}

/// Decides when a recovery phase ends.
pub(super) struct RecoveryClock {
    start: Duration,
    /// The time without progress after which the system has not recovered.
    recovery: Duration,
    progress: Progress,
    countdowns: BTreeMap<Worker, Countdown>,
    /// The time at which one of them has last advanced, and its number.
    counted_down: Option<(Duration, FallingNumber)>,
}

impl RecoveryClock {
    pub(super) fn new(start: Duration, recovery: Duration) -> RecoveryClock {
        RecoveryClock {
            start,
            recovery,
            progress: Progress::default(),
            countdowns: BTreeMap::new(),
            counted_down: None,
        }
    }

    pub(super) fn record(&mut self, worker: Worker, event: &Event) {
        self.progress.update(Duration::from_nanos(event.time), Some(worker), event);
    }

    /// Takes the error of an operation, and the last answer that it has got.
    pub(super) fn record_refusal(&mut self, worker: Worker, error: &str, answer: &str, now: impl Fn() -> Duration) {
        // Each of the two may begin with a number, which then needs a name of its own.
        let text = format!("_error {error} _answer {answer}");
        if let Some(number) = self.countdowns.entry(worker).or_default().advance(&text) {
            self.counted_down = Some((now(), number));
        }
    }

    /// Returns the progress that still goes on at this time, if any does.
    pub(super) fn headway(&mut self, now: Duration) -> Option<Headway> {
        if now < self.progress.latest(self.start) + self.recovery {
            return Some(Headway::Successes);
        }
        self.counted_down.filter(|(at, _)| now < *at + self.recovery).map(|(_, number)| Headway::Countdown(number))
    }

    /// Returns the time at which the phase ends, unless there is further progress.
    pub(super) fn end(&mut self) -> Duration {
        let counted_down = self.counted_down.map(|(at, _)| at).unwrap_or_default();
        let standstill = self.progress.latest(self.start).max(counted_down) + self.recovery;
        standstill.min(self.start + limit(self.recovery))
    }
}
