//! The messages of each partition by their places, and those that no successful poll has returned.

use std::collections::BTreeMap;
use std::ops::Range;

use grudge_checkers_history::Operation;
use serde_json::Value;

use super::log::{Logs, Message};

/// A message that was certainly sent, and that no successful poll has returned.
pub(super) struct Missing<'h> {
    pub(super) place: usize,
    pub(super) offset: i64,
    pub(super) value: &'h Value,
    pub(super) sent: Operation<'h>,
    /// True if a transaction of unknown outcome has polled it.
    pub(super) may_be_polled: bool,
    /// The first successful poll to return a later message.
    pub(super) overtaken_by: Option<Operation<'h>>,
}

/// One log.
pub(super) struct Partition<'h> {
    /// The offset of each place.
    offsets: Vec<i64>,
    /// In the order of their places.
    pub(super) missing: Vec<Missing<'h>>,
}

impl<'h> Partition<'h> {
    /// Returns all partitions by their keys.
    pub(super) fn all<'a>(logs: &'a Logs<'h>) -> BTreeMap<&'a str, Partition<'h>> {
        let partition = |key: &String, log: &BTreeMap<i64, (&'h Value, Operation<'h>)>| {
            let mut missing = Vec::new();
            let mut overtaken_by: Option<Operation<'h>> = None;

            for (place, (&offset, &(value, _))) in log.iter().enumerate().rev() {
                let Some(delivery) = logs.deliveries.get(&(key.clone(), value.to_string())) else { continue };
                if let Some(poll) = delivery.polled {
                    overtaken_by = overtaken_by.filter(|first| first.ret < poll.ret).or(Some(poll));
                } else if let Some(sent) = delivery.sent.filter(|_| delivery.is_committed) {
                    let may_be_polled = delivery.may_be_polled;
                    missing.push(Missing { place, offset, value, sent, may_be_polled, overtaken_by });
                }
            }

            missing.reverse();
            Partition { offsets: log.keys().copied().collect(), missing }
        };
        logs.logs.iter().map(|(key, log)| (key.as_str(), partition(key, log))).collect()
    }

    /// Returns the place of a message, if its offset is known to be in the log.
    pub(super) fn place(&self, message: &Message<'_>) -> Option<usize> {
        self.offsets.binary_search(&message.offset?).ok()
    }

    /// Returns the first missing message at one of these places.
    pub(super) fn missing_in(&self, places: Range<usize>) -> Option<&Missing<'h>> {
        let first = self.missing.partition_point(|missing| missing.place < places.start);
        self.missing.get(first).filter(|missing| missing.place < places.end)
    }
}
