//! Transactions: validation, and the choice of the operations to execute.

use super::api::{Error, KeySpan, KvDeleteRequest, KvPutRequest, KvRangeRequest, KvTxnRequest, MAX_TXN_OPS, TxnOp};
use super::mvcc::Mvcc;
use super::work::{Boxed, Meter};
use super::write_set::WriteSet;

/// Checks all that does not depend on the state.
pub(crate) fn validate(txn: &KvTxnRequest) -> Result<(), Error> {
    // As in etcd, a duplicate key is reported only if there is no other mistake.
    validate_parts(txn, MAX_TXN_OPS)?;
    write_set(&txn.success)?;
    write_set(&txn.failure).map(drop)
}

fn validate_parts(txn: &KvTxnRequest, max_ops: usize) -> Result<(), Error> {
    let longest = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
    let max_nested = max_ops.checked_sub(longest).ok_or(Error::TooManyOps)?;

    txn.compare.iter().try_for_each(|compare| validate_span(&compare.span))?;
    txn.success.iter().chain(&txn.failure).try_for_each(|op| match op {
        TxnOp::Range(range) => validate_span(&range.span),
        TxnOp::Put(put) => validate_put(put),
        TxnOp::DeleteRange(delete) => validate_span(&delete.span),
        TxnOp::Txn(inner) => validate_parts(inner, max_nested),
    })
}

/// Collects the keys that the operations of a branch write.
fn write_set(ops: &[TxnOp]) -> Result<WriteSet, Error> {
    let mut all = WriteSet::default();
    for op in ops {
        match op {
            TxnOp::Range(_) => {}
            TxnOp::Put(put) => all.put(&put.key)?,
            TxnOp::DeleteRange(delete) => all.delete(&delete.span)?,
            TxnOp::Txn(inner) => all.merge_branches(&write_set(&inner.success)?, &write_set(&inner.failure)?)?,
        }
    }

    Ok(all)
}

pub(crate) fn validate_span(span: &KeySpan) -> Result<(), Error> {
    if span.start().is_empty() { Err(Error::EmptyKey) } else { Ok(()) }
}

pub(crate) fn validate_put(put: &KvPutRequest) -> Result<(), Error> {
    if put.key.is_empty() {
        Err(Error::EmptyKey)
    } else if put.ignore_value && !put.value.is_empty() {
        Err(Error::ValueProvided)
    } else if put.ignore_lease && put.lease != 0 {
        Err(Error::LeaseProvided)
    } else {
        Ok(())
    }
}

/// A transaction after the evaluation of its conditions.
#[derive(Debug)]
pub(crate) struct TxnPlan<'a> {
    pub(crate) succeeded: bool,
    pub(crate) steps: Vec<TxnStep<'a>>,
}

impl TxnPlan<'_> {
    /// Checks each operation, also the nested ones, in order.
    pub(crate) fn check(&self, check: &impl Fn(&TxnStep<'_>) -> Result<(), Error>) -> Result<(), Error> {
        self.steps
            .iter()
            .try_for_each(|step| if let TxnStep::Txn(inner) = step { inner.check(check) } else { check(step) })
    }
}

/// An operation to execute.
#[derive(Debug)]
pub(crate) enum TxnStep<'a> {
    Range(&'a KvRangeRequest),
    Put(&'a KvPutRequest),
    DeleteRange(&'a KvDeleteRequest),
    Txn(TxnPlan<'a>),
}

/// Evaluates all conditions, including nested ones, on the present state.
pub(super) fn plan<'a: 'b, 'b>(store: &'b Mvcc, txn: &'a KvTxnRequest, meter: &'b Meter) -> Boxed<'b, TxnPlan<'a>> {
    Box::pin(async move {
        let mut succeeded = true;
        for condition in &txn.compare {
            succeeded = succeeded && store.holds(condition, meter).await;
        }

        let mut steps = Vec::new();
        for op in if succeeded { &txn.success } else { &txn.failure } {
            steps.push(match op {
                TxnOp::Range(range) => TxnStep::Range(range),
                TxnOp::Put(put) => TxnStep::Put(put),
                TxnOp::DeleteRange(delete) => TxnStep::DeleteRange(delete),
                TxnOp::Txn(inner) => TxnStep::Txn(plan(store, inner, meter).await),
            });
        }
        TxnPlan { succeeded, steps }
    })
}
