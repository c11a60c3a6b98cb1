//! Reports of anomalies: each class with its events and an explanation.

use std::collections::BTreeMap;

use grudge_checkers_core::diagnosis::{Diagnosis, Violation};
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::{Event, Process, ReadError, Tape, by_number};

use super::anomaly::Anomaly;
use super::cycles::FoundCycles;
use super::dependencies::{AnomalyRecord, Dependency};
use super::explain_dependency::TxnExplainer;
use super::isolation::Isolation;
use super::text::transaction_text;
use super::txn_store::{NEVER, Position, Txn, TxnStore};
use super::write_index::DuplicateWrite;
use super::{Kind, Promise};

/// Result of an analysis.
#[derive(Clone, Debug, Default)]
pub struct Analysis {
    /// Number of transactions.
    pub transactions: usize,
    /// Number of keys.
    pub keys: usize,
    /// Anomalies by class; those that rest on the weakest order first.
    pub findings: Vec<Finding>,
    /// Reasons why parts of the history could not be checked.
    pub unclear: Vec<String>,
    /// Positions of the invocations in an order that explains all reads: for lists if there is no anomaly, not even
    /// with real time; for registers if the requested serializable level holds.
    pub order: Option<Vec<usize>>,
    /// Verdict on the promised level, if it was decided by more than anomalies.
    pub decided: Option<Verdict>,
}

/// An anomaly with an example.
#[derive(Clone, Debug)]
pub struct Finding {
    /// Class of the anomaly and the order that it rests on.
    pub anomaly: Anomaly,
    /// Number of reads, transactions or versions that show it; for cycles, the number of separate parts of the history
    /// that have one.
    pub count: usize,
    /// Explanation of the first one, or of the shortest cycle.
    pub reason: String,
    /// Events of the transactions in the explanation.
    pub events: Vec<Event>,
    /// The shortest cycle, if the anomaly is one.
    pub cycle: Option<Cycle>,
}

impl Finding {
    pub(super) fn violation(&self) -> Violation {
        let witness = Witness { key: None, reason: self.reason.clone(), events: self.events.clone() };
        Violation { anomaly: self.anomaly.to_string(), witness }
    }
}

/// Cycle of transactions: each precedes the next, and the last precedes the first.
#[derive(Clone, Debug)]
pub struct Cycle {
    /// Transactions; explanations call them T1, T2 and so on.
    pub transactions: Vec<Shown>,
    /// Dependency of each transaction to the next.
    pub steps: Vec<Step>,
}

/// A transaction in a cycle.
#[derive(Clone, Debug)]
pub struct Shown {
    /// Process that ran it.
    pub process: Process,
    /// Its micro-operations as text.
    pub text: String,
}

/// Dependency between a transaction and the next.
#[derive(Clone, Debug)]
pub struct Step {
    /// `ww`, `wr`, `rw`, `process` or `real time`; `rw/ww` if it missed the next one's write and wrote the object
    /// itself, so that its write has to be the earlier one wherever no update is lost.
    pub relation: &'static str,
    /// Explanation with the values that show it.
    pub words: String,
}

/// Number of steps shown from each end of a long cycle.
const MAX_STEPS: usize = 16;

impl Analysis {
    /// Formats the number of each kind of anomaly as a note, if there are any.
    pub(super) fn counts(&self) -> Option<String> {
        let counts: Vec<_> =
            self.findings.iter().map(|finding| format!("{} {}", finding.anomaly, finding.count)).collect();
        (!counts.is_empty()).then(|| format!("anomalies: {}", counts.join(", ")))
    }

    /// Returns the levels that the anomalies rule out, the weakest first.
    #[must_use]
    pub fn ruled_out(&self) -> Vec<Isolation> {
        let is_broken = |level: &Isolation| self.findings.iter().any(|finding| level.forbids(finding.anomaly));
        Isolation::every().filter(is_broken).collect()
    }

