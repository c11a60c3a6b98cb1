//! Tells whether messages have ceased to arrive.
//!
//! A poll may always return nothing, so one that does so is not the end of a log. The polls have to go on for a while
//! after the last news: an acknowledged send, a consumer's first poll of its keys, or an offset that is new to one.

use std::time::Duration;

use grudge_checkers_history::{Operation, Outcome, Process};
use rustc_hash::FxHashMap;

use super::log::{Batch, Logs};

/// The time for which polls must bring nothing new, unless a test says otherwise. A new consumer of Kafka waits three
/// seconds for its partitions.
pub(super) const USUAL_TIME: Duration = Duration::from_secs(5);

/// The number of polls that must bring nothing new, if a history has no times.
const MIN_QUIET_POLLS: usize = 10;

/// What a process has polled since it got its keys.
#[derive(Default)]
struct Progress<'l> {
    has_polled: bool,
    /// The highest offset of each key.
    highest: FxHashMap<&'l str, i64>,
}

impl<'l> Progress<'l> {
    /// Records a poll. Returns true if it has brought an offset that is higher than all before it.
    fn advance(&mut self, poll: &'l Batch<'_>) -> bool {
        let mut is_new = false;
        for message in poll.polled.iter().flatten() {
            let Some(offset) = message.offset else { continue };
            if self.highest.get(message.key.as_str()).is_none_or(|highest| *highest < offset) {
                self.highest.insert(&message.key, offset);
                is_new = true;
            }
        }
        is_new
    }
}

/// The last operation that was news.
#[derive(Default)]
pub(super) struct LastNews {
    /// The position of its call.
    call: Option<usize>,
    /// The time at which all news had arrived.
    time: u64,
}

impl LastNews {
    pub(super) fn of(logs: &Logs<'_>) -> LastNews {
        let mut consumers: FxHashMap<Process, Progress<'_>> = FxHashMap::default();
        let mut news = LastNews::default();

        for batch in logs.batches.iter().filter(|batch| batch.operation.outcome() == Outcome::Ok) {
            let operation = batch.operation;
            let consumer = consumers.entry(operation.session()).or_default();
            if let Some(keys) = &batch.assigned {
                consumer.highest.retain(|key, _| keys.contains(*key));
                consumer.has_polled = false;
            }

            let is_first_poll = batch.has_poll && !consumer.has_polled;
            consumer.has_polled |= batch.has_poll;

            if consumer.advance(batch) || is_first_poll || !batch.sent.is_empty() {
                news.call = Some(operation.call);
                news.time = news.time.max(operation.completion.map_or(0, |end| end.time));
            }
        }
        news
    }

    pub(super) fn precedes(&self, poll: &Operation<'_>) -> bool {
        self.call < Some(poll.call)
    }

    /// Returns true if a poll began this time after the news. `quiet_polls` is the number of polls since the news.
    pub(super) fn is_long_before(&self, poll: &Operation<'_>, quiet_polls: usize, time: Duration) -> bool {
        // An event without a time has the time 0.
        match poll.invoke.time {
            0 => self.precedes(poll) && quiet_polls >= MIN_QUIET_POLLS,
            began => Duration::from_nanos(began.saturating_sub(self.time)) >= time,
        }
    }
}

/// Returns true if successful polls of any partitions have gone on for this time after the last news.
pub(super) fn have_messages_ceased(logs: &Logs<'_>, time: Duration) -> bool {
    let news = LastNews::of(logs);
    let polls = logs.batches.iter().filter(|batch| batch.has_poll).map(|batch| &batch.operation);
    let mut polls = polls.filter(|poll| poll.outcome() == Outcome::Ok);

    let quiet_polls = polls.clone().filter(|poll| news.precedes(poll)).count();
    polls.next_back().is_some_and(|last| news.is_long_before(last, quiet_polls, time))
}
