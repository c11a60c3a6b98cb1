//! Chooses the messages that the report draws, and says what lies between them.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::RangeInclusive;
use std::path::Path;

use grudge_checkers::history::shared_sort::SharedSort;
use grudge_checkers::history::{Event, Operation};
use grudge_testbed::console::names::{counted, shortened};
use grudge_testbed::store::messages::{self, Fate, MessageRecord};

use super::diagram::{Diagram, Mark, MarkKind};
use super::exchange::Exchange;
use super::involves_client;
use crate::Results;
use crate::plot::seconds;

/// The most operations of a counterexample whose messages are shown: its first one, and its last ones.
const MAX_OPERATIONS: usize = 8;

/// The number of messages that are shown if there is no operation to follow.
const WITHOUT_OPERATIONS: usize = 30;

/// The most messages that are shown as the first of their type.
const MAX_FIRSTS: usize = 30;

/// The most types that a gap names.
const MAX_GAP_TYPES: usize = 5;

/// The number of characters to which the value of an operation is shortened.
const MAX_VALUE_CHARS: usize = 60;

/// The part of a run's messages that its report draws.
pub(crate) enum Excerpt {
    /// Those of the operations of a counterexample.
    OfOperations(Diagram),
    /// The last ones before a violation that has no operations.
    BeforeViolation(Diagram),
    /// The first ones of a run without a violation.
    Beginning(Diagram),
}

impl Excerpt {
    pub(crate) fn of(results: &Results, calls: &[Operation<'_>], folder: &Path) -> Excerpt {
        let Some(witness) = results.witness() else {
            let first = messages::read(folder).filter(|message| message.sent >= 0.0).take(WITHOUT_OPERATIONS);
            return Excerpt::Beginning(Diagram::of(results, first.collect()));
        };

        let shown: BTreeSet<u64> = witness.events.iter().map(|event| event.index).collect();
        let is_shown = |call: &Operation<'_>| {
            [call.invoke].into_iter().chain(call.completion).any(|event| shown.contains(&event.index))
        };
        let mut operations: Vec<Operation<'_>> = calls.iter().copied().filter(is_shown).collect();
        if operations.len() > MAX_OPERATIONS {
            operations.drain(1..=operations.len() - MAX_OPERATIONS);
        }

        match operations.is_empty() {
            true => Excerpt::BeforeViolation(Diagram::of(results, last_before(results.first_moment(), folder))),
            false => Excerpt::OfOperations(of_operations(results, &operations, folder)),
        }
    }
}

fn last_before(moment: Option<f64>, folder: &Path) -> Vec<MessageRecord> {
    let mut last = VecDeque::new();
    for message in messages::read(folder).filter(|message| moment.is_none_or(|moment| message.sent <= moment)) {
        last.push_back(message);
        last.drain(..last.len().saturating_sub(WITHOUT_OPERATIONS));
    }
    last.into()
}

