//! The check of committed offsets. Each poll commits the highest offsets that it has returned, and each `assign` has
//! the committed offsets of its keys as its result.
//!
//! The protocol lets a consumer resume at the offset after the committed one, or at any lower one. So a node may list
//! either of the two, and may be behind. It may neither skip messages, nor forget a commit for good.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Operation, Outcome, Process};
use grudge_checkers::verdict::Witness;
use serde_json::Value;

use super::{last_phase, sent_key, sent_offset};
use crate::check::Check;
use crate::client::maelstrom::highest_offsets;

/// The reason why a run without a violation does not show that commits are kept.
const NOT_TRIED: &str = "no listing of the last phase has shown an earlier commit, so commits may be forgotten; if the \
                         nodes still answer, a longer --recovery helps";

/// Creates the check. A node gets the time of `grace` to show a commit that it has acknowledged in the last phase.
pub(super) fn check(grace: Duration) -> Check {
    Check::optional("committed offsets", move |history| {
        let operations = history.operations();
        operations.iter().find(|it| listed(it).next().is_some())?;

        let logs = logs(operations);
        let ahead = operations.iter().find_map(|assign| ahead(assign, &logs));
        let ahead = ahead.map(|witness| Diagnosis::invalid(Some("offset ahead"), witness));
        let lost = || lost(last_phase(operations), &logs, grace).map(|it| Diagnosis::invalid(Some("lost commit"), it));

        let is_tried = last_phase(operations).iter().any(|assign| shows_commit(assign, &logs));
        let otherwise = if is_tried { Diagnosis::valid() } else { Diagnosis::unknown(NOT_TRIED) };
        Some(ahead.or_else(lost).unwrap_or(otherwise))
    })
}

/// Returns true if an operation has listed an offset that shows an earlier commit.
fn shows_commit(assign: &Operation<'_>, logs: &BTreeMap<&str, LogOffsets<'_>>) -> bool {
    listed(assign).any(|(key, offset)| {
        let Some((log, offset)) = logs.get(key).zip(offset) else { return false };
        let follows_commit = log.rising.first().is_some_and(|commit| commit.poll.ret < Some(assign.call));
        follows_commit && log.least_listed().is_some_and(|least| offset >= least)
    })
}

/// Returns the keys of an `assign` that has succeeded, each with the offset that was listed for it.
fn listed<'h>(assign: &Operation<'h>) -> impl Iterator<Item = (&'h str, Option<i64>)> + use<'h> {
    let offsets = assign.success().and_then(|event| event.value.as_object());
    offsets.into_iter().flatten().map(|(key, offset)| (key.as_str(), offset.as_i64()))
}

/// What the history shows of the offsets of one key.
#[derive(Default)]
struct LogOffsets<'h> {
    /// The lowest and the highest offset with which a send was acknowledged.
    first: Option<i64>,
    last: Option<i64>,
    /// Set if a message may have an offset that nobody was told.
    has_unknown_send: bool,
    /// The acknowledged commits that were higher than all before them, in the order of their calls.
    rising: Vec<Commit<'h>>,
    lowest_commit: Option<i64>,
    /// The index of the first poll that did not succeed, and so may have committed any offset of the log.
    unknown_commit: Option<u64>,
}

impl LogOffsets<'_> {
    /// Returns the lowest offset that a node may list once it has seen a commit. It may keep the last commit rather
    /// than the highest, and that may be one of unknown outcome.
    fn least_listed(&self) -> Option<i64> {
        if self.unknown_commit.is_some() { Some(0) } else { self.lowest_commit }
    }
}

#[derive(Clone, Copy)]
struct Commit<'h> {
    offset: i64,
    poll: Operation<'h>,
}

