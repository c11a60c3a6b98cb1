//! Transactions: validation, and the choice of the operations to execute.

use super::api::{
    Error, KeySpan, KvDeleteRequest, KvPair, KvPutRequest, KvRangeRequest, KvTxnRequest, MAX_TXN_OPS, Operand,
    Relation, TxnCondition, TxnOp,
};
use super::mvcc::Mvcc;
use super::write_set::WriteSet;

/// Checks all that does not depend on the state.
pub(crate) fn validate(txn: &KvTxnRequest) -> Result<(), Error> {
    branch_write_sets(txn, MAX_TXN_OPS).map(drop)
}

/// Validates a transaction, and returns the write sets of its success and failure branches.
fn branch_write_sets(txn: &KvTxnRequest, max_ops: usize) -> Result<(WriteSet, WriteSet), Error> {
    let longest = txn.compare.len().max(txn.success.len()).max(txn.failure.len());
    let max_nested = max_ops.checked_sub(longest).ok_or(Error::TooManyOps)?;

    txn.compare.iter().try_for_each(|compare| validate_span(&compare.span))?;
    Ok((write_set(&txn.success, max_nested)?, write_set(&txn.failure, max_nested)?))
}

/// Validates the operations of a branch, and collects the keys that they write.
fn write_set(ops: &[TxnOp], max_nested: usize) -> Result<WriteSet, Error> {
    let mut all = WriteSet::default();
    for op in ops {
        match op {
            TxnOp::Range(range) => validate_span(&range.span)?,
            TxnOp::Put(put) => {
                validate_put(put)?;
                all.put(&put.key)?;
            }
            TxnOp::DeleteRange(delete) => {
                validate_span(&delete.span)?;
                all.delete(&delete.span)?;
            }
            TxnOp::Txn(inner) => {
                let (success, failure) = branch_write_sets(inner, max_nested)?;
                all.merge_branches(&success, &failure)?;
            }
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

/// An operation to execute.
#[derive(Debug)]
pub(crate) enum TxnStep<'a> {
    Range(&'a KvRangeRequest),
    Put(&'a KvPutRequest),
    DeleteRange(&'a KvDeleteRequest),
    Txn(TxnPlan<'a>),
}

/// Evaluates all conditions, including nested ones, on the present state.
pub(crate) fn plan<'a>(store: &Mvcc, txn: &'a KvTxnRequest) -> TxnPlan<'a> {
    let succeeded = txn.compare.iter().all(|compare| holds(store, compare));
    let ops = if succeeded { &txn.success } else { &txn.failure };

    let step = |op: &'a TxnOp| match op {
        TxnOp::Range(range) => TxnStep::Range(range),
        TxnOp::Put(put) => TxnStep::Put(put),
        TxnOp::DeleteRange(delete) => TxnStep::DeleteRange(delete),
        TxnOp::Txn(inner) => TxnStep::Txn(plan(store, inner)),
    };

    TxnPlan { succeeded, steps: ops.iter().map(step).collect() }
}

/// Returns true if a condition holds for every key of its span.
fn holds(store: &Mvcc, compare: &TxnCondition) -> bool {
    let mut found = store.visible(&compare.span, i64::MAX).peekable();
    if found.peek().is_some() {
        return found.all(|kv| relates(&kv, compare));
    }

    // As in etcd, all numbers of a missing key are zero, and any comparison of its value fails.
    !matches!(compare.operand, Operand::Value(_)) && relates(&KvPair::default(), compare)
}

fn relates(kv: &KvPair, compare: &TxnCondition) -> bool {
    let ordering = match &compare.operand {
        Operand::Version(version) => kv.version.cmp(version),
        Operand::Create(revision) => kv.create_revision.cmp(revision),
        Operand::Mod(revision) => kv.mod_revision.cmp(revision),
        Operand::Value(value) => kv.value.cmp(value),
        Operand::Lease(lease) => kv.lease.cmp(lease),
    };

    match compare.relation {
        Relation::Equal => ordering.is_eq(),
        Relation::NotEqual => ordering.is_ne(),
        Relation::Greater => ordering.is_gt(),
        Relation::Less => ordering.is_lt(),
    }
}
