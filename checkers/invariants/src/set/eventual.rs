//! Checks that all nodes converge to the whole set, though any may be behind until then.

use std::collections::{BTreeMap, HashSet};

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{History, Operation, Outcome, by_key, possibly_last};

use super::elements::{AddedElement, SetElements, shows};
use super::report::LOST;
use super::{LocalReads, diagnose, is_addition};
use crate::missed_since::missed_since;

/// An element that a node's last read misses.
struct MissingElement<'h> {
    key: Option<&'h str>,
    element: AddedElement<'h>,
    read: Operation<'h>,
}

/// Checks that each node's last read of each set shows every element that was known before it began. Only reads invoked
/// at the event `since` or later count, when nodes have had time to synchronise; an element that was never added is a
/// violation at any time.
///
/// The verdict is `unknown` if the history cannot be read or has no such read.
#[must_use]
pub fn converged(history: &History, since: u64) -> Verdict {
    Diagnosis::of(history, |history| diagnose_converged(history, since)).verdict
}

/// The same as [`converged`] for a history that is already paired, with the name of the anomaly.
#[must_use]
pub fn diagnose_converged(history: &PairedHistory<'_>, since: u64) -> Diagnosis {
    check_convergence(history, &|read| read.invoke.index >= since, LocalReads::MayBeStale)
}

/// The same as [`converged`], for the reads selected by `counts`; `local` tells which reads may be behind before.
pub(crate) fn check_convergence(
    history: &PairedHistory<'_>,
    counts: &dyn Fn(&Operation<'_>) -> bool,
    local: LocalReads,
) -> Diagnosis {
    // A violation at any time is reported before the last reads are compared.
    let at_any_time = diagnose(history, local);
    if at_any_time.verdict != Verdict::Valid {
        return at_any_time;
    }

    match first_missing(history.operations(), counts) {
        Ok((Some(lost), _)) => Diagnosis::invalid(Some(LOST), lost.witness(history)),
        Ok((None, 0)) => Diagnosis::unknown(
            "no read of a set succeeded in the end, so nobody knows whether all nodes have everything",
        ),
        Ok((None, _)) => Diagnosis::valid(),
        Err(reason) => Diagnosis::unknown(reason),
    }
}

/// Finds the first element that a node's last read misses, and the number of reads compared.
fn first_missing<'h>(
    operations: &[Operation<'h>],
    counts: &dyn Fn(&Operation<'_>) -> bool,
) -> Result<(Option<MissingElement<'h>>, usize), String> {
    let mut first: Option<MissingElement<'_>> = None;
    let mut compared: usize = 0;
    for (key, operations) in by_key(operations.to_vec()) {
        let mut by_node: BTreeMap<_, Vec<Operation<'_>>> = BTreeMap::new();
        let reads = operations.iter().filter(|it| !is_addition(it.f()) && it.outcome() == Outcome::Ok);
        for read in reads.filter(|read| counts(read)) {
            // A client that does not record its node has mostly used the same one.
            by_node.entry(read.node().ok_or(read.session())).or_default().push(*read);
        }

        compared += by_node.len();
        let last = Vec::from_iter(by_node.values().filter_map(|reads| last_read(reads)));

        // A last read has to show only the elements that were known before it began.
        for element in SetElements::new(&operations, LocalReads::MayBeStale)?.elements {
            let value = element.value.to_string();
            let lacks = |(read, shown): &&(Operation<'_>, HashSet<String>)| {
                element.known < read.call && !shown.contains(&value)
            };
            let is_earlier = first.as_ref().is_none_or(|first| element.added.call < first.element.added.call);

            if is_earlier && let Some((read, _)) = last.iter().find(lacks) {
                first = Some(MissingElement { key, read: *read, element });
            }
        }
    }

    Ok((first, compared))
}

/// Returns the read of a node that began last. Any read that overlaps it may have been served after it, so the elements
/// of all of these are returned with it.
fn last_read<'h>(reads: &[Operation<'h>]) -> Option<(Operation<'h>, HashSet<String>)> {
    let last = *reads.iter().max_by_key(|read| read.call)?;
    let overlapping = possibly_last(reads, |read| *read);
    let elements = overlapping.filter_map(|read| read.completion?.value.as_array()).flatten();
    Some((last, elements.map(ToString::to_string).collect()))
}

impl MissingElement<'_> {
    fn witness(self, history: &PairedHistory<'_>) -> Witness {
        let MissingElement { key, element, read: last } = self;
        let node = last.node().map_or_else(|| format!("by process {}", last.process()), |node| format!("at {node}"));
        let known = match (element.added.outcome(), &element.shown) {
            (Outcome::Info, Some(shown)) => format!("was shown by the read of {}", shown.events()),
            _ => format!("was added and acknowledged ({})", element.added.events()),
        };

        let is_alike = |read: &&Operation<'_>| {
            let is_read = !is_addition(read.f()) && read.outcome() == Outcome::Ok && read.call <= last.call;
            is_read && read.key() == key && read.node().ok_or(read.session()) == last.node().ok_or(last.session())
        };
        let reads: Vec<_> = history.operations().iter().filter(is_alike).copied().collect();
        let read = missed_since(history.events(), &reads, element.known, |read| !shows(read, element.value));
        let read = read.unwrap_or(last);

        let missing = match read.call == last.call {
            true => format!("the last read {node}, of {}", last.events()),
            false => format!("the read {node} of {}, and from all that followed there", read.events()),
        };

        // A later read of another node says nothing about the moment of the loss.
        let shown = element.shown.filter(|shown| element.added.outcome() == Outcome::Info || shown.call < read.call);
        let reason = format!("lost: {} {known}, and is missing from {missing}", element.value);
        Witness::of(key, reason, [Some(element.added), shown, Some(read)].into_iter().flatten())
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers_history::{Event, Kind, Process};
    use serde_json::{Value, json};

    use super::*;

    /// Records calls one after another, each given as node, name, argument and result.
    fn history(calls: &[(&str, &str, Value, Value)]) -> History {
        let event = |(at, (node, f, value, kind)): (usize, (&str, &str, &Value, Kind))| Event {
            index: at as u64,
            time: at as u64,
            process: Process::Client(0),
            kind,
            f: f.to_owned(),
            value: value.clone(),
            node: Some(node.to_owned()),
            ..Event::empty()
        };

        let rows = calls.iter().flat_map(|(node, f, argument, result)| {
            [(*node, *f, argument, Kind::Invoke), (*node, *f, result, Kind::Ok)]
        });
        History { events: rows.enumerate().map(event).collect() }
    }

    #[test]
    fn a_node_may_be_behind_but_not_in_the_end() {
        let add = |value: u64| ("n1", "add", json!(value), json!(value));
        let read = |node, shown: Value| (node, "read-local", Value::Null, shown);
        let behind = [add(1), read("n2", json!([])), read("n1", json!([1])), read("n2", json!([1]))];
        assert_eq!(converged(&history(&behind), 4), Verdict::Valid);

        let lost = [add(1), read("n2", json!([1])), read("n1", json!([1])), read("n2", json!([]))];
        match converged(&history(&lost), 4) {
            Verdict::Invalid { witness } => assert!(witness.reason.contains("the last read at n2"), "{witness}"),
            other => panic!("{other:?}"),
        }

        assert!(matches!(converged(&history(&behind), 99), Verdict::Unknown { .. }), "nobody has looked in the end");
        let invented = [add(1), read("n1", json!([1, 2]))];
        assert!(matches!(converged(&history(&invented), 0), Verdict::Invalid { .. }));
    }
}
