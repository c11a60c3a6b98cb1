//! Acknowledged messages that no poll has returned. They are missing only if a consumer has reached the end of their log.

use std::time::Duration;

use rustc_hash::{FxHashMap, FxHashSet};

use super::super::WorkloadViolation;
use super::log::{Logs, Message};
use super::quiet;
use crate::diagnosis::ViolationName;
use crate::history::{Operation, Outcome, Process};

/// What is known of a process that polls.
#[derive(Default)]
struct Consumer<'h> {
    /// The partitions that it has asked for, or has received messages of.
    keys: FxHashSet<String>,
    /// Its last poll, if that succeeded and returned nothing.
    empty_poll: Option<Operation<'h>>,
}

/// Finds a message that was acknowledged before the last poll of one of its consumers, which returned nothing. That
/// counts only if no poll has brought anything new for `quiet_time`.
pub(super) fn violation<'h>(logs: &Logs<'h>, quiet_time: Duration) -> Option<WorkloadViolation<'h>> {
    if !quiet::have_messages_ceased(logs, quiet_time) {
        return None;
    }

    let ends = ends_of_logs(logs);
    unseen(logs).find_map(|(sent, Message { key, value, .. })| {
        let poll = ends.get(key).filter(|poll| sent.ret < Some(poll.call))?;
        let reason = format!(
            "unseen: {value} was sent to {key} ({}) and never polled, although process {} polled until nothing came ({})",
            sent.events(),
            poll.process(),
            poll.events()
        );
        Some(WorkloadViolation { name: ViolationName::Anomaly("unseen"), reason, shown: vec![sent, *poll] })
    })
}

/// Returns the reason why the history does not show that all messages are there.
pub(super) fn doubt(logs: &Logs<'_>) -> Option<String> {
    let (sent, Message { key, value, .. }) = unseen(logs).next()?;
    Some(format!(
        "{} of the acknowledged messages, such as {value} of {key} ({}), reached no consumer, but the polls ended \
         too early to show that nothing more comes",
        unseen(logs).count(),
        sent.events()
    ))
}

fn unseen<'a, 'h>(logs: &'a Logs<'h>) -> impl Iterator<Item = (Operation<'h>, &'a Message<'h>)> {
    let acknowledged = logs.batches.iter().filter(|batch| batch.operation.outcome() == Outcome::Ok);
    let sent = acknowledged.flat_map(|batch| batch.sent.iter().map(|message| (batch.operation, message)));
    sent.filter(|(_, message)| logs.deliveries.get(&message.name()).is_none_or(|delivery| delivery.polled.is_none()))
}

/// Returns for each partition the latest poll with which one of its consumers has ended empty-handed.
fn ends_of_logs<'h>(logs: &Logs<'h>) -> FxHashMap<String, Operation<'h>> {
    let mut consumers: FxHashMap<Process, Consumer<'h>> = FxHashMap::default();
    for batch in logs.batches.iter().filter(|batch| batch.operation.outcome() == Outcome::Ok) {
        let consumer = consumers.entry(batch.operation.session()).or_default();
        if let Some(keys) = batch.assigned() {
            *consumer = Consumer { keys, empty_poll: None };
        } else if batch.has_poll {
            let mut messages = batch.polled.iter().flatten().peekable();
            consumer.empty_poll = messages.peek().is_none().then_some(batch.operation);
            consumer.keys.extend(messages.map(|message| message.key.clone()));
        }
    }

    let mut ends: FxHashMap<String, Operation<'h>> = FxHashMap::default();
    for Consumer { keys, empty_poll } in consumers.into_values() {
        let Some(poll) = empty_poll else { continue };
        for key in keys {
            let latest = ends.entry(key).or_insert(poll);
            if latest.call < poll.call {
                *latest = poll;
            }
        }
    }
    ends
}
