//! Checks that nodes answer, which all of Maelstrom's workloads have.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Operation, Outcome, Process};
use grudge_checkers::verdict::Witness;

use crate::check::Check;
use crate::client::maelstrom::{KEY_DOES_NOT_EXIST, PRECONDITION_FAILED};

/// The number of unsuccessful operations that a counterexample shows.
const SHOWN: usize = 3;

/// The most compare-and-sets that a correct register refuses before one succeeds, of which about one in eight does.
const MAX_REFUSALS: usize = 80;

fn error<'h>(operation: &Operation<'h>) -> &'h str {
    operation.completion.and_then(|event| event.error.as_deref()).unwrap_or("no answer")
}

/// Creates the check that each echo is the text that was sent. Only a fault excuses a missing one.
pub(super) fn echoes() -> Check {
    Check::paired("echo", |history| {
        let has_faults = history.events().iter().any(|event| event.process == Process::Nemesis);
        let violation = history.operations().iter().find_map(|echo| {
            let sent = &echo.invoke.value;
            let (anomaly, answer) = match echo.completion.filter(|_| echo.outcome() == Outcome::Ok) {
                Some(answer) if answer.value != *sent => ("wrong echo", format!("got {} back", answer.value)),
                None if !has_faults => ("no echo", format!("ended with `{}`", error(echo))),
                _ => return None,
            };

            let reason = format!("process {} sent {sent} ({}), and {answer}", echo.process(), echo.events());
            Some(Diagnosis::invalid(Some(anomaly), Witness::of(None, reason, [*echo])))
        });
        violation.unwrap_or_else(Diagnosis::valid)
    })
}

/// Creates the check that each kind of operation has succeeded once. Otherwise a part of the program was not tested.
pub(super) fn every_operation_succeeds() -> Check {
    Check::paired("each kind of operation", |history| {
        let mut kinds: BTreeMap<&str, Vec<&Operation<'_>>> = BTreeMap::new();
        for operation in history.operations().iter().filter(|operation| operation.f() != "crash") {
            kinds.entry(operation.f()).or_default().push(operation);
        }

        // A few compare-and-sets may all find another value by chance.
        let is_refusal =
            |it: &&&Operation<'_>| it.f() == "cas" && [KEY_DOES_NOT_EXIST, PRECONDITION_FAILED].contains(&error(it));
        let has_worked = |all: &[&Operation<'_>]| {
            all.iter().any(|it| it.outcome() == Outcome::Ok)
                || (1..=MAX_REFUSALS).contains(&all.iter().filter(is_refusal).count())
        };
        match kinds.into_iter().find(|(_, operations)| !has_worked(operations)) {
            Some((f, all)) => Diagnosis::unknown(format!(
                "none of {} `{f}` has succeeded; the first ended with `{}`",
                all.len(),
                error(all[0])
            )),
            None if history.operations().is_empty() => Diagnosis::unknown("there was no operation"),
            None => Diagnosis::valid(),
        }
    })
}

/// Creates the check that this share of the operations of the main phase has succeeded.
pub(super) fn availability(wanted: f64, main_phase: Duration) -> Check {
    Check::paired("availability", move |history| {
        let all = history
            .operations()
            .iter()
            .filter(|it| it.f() != "crash" && Duration::from_nanos(it.invoke.time) <= main_phase);
        let (succeeded, others): (Vec<Operation<'_>>, Vec<Operation<'_>>) =
            all.partition(|it| it.outcome() == Outcome::Ok);

        let total = succeeded.len() + others.len();
        let count = format!("{} of {total} operations have succeeded", succeeded.len());
        if succeeded.len() as f64 >= wanted * total as f64 {
            return Diagnosis::valid().with_notes(vec![count]);
        }

        let reason = format!("only {count}, and the test demands a share of {wanted}");
        Diagnosis::invalid(Some("unavailable"), Witness::of(None, reason, others.into_iter().take(SHOWN)))
    })
}

/// Creates the check of a test in which some nodes have no worker, and so no last read.
pub(super) fn unread_nodes(count: usize) -> Check {
    let reason = format!("{count} of the nodes have no client, and were never read: raise --concurrency to 1n");
    Check::paired("all nodes are read", |_| Diagnosis::unknown(reason))
}
