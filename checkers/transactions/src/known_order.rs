//! An order of transactions that their events do not show, such as that of a log with several clocks.

use grudge_checkers_core::diagnosis::AnomalyName;
use grudge_checkers_core::judgement::Judgement;
use grudge_checkers_history::Tape;
use grudge_checkers_history::order::{Edge, ExplicitOrder, OpId};

use super::collector::TxnCollector;
use super::dependencies::{Dependency, GraphBuilder};
use super::txn_store::{Txn, TxnRecord};
use super::{Promise, conclude, judge};

/// What has certainly returned before what was invoked.
pub struct KnownOrder<'a> {
    /// The edges of that order.
    pub graph: ExplicitOrder,
    /// Gives the node of the transaction that is invoked at a position.
    pub node_at: &'a dyn Fn(usize) -> Option<OpId>,
}

impl KnownOrder<'_> {
    /// Adds it as real-time order. A node that is no transaction which has happened only passes the order on.
    pub(super) fn add_to(&self, txns: &[TxnRecord], happened: impl Fn(Txn) -> bool, builder: &mut GraphBuilder) {
        let mut txn_of = vec![None; self.graph.nodes as usize];
        for (txn, record) in (0..).zip(txns).filter(|(txn, _)| happened(*txn)) {
            if let Some(node) = (self.node_at)(record.call as usize) {
                txn_of[node as usize] = Some(txn);
            }
        }

        let numbers = Vec::from_iter(txn_of.iter().map(|txn| txn.unwrap_or_else(|| builder.add_hub())));
        for Edge { from, to, .. } in &self.graph.edges {
            let relation = if txn_of[*from as usize].is_some() { Dependency::RealTime } else { Dependency::Onward };
            builder.add_edge(numbers[*from as usize], numbers[*to as usize], relation);
        }
    }
}

/// Returns a violation of a promise, if a history with this further order has an anomaly that the promise forbids.
pub fn refute(tape: &dyn Tape, promise: Promise, known: &KnownOrder<'_>) -> Option<(Judgement, AnomalyName)> {
    let mut collector = TxnCollector::new(promise.kind);
    tape.play(&mut |event| collector.push(event)).ok()?;
    if promise.is_decided_by_timestamps() || collector.store.lacks_times {
        return None;
    }

    let analysis = conclude(collector, promise, None, Some(known), tape);
    let anomaly = analysis.against(promise.level)?.anomaly.to_string();
    Some((judge(analysis, promise), AnomalyName::new(anomaly)))
}
