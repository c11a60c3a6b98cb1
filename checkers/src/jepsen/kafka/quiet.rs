//! Tells whether messages have ceased to arrive.
//!
//! A poll may always return nothing, so one that does so is not the end of a log. The polls have to go on for a while
//! after the last news: an acknowledged send, a consumer's first poll of its keys, or an offset that is new to one.

use std::time::Duration;

use rustc_hash::FxHashMap;

use super::log::{Batch, Logs};
use crate::history::{Outcome, Process};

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

/// Returns true if successful polls have gone on for this time after the last news.
pub(super) fn have_messages_ceased(logs: &Logs<'_>, time: Duration) -> bool {
    let mut consumers: FxHashMap<Process, Progress<'_>> = FxHashMap::default();
    let mut last_news = 0;
    let mut last_poll = 0;
    let mut quiet_polls = 0;

    for batch in logs.batches.iter().filter(|batch| batch.operation.outcome() == Outcome::Ok) {
        let operation = batch.operation;
        let consumer = consumers.entry(operation.session()).or_default();
        if let Some(keys) = batch.assigned() {
            consumer.highest.retain(|key, _| keys.contains(*key));
            consumer.has_polled = false;
        }

        let is_first_poll = batch.has_poll && !consumer.has_polled;
        if batch.has_poll {
            consumer.has_polled = true;
            last_poll = operation.invoke.time;
            quiet_polls += 1;
        }

        if consumer.advance(batch) || is_first_poll || !batch.sent.is_empty() {
            last_news = last_news.max(operation.completion.map_or(0, |end| end.time));
            quiet_polls = 0;
        }
    }

    // An event without a time has the time 0.
    if last_poll == 0 {
        return quiet_polls >= MIN_QUIET_POLLS;
    }
    Duration::from_nanos(last_poll.saturating_sub(last_news)) >= time
}
