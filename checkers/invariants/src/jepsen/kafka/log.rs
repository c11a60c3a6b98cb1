//! Parses the operations' steps, and reconstructs the logs.

use std::collections::BTreeMap;

use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_history::{Operation, Outcome, member_name};
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

use super::super::{WorkloadViolation, key_text, malformed, unexpected};

/// A message in a step: partition, offset if known, and content.
#[derive(Clone, Debug)]
pub(super) struct Message<'h> {
    pub(super) key: String,
    pub(super) offset: Option<i64>,
    pub(super) value: &'h Value,
}

/// An operation with its messages.
pub(super) struct Batch<'h> {
    pub(super) operation: Operation<'h>,
    pub(super) sent: Vec<Message<'h>>,
    /// Messages polled by each step from each partition.
    pub(super) polled: Vec<Vec<Message<'h>>>,
    /// True if one of its steps is a poll, even one that returned nothing.
    pub(super) has_poll: bool,
    /// The number of its polls that follow the last one with a message. If the outcome is unknown, their answers may have
    /// been lost: clients record that as no result, or as an empty one.
    pub(super) last_empty_polls: usize,
    /// The partitions that its process polls from now on, if it changes them.
    pub(super) assigned: Option<FxHashSet<String>>,
}

/// Operations that sent and first polled a message.
#[derive(Default)]
pub(super) struct Delivery<'h> {
    pub(super) sent: Option<Operation<'h>>,
    /// Only a successful poll counts.
    pub(super) polled: Option<Operation<'h>>,
    /// True if a transaction of unknown outcome has polled it.
    pub(super) may_be_polled: bool,
    /// True if its send is known to have happened.
    pub(super) is_committed: bool,
}

/// All logs. A partition contains the messages that were polled, and those of transactions that happened, by offset.
pub(super) struct Logs<'h> {
    pub(super) batches: Vec<Batch<'h>>,
    pub(super) deliveries: FxHashMap<(String, String), Delivery<'h>>,
    pub(super) logs: BTreeMap<String, BTreeMap<i64, (&'h Value, Operation<'h>)>>,
    /// True if the system assigns partitions to processes.
    pub(super) subscribed: bool,
    misplaced: Option<WorkloadViolation<'h>>,
}

