//! Nodes that `join` and `leave` a group, while `members` reads their views. A node that is outside sees only itself:
//! `{"n2": "left"}`.
//!
//! In the end each node must be where its last request has put it, and all members must see exactly that.
//!
//! Of the operations, 4 % are `join` and 2 % are `leave`.

use std::collections::BTreeMap;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, Operation, Outcome};
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::verdict::Witness;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;

use crate::check::Check;
use crate::client::Program;
use crate::final_reads::FinalReads;
use crate::generator::{Build, Draw};
use crate::members;
use crate::operation::{Declaration, Invocation};
use crate::workload::{Behaviour, RETRY_PAUSE, Setup, WorkloadInfo};

pub(crate) const CHURN: WorkloadInfo = WorkloadInfo {
    name: "churn",
    summary: "nodes join and leave a group; in the end all members must know who is one",
    like: None,
    declared: &[Declaration::writes("join"), Declaration::writes("leave"), Declaration::reads("members")],
    takes_locks: false,
    program: Program::PerProtocol,
    build,
};

fn build(setup: &Setup<'_>) -> Behaviour {
    let mut rng = ChaCha8Rng::seed_from_u64(setup.options.seed);

    // Joins are more frequent than leaves, so that the group is seldom empty.
    let main = Draw(move |_| match rng.random_range(0..50) {
        0 => Invocation::new("leave"),
        1 | 2 => Invocation::new("join"),
        _ => Invocation::new("members"),
    });

    let last = FinalReads::new(setup.options, || vec![Invocation::new("members")], |views| agree(views.iter()));
    let checks = vec![
        Check::optional("joins and leaves last", lasting),
        last.checked_by(Check::paired("one group in the end", agreement)),
        members::no_phantoms(setup.options),
    ];

    Behaviour { main: setup.options.timed(main.boxed()), liveness: last.patient(RETRY_PAUSE).boxed(), checks }
}

/// Returns the nodes that a view has in the group, with their health.
fn group(view: &Value) -> BTreeMap<&str, &Value> {
    let entries = view.as_object().into_iter().flatten();
    entries.filter(|(_, health)| *health != "left").map(|(node, health)| (node.as_str(), health)).collect()
}

/// Returns true if all members see the same nodes in the group, all of them alive, and none that says it has left.
fn agree<'a>(views: impl Iterator<Item = &'a Value>) -> bool {
    let (outside, inside): (Vec<&Value>, Vec<&Value>) = views.partition(|view| group(view).is_empty());
    let Some(members) = inside.first().map(|view| group(view)) else { return true };

    inside.iter().all(|view| group(view) == members)
        && members.iter().all(|(node, health)| *health == "alive" && outside.iter().all(|view| view[node].is_null()))
}

/// Returns the last view of each node.
fn last_views<'h>(history: &PairedHistory<'h>) -> Vec<(Operation<'h>, &'h Event)> {
    let reads = history.operations().iter().filter(|read| read.invoke.f == "members" && read.outcome() == Outcome::Ok);
    let mut last = BTreeMap::new();

    last.extend(reads.filter_map(|read| Some((read.node(), (*read, read.completion?)))));
    last.into_values().collect()
}

fn agreement(history: &PairedHistory<'_>) -> Diagnosis {
    let last = last_views(history);
    if agree(last.iter().map(|(_, end)| &end.value)) {
        return Diagnosis::valid();
    }

    let shown = last.iter().map(|(read, end)| format!("{} sees {}", read.node().unwrap_or("a node"), end.value));
    let reason = format!("long after the last fault {}", Vec::from_iter(shown).join(", "));
    Diagnosis::detailed("members that disagree", Witness::of(None, reason, last.iter().map(|(read, _)| *read)))
}

/// Returns the acknowledged join or leave that a view contradicts, if no other request can have undone it.
fn contradicted<'h>(changes: &[Operation<'h>], read: Operation<'h>, end: &Event) -> Option<Operation<'h>> {
    let own = changes.iter().filter(|change| change.node() == read.node() && change.invoke.time <= end.time);
    let ended_before = |change: &Operation<'_>, time| {
        change.outcome() == Outcome::Ok && change.completion.is_some_and(|completion| completion.time < time)
    };

    // A request without an answer may take effect at any later time.
    let last = *own.clone().rfind(|change| ended_before(change, read.invoke.time))?;
    let shown = if group(&end.value).is_empty() { "leave" } else { "join" };
    let mut possible = own.filter(|change| !ended_before(change, last.invoke.time));

    possible.all(|change| change.invoke.f != shown).then_some(last)
}

/// Checks that each node is in the group in the end if, and only if, its last request says so. Returns none if no
/// join or leave was acknowledged.
fn lasting(history: &PairedHistory<'_>) -> Option<Diagnosis> {
    let mut changes = history.operations().to_vec();
    changes.retain(|change| change.invoke.f != "members" && change.outcome() != Outcome::Fail);
    changes.iter().find(|change| change.outcome() == Outcome::Ok)?;

    let witness = last_views(history).into_iter().find_map(|(read, end)| {
        let change = contradicted(&changes, read, end)?;
        let node = read.node().unwrap_or("a node");
        let reason = format!("the last request to {node} was `{}`, and its view is {}", change.invoke.f, end.value);
        Some(Witness::of(None, reason, [change, read]))
    });

    Some(witness.map_or_else(Diagnosis::valid, |witness| Diagnosis::detailed("join or leave that is undone", witness)))
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history::Kind;
    use serde_json::json;

    use super::*;

    #[test]
    fn members_must_know_who_has_left() {
        let outside = json!({ "n2": "left" });
        for (health, agreed) in [("left", true), ("alive", false), ("dead", false)] {
            assert_eq!(agree([&json!({ "n1": "alive", "n2": health }), &outside].into_iter()), agreed, "{health}");
        }
    }

    #[test]
    fn members_must_know_who_has_joined() {
        assert!(!agree([json!({ "n1": "alive" }), json!({ "n1": "alive", "n2": "alive" })].iter()));
    }

    #[test]
    fn only_a_join_brings_a_node_back() {
        for (calls, verdict) in [(["join", "leave", "members"], "invalid"), (["leave", "join", "members"], "valid")] {
            let events = calls.into_iter().flat_map(|f| [(f, Kind::Invoke), (f, Kind::Ok)]).zip(0..);
            let event = |((f, kind), time): ((&str, Kind), u64)| Event {
                f: f.to_owned(),
                kind,
                time,
                value: json!({ "n1": "alive" }),
                ..Event::empty()
            };

            let history = events.map(event).collect();
            let history = PairedHistory::new(&history).expect("it pairs");
            assert_eq!(lasting(&history).map(|found| found.verdict.name()), Some(verdict), "{calls:?}");
        }
    }
}
