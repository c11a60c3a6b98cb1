//! Group membership: `members` returns a node's view of the group, `{"n1": "alive", "n2": "suspect", "n3": "dead"}`.
//!
//! The checks are the two properties of a failure detector (Chandra and Toueg, 1996). *Completeness*: every node
//! learns that a killed one is dead. *Eventual accuracy*: when the faults are over, every node finds all alive.
//!
//! A death is checked only after the time for its detection. A test with kills therefore begins with one, and holds
//! kills for longer than that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Event, History, Kind, Operation, Outcome, Process};
use grudge_checkers::paired::PairedHistory;
use grudge_checkers::verdict::Witness;
use serde_json::Value;

use crate::check::Check;
use crate::client::Program;
use crate::final_reads::FinalReads;
use crate::generator::{Build, Draw};
use crate::operation::{Declaration, Invocation};
use crate::workload::{Behaviour, Options, RETRY_PAUSE, WorkloadInfo};

pub(crate) const MEMBERS: WorkloadInfo = WorkloadInfo {
    name: "members",
    summary: "read each node's view of the group; killed nodes must be found dead, and in the end all alive",
    like: None,
    declared: &[Declaration::reads("members")],
    takes_locks: false,
    program: Program::PerProtocol,
    build: |setup| {
        let read = || Invocation::new("members");
        let group = setup.options.nodes();
        let nodes = group.min(setup.options.workers);
        let agree = move |views: &[Value]| views.iter().all(|view| all_alive(view, nodes));
        let last = FinalReads::new(setup.options, move || vec![read()], agree);
        let checks = vec![
            Check::optional("failure detection", move |history| completeness(history, group)),
            last.checked_by(Check::paired("all alive in the end", accuracy)),
            no_phantoms(setup.options),
        ];
        Behaviour {
            main: setup.options.timed(Draw(move |_| read()).boxed()),
            liveness: last.patient(RETRY_PAUSE).boxed(),
            checks,
        }
    },
};

/// Returns the time in which a death must be detected: a fixed part, and one for each member, since a node probes them
/// in turn.
pub(crate) fn detection_time(members: usize) -> Duration {
    Duration::from_millis(2_000 + 400 * members as u64)
}

/// Returns true if a view has at least so many members, and all of them are alive.
fn all_alive(view: &Value, members: usize) -> bool {
    view.as_object().is_some_and(|view| view.len() >= members && view.values().all(|health| health == "alive"))
}

/// Returns the reads that succeeded, with their completions.
fn views<'h>(history: &PairedHistory<'h>) -> Vec<(Operation<'h>, &'h Event)> {
    let reads = history.operations().iter().copied().filter(|read| read.outcome() == Outcome::Ok);
    reads.filter_map(|read| Some((read, read.completion?))).collect()
}

/// Creates the check that no view has more living members than the cluster has nodes. It is reported only if one has.
pub(crate) fn no_phantoms(options: &Options) -> Check {
    let size = options.cluster_size;
    Check::optional("known members", move |history| {
        let size = size?;
        let living =
            |view: &Value| view.as_object().map_or(0, |view| view.values().filter(|it| *it == "alive").count());
        let (read, end) = views(history).into_iter().find(|(_, end)| living(&end.value) > size)?;

        let node = read.node().unwrap_or("a node");
        let reason = format!("the cluster has {size} nodes, but the view of {node} is {}", end.value);
        Some(Diagnosis::invalid(Some("phantom member"), Witness::of(None, reason, [read])))
    })
}

/// Checks that the last view of each node has all members alive.
fn accuracy(history: &PairedHistory<'_>) -> Diagnosis {
    let mut last = BTreeMap::new();
    last.extend(views(history).into_iter().map(|view| (view.0.node(), view)));
    let members = last.len();
    last.into_values().find(|(_, end)| !all_alive(&end.value, members)).map_or_else(Diagnosis::valid, |(read, end)| {
        let reason = format!(
            "long after the last fault, every member should be seen alive, but the view of {} is {}",
            read.node().unwrap_or("a node"),
            end.value
        );
        Diagnosis::detailed("living member that is not seen alive", Witness::of(None, reason, [read]))
    })
}

