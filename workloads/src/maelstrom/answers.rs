//! Checks that nodes answer, which all of Maelstrom's workloads have.
//!
//! Each kind of operation must succeed once, and transactions with a write count as a separate kind. A reply may have
//! more keys than the protocol requires.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::{Operation, Outcome, Process};
use grudge_checkers::verdict::Witness;

use crate::check::Check;
use crate::client::maelstrom::{KEY_DOES_NOT_EXIST, MalformedReply, PRECONDITION_FAILED, without_quotation};

/// The number of unsuccessful operations that a counterexample shows.
const SHOWN: usize = 3;

/// The most compare-and-sets that a correct register refuses before one succeeds, of which about one in eight does.
const MAX_REFUSALS: usize = 80;

/// The errors with which a register refuses a compare-and-set because of its value.
pub(super) const REFUSALS: [&str; 2] = [KEY_DOES_NOT_EXIST, PRECONDITION_FAILED];

pub(super) fn error<'h>(operation: &Operation<'h>) -> &'h str {
    operation.completion.and_then(|event| event.error.as_deref()).unwrap_or("no answer")
}

/// Returns true for a compare-and-set that was refused because of the register's value.
pub(super) fn is_refused_cas(operation: &Operation<'_>) -> bool {
    operation.f() == "cas" && REFUSALS.contains(&error(operation))
}

fn is_writing_transaction(operation: &Operation<'_>) -> bool {
    let mut steps = operation.invoke.value.as_array().into_iter().flatten();
    operation.f() == "txn" && steps.any(|step| step[0] != "r")
}

/// Creates the check that each reply has the form that the protocol gives it. It is reported only if one has not.
pub(super) fn well_formed() -> Check {
    Check::optional("replies", |history| {
        let malformed = history.operations().iter().filter_map(|it| Some((it, MalformedReply::parse(error(it))?)));
        let count = malformed.clone().count();
        let (operation, reply) = malformed.min_by_key(|(_, reply)| reply.quotation.is_none())?;

        let reason = format!(
            "{} answered the `{}` of client {} ({}) with {}",
            operation.node().unwrap_or("a node"),
            operation.f(),
            operation.process(),
            operation.events(),
            reply.quotation.unwrap_or("a reply of the wrong form")
        );
        let mut diagnosis = Diagnosis::invalid(Some("malformed reply"), Witness::of(None, reason, [*operation]));
        diagnosis.detail = Some(reply.token.to_owned());
        Some(diagnosis.with_notes(vec![format!("replies of the wrong form: {count}")]))
    })
}

/// Creates the check that each echo is the text that was sent. Only a fault excuses a missing one.
pub(super) fn echoes() -> Check {
    Check::paired("echo", |history| {
        let has_faults = history.events().iter().any(|event| event.process == Process::Nemesis);
        let violation = history.operations().iter().find_map(|echo| {
            let sent = &echo.invoke.value;
            let (anomaly, answer) = match echo.success() {
                Some(answer) if answer.value != *sent => ("wrong echo", format!("got {} back", answer.value)),
                None if MalformedReply::parse(error(echo)).is_some() => return None,
                None if !has_faults => ("no echo", format!("ended with `{}`", error(echo))),
                _ => return None,
            };

            let reason = format!("client {} sent {sent} ({}), and {answer}", echo.process(), echo.events());
            Some(Diagnosis::invalid(Some(anomaly), Witness::of(None, reason, [*echo])))
        });
        violation.unwrap_or_else(Diagnosis::valid)
    })
}

/// Creates the check that each kind of operation has succeeded once. Otherwise a part of the program was not tested.
pub(super) fn every_operation_succeeds() -> Check {
    Check::paired("each kind of operation", |history| {
        // A kind is the name of an operation, with the words that narrow it.
        let mut kinds: BTreeMap<(&str, &str), Vec<&Operation<'_>>> = BTreeMap::new();
        for operation in history.operations().iter().filter(|operation| operation.f() != "crash") {
            kinds.entry((operation.f(), "")).or_default().push(operation);
            if is_writing_transaction(operation) {
                kinds.entry((operation.f(), " with a write")).or_default().push(operation);
            }
        }

        // A few compare-and-sets may all find another value by chance.
        let has_worked = |all: &[&Operation<'_>]| {
            all.iter().any(|it| it.outcome() == Outcome::Ok)
                || (1..=MAX_REFUSALS).contains(&all.iter().filter(|it| is_refused_cas(it)).count())
        };
        match kinds.into_iter().find(|(_, operations)| !has_worked(operations)) {
            Some(((f, which), all)) => Diagnosis::unknown(format!(
                "none of {} `{f}`{which} has succeeded; the first ended with `{}`",
                all.len(),
                without_quotation(error(all[0]))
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
