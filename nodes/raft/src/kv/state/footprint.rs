//! Tells small requests, which are served in one step, from large ones. It looks at few keys itself.

use super::{KvState, Query};
use crate::kv::api::{KeySpan, KvRangeRequest, KvTxnRequest, Operand, SortField, TxnOp};
use crate::kv::command::Operation;
use crate::kv::message::LeaseResponse;
use crate::kv::mvcc::Mvcc;
use crate::kv::work::WRITE;

/// The most keys that a small transaction names. On a copy of the state, their puts would cost several times as much.
const MAX_NAMED: usize = 1_024;

/// The keys that a request may touch. Each method returns none if they make it large.
struct Footprint<'a> {
    store: &'a Mvcc,
    /// The keys that the request names one by one.
    named: usize,
    /// The keys of its ranges and leases.
    found: usize,
}

impl KvState {
    /// Returns the most work that an operation takes; none if it is large.
    pub(crate) fn small_work(&self, operation: &Operation) -> Option<usize> {
        let mut footprint = Footprint::new(&self.store);
        match operation {
            Operation::DeleteRange(delete) => footprint.add_span(&delete.span)?,
            Operation::Txn(request) | Operation::UnboundedTxn(request) => footprint.add_txn(request)?,
            Operation::LeaseRevoke { id } => footprint.add_lease(*id)?,
            _ => {}
        }
        Some((footprint.named + footprint.found).max(1) * WRITE)
    }

    /// Returns true if a query can be answered in one step.
    pub(crate) fn is_small(&self, query: &Query) -> bool {
        let mut footprint = Footprint::new(&self.store);
        match query {
            Query::Range(request) => footprint.add_range(request).is_some(),
            Query::Execute(operation) => self.small_work(operation).is_some(),
            Query::Leases => self.leases.len() <= footprint.room(),
            Query::LeaseKeys(LeaseResponse::TimeToLive { id, .. } | LeaseResponse::KeptAlive { id, .. }) => {
                footprint.add_lease(*id).is_some()
            }
            Query::Copy => !self.store.is_deleting(),
        }
    }
}

impl Footprint<'_> {
    fn new(store: &Mvcc) -> Footprint<'_> {
        Footprint { store, named: 0, found: 0 }
    }

    fn room(&self) -> usize {
        self.store.batches.few_keys() - self.found
    }

    fn add_span(&mut self, span: &KeySpan) -> Option<()> {
        match span {
            KeySpan::Key(_) => self.named += 1,
            _ => self.found += self.store.count_up_to(span, self.room())?,
        }
        Some(())
    }

    /// Adds a span whose values are compared. Each of them may have a megabyte.
    fn add_values(&mut self, span: &KeySpan) -> Option<()> {
        if matches!(span, KeySpan::Key(_)) { self.add_span(span) } else { None }
    }

    fn add_range(&mut self, request: &KvRangeRequest) -> Option<()> {
        if request.target == SortField::Value { self.add_values(&request.span) } else { self.add_span(&request.span) }
    }

    fn add_lease(&mut self, id: i64) -> Option<()> {
        let count = self.store.keys_of(id).take(self.room() + 1).count();
        self.found += Some(count).filter(|count| *count <= self.room())?;
        Some(())
    }

    fn add_txn(&mut self, request: &KvTxnRequest) -> Option<()> {
        for condition in &request.compare {
            match condition.operand {
                Operand::Value(_) => self.add_values(&condition.span)?,
                _ => self.add_span(&condition.span)?,
            }
        }

        for op in request.success.iter().chain(&request.failure) {
            match op {
                TxnOp::Range(range) => self.add_range(range)?,
                TxnOp::Put(_) => self.named += 1,
                TxnOp::DeleteRange(delete) => self.add_span(&delete.span)?,
                TxnOp::Txn(inner) => self.add_txn(inner)?,
            }
        }
        (self.named <= MAX_NAMED).then_some(())
    }
}
