//! Checks that nodes completed no operation while a fault kept them from it.
//!
//! A fault is proven on the processes of a node. Its clients may be served from elsewhere: by a container of Docker, of
//! which the node is only the command, or from a client's own memory. Then the fault tests nothing, and the history
//! shows it.

use std::collections::BTreeMap;

use grudge_checkers::history::{Operation, Outcome};
use grudge_testbed::console::names::counted;
use grudge_testbed::nemesis::FaultPeriod;
use grudge_workloads::operation::Declarations;

/// An acknowledged operation, its node, and its interval in nanoseconds.
struct AcknowledgedCall<'a> {
    f: &'a str,
    node: &'a str,
    invoked: u64,
    completed: u64,
}

/// Describes the first fault during which a node served operations although it could not.
///
/// If clients may contact any of `any_of` nodes, only a fault of all of them rules operations out.
pub(super) fn impossible(
    calls: &[Operation<'_>],
    faults: &[FaultPeriod],
    any_of: Option<usize>,
    declarations: &Declarations,
) -> Option<String> {
    if faults.iter().all(|period| period.fault.silenced().is_none()) {
        return None;
    }

    let acknowledged_calls = acknowledged_calls(calls, declarations);
    faults.iter().find_map(|FaultPeriod { fault, from, until }| {
        let (nodes, state) = fault.silenced()?;
        if any_of.is_some_and(|all| nodes.len() < all) {
            return None;
        }

        let from = from.as_nanos();
        let until = until.as_nanos();
        let mut served: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for call in &acknowledged_calls {
            // An operation that only overlaps the fault may have been served just before or after it.
            let inside = u128::from(call.invoked) > from && u128::from(call.completed) < until;
            if inside && nodes.contains(&call.node) {
                served.entry(call.node).or_default().push(call.f);
            }
        }

        let (node, names) = served.into_iter().max_by_key(|(_, names)| names.len())?;
        let seconds = |nanoseconds: u128| nanoseconds as f64 / 1e9;
        Some(format!(
            "{node} {state} from {:.1} to {:.1} s, but completed {} in that time, so something outside of the \
             node serves its clients; if `{}` is an operation of your own that needs no server, declare it as `local`",
            seconds(from),
            seconds(until),
            counted(names.len(), "operation"),
            names[0]
        ))
    })
}

/// Returns all operations that a node has acknowledged.
fn acknowledged_calls<'h>(calls: &[Operation<'h>], declarations: &Declarations) -> Vec<AcknowledgedCall<'h>> {
    let acknowledged = calls.iter().filter(|call| call.outcome() == Outcome::Ok && !declarations.is_local(call.f()));
    let placed = acknowledged.filter_map(|call| {
        Some(AcknowledgedCall {
            f: call.f(),
            node: call.node()?,
            invoked: call.invoke.time,
            completed: call.completion?.time,
        })
    });
    placed.collect()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use grudge_checkers::history::{Event, History, Kind};
    use grudge_testbed::fault::{
        Fault, KillFault, MemoryFault, PartitionFault, PartitionShape, PauseFault, PowerFault, Targets,
    };
    use grudge_workloads::operation::Declaration;
    use serde_json::Value;

    use super::*;

    /// Operations of one client at n1, each with its start and end in seconds.
    fn calls(f: &str, value: &Value, calls: &[(u64, u64, Kind)]) -> History {
        let row = |time: u64, kind| Event {
            time: time * 1_000_000_000,
            kind,
            f: f.to_owned(),
            value: value.clone(),
            node: Some("n1".to_owned()),
            ..Event::empty()
        };

        let events = calls.iter().flat_map(|(from, to, kind)| [row(*from, Kind::Invoke), row(*to, *kind)]).collect();
        History { events }
    }

    fn impossible(history: &History, faults: &[FaultPeriod], any_of: Option<usize>) -> Option<String> {
        super::impossible(
            &history.operations().expect("it pairs"),
            faults,
            any_of,
            &[Declaration::reads("cached").local()].into_iter().collect(),
        )
    }

    fn during(fault: Fault) -> Vec<FaultPeriod> {
        vec![FaultPeriod { fault, from: Duration::from_secs(10), until: Duration::from_secs(20) }]
    }

    fn nodes(name: &str) -> Targets {
        Targets::Nodes(vec![name.to_owned()])
    }

    fn cuts(node: &str, unheard: &str) -> Fault {
        Fault::Partition(PartitionFault(PartitionShape::Links([(node.to_owned(), [unheard.to_owned()].into())].into())))
    }

    #[test]
    fn an_answer_of_a_node_that_cannot_answer_is_named() {
        let history = calls("read", &Value::Null, &[(11, 12, Kind::Ok), (13, 14, Kind::Ok)]);
        for (fault, state) in [
            (Fault::Pause(PauseFault(nodes("n1"))), "n1 was paused from 10.0 to 20.0 s, but completed 2 operations"),
            (Fault::Kill(KillFault(nodes("n1"))), "n1 was down"),
            (Fault::Power(PowerFault(nodes("n1"))), "n1 was down"),
            (cuts("n1", "clients"), "n1 was cut off from the clients"),
            (cuts("clients", "n1"), "n1 was cut off from the clients"),
        ] {
            let found = impossible(&history, &during(fault.clone()), None).unwrap_or_default();
            assert!(found.starts_with(state), "{fault}: {found}");
        }
    }

    #[test]
    fn a_possible_operation_is_not_reported() {
        let pause = during(Fault::Pause(PauseFault(nodes("n1"))));
        for (from, to, kind) in [(9, 12, Kind::Ok), (12, 21, Kind::Ok), (12, 13, Kind::Fail), (12, 13, Kind::Info)] {
            let history = calls("read", &Value::Null, &[(from, to, kind)]);
            assert_eq!(impossible(&history, &pause, None), None, "{from} to {to}: {kind:?}");
        }

        let history = calls("read", &Value::Null, &[(12, 13, Kind::Ok)]);
        for fault in [
            Fault::Pause(PauseFault(nodes("n2"))),
            cuts("n1", "n2"),
            Fault::Memory(MemoryFault { targets: nodes("n1"), headroom: 1 }),
        ] {
            assert_eq!(impossible(&history, &during(fault.clone()), None), None, "{fault}");
        }
    }

    #[test]
    fn only_an_operation_that_is_declared_as_local_needs_no_node() {
        let pause = during(Fault::Pause(PauseFault(nodes("n1"))));
        let is_possible = |f| impossible(&calls(f, &Value::Null, &[(12, 13, Kind::Ok)]), &pause, None).is_none();
        assert_eq!(["cached", "assign"].map(is_possible), [true, false]);
    }

    #[test]
    fn a_client_that_has_moved_is_answered_by_another_node() {
        let mut history = calls("read", &Value::Null, &[(12, 13, Kind::Ok)]);
        history.events[1].node = Some("n2".to_owned());

        assert_eq!(impossible(&history, &during(Fault::Pause(PauseFault(nodes("n1")))), None), None);
        assert!(impossible(&history, &during(Fault::Pause(PauseFault(nodes("n2")))), None).is_some());
    }

    #[test]
    fn a_roaming_client_may_be_served_by_another_node() {
        let history = calls("read", &Value::Null, &[(12, 13, Kind::Ok)]);
        let pause = during(Fault::Pause(PauseFault(nodes("n1"))));
        assert_eq!(impossible(&history, &pause, Some(2)), None);
        assert!(impossible(&history, &pause, Some(1)).is_some());
    }
}
