//! Durability in a history of any origin. Its shape is guessed, so a verdict stands only if all operations fit that.

use std::collections::BTreeMap;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::profile::Profile;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{History, Operation, Outcome, Process, by_key};

use super::{Durability, Shape, unless_invented};

/// Checks a history by the reads after its last fault.
#[doc(hidden)]
pub fn diagnose(history: &PairedHistory<'_>) -> Diagnosis {
    let operations = history.operations();
    let Some(shape) = Shape::guess(operations) else {
        return Diagnosis::unknown(
            "expected `write`, `cas`, `add`, `insert`, `txn`, `send` or `increment`, found none",
        );
    };

    let since = history.events().iter().rfind(|event| event.process == Process::Nemesis).map_or(0, |fault| fault.index);

    // The objects of these shapes have their names in the values, so each key has objects of its own.
    let has_inner_keys = matches!(shape, Shape::Transactions | Shape::Logs | Shape::Counters);
    let has_several_keys = operations.iter().any(|operation| operation.key() != operations[0].key());
    if !has_inner_keys || !has_several_keys {
        return of_shape(shape, history, since);
    }

    let of_keys = by_key(operations.to_vec()).into_iter().map(|(key, operations)| {
        let part = History { events: Witness::of(key, String::new(), operations).events };
        Diagnosis::of(&part, |part| of_shape(shape, part, since))
    });

    let worst = of_keys.min_by_key(|diagnosis| (diagnosis.anomaly.is_none(), diagnosis.verdict == Verdict::Valid));
    worst.expect("there are several keys")
}

fn of_shape(shape: Shape, history: &PairedHistory<'_>, since: u64) -> Diagnosis {
    let operations = history.operations();
    let diagnosis = Durability { since, ..Durability::of(shape) }.diagnose(history);
    let diagnosis = unless_invented(diagnosis, shape, history);

    let doubt = match &diagnosis.verdict {
        Verdict::Valid => unread_node(operations, since),
        Verdict::Invalid { witness } => {
            read_of_sum(shape, operations).or_else(|| other_change(shape, operations, witness))
        }
        Verdict::Unknown { .. } => None,
    };
    doubt.map_or(diagnosis, Diagnosis::unknown)
}

/// Finds a node that was asked for a key after the last fault, and has never answered.
fn unread_node(operations: &[Operation<'_>], since: u64) -> Option<String> {
    let mut has_answered = BTreeMap::new();
    for read in operations.iter().filter(|operation| is_read(operation) && operation.invoke.index >= since) {
        let Some(node) = read.node() else { continue };
        *has_answered.entry((node, read.key())).or_insert(false) |= read.outcome() == Outcome::Ok;
    }

    let ((node, key), _) = has_answered.into_iter().find(|(_, has_answered)| !has_answered)?;
    let of_key = key.map(|key| format!(" of key `{key}`")).unwrap_or_default();
    Some(format!("no read{of_key} at {node} succeeded in the end, so it may lack writes"))
}

fn is_read(operation: &Operation<'_>) -> bool {
    match (operation.f(), operation.invoke.value.as_array()) {
        ("txn", Some(steps)) => steps.iter().all(|step| step[0] == "r"),
        (f, _) => matches!(f, "read" | "read-local" | "poll"),
    }
}

/// Finds a read which shows that `add` adds to a number, and not to a set.
fn read_of_sum(shape: Shape, operations: &[Operation<'_>]) -> Option<String> {
    let mut reads =
        operations.iter().filter(|read| shape == Shape::Sets && is_read(read) && read.outcome() == Outcome::Ok);
    let read = reads.find(|read| read.completion.is_some_and(|end| end.value.is_number()))?;
    Some(format!(
        "the read of {} found a number and no set; the models `counter` and `pn-counter` check sums",
        read.events()
    ))
}

/// Finds an operation that the shape does not know, and that may have changed the keys of a counterexample.
fn other_change(shape: Shape, operations: &[Operation<'_>], witness: &Witness) -> Option<String> {
    let known = match shape {
        Shape::Transactions => Profile::of(&["txn"]),
        _ => shape.profile(),
    };

    let is_foreign = |operation: &&Operation<'_>| !known.checks(operation.f()) && !is_read(operation);
    let may_matter = |operation: &&Operation<'_>| {
        let has_key = |key: &str| witness.events.iter().any(|event| event.key.as_deref().is_none_or(|own| own == key));
        operation.outcome() != Outcome::Fail && operation.key().is_none_or(has_key)
    };

    let other = operations.iter().filter(is_foreign).find(may_matter)?;
    Some(format!(
        "this model does not know the `{}` of {}, which may explain that {}",
        other.f(),
        other.events(),
        witness.reason
    ))
}
