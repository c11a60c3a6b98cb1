//! An eventually consistent set: after the last addition, the last read at each node shows all elements.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `add`, `broadcast` | the element | |
//! | `read`, `read-local` | | all elements that the node has |
//!
//! So leave some time between the last addition and the last reads, or mark the reads that count with `final?`, as
//! Maelstrom does; then only these are checked.

use std::collections::BTreeMap;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Kind, Operation, Outcome, Process};

use crate::set::{self, LocalReads};

pub(super) fn judge(history: &PairedHistory<'_>) -> Diagnosis {
    let are_marked = history.events().iter().any(|event| event.is_final());

    // Without marks, the reads count that begin after the last event of an addition that may have happened.
    let of_clients = history.events().iter().filter(|event| event.process != Process::Nemesis);
    let additions = of_clients.filter(|event| set::is_addition(&event.f) && event.kind != Kind::Fail);
    let last_change = additions.map(|event| event.index).max();
    let counts =
        |read: &Operation<'_>| if are_marked { read.invoke.is_final() } else { Some(read.invoke.index) > last_change };

    let diagnosis = set::check_convergence(history, &counts, LocalReads::LikeAllReads);
    match unread_node(history, &counts).filter(|_| diagnosis.verdict == Verdict::Valid) {
        Some(node) => Diagnosis::unknown(format!("no read at {node} succeeded in the end, so it may lack elements")),
        None => diagnosis,
    }
}

/// Finds a node that was asked for a set, and has given no answer that counts.
fn unread_node<'h>(history: &PairedHistory<'h>, counts: &dyn Fn(&Operation<'_>) -> bool) -> Option<&'h str> {
    let mut has_answered = BTreeMap::new();
    for read in history.operations().iter().filter(|operation| !set::is_addition(operation.f())) {
        let Some(node) = read.node() else { continue };
        *has_answered.entry((node, read.key())).or_insert(false) |= read.outcome() == Outcome::Ok && counts(read);
    }
    has_answered.into_iter().find(|(_, has_answered)| !has_answered).map(|((node, _), _)| node)
}
