//! Infers isolation anomalies from histories of transactions.
//!
//! This crate is a part of `grudge-checkers`, whose module `transactions` explains it and exports all that is meant for
//! users.

mod collector;
mod components;
mod constraints;
mod core;
mod cycles;
mod decide;
mod dependencies;
mod explain_dependency;
mod explain_level;
mod facts;
mod known_order;
mod links;
mod lists;
mod outline;
mod promise;
mod reach;
mod registers;
mod render;
mod report;
mod schedule;
mod sessions;
mod solver;
mod strongest;
mod text;
mod timestamps;
mod txn_store;
mod vector_clocks;
mod visibility;
mod walks;
mod write_index;

use std::time::Instant;

pub use anomaly::{Anomaly, Class, Scope};
use collector::TxnCollector;
use components::components;
use decide::Decision;
use dependencies::GraphBuilder;
use explain_dependency::TxnExplainer;
use facts::Facts;
use grudge_checkers_core::diagnosis::AnomalyName;
use grudge_checkers_core::judgement::{Checking, Decider, Judgement, Linearization};
use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::transactions::{anomaly, isolation, kind};
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::{Event, Outcome, Tape};
use isolation::DataModel;
pub use isolation::Isolation;
pub use kind::{Inference, Kind};
#[doc(hidden)]
pub use known_order::{KnownOrder, refute};
pub use promise::Promise;
use rayon::prelude::*;
pub use report::{Analysis, Cycle, Finding, Shown, Step};
use solver::SolverLimits;
#[doc(hidden)]
pub use strongest::diagnose_with;
#[doc(hidden)]
pub use timestamps::TimestampMonitor;
use txn_store::{Key, Txn, TxnStore, number};
use write_index::{KeyIndex, happened};

/// Judges transactions on so many registers whose dependencies are unclear, if it can.
#[doc(hidden)]
pub type LastResort = fn(Promise, registers: usize, &dyn Tape, &Limits) -> Option<Judgement>;

/// Begins a check that takes the history event by event.
#[doc(hidden)]
#[must_use]
pub fn begin_with(promise: Promise, limits: &Limits, last_resort: LastResort) -> Box<dyn Checking> {
    if promise.is_decided_by_timestamps() {
        return Box::new(timestamps::TimestampChecker::new(promise));
    }
    Box::new(TransactionChecker { promise, limits: *limits, last_resort, collector: TxnCollector::new(promise.kind) })
}

/// Finds all anomalies of a history, whichever level was promised. A level may be violated without one.
pub fn analyse(tape: &dyn Tape, promise: Promise) -> Analysis {
    let mut collector = TxnCollector::new(promise.kind);
    let played = tape.play(&mut |event| collector.push(event));
    let promise = if collector.store.lacks_times { promise.without_times() } else { promise };
    let mut analysis = conclude(collector, promise, None, None, tape);
    analysis.unclear.extend(played.err().map(|damage| damage.to_string()));
    analysis
}

struct TransactionChecker {
    promise: Promise,
    limits: Limits,
    last_resort: LastResort,
    collector: TxnCollector,
}

impl Checking for TransactionChecker {
    fn push(&mut self, event: &Event) -> Option<Witness> {
        self.collector.push(event);
        None
    }

    fn finish(self: Box<Self>, tape: &dyn Tape) -> Judgement {
        self.finish_with_name(tape).0
    }

    fn finish_with_name(self: Box<Self>, tape: &dyn Tape) -> (Judgement, Option<AnomalyName>) {
        let TransactionChecker { promise, limits, last_resort, collector } = *self;
        let lacks_times = collector.store.lacks_times;
        let keys = collector.store.keys();

        // Without times, the order of the events says nothing about real time.
        let checkable = if lacks_times { promise.without_times() } else { promise };
        let analysis = conclude(collector, checkable, Some(&limits), None, tape);

        // Values that were written twice leave the dependencies unclear.
        let is_unclear = !analysis.unclear.is_empty() && analysis.against(checkable.level).is_none();
        if is_unclear
            && !lacks_times
            && promise.kind == Kind::RwRegister
            && let Some(decided) = last_resort(promise, keys, tape, &limits)
        {
            return (decided, None);
        }

        let found = analysis.against(checkable.level);
        let name = found.map(|finding| AnomalyName::new(finding.anomaly.to_string()));

        let mut judgement = judge(analysis, checkable);
        if checkable != promise && judgement.verdict == Verdict::Valid {
            let reason =
                format!("the history has no times, so no more than `{checkable}` can be checked, which is valid");
            judgement.verdict = Verdict::Unknown { reason };
        }

        (judgement, name)
    }
}