fn logs<'h>(operations: &[Operation<'h>]) -> BTreeMap<&'h str, LogOffsets<'h>> {
    let mut logs: BTreeMap<&str, LogOffsets<'_>> = BTreeMap::new();
    let mut assigned: BTreeMap<Process, Vec<&str>> = BTreeMap::new();

    for operation in operations {
        match (operation.f(), operation.success()) {
            ("assign", Some(_)) => {
                assigned.insert(operation.process(), listed(operation).map(|(key, _)| key).collect());
            }
            ("send", acknowledged) => {
                let log = logs.entry(sent_key(operation.invoke)).or_default();
                let offset = acknowledged.and_then(sent_offset);
                log.first = log.first.into_iter().chain(offset).min();
                log.last = log.last.max(offset);
                log.has_unknown_send |= operation.outcome() == Outcome::Info;
            }
            ("poll", Some(polled)) => {
                for (key, offset) in highest_offsets(&polled.value) {
                    let log = logs.entry(key).or_default();
                    log.lowest_commit = log.lowest_commit.into_iter().chain([offset]).min();
                    if log.rising.last().is_none_or(|highest| highest.offset < offset) {
                        log.rising.push(Commit { offset, poll: *operation });
                    }
                }
            }
            ("poll", None) => {
                for key in assigned.get(&operation.process()).into_iter().flatten() {
                    logs.entry(key).or_default().unknown_commit.get_or_insert(operation.invoke.index);
                }
            }
            _ => {}
        }
    }
    logs
}

/// Finds a listed offset from which a consumer would skip messages that nobody has committed.
fn ahead<'h>(assign: &Operation<'h>, logs: &BTreeMap<&str, LogOffsets<'h>>) -> Option<Witness> {
    let end = assign.success()?.index;

    listed(assign).find_map(|(key, offset)| {
        let offset = offset?;
        let log = logs.get(key)?;
        let highest = log.rising[..log.rising.partition_point(|commit| commit.poll.invoke.index < end)].last();

        let may_be_any = log.unknown_commit.is_some_and(|index| index < end);
        let of_unknown = if log.has_unknown_send { Some(i64::MAX) } else { log.last }.filter(|_| may_be_any);
        let committed = highest.map(|commit| commit.offset).max(of_unknown);

        // Without a commit, a node may name the beginning of the log, which is unknown until a send succeeds.
        let limit = committed.map(|committed| committed.saturating_add(1)).or(log.first.map(|first| first.max(0)))?;
        if offset <= limit {
            return None;
        }

        let truth = match highest {
            Some(Commit { offset, poll }) => {
                format!("the highest known commit until then was {offset} ({})", poll.events())
            }
            None => "no poll had returned a message of it".to_owned(),
        };
        let reason = format!("{}, but {truth}", describe(assign, key, Some(offset)));
        Some(Witness::of(None, reason, highest.map(|commit| commit.poll).into_iter().chain([*assign])))
    })
}

/// Finds a key that a process has committed in the last phase, and for which its own node, long afterwards, lists less
/// than any commit.
fn lost(last_phase: &[Operation<'_>], logs: &BTreeMap<&str, LogOffsets<'_>>, grace: Duration) -> Option<Witness> {
    let mut commits: BTreeMap<(Process, &str), Commit<'_>> = BTreeMap::new();
    let mut last_assigns: BTreeMap<Process, &Operation<'_>> = BTreeMap::new();
    for operation in last_phase {
        let Some(end) = operation.success() else { continue };
        for (key, offset) in highest_offsets(&end.value) {
            // A commit of 0 cannot be told from none, so a later one takes its place.
            let commit = Commit { offset, poll: *operation };
            let first = commits.entry((operation.process(), key)).or_insert(commit);
            if first.offset == 0 {
                *first = commit;
            }
        }
        if operation.f() == "assign" {
            last_assigns.insert(operation.process(), operation);
        }
    }

    last_assigns.into_iter().find_map(|(process, assign)| {
        listed(assign).find_map(|(key, offset)| {
            let Commit { offset: committed, poll } = commits.get(&(process, key))?;
            let waited = Duration::from_nanos(assign.invoke.time.checked_sub(poll.success()?.time)?);

            let least = logs.get(key)?.least_listed()?;
            let is_lost = offset.map_or(*committed > 0, |offset| offset < least);

            (is_lost && waited >= grace).then(|| {
                let reason = format!(
                    "{}, although it had acknowledged the commit of {committed} ({}) {:.1} s before",
                    describe(assign, key, offset),
                    poll.events(),
                    waited.as_secs_f64()
                );
                Witness::of(None, reason, [*poll, *assign])
            })
        })
    })
}

fn describe(assign: &Operation<'_>, key: &str, offset: Option<i64>) -> String {
    let node = assign.node().unwrap_or("a node");
    format!("{node} listed {} as the committed offset of {key} ({})", Value::from(offset), assign.events())
}
