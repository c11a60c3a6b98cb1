//! Explains why a few transactions violate a level.

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::Tape;

use super::anomaly::Scope;
use super::constraints::{Constraints, EdgeReason};
use super::core::core;
use super::decide::Cause;
use super::explain_dependency::TxnExplainer;
use super::facts::{Facts, INITIAL};
use super::isolation::{DataModel, Isolation};
use super::report::CitedTxns;
use super::txn_store::{MicroAction, Txn, number};

/// Maximum number of transactions shown.
const MAX_TXNS: usize = 16;

/// Minimises a violation of the level and explains it.
pub(super) fn explain(
    explainer: &TxnExplainer<'_>,
    tape: &dyn Tape,
    facts: &Facts,
    (level, cause): (Isolation, &Cause),
    memory: usize,
) -> Witness {
    let core = core(facts, level, cause, memory);
    let facts = facts.restrict_to(&core);
    let txns: Vec<Txn> = facts.names.iter().copied().take(MAX_TXNS).collect();
    let cited = CitedTxns::of(explainer.store, tape, &txns);

    let shown = number(txns.len());
    let mut words: Vec<String> = (0..shown).flat_map(|reader| reads(explainer, &facts, reader, shown)).collect();
    words.extend(orders(explainer, &facts, level, shown));

    let left_out = match facts.names.len() - txns.len() {
        0 => String::new(),
        more => format!(" ({more} more transactions are left out)"),
    };

    let reason = format!(
        "{}{left_out}: {}. {}",
        words.join("; "),
        claim(level),
        cited.describe(explainer.store, explainer.kind)
    );
    Witness { key: None, reason, events: cited.events.into_iter().map(|(_, event)| event).collect() }
}

/// Returns the sentence that says why the level is violated.
fn claim(level: Isolation) -> &'static str {
    match level.model() {
        DataModel::MonotonicAtomicView | DataModel::ReadAtomic => {
            "of one transaction, some writes were seen and others not"
        }
        DataModel::Causal => "what was seen, and what that had seen, contradict each other",
        DataModel::CursorStability => "in no order of these writes is each value written over by who read it",
        DataModel::ParallelSnapshot | DataModel::Snapshot => "no snapshots explain this",
        DataModel::ReadUncommitted | DataModel::ReadCommitted | DataModel::Serializable => "no order explains this",
    }
}

/// Describes a transaction's reads, with the writer of each value and the key's other writers.
fn reads(explainer: &TxnExplainer<'_>, facts: &Facts, reader: Txn, shown: u32) -> Vec<String> {
    let store = explainer.store;
    let name = |txn: Txn| format!("T{}", txn + 1);
    let mut words = Vec::new();

    for read in facts.reads(reader) {
        let key = facts.keys[read.key as usize];
        let is_other = |txn: &Txn| *txn != read.source && *txn != reader && *txn < shown;
        let others: Vec<String> = facts.writers(read.key).iter().copied().filter(is_other).map(name).collect();

        // A read of the initial state matters only if it missed one of the writers shown.
        if others.is_empty() && read.source == INITIAL {
            continue;
        }

        let found = match read.source {
            INITIAL => format!("{} read {} before anything was written", name(reader), store.show_key(key)),
            source => {
                let micros = store.micros_of(facts.names[source as usize]).iter();
                let mut written = micros.filter(|micro| micro.key == key).filter_map(|micro| match micro.act {
                    MicroAction::Write(value) => Some(store.codes.show(value)),
                    MicroAction::List { .. } | MicroAction::Value(_) => None,
                });

                // Other transactions can see only the last write of a key.
                let value = written.next_back().unwrap_or_default();
                format!("{} read {} = {value}, which {} wrote", name(reader), store.show_key(key), name(source))
            }
        };

        let also =
            if others.is_empty() { String::new() } else { format!(", and {} wrote it, too", others.join(" and ")) };
        words.push(found + &also);
    }

    words.dedup();
    words
}

/// Describes the process order or real-time order of the transactions.
fn orders(explainer: &TxnExplainer<'_>, facts: &Facts, level: Isolation, shown: u32) -> Vec<String> {
    let Some(constraints) = Constraints::of(facts, level, usize::MAX) else { return Vec::new() };
    let mut words = Vec::new();
    for (edge, reason) in &constraints.edges {
        let one = constraints.txn(edge.from);
        let other = constraints.txn(edge.to);
        if *reason != EdgeReason::ClientOrder || one == other || one.max(other) >= shown {
            continue;
        }

        let process = |txn: Txn| explainer.store.process_name(facts.names[txn as usize]);
        words.push(match level.order() {
            Scope::RealTime if process(one) != process(other) => {
                format!("T{} returned before T{} was invoked", one + 1, other + 1)
            }
            _ => format!("process {} ran T{} before T{}", process(one), one + 1, other + 1),
        });
    }

    words
}