    /// Returns the first anomaly that a level forbids.
    #[must_use]
    pub fn against(&self, promise: Isolation) -> Option<&Finding> {
        self.findings.iter().find(|finding| promise.forbids(finding.anomaly))
    }

    /// Names the anomaly of a verdict on the same history. A violation that only a search or the timestamps show has
    /// no name.
    pub(super) fn diagnosis(&self, promise: Promise, verdict: Verdict) -> Diagnosis {
        match (verdict, self.against(promise.level)) {
            (Verdict::Invalid { witness }, Some(finding)) if !promise.is_decided_by_timestamps() => {
                let forbidden = self.findings.iter().filter(|finding| promise.level.forbids(finding.anomaly));
                Diagnosis::invalid(Some(&finding.anomaly.to_string()), witness)
                    .with_further(forbidden.map(Finding::violation))
            }
            (verdict, _) => Diagnosis::unnamed(verdict),
        }
    }
}

/// Explains all anomalies.
pub(super) fn findings(
    explainer: &TxnExplainer<'_>,
    tape: &dyn Tape,
    anomalies: BTreeMap<Anomaly, AnomalyRecord>,
    cycles: BTreeMap<Anomaly, FoundCycles>,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (anomaly, anomaly_record) in anomalies {
        let shown = CitedTxns::of(explainer.store, tape, &anomaly_record.txns);
        let reason = format!("{}. {}", anomaly_record.words, shown.describe(explainer.store, explainer.kind));
        findings.push(finding(anomaly, anomaly_record.count, &reason, shown, None));
    }

    for (anomaly, FoundCycles { components, shortest }) in cycles {
        let (shown_steps, left_out) = shown_steps(&shortest);
        let txns: Vec<Txn> = shown_steps.iter().map(|&at| shortest[at].0).collect();
        let shown = CitedTxns::of(explainer.store, tape, &txns);
        let cycle = cycle(explainer, &shown, &shown_steps, &shortest);
        let words: Vec<&str> = cycle.steps.iter().map(|step| step.words.as_str()).collect();
        let gap = if left_out > 0 { format!(" ({left_out} more transactions are left out)") } else { String::new() };
        let reason = format!("{}{gap}: a cycle. {}", words.join("; "), shown.describe(explainer.store, explainer.kind));
        findings.push(finding(anomaly, components, &reason, shown, Some(cycle)));
    }

    by_number::sort(&mut findings, |finding| finding.anomaly);
    findings
}

fn finding(anomaly: Anomaly, count: usize, words: &str, cited: CitedTxns, cycle: Option<Cycle>) -> Finding {
    let reason = format!("{anomaly}, {}: {words}", anomaly.class().title());
    let events = cited.events.into_iter().map(|(_, event)| event).collect();
    Finding { anomaly, count, reason, events, cycle }
}

/// Returns the transactions of a cycle that are shown, and the number of those left out.
fn shown_steps(cycle: &[(Txn, Dependency)]) -> (Vec<usize>, usize) {
    let len = cycle.len();
    let left_out = len.saturating_sub(2 * MAX_STEPS);
    let first = (0..len.min(MAX_STEPS)).chain(len.min(MAX_STEPS) + left_out..len);
    (first.collect(), left_out)
}

