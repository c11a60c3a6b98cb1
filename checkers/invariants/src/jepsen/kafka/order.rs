//! Checks that messages entered their log in the order of their sends, and only when those had committed. Here offsets
//! and messages correspond one to one.

use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_history::{Operation, Outcome, Process};
use rustc_hash::FxHashMap;

use super::super::WorkloadViolation;
use super::log::{Logs, Message};

/// Finds a transaction that polled its own messages before it committed.
pub(super) fn precommitted<'h>(logs: &Logs<'h>) -> Option<WorkloadViolation<'h>> {
    let done = logs.batches.iter().filter(|batch| batch.operation.outcome() == Outcome::Ok);
    done.filter(|batch| !batch.sent.is_empty()).find_map(|batch| {
        let own = |message: &&Message<'h>| {
            batch.sent.iter().any(|sent| sent.key == message.key && sent.value == message.value)
        };
        let message = batch.polled.iter().flatten().find(own)?;
        let events = batch.operation.events();
        let value = message.value;
        let key = &message.key;
        let reason =
            format!("precommitted-read: the transaction of {events} sent {value} to {key} and polled it itself");
        Some(WorkloadViolation {
            name: ViolationName::Anomaly("precommitted-read"),
            reason,
            shown: vec![batch.operation],
        })
    })
}

/// A message that is known to be in its log.
#[derive(Clone, Copy)]
struct Sent<'a, 'h> {
    message: &'a Message<'h>,
    offset: i64,
    operation: Operation<'h>,
}

/// Finds a message with a smaller offset than one that was acknowledged before it was sent, or that the same
/// operation had sent before.
pub(super) fn sends<'h>(logs: &Logs<'h>, across_processes: bool) -> Option<WorkloadViolation<'h>> {
    let mut by_key: FxHashMap<(&str, Option<Process>), Vec<Sent<'_, 'h>>> = FxHashMap::default();
    for batch in logs.batches.iter().filter(|batch| batch.operation.outcome() != Outcome::Fail) {
        for message in batch.sent.iter().filter(|message| logs.contains(message)) {
            let sent = message.offset.map(|offset| Sent { message, offset, operation: batch.operation });
            let sender = (!across_processes).then(|| batch.operation.session());
            by_key.entry((&message.key, sender)).or_default().extend(sent);
        }
    }

    let backwards = |earlier: Sent<'_, 'h>, later: Sent<'_, 'h>| {
        let reason = format!(
            "nonmonotonic-send: {} was sent to {} ({}) after {} ({}), and lies before it",
            later.message.value,
            later.message.key,
            later.operation.events(),
            earlier.message.value,
            earlier.operation.events()
        );
        WorkloadViolation {
            name: ViolationName::Anomaly("nonmonotonic-send"),
            reason,
            shown: vec![earlier.operation, later.operation],
        }
    };

    by_key.into_values().find_map(|sent| {
        // Within one operation, offsets follow the order of the steps.
        let within = sent
            .windows(2)
            .find(|pair| pair[0].operation.call == pair[1].operation.call && pair[0].offset > pair[1].offset);
        if let Some(pair) = within {
            return Some(backwards(pair[0], pair[1]));
        }

        // Across operations, each message is compared with the highest offset acknowledged before its call. A send of
        // unknown outcome may take effect at any later time, so nothing has to follow it.
        let mut acknowledged = sent.clone();
        acknowledged.retain(|sent| sent.operation.outcome() == Outcome::Ok);
        acknowledged.sort_unstable_by_key(|sent| sent.operation.ret);
        let mut next: usize = 0;
        let mut highest: Option<Sent<'_, 'h>> = None;
        sent.into_iter().find_map(|message| {
            while let Some(before) =
                acknowledged.get(next).filter(|before| before.operation.ret < Some(message.operation.call))
            {
                highest = highest.filter(|highest| highest.offset > before.offset).or(Some(*before));
                next += 1;
            }
            highest.filter(|highest| highest.offset > message.offset).map(|highest| backwards(highest, message))
        })
    })
}