fn of_operations(results: &Results, operations: &[Operation<'_>], folder: &Path) -> Diagram {
    let mut diagram = Diagram::of(results, Vec::new());
    let exchange = |it: &Operation<'_>| diagram.program_name(it.node().unwrap_or_default());
    let mut exchanges: Vec<Exchange<'_>> = operations.iter().map(|it| Exchange::new(*it, exchange(it))).collect();

    let events = || operations.iter().flat_map(|it| [it.invoke].into_iter().chain(it.completion));
    let span = seconds(operations[0].invoke.time)..=events().map(|event| seconds(event.time)).fold(0.0, f64::max);
    let horizon = exchanges.iter().map(Exchange::horizon).fold(0.0, f64::max);

    diagram.mark_faults(results, &span);
    let mut firsts = FirstsOfTypes::new(diagram.marks.iter().map(|mark| mark.second).collect());
    for message in messages::read(folder).filter(|message| message.sent <= horizon) {
        exchanges.iter_mut().for_each(|exchange| exchange.offer(&message));
        if span.contains(&message.sent) {
            firsts.offer(message);
        }
    }

    let mut chosen: BTreeMap<u64, MessageRecord> = firsts.found.into_iter().map(|it| (it.id, it)).collect();
    for followed in exchanges.iter().map(Exchange::follow) {
        diagram.emphasized.extend(followed.own.iter().map(|message| message.id));
        chosen.extend(followed.own.into_iter().chain(followed.caused).map(|it| (it.id, it.clone())));
    }

    diagram.messages = chosen.into_values().collect();
    diagram.marks.extend(events().map(mark_of_event));
    let gaps = gaps(&diagram, &span, folder);
    diagram.marks.extend(gaps);
    diagram
}

fn mark_of_event(event: &Event) -> Mark {
    let Event { index, process, kind, f, key, value, node, error, .. } = event;
    let key = key.as_ref().map(|key| format!(" of key {key}")).unwrap_or_default();
    let value = shortened(&value.to_string(), MAX_VALUE_CHARS);
    let node = node.as_ref().map(|node| format!(" at {node}")).unwrap_or_default();
    let error = error.as_ref().map(|error| format!(" ({})", shortened(error, MAX_VALUE_CHARS))).unwrap_or_default();

    let text = format!("event {index}: client {process} {kind} {f} {value}{key}{node}{error}");
    Mark { second: seconds(event.time), kind: MarkKind::Operation, text }
}

/// The first message of each type between servers after each change of the faults, and the first that was lost. They
/// show an election, or what a partition has cut off, between two operations.
struct FirstsOfTypes {
    changes: Vec<f64>,
    seen: BTreeSet<Novelty>,
    /// The latest of them.
    found: VecDeque<MessageRecord>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Novelty {
    changes_before: usize,
    kind: String,
    is_lost: bool,
}

impl FirstsOfTypes {
    fn new(changes: Vec<f64>) -> FirstsOfTypes {
        FirstsOfTypes { changes, seen: BTreeSet::new(), found: VecDeque::new() }
    }

    fn offer(&mut self, message: MessageRecord) {
        let novelty = Novelty {
            changes_before: self.changes.iter().filter(|second| **second <= message.sent).count(),
            kind: message.kind.clone(),
            is_lost: message.fate != Fate::Delivered,
        };
        if !involves_client(&message) && self.seen.insert(novelty) {
            self.found.push_back(message);
            self.found.drain(..self.found.len().saturating_sub(MAX_FIRSTS));
        }
    }
}

/// The messages between two rows of a diagram that it leaves out.
#[derive(Default)]
struct Gap {
    /// The time at which the earliest was sent.
    begins: Option<f64>,
    ends: f64,
    types: BTreeMap<String, usize>,
    lost: usize,
}

/// Returns a mark for each place in a span of time at which a diagram leaves messages out.
fn gaps(diagram: &Diagram, span: &RangeInclusive<f64>, folder: &Path) -> Vec<Mark> {
    let drawn: BTreeSet<u64> = diagram.messages.iter().map(|message| message.id).collect();
    let mut rows: Vec<f64> = diagram.messages.iter().map(|message| message.sent).collect();
    rows.extend(diagram.marks.iter().map(|mark| mark.second));
    rows.shared_sort_by(f64::total_cmp);

    let mut gaps: BTreeMap<usize, Gap> = BTreeMap::new();
    for message in messages::read(folder).filter(|it| span.contains(&it.sent) && !drawn.contains(&it.id)) {
        let gap = gaps.entry(rows.partition_point(|second| *second <= message.sent)).or_default();
        gap.begins = Some(gap.begins.map_or(message.sent, |begins| begins.min(message.sent)));
        gap.ends = gap.ends.max(message.sent);
        gap.lost += usize::from(message.fate != Fate::Delivered);
        *gap.types.entry(message.kind).or_default() += 1;
    }
    gaps.into_values().map(Gap::into_mark).collect()
}

impl Gap {
    fn into_mark(self) -> Mark {
        let second = self.begins.unwrap_or_default();
        let count = counted(self.types.values().sum::<usize>(), "message");
        let lost = if self.lost > 0 { format!(", {} of them lost", self.lost) } else { String::new() };

        let mut types: Vec<(String, usize)> = self.types.into_iter().collect();
        types.shared_sort_by_key(|(_, count)| Reverse(*count));
        let more = if types.len() > MAX_GAP_TYPES { ", …" } else { "" };
        let types: Vec<String> =
            types.into_iter().take(MAX_GAP_TYPES).map(|(kind, count)| format!("{count} {kind}")).collect();

        let length = self.ends - second;
        let time = if length >= 0.001 { format!(" in {length:.3} s") } else { String::new() };
        let text = format!("left out: {count}{time}{lost} ({}{more})", types.join(", "));
        Mark { second, kind: MarkKind::Gap, text }
    }
}