fn cycle(explainer: &TxnExplainer<'_>, cited: &CitedTxns, shown_steps: &[usize], cycle: &[(Txn, Dependency)]) -> Cycle {
    let name = |place: usize| format!("T{}", place % shown_steps.len() + 1);
    let transactions = shown_steps.iter().map(|&at| cycle[at].0).map(|txn| Shown {
        process: explainer.store.process_name(txn),
        text: transaction_text(explainer.store, explainer.kind, txn),
    });

    let steps = shown_steps.iter().enumerate().map(|(place, &at)| {
        let (from, relation) = cycle[at];
        let (to, _) = cycle[(at + 1) % cycle.len()];

        // The middle of a long cycle is left out, so the next transaction may have no name.
        let is_next_shown = shown_steps[(place + 1) % shown_steps.len()] == (at + 1) % cycle.len();
        let one = name(place);
        let other = if is_next_shown { name(place + 1) } else { "the next".to_owned() };
        let words = match relation {
            Dependency::Process => {
                format!("process {} ran {one} before {other}", explainer.store.process_name(from))
            }
            Dependency::RealTime => {
                let ret = cited.index(explainer.store.txns[from as usize].ret);
                let call = explainer.store.txns[to as usize].call;
                let called = if is_next_shown { format!(" (event {})", cited.index(call)) } else { String::new() };
                format!("{one} returned (event {ret}) before {other} was invoked{called}")
            }
            _ => {
                let words = explainer.explain((from, &one), relation, (to, &other)).unwrap_or_default();
                format!("{words}, so {one} is before {other}")
            }
        };
        Step { relation: label(relation), words }
    });
    Cycle { transactions: transactions.collect(), steps: steps.collect() }
}

fn label(relation: Dependency) -> &'static str {
    match relation {
        Dependency::Ww => "ww",
        Dependency::Wr => "wr",
        Dependency::Rw => "rw",
        Dependency::Update => "rw/ww",
        Dependency::Process => "process",
        Dependency::RealTime => "real time",
        Dependency::Onward => "",
    }
}

/// Transactions cited in an explanation, with their events.
pub(super) struct CitedTxns {
    txns: Vec<Txn>,
    /// Events by position.
    pub(super) events: Vec<(Position, Event)>,
    error: Option<ReadError>,
}

impl CitedTxns {
    pub(super) fn of(store: &TxnStore, tape: &dyn Tape, txns: &[Txn]) -> CitedTxns {
        let ends = txns.iter().map(|&txn| &store.txns[txn as usize]).flat_map(|txn| [txn.call, txn.ret]);
        let mut positions: Vec<Position> = ends.filter(|&position| position != NEVER).collect();
        positions.sort_unstable();
        positions.dedup();

        let places: Vec<usize> = positions.iter().map(|&position| position as usize).collect();
        let (events, error) = match tape.pick(&places) {
            Ok(events) => (positions.into_iter().zip(events).collect(), None),
            Err(error) => (Vec::new(), Some(error)),
        };
        CitedTxns { txns: txns.to_vec(), events, error }
    }

    /// Returns the index of an event in the history.
    pub(super) fn index(&self, position: Position) -> u64 {
        let at = self.events.binary_search_by_key(&position, |(position, _)| *position);
        at.map_or(u64::from(position), |at| self.events[at].1.index)
    }

    /// Describes T1, T2, ... with their micro-operations, processes and events.
    pub(super) fn describe(&self, store: &TxnStore, kind: Kind) -> String {
        let one = |(number, &txn): (usize, &Txn)| {
            let process = store.process_name(txn);
            let text = transaction_text(store, kind, txn);
            let transaction = &store.txns[txn as usize];
            let call = self.index(transaction.call);
            let events = match transaction.ret {
                NEVER => format!("event {call}"),
                ret => format!("events {call} and {}", self.index(ret)),
            };
            format!("T{} is [{text}] of process {process} ({events})", number + 1)
        };

        let mut descriptions = self.txns.iter().enumerate().map(one).collect::<Vec<_>>().join("; ");
        if let Some(error) = &self.error {
            descriptions.push_str(&format!("; their events cannot be shown: {error}"));
        }
        descriptions
    }
}

/// Explains why a key with a value that was written twice cannot be checked.
pub(super) fn duplicate_write(write: &DuplicateWrite, store: &TxnStore, tape: &dyn Tape) -> String {
    let cited = CitedTxns::of(store, tape, &write.by);
    let key = store.show_key(write.key);
    let value = store.codes.show(write.value);
    let [one, other] = write.by.map(|txn| {
        format!("process {} at event {}", store.process_name(txn), cited.index(store.txns[txn as usize].call))
    });

    format!(
        "key {key}: {value} was written twice, by the transactions of {one} and of {other}; reads of it are ambiguous"
    )
}
