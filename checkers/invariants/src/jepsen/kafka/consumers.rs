//! Follows each consumer through the logs. This is the one place that knows what a lost answer may have done.
//!
//! A poll of unknown outcome that shows no message may have consumed a run of messages of each partition, at any time
//! after its call. That has two effects:
//!
//! - It moves the position of its own consumer, so it explains one gap there for each partition.
//! - It may have committed offsets, at which others begin. So it explains a missing message, unless a consumer whose
//!   position is known has passed that message over.

use std::collections::BTreeMap;
use std::ops::Range;

use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_history::{Operation, Outcome, Process};
use rustc_hash::{FxHashMap, FxHashSet};

use super::super::WorkloadViolation;
use super::log::{Batch, Logs, Message};
use super::partitions::Partition;
use super::position::{FirstPoll, Origin, Position};
use super::{LogRules, missing};
use crate::lost_answers::LostAnswers;

/// What is known of a process that polls.
#[derive(Default)]
pub(super) struct Consumer<'a, 'h> {
    /// The partitions that it may be polling; none if it may be polling any.
    possible_keys: Option<FxHashSet<&'a str>>,
    /// The partitions that it has asked for, or has received messages of.
    pub(super) keys: FxHashSet<&'a str>,
    /// True if the system may move its positions between any two operations.
    is_subscriber: bool,
    positions: FxHashMap<&'a str, Position<'h>>,
    /// The successful polls that have returned nothing, since the last that has returned something.
    pub(super) empty_polls: Vec<Operation<'h>>,
}

/// All consumers of a history, with what their polls have shown.
pub(super) struct Consumers<'a, 'h> {
    logs: &'a Logs<'h>,
    rules: LogRules,
    /// True if an assignment may take a consumer back to the beginning of a log.
    may_rewind: bool,
    /// True if a consumer polls a newly assigned log from its beginning.
    polls_from_beginning: bool,
    pub(super) partitions: BTreeMap<&'a str, Partition<'h>>,
    pub(super) by_session: BTreeMap<Process, Consumer<'a, 'h>>,
    lost_answers: LostAnswers<&'a str>,
    /// The first poll with a lost answer for each partition, and under no key the first that may concern any.
    first_lost: FxHashMap<Option<&'a str>, Operation<'h>>,
    /// The first poll that has passed over a message which nobody has got.
    pub(super) passed_over: Option<WorkloadViolation<'h>>,
    /// The first poll that has not gone on at the position of its consumer.
    pub(super) out_of_order: Option<WorkloadViolation<'h>>,
}

impl<'a, 'h> Consumers<'a, 'h> {
    pub(super) fn follow(logs: &'a Logs<'h>, rules: LogRules, assumptions: &Assumptions) -> Consumers<'a, 'h> {
        let mut consumers = Consumers {
            logs,
            rules,
            may_rewind: !assumptions.is_jepsen,
            polls_from_beginning: assumptions.polls_from_beginning || rules == LogRules::OwnWorkload,
            partitions: Partition::all(logs),
            by_session: BTreeMap::new(),
            lost_answers: LostAnswers::default(),
            first_lost: FxHashMap::default(),
            passed_over: None,
            out_of_order: None,
        };

        for batch in logs.batches.iter().filter(|batch| batch.has_poll || batch.assigned.is_some()) {
            let session = batch.operation.session();
            let mut consumer = consumers.by_session.remove(&session).unwrap_or_default();
            match &batch.assigned {
                Some(keys) => consumers.assign(&mut consumer, keys, batch.operation),
                None => consumers.poll(&mut consumer, batch),
            }
            consumers.by_session.insert(session, consumer);
        }
        consumers
    }