impl<'h> Logs<'h> {
    pub(super) fn new(operations: &[Operation<'h>]) -> Result<Logs<'h>, String> {
        let mut logs = Logs {
            batches: Vec::new(),
            deliveries: FxHashMap::default(),
            logs: BTreeMap::new(),
            subscribed: false,
            misplaced: None,
        };

        for operation in operations {
            match operation.f() {
                "send" | "poll" | "txn" => {
                    let batch = Batch::new(*operation)?;
                    logs.note_sent(&batch)?;
                    logs.batches.push(batch);
                }
                f @ ("assign" | "subscribe") => {
                    logs.subscribed |= f == "subscribe";
                    let keys = operation.invoke.value.as_array().into_iter().flatten();
                    let assigned = Some(keys.map(key_text).collect());
                    logs.batches.push(Batch { assigned, ..Batch::empty(*operation) });
                }
                "crash" | "debug-topic-partitions" => {}
                _ => return Err(unexpected(operation, "`send`, `poll`, `txn`, `assign` or `subscribe`")),
            }
        }

        logs.complete_offsets();
        logs.place();
        Ok(logs)
    }

    fn note_sent(&mut self, batch: &Batch<'h>) -> Result<(), String> {
        for message in &batch.sent {
            let delivery = self.deliveries.entry(message.name()).or_default();
            if let Some(first) = delivery.sent.replace(batch.operation) {
                let value = message.value;
                let key = &message.key;
                let one = first.events();
                let two = batch.operation.events();
                return Err(format!("{two}: {value} was sent to {key} before ({one}); messages have to be unique"));
            }
        }

        Ok(())
    }

    /// Gives each message without an offset the one that it has in another successful operation.
    fn complete_offsets(&mut self) {
        let possible = self.batches.iter().filter(|batch| batch.operation.outcome() != Outcome::Fail);
        if possible.clone().flat_map(Batch::messages).all(|message| message.offset.is_some()) {
            return;
        }

        let messages = possible.filter(|batch| batch.operation.outcome() == Outcome::Ok).flat_map(Batch::messages);
        let offsets: FxHashMap<_, _> = messages.filter_map(|message| Some((message.name(), message.offset?))).collect();
        for Batch { sent, polled, .. } in &mut self.batches {
            for message in sent.iter_mut().chain(polled.iter_mut().flatten()) {
                message.offset = message.offset.or_else(|| offsets.get(&message.name()).copied());
            }
        }
    }

    /// Inserts the messages into their logs: first the polled ones, which show the indeterminate transactions that
    /// happened.
    fn place(&mut self) {
        let batches = std::mem::take(&mut self.batches);
        for batch in batches.iter().filter(|batch| batch.operation.outcome() == Outcome::Ok) {
            for message in batch.polled.iter().flatten() {
                self.deliveries.entry(message.name()).or_default().polled.get_or_insert(batch.operation);
                self.put(message, batch.operation);
            }
        }

        for batch in &batches {
            let is_polled = |message: &Message<'h>| {
                self.deliveries.get(&message.name()).is_some_and(|delivery| delivery.polled.is_some())
            };

            // A transaction is atomic: if one of its messages was polled, all were sent.
            let happened = match batch.operation.outcome() {
                Outcome::Ok => true,
                Outcome::Info => batch.sent.iter().any(is_polled),
                Outcome::Fail => false,
            };

            for message in batch.sent.iter().filter(|_| happened) {
                self.deliveries.entry(message.name()).or_default().is_committed = true;
                self.put(message, batch.operation);
            }
        }

        // A poll returns only what is in the log, even if its transaction is aborted later. Whether it may see a send
        // that is aborted, too, is left open, as in Jepsen. So it does not prove that one of unknown outcome has happened.
        for batch in batches.iter().filter(|batch| batch.operation.outcome() != Outcome::Ok) {
            for message in batch.polled.iter().flatten() {
                let Some(delivery) = self.deliveries.get_mut(&message.name()) else { continue };
                delivery.may_be_polled |= batch.operation.outcome() == Outcome::Info;

                // Another message at its offset is a conflict all the same.
                let Delivery { is_committed, sent, .. } = *delivery;
                let may_be_sent = sent.is_some_and(|sent| sent.outcome() != Outcome::Fail);
                if is_committed || may_be_sent && self.at_offset_of(message).is_some() {
                    self.put(message, batch.operation);
                }
            }
        }

        self.batches = batches;
    }

    /// Puts a message at its offset, and records the first conflict with another message.
    fn put(&mut self, message: &Message<'h>, by: Operation<'h>) {
        let Some(offset) = message.offset else { return };
        let log = self.logs.entry(message.key.clone()).or_default();
        let (there, first) = log.entry(offset).or_insert((message.value, by));
        if *there != message.value && self.misplaced.is_none() {
            let reason = format!(
                "inconsistent-offsets: offset {offset} of {} is {there} for {} and {} for {}",
                message.key,
                first.events(),
                message.value,
                by.events()
            );
            self.misplaced = Some(WorkloadViolation {
                name: ViolationName::Anomaly("inconsistent-offsets"),
                reason,
                shown: vec![*first, by],
            });
        }
    }

    /// Returns true if a message is at its offset in its log.
    pub(super) fn contains(&self, message: &Message<'h>) -> bool {
        self.at_offset_of(message) == Some(message.value)
    }

    /// Returns the value that its log has at the offset of a message.
    fn at_offset_of(&self, message: &Message<'h>) -> Option<&'h Value> {
        Some(self.logs.get(&message.key)?.get(&message.offset?)?.0)
    }

    /// Returns the number of polled messages.
    pub(super) fn polled(&self) -> usize {
        self.deliveries.values().filter(|delivery| delivery.polled.is_some()).count()
    }

    /// Finds a message that was not committed, shares its offset with another, or has two offsets.
    pub(super) fn misplaced(&self) -> Option<WorkloadViolation<'h>> {
        self.aborted().or_else(|| self.misplaced.clone()).or_else(|| self.duplicate())
    }

    /// Finds a polled message whose send failed, or had not been called.
    fn aborted(&self) -> Option<WorkloadViolation<'h>> {
        self.batches.iter().filter(|batch| batch.operation.outcome() == Outcome::Ok).find_map(|batch| {
            let sent = |message: &Message<'h>| self.deliveries.get(&message.name()).and_then(|delivery| delivery.sent);
            let did_not_happen = |message: &&Message<'h>| {
                sent(message)
                    .is_none_or(|sent| sent.outcome() == Outcome::Fail || Some(sent.call) > batch.operation.ret)
            };
            let message = batch.polled.iter().flatten().find(did_not_happen)?;
            let sent = sent(message);
            let what = match &sent {
                Some(sent) if sent.outcome() == Outcome::Fail => format!("whose send had failed ({})", sent.events()),
                Some(sent) => format!("whose send had not begun ({})", sent.events()),
                None => "which was never sent".to_owned(),
            };

            let value = message.value;
            let key = &message.key;
            let events = batch.operation.events();
            let reason = format!("G1a: the poll of {events} returned {value} of {key}, {what}");
            Some(WorkloadViolation {
                name: ViolationName::Anomaly("G1a"),
                reason,
                shown: sent.into_iter().chain([batch.operation]).collect(),
            })
        })
    }

    /// Finds a message at two offsets of a partition.
    fn duplicate(&self) -> Option<WorkloadViolation<'h>> {
        self.logs.iter().find_map(|(key, log)| {
            let mut places: FxHashMap<String, (i64, Operation<'h>)> = FxHashMap::default();
            log.iter().find_map(|(&offset, &(value, by))| {
                let (other, first) = places.insert(value.to_string(), (offset, by))?;
                let reason = format!("duplicate: {value} is in {key} at the offsets {other} and {offset}");
                Some(WorkloadViolation { name: ViolationName::Anomaly("duplicate"), reason, shown: vec![first, by] })
            })
        })
    }
}