fn judge(analysis: Analysis, promise: Promise) -> Judgement {
    let verdict = match (analysis.against(promise.level), analysis.unclear.first()) {
        (Some(finding), _) => Verdict::Invalid { witness: finding.violation().witness },
        (None, Some(reason)) => Verdict::Unknown { reason: reason.clone() },
        (None, None) => analysis.decided.clone().unwrap_or(Verdict::Valid),
    };

    let mut judgement = Judgement::bare(verdict, analysis.transactions);
    judgement.deciders.insert(Decider::Dependencies, analysis.keys);
    judgement.notes = notes(&analysis, promise);
    judgement.orders.extend(analysis.order.map(|order| Linearization { key: None, order }));
    judgement
}

fn notes(analysis: &Analysis, promise: Promise) -> Vec<String> {
    let mut notes = Vec::new();
    let is_broken = matches!(analysis.decided, Some(Verdict::Invalid { .. }));
    notes.extend(analysis.counts());

    if !analysis.findings.is_empty() || is_broken {
        let ruled_out = analysis.ruled_out();
        let is_out = |level: &Isolation| ruled_out.contains(level) || (is_broken && level.implies(promise.level));
        let (out, left): (Vec<_>, Vec<_>) = Isolation::ALL.into_iter().partition(is_out);
        let names = |levels: Vec<Isolation>| levels.into_iter().map(Isolation::name).collect::<Vec<_>>().join(", ");
        notes.push(format!("ruled out: {}", names(out)));

        if !left.is_empty() {
            notes.push(format!("not ruled out: {}", names(left)));
        }
    }

    let shown = analysis.against(promise.level).map(|finding| finding.anomaly);
    if shown.is_none()
        && analysis.unclear.is_empty()
        && analysis.decided.as_ref().is_none_or(|it| *it == Verdict::Valid)
    {
        notes.push(match promise.kind {
            Kind::ListAppend => "the check is complete for lists to which each element was appended once".to_owned(),
            Kind::RwRegister => "the check is complete for registers to which each value was written once".to_owned(),
        });
    }

    let others = analysis.findings.iter().filter(|finding| Some(finding.anomaly) != shown);
    notes.extend(others.map(|finding| finding.reason.clone()));
    notes.extend(analysis.unclear.iter().map(|reason| format!("not checked: {reason}")));
    notes
}

/// Maximum number of keys reported as not checkable.
const MAX_UNCLEAR: usize = 5;

/// Number of micro-operations from which keys are examined in parallel.
const PARALLEL_FROM: usize = 20_000;

