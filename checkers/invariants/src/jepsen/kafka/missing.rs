//! Messages that were sent and that no successful poll has returned. One is *lost* if consumers got past it, and
//! *unseen* if one reached the end of its log. Neither holds if a [lost answer](super::consumers) may have consumed it.

use std::ops::Range;
use std::time::Duration;

use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_history::shared_sort::SharedSort;
use grudge_checkers_history::{Operation, Outcome};
use rustc_hash::FxHashMap;

use super::super::WorkloadViolation;
use super::consumers::Consumers;
use super::log::{Logs, Message};
use super::partitions::Missing;
use super::quiet::LastNews;

/// Finds a message that was never polled, though a later one was.
pub(super) fn lost<'h>(consumers: &Consumers<'_, 'h>) -> Option<WorkloadViolation<'h>> {
    let before_lost_answers = consumers.partitions.iter().find_map(|(key, partition)| {
        let lost_answer = consumers.first_lost_answer(key);
        partition.missing.iter().filter(|missing| !missing.may_be_polled).find_map(|missing| {
            let is_earlier = |poll: &Operation<'h>| lost_answer.is_none_or(|lost| poll.ret < Some(lost.call));
            let mut violation = lost_write(key, missing, missing.overtaken_by.filter(is_earlier)?);

            if let Some(lost) = lost_answer {
                violation.reason += &format!("; the first poll without an answer began later ({})", lost.events());
                violation.shown.push(lost);
            }
            Some(violation)
        })
    });
    consumers.passed_over.clone().or(before_lost_answers)
}

/// Describes a message that a poll of a later one shows to be lost.
pub(super) fn lost_write<'h>(key: &str, missing: &Missing<'h>, poll: Operation<'h>) -> WorkloadViolation<'h> {
    let Missing { offset, value, sent, .. } = missing;
    let reason = format!(
        "lost-write: {value} was sent to {key} at offset {offset} ({}) and never polled, although a later message was ({})",
        sent.events(),
        poll.events()
    );
    WorkloadViolation { name: ViolationName::Anomaly("lost-write"), reason, shown: vec![*sent, poll] }
}

/// Finds a message that was acknowledged before the last poll of one of its consumers, which returned nothing. That
/// counts only if polls have brought nothing new for `quiet_time`.
pub(super) fn unseen<'a, 'h>(
    logs: &'a Logs<'h>,
    consumers: &Consumers<'a, 'h>,
    quiet_time: Duration,
) -> Option<WorkloadViolation<'h>> {
    let mut unpolled = unpolled(logs).peekable();
    unpolled.peek()?;
    let ends = ends_of_logs(logs, consumers, quiet_time);

    unpolled.find_map(|(sent, message)| {
        let Message { key, value, .. } = message;
        let place = consumers.partitions.get(key.as_str()).and_then(|partition| partition.place(message));
        let Ends { all, awaiting } = ends.get(key.as_str())?;

        let is_later = |poll: &&Operation<'h>| sent.ret < Some(poll.call);
        let poll = if may_be_consumed(logs, consumers, message) {
            let mut later = awaiting.iter().rev().take_while(|(poll, _)| is_later(&poll));
            later.find(|(_, awaited)| place.is_some_and(|at| awaited.contains(&at))).map(|(poll, _)| poll)?
        } else {
            all.last().filter(is_later)?
        };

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
pub(super) fn doubt<'a, 'h>(logs: &'a Logs<'h>, consumers: &Consumers<'a, 'h>) -> Option<String> {
    let (sent, message) = unpolled(logs).next()?;
    let why = if may_be_consumed(logs, consumers, message) {
        "a poll of unknown outcome may have consumed it; a consumer that polls the whole log in the end would decide that"
    } else {
        "the polls ended too early to show that nothing more comes"
    };

    let Message { key, value, .. } = message;
    let count = unpolled(logs).count();
    let events = sent.events();
    Some(format!(
        "{count} of the acknowledged messages, such as {value} of {key} ({events}), reached no consumer, but {why}"
    ))
}

fn may_be_consumed<'a, 'h>(logs: &Logs<'h>, consumers: &Consumers<'a, 'h>, message: &'a Message<'h>) -> bool {
    consumers.first_lost_answer(&message.key).is_some()
        || logs.deliveries.get(&message.name()).is_some_and(|delivery| delivery.may_be_polled)
}

/// Returns the acknowledged messages that no successful poll has returned, each with its send.
fn unpolled<'a, 'h>(logs: &'a Logs<'h>) -> impl Iterator<Item = (Operation<'h>, &'a Message<'h>)> {
    let acknowledged = logs.batches.iter().filter(|batch| batch.operation.outcome() == Outcome::Ok);
    let sent = acknowledged.flat_map(|batch| batch.sent.iter().map(|message| (batch.operation, message)));
    sent.filter(|(_, message)| logs.deliveries.get(&message.name()).is_none_or(|delivery| delivery.polled.is_none()))
}

/// The polls with which the consumers of a partition have ended empty-handed, in the order of their calls.
struct Ends<'h> {
    all: Vec<Operation<'h>>,
    /// Those whose consumers certainly still wait for some places, with these.
    awaiting: Vec<(Operation<'h>, Range<usize>)>,
}

/// Returns those of each partition that have come `quiet_time` after the last news.
fn ends_of_logs<'a, 'h>(
    logs: &Logs<'h>,
    consumers: &Consumers<'a, 'h>,
    quiet_time: Duration,
) -> FxHashMap<&'a str, Ends<'h>> {
    let news = LastNews::of(logs);
    let mut ends: FxHashMap<&str, Vec<Operation<'h>>> = FxHashMap::default();
    let mut quiet_polls: FxHashMap<&str, usize> = FxHashMap::default();

    for consumer in consumers.by_session.values() {
        let Some(last) = consumer.empty_polls.last() else { continue };
        let count = consumer.empty_polls.iter().filter(|poll| news.precedes(poll)).count();
        for key in &consumer.keys {
            ends.entry(key).or_default().push(*last);
            *quiet_polls.entry(key).or_default() += count;
        }
    }

    let of_partition = |(key, mut all): (&'a str, Vec<Operation<'h>>)| {
        all.retain(|poll| news.is_long_before(poll, quiet_polls[key], quiet_time));
        all.shared_sort_by_key(|poll| poll.call);

        let awaiting = all.iter().filter_map(|poll| Some((*poll, consumers.awaited(poll.session(), key)?))).collect();
        (key, Ends { all, awaiting })
    };
    ends.into_iter().map(of_partition).collect()
}
