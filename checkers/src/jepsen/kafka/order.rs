//! Checks that messages were polled and sent in the order of their log. Here offsets and messages correspond one to
//! one.

use rustc_hash::FxHashMap;

use super::super::WorkloadViolation;
use super::LogRules;
use super::beginnings::Beginnings;
use super::log::{Logs, Message};
use crate::diagnosis::ViolationName;
use crate::history::{Operation, Outcome, Process};
use crate::lost_answers::LostAnswers;

/// Finds a message that was never polled, though a later one was.
pub(super) fn lost<'h>(logs: &Logs<'h>) -> Option<WorkloadViolation<'h>> {
    logs.logs.iter().find_map(|(key, log)| {
        let delivery = |value: &serde_json::Value| logs.deliveries.get(&(key.clone(), value.to_string()));
        let polled = |value: &serde_json::Value| delivery(value).and_then(|delivery| delivery.polled);

        // Consumers may not have reached the end of the log, so only messages before the last polled one count.
        let (last, behind) = log.iter().rev().find_map(|(offset, (value, _))| Some((*offset, polled(value)?)))?;
        let (offset, (value, sent)) = log.range(..last).find(|(_, (value, _))| polled(value).is_none())?;
        let reason = format!(
            "lost-write: {value} was sent to {key} at offset {offset} ({}) and never polled, although offset {last} was ({})",
            sent.events(),
            behind.events()
        );
        Some(WorkloadViolation { name: ViolationName::Anomaly("lost-write"), reason, shown: vec![*sent, behind] })
    })
}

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

/// The message of a partition that a process has polled last.
struct LastPoll<'a, 'h> {
    /// Its place in the log.
    place: usize,
    message: &'a Message<'h>,
    operation: Operation<'h>,
    /// True if the partition was assigned again since.
    is_reassigned: bool,
    /// The first place at which the process may go on. It may or may not poll again what an aborted transaction has.
    resumes_from: usize,
}

/// Returns true if an event of the operation has this field, and it is neither false nor an empty list.
fn has_field(operation: &Operation<'_>, name: &str) -> bool {
    let mut texts = operation.completion.into_iter().chain([operation.invoke]).filter_map(|it| it.extra_field(name));
    texts.any(|text| !matches!(text, "false" | "[]"))
}

/// Finds a polled message that is not the next one after the process's last poll. If a consumer `may_rewind`, an
/// assignment may also take it back to the beginning of a log, as in the workload `log`.
pub(super) fn polls<'h>(logs: &Logs<'h>, rules: LogRules, may_rewind: bool) -> Option<WorkloadViolation<'h>> {
    // Offsets may have gaps, so polls are compared by their places in the log.
    let places: FxHashMap<(&str, i64), usize> = logs
        .logs
        .iter()
        .flat_map(|(key, log)| log.keys().enumerate().map(|(place, offset)| ((key.as_str(), *offset), place)))
        .collect();

    let mut positions: FxHashMap<Process, FxHashMap<&str, LastPoll<'_, 'h>>> = FxHashMap::default();
    let mut lost_answers = LostAnswers::default();
    let mut beginnings = (rules == LogRules::OwnWorkload && !logs.subscribed).then(|| Beginnings::new(logs));

    for batch in &logs.batches {
        if let Some(skip) = beginnings.as_mut().and_then(|beginnings| beginnings.add(batch, &mut lost_answers)) {
            return Some(skip);
        }

        let operation = batch.operation;
        let process = batch.operation.session();
        let last = positions.entry(process).or_default();

        // A consumer keeps its place in the partitions that stay assigned to it, unless it seeks.
        if let Some(kept) = batch.assigned().filter(|_| operation.outcome() != Outcome::Fail) {
            let seeks = has_field(&operation, "seek-to-beginning?");
            last.retain(|key, _| !seeks && kept.contains(*key));
            last.values_mut().for_each(|poll| poll.is_reassigned = true);
        }

        // The system may have reassigned partitions since the last operation.
        if logs.subscribed {
            last.clear();
        }

        let is_rebalanced = has_field(&operation, "rebalance-log");
        for step in &batch.polled {
            if is_rebalanced {
                last.clear();
            }

            // A message that only aborted transactions have polled may not be in the log.
            let placed = step.iter().filter_map(|it| Some((it, *places.get(&(it.key.as_str(), it.offset?))?)));
            for (at, (message, place)) in placed.enumerate() {
                let key = message.key.as_str();
                let resumes_from = match operation.outcome() {
                    Outcome::Ok => place + 1,
                    _ => last.get(key).map_or(0, |poll| poll.resumes_from.min(place)),
                };

                let Some(previous) =
                    last.insert(key, LastPoll { place, message, operation, is_reassigned: false, resumes_from })
                else {
                    continue;
                };
                let LastPoll { place: before, message: other, operation: first, is_reassigned, .. } = previous;
                let is_rewound = is_reassigned && may_rewind;
                let may_follow_gap = at == 0 && (place > before || is_rewound);
                let (anomaly, how) = match place {
                    _ if (previous.resumes_from..=before + 1).contains(&place) => continue,
                    0 if is_rewound => continue,
                    _ if may_follow_gap && lost_answers.explain_gap(&operation, key) => continue,
                    _ if place > before => ("poll-skip", "what lies between them was skipped"),
                    _ => ("nonmonotonic-poll", "the log was not read forward"),
                };

                let reason = format!(
                    "{anomaly}: process {process} polled {} of {key} ({}) and next {} ({}); {how}",
                    other.value,
                    first.events(),
                    message.value,
                    operation.events()
                );
                return Some(WorkloadViolation {
                    name: ViolationName::Anomaly(anomaly),
                    reason,
                    shown: vec![first, operation],
                });
            }
        }

        (0..batch.unanswered_polls).for_each(|_| lost_answers.add(&operation));
    }

    None
}

/// An acknowledged message with a known offset.
#[derive(Clone, Copy)]
struct Sent<'a, 'h> {
    message: &'a Message<'h>,
    offset: i64,
    operation: Operation<'h>,
}

/// Finds a message with a smaller offset than one that was acknowledged before it was sent.
pub(super) fn sends<'h>(logs: &Logs<'h>, across_processes: bool) -> Option<WorkloadViolation<'h>> {
    let mut by_key: FxHashMap<(&str, Option<Process>), Vec<Sent<'_, 'h>>> = FxHashMap::default();
    for batch in logs.batches.iter().filter(|batch| batch.operation.outcome() == Outcome::Ok) {
        for message in &batch.sent {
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

        // Across operations, each message is compared with the highest offset acknowledged before its call.
        let mut acknowledged = sent.clone();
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