/// Looks for anomalies and, if there are limits for a search, decides the promised level.
fn conclude(
    collector: TxnCollector,
    promise: Promise,
    limits: Option<&Limits>,
    known: Option<&KnownOrder<'_>>,
    tape: &dyn Tape,
) -> Analysis {
    let began = Instant::now();
    let (store, error) = collector.finish();

    // Infer the dependencies: those of the data key by key, then process order and real time.
    let by_key = KeyIndex::new(&store);
    let happened = happened(&store, &by_key);
    let mut findings = examine(&store, &by_key, &happened, promise);
    let has_happened = |txn: Txn| happened[txn as usize];

    sessions::process_order(&store.txns, has_happened, &mut findings);
    if !store.lacks_times {
        sessions::real_time(&store.txns, has_happened, &mut findings);
    }

    if let Some(known) = known {
        known.add_to(&store.txns, has_happened, &mut findings);
    }

    let (graph, anomalies, ambiguous) = findings.graph(store.txns.len());
    let mut unclear: Vec<String> = error.into_iter().collect();
    unclear
        .extend(ambiguous.iter().take(MAX_UNCLEAR).map(|ambiguous| report::duplicate_write(ambiguous, &store, tape)));

    if ambiguous.len() > MAX_UNCLEAR {
        unclear.push(format!("{} more keys to which a value was written twice", ambiguous.len() - MAX_UNCLEAR));
    }

    if !store.txns.iter().any(|txn| txn.outcome == Outcome::Ok) {
        unclear.push("no transaction succeeded, so there was nothing to check".to_owned());
    }

    let parts = components(&graph, cycles::ALL);
    let cycles = cycles::cycles(&graph, &store.txns, &parts.cyclic);
    drop(graph);

    // The reads of lists show the order of their versions, so a topological order of the graph explains them.
    let is_clean = anomalies.0.is_empty() && cycles.is_empty() && unclear.is_empty();
    let order = (is_clean && promise.kind == Kind::ListAppend).then(|| {
        let txns = parts.order.iter().filter(|&&node| happened.get(node as usize).is_some_and(|happened| *happened));
        txns.map(|&txn| store.txns[txn as usize].call as usize).collect()
    });

    let explainer = TxnExplainer {
        store: &store,
        by_key: &by_key,
        happened: &happened,
        kind: promise.kind,
        inference: promise.inference,
    };

    let findings = report::findings(&explainer, tape, anomalies.0, cycles);
    let mut analysis =
        Analysis { transactions: store.txns.len(), keys: store.keys(), findings, unclear, order, decided: None };

    // The absence of anomalies does not prove every level. For the others, a search decides.
    if let Some(limits) = limits
        && analysis.unclear.is_empty()
        && analysis.against(promise.level).is_none()
        // Lists with an order that agrees with real time satisfy every level.
        && analysis.order.is_none()
        && may_hide_violation(promise)
        && !has_serializable_lists(&analysis, promise)
    {
        let facts = Facts::of(&store, &by_key, &happened, promise.kind).expect("every value was written once");
        let bounds = SolverLimits { deadline: began + limits.time, memory: limits.memory };
        analysis.decided = Some(match decide::decide(&facts, promise.level, bounds) {
            Decision::Holds(order) => {
                let call = |txn: Txn| store.txns[facts.names[txn as usize] as usize].call as usize;
                analysis.order = order.map(|order| order.into_iter().map(call).collect());
                Verdict::Valid
            }
            Decision::Undecided(reason) => Verdict::Unknown { reason: reason.to_owned() },
            Decision::Violated(cause) => Verdict::Invalid {
                witness: explain_level::explain(&explainer, tape, &facts, (promise.level, &cause), limits.memory),
            },
        });
    }

    analysis
}

/// Tells whether the level can be violated although no anomaly was found.
fn may_hide_violation(promise: Promise) -> bool {
    match promise.level.model() {
        DataModel::ReadUncommitted | DataModel::ReadCommitted => false,
        DataModel::Serializable => promise.kind == Kind::RwRegister,
        _ => true,
    }
}

/// Tells whether lists are serializable in the order that the promised level demands, which implies that level.
fn has_serializable_lists(analysis: &Analysis, promise: Promise) -> bool {
    promise.kind == Kind::ListAppend && analysis.against(Isolation::serializable_in(promise.level.order())).is_none()
}

/// Examines all keys. The result does not depend on the number of threads.
fn examine(store: &TxnStore, by_key: &KeyIndex, happened: &[bool], promise: Promise) -> GraphBuilder {
    let one = |mut findings: GraphBuilder, key: Key| {
        let micros = by_key.of(key);
        match promise.kind {
            Kind::ListAppend => lists::examine(store, key, micros, happened, &mut findings),
            Kind::RwRegister => registers::examine(store, key, micros, (happened, promise.inference), &mut findings),
        }
        findings
    };

    let keys: Vec<Key> = (0..number(store.keys())).collect();
    if store.micros.len() < PARALLEL_FROM {
        return keys.into_iter().fold(GraphBuilder::default(), one);
    }

    // Several chunks for each thread even out keys of different sizes. They are merged in the order of the keys.
    let size = keys.len().div_ceil(4 * rayon::current_num_threads()).max(1);
    let parts: Vec<GraphBuilder> =
        keys.par_chunks(size).map(|keys| keys.iter().copied().fold(GraphBuilder::default(), one)).collect();
    let mut parts = parts.into_iter();
    let mut whole = parts.next().unwrap_or_default();

    parts.for_each(|part| whole.merge(part));
    whole
}