/// Returns the time of each event of the nemesis, with the nodes that are dead from then on if kills are the only
/// faults.
fn deaths(history: &History) -> Vec<(u64, Vec<&str>)> {
    let mut active = BTreeMap::new();
    let mut changing = 0;
    let events = history.events.iter().filter(|event| event.process == Process::Nemesis);
    events
        .map(|event| {
            changing += if event.kind == Kind::Invoke { 1 } else { -1 };
            active.remove(&event.value["fault"].as_u64());

            if event.kind == Kind::Ok && event.f.starts_with("start-") {
                active.insert(event.value["fault"].as_u64(), event);
            }

            // Nothing is expected while a fault starts or ends, or while another kind of fault may delay the news.
            let only_kills = changing == 0 && active.values().all(|start| start.f == "start-kill");
            let nodes = active.values().filter(|_| only_kills).filter_map(|start| start.value["nodes"].as_array());
            (event.time, nodes.flatten().filter_map(Value::as_str).collect())
        })
        .collect()
}

/// Checks that every view shows a killed node as dead once the time for detection has passed. Returns none if no kill
/// left a node that could notice it.
fn completeness(history: &PairedHistory<'_>, group: usize) -> Option<Diagnosis> {
    let deaths = deaths(history.history());
    let members = BTreeSet::from_iter(history.operations().iter().map(Operation::node)).len().max(group);
    let mut kills = history.events().iter().filter(|event| event.f == "start-kill" && event.kind == Kind::Ok);
    kills.find(|kill| kill.value["nodes"].as_array().is_some_and(|killed| killed.len() < members))?;

    let mut has_checked = false;

    let missed = views(history).into_iter().find_map(|(read, end)| {
        let (since, dead) = deaths[..deaths.partition_point(|(time, _)| *time <= end.time)].last()?;
        let view = end.value.as_object()?;
        let limit = detection_time(view.len().max(members));
        let passed = read.invoke.time.checked_sub(*since).map(Duration::from_nanos).filter(|passed| *passed > limit)?;
        has_checked |= !dead.is_empty();

        let node = dead.iter().find(|node| end.value[**node] != "dead")?;
        let reason = format!("{node} is not known to be dead {:.1} s after it was killed", passed.as_secs_f64());
        Some(Witness::of(None, reason, [read]))
    });

    Some(match missed {
        Some(witness) => Diagnosis::detailed("undetected death", witness),
        None if has_checked => Diagnosis::valid(),
        None => Diagnosis::unknown(format!(
            "no view was read after a node had been dead for {:.1} s without other faults; a longer --time or \
             --fault-hold may help",
            detection_time(members).as_secs_f64()
        )),
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_death_must_be_noticed_in_time() {
        for (fault, second, health, verdict) in [
            ("kill", 9, "dead", Some("valid")),
            ("kill", 2, "alive", Some("unknown")),
            ("pause", 9, "alive", None),
            ("kill", 9, "alive", Some("invalid")),
        ] {
            let start = Event {
                process: Process::Nemesis,
                f: format!("start-{fault}"),
                value: json!({ "fault": 1, "nodes": ["n2"] }),
                ..Event::empty()
            };

            let read =
                Event { time: second * 1_000_000_000, value: json!({ "n1": "alive", "n2": health }), ..Event::empty() };
            let history =
                [start, read].into_iter().flat_map(|call| [call.clone(), Event { kind: Kind::Ok, ..call }]).collect();
            let history = PairedHistory::new(&history).expect("it pairs");
            assert_eq!(
                completeness(&history, 3).map(|it| it.verdict.name()),
                verdict,
                "{health} {second} s after a {fault}"
            );
        }
    }
}