    /// Returns the first poll that may have consumed messages of a partition without showing them.
    pub(super) fn first_lost_answer(&self, key: &'a str) -> Option<Operation<'h>> {
        [Some(key), None].iter().filter_map(|key| self.first_lost.get(key).copied()).min_by_key(|poll| poll.call)
    }

    /// Returns the places of the messages that a consumer has yet to get, whatever answers were lost.
    pub(super) fn awaited(&self, session: Process, key: &'a str) -> Option<Range<usize>> {
        let position = self.by_session.get(&session)?.positions.get(key)?;
        (!self.lost_answers.has_unused(session, key)).then(|| position.ahead_until(usize::MAX))
    }

    fn assign(&self, consumer: &mut Consumer<'a, 'h>, keys: &'a FxHashSet<String>, operation: Operation<'h>) {
        if operation.outcome() == Outcome::Fail {
            return;
        }

        // A consumer keeps its place in the partitions that stay assigned to it, unless it seeks.
        let seeks = has_field(&operation, "seek-to-beginning?");
        let subscribes = operation.f() == "subscribe";
        consumer.positions.retain(|key, _| !seeks && !subscribes && keys.contains(*key));
        consumer.positions.values_mut().for_each(|position| position.may_be_rewound |= self.may_rewind);
        consumer.empty_polls.clear();

        // A change of unknown outcome leaves it with its old partitions, or with the new ones.
        let keys: FxHashSet<&str> = keys.iter().map(String::as_str).collect();
        if operation.outcome() == Outcome::Info {
            consumer.is_subscriber |= subscribes;
            consumer.keys.retain(|key| keys.contains(key));
            consumer.possible_keys = consumer.possible_keys.take().filter(|_| !subscribes).map(|old| &old | &keys);
            return;
        }

        let is_new = |key: &str| consumer.possible_keys.as_ref().is_none_or(|old| !old.contains(key));
        let begins = |key: &&&str| !subscribes && (seeks || (self.polls_from_beginning && is_new(key)));
        for key in Vec::from_iter(keys.iter().filter(begins).copied()) {
            consumer.positions.entry(key).or_insert(Position::BEGINNING);
        }

        // A subscription is to whole topics, which may have further partitions.
        consumer.is_subscriber = subscribes;
        consumer.possible_keys = (!subscribes).then(|| keys.clone());
        consumer.keys = keys;
    }

    fn poll(&mut self, consumer: &mut Consumer<'a, 'h>, batch: &'a Batch<'h>) {
        let operation = batch.operation;
        let is_ok = operation.outcome() == Outcome::Ok;
        let is_rebalanced = has_field(&operation, "rebalance-log");
        let mut uncommitted: FxHashMap<&str, FirstPoll<'h>> = FxHashMap::default();

        for step in &batch.polled {
            if is_rebalanced {
                consumer.positions.clear();
            }

            let mut is_first = true;
            for message in step {
                let key = message.key.as_str();
                let Some(place) = self.partitions.get(key).and_then(|log| log.place(message)) else { continue };
                let before = consumer.positions.insert(key, Position::after(place, message.value, operation));
                if !is_ok {
                    uncommitted.entry(key).or_insert(FirstPoll { before, place, value: message.value });
                }

                // A lost answer explains a gap before an answer, but none within it.
                let begins_answer = std::mem::take(&mut is_first);
                let Some(before) = before.filter(|before| !before.leads_to(place)) else { continue };
                if !(begins_answer && before.lies_before(place) && self.lost_answers.explain_gap(&operation, key)) {
                    self.report(&before, message, place, operation);
                }
            }
        }

        for (key, first) in &uncommitted {
            consumer
                .positions
                .entry(key)
                .and_modify(|position| *position = position.unless_committed(first, operation));
        }
        if consumer.is_subscriber {
            consumer.positions.clear();
        }

        match operation.outcome() {
            Outcome::Ok => consumer.note_answer(batch),
            Outcome::Info => self.note_lost_answers(consumer, batch),
            Outcome::Fail => {}
        }
    }

    fn note_lost_answers(&mut self, consumer: &Consumer<'a, 'h>, batch: &Batch<'h>) {
        if batch.last_empty_polls == 0 {
            return;
        }

        (0..batch.last_empty_polls).for_each(|_| self.lost_answers.add(&batch.operation));
        let keys = consumer.possible_keys.as_ref().map(|keys| keys.iter().copied().map(Some).collect());
        for key in keys.unwrap_or_else(|| vec![None]) {
            self.first_lost.entry(key).or_insert(batch.operation);
        }
    }

    /// Records a poll that has returned the message at `place`, although its consumer was elsewhere.
    fn report(&mut self, before: &Position<'h>, message: &Message<'h>, place: usize, poll: Operation<'h>) {
        let key = message.key.as_str();
        let partition = &self.partitions[key];
        if self.passed_over.is_none()
            && poll.outcome() == Outcome::Ok
            && let Some(lost) = partition.missing_in(before.ahead_until(place))
        {
            let earlier = match before.origin {
                Origin::Beginning => None,
                Origin::After(_, by) | Origin::Aborted(_, by) => Some(by),
            };
            let mut violation = missing::lost_write(key, lost, poll);
            violation.shown.extend(earlier);
            self.passed_over = Some(violation);
        }

        // As in Jepsen, one subscription ends the comparison of operations for all. Only Grudge's own workload promises
        // that a log keeps its beginning.
        let is_promised = match before.origin {
            Origin::Beginning => self.rules == LogRules::OwnWorkload && !self.logs.subscribed,
            Origin::After(_, by) | Origin::Aborted(_, by) => by.call == poll.call || !self.logs.subscribed,
        };
        if is_promised && self.out_of_order.is_none() {
            let mut violation = before.violation(message, place, poll);
            if matches!(before.origin, Origin::Beginning) {
                violation.shown.extend(self.logs.logs[key].first_key_value().map(|(_, (_, by))| *by));
            }
            self.out_of_order = Some(violation);
        }
    }
}

impl<'a, 'h> Consumer<'a, 'h> {
    fn note_answer(&mut self, batch: &'a Batch<'h>) {
        let mut keys = batch.polled.iter().filter_map(|step| Some(step.first()?.key.as_str())).peekable();
        if keys.peek().is_none() {
            self.empty_polls.push(batch.operation);
        } else {
            self.empty_polls.clear();
            self.keys.extend(keys);
        }
    }
}

/// Returns true if an event of the operation has this field, and it is neither false nor an empty list.
fn has_field(operation: &Operation<'_>, name: &str) -> bool {
    let mut texts = operation.completion.into_iter().chain([operation.invoke]).filter_map(|it| it.extra_field(name));
    texts.any(|text| !matches!(text, "false" | "[]"))
}