impl<'h> Batch<'h> {
    fn empty(operation: Operation<'h>) -> Batch<'h> {
        Batch { operation, sent: Vec::new(), polled: Vec::new(), has_poll: false, last_empty_polls: 0, assigned: None }
    }

    fn messages(&self) -> impl Iterator<Item = &Message<'h>> {
        self.sent.iter().chain(self.polled.iter().flatten())
    }

    fn new(operation: Operation<'h>) -> Result<Batch<'h>, String> {
        // Only the completion has the offsets. Without one, the call still names the messages that were sent.
        let event = operation.completion.filter(|it| it.value.is_array()).unwrap_or(operation.invoke);
        let mut batch = Batch::empty(operation);
        let wrong = || malformed(&operation, "steps such as `[\"send\", key, message]` or `[\"poll\"]`", &event.value);
        let steps = event.value.as_array().ok_or_else(wrong)?;

        // An operation that was cut short may list only the steps that it had finished.
        let asked = operation.invoke.value.as_array().filter(|_| operation.outcome() != Outcome::Ok);
        for step in steps.iter().chain(asked.into_iter().flatten().skip(steps.len())) {
            batch.has_poll |= step[0] == "poll";
            match step.as_array().map(Vec::as_slice) {
                Some([Value::String(f), key, value]) if f == "send" => {
                    batch.sent.push(Message::new(key_text(key), value).unwrap_or(Message {
                        key: key_text(key),
                        offset: None,
                        value,
                    }));
                }
                Some([Value::String(f)] | [Value::String(f), Value::Null]) if f == "poll" => {
                    batch.last_empty_polls += 1;
                }
                Some([Value::String(f), Value::Object(found)]) if f == "poll" => {
                    let is_empty = found.values().all(|messages| messages.as_array().is_some_and(Vec::is_empty));
                    batch.last_empty_polls = if is_empty { batch.last_empty_polls + 1 } else { 0 };

                    for (key, messages) in found {
                        let messages = messages.as_array().ok_or_else(wrong)?.iter();
                        let messages: Option<_> =
                            messages.map(|pair| Message::new(member_name(key).to_owned(), pair)).collect();
                        batch.polled.push(messages.ok_or_else(wrong)?);
                    }
                }
                _ => return Err(wrong()),
            }
        }

        Ok(batch)
    }
}

impl<'h> Message<'h> {
    /// Parses `[offset, message]`.
    fn new(key: String, pair: &'h Value) -> Option<Message<'h>> {
        match pair.as_array()?.as_slice() {
            [Value::Null, value] => Some(Message { key, offset: None, value }),
            [offset, value] => Some(Message { key, offset: Some(offset.as_i64()?), value }),
            _ => None,
        }
    }

    /// Partition and content, which identify the message in all operations.
    pub(super) fn name(&self) -> (String, String) {
        (self.key.clone(), self.value.to_string())
    }
}
