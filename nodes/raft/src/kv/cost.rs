//! The limit on the cost of a transaction.
//!
//! A read of all keys is legal, so a request may cost as much as the store is large. But a transaction can name the
//! same keys thousands of times. So its conditions, and its operations, may each look at every key twice; all further
//! looks together have a budget. So have the values that its puts keep, each of which a snapshot stores again.
//! The check takes no longer than that budget, and has the same result at all replicas.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::api::{Error, KeySpan, KvTxnRequest, TxnOp};
use super::mvcc::{Mvcc, VERSION_OVERHEAD};
use super::txn::{self, TxnPlan, TxnStep};
use super::work::Meter;
use super::write_set::end;

/// The size of the pairs that a transaction may look at for the third time or more often.
const BUDGET_BYTES: usize = 64 << 20;
/// The size of the values that a transaction may keep: about as much as it could bring along.
const MAX_IGNORED_VALUE_BYTES: usize = 2 << 20;

/// A span that is read at a revision.
struct Look<'a> {
    span: &'a KeySpan,
    revision: i64,
}

/// The looks of one phase of a transaction, and the sizes of the pairs that it puts.
#[derive(Default)]
struct Looks<'a> {
    looks: Vec<Look<'a>>,
    puts: BTreeMap<&'a Bytes, usize>,
    /// The size of the values that are put again by `ignore_value`.
    kept: usize,
}

/// Evaluates the conditions of a transaction, unless they or the chosen operations cost too much.
pub(super) async fn bounded_plan<'a>(
    store: &Mvcc,
    request: &'a KvTxnRequest,
    meter: &Meter,
) -> Result<TxnPlan<'a>, Error> {
    let mut conditions = Looks::default();
    conditions.add_conditions(request);
    conditions.check(store, meter).await?;

    let plan = txn::plan(store, request, meter).await;
    let mut operations = Looks::default();
    operations.add_steps(store, &plan);
    operations.check(store, meter).await?;
    Ok(plan)
}

impl<'a> Looks<'a> {
    fn add_conditions(&mut self, request: &'a KvTxnRequest) {
        self.looks.extend(request.compare.iter().map(|condition| Look { span: &condition.span, revision: 0 }));

        for op in request.success.iter().chain(&request.failure) {
            if let TxnOp::Txn(inner) = op {
                self.add_conditions(inner);
            }
        }
    }

    fn add_steps(&mut self, store: &Mvcc, plan: &TxnPlan<'a>) {
        for step in &plan.steps {
            match step {
                TxnStep::Range(range) => self.looks.push(Look { span: &range.span, revision: range.revision }),
                TxnStep::DeleteRange(delete) => self.looks.push(Look { span: &delete.span, revision: 0 }),
                TxnStep::Put(put) => {
                    let kept = if put.ignore_value {
                        let key = KeySpan::Key(put.key.clone());
                        store.common_sizes(&key, &key, 0).next().unwrap_or(0)
                    } else {
                        0
                    };

                    self.kept += kept;
                    self.puts.insert(&put.key, put.key.len() + put.value.len() + kept + VERSION_OVERHEAD);
                }
                TxnStep::Txn(inner) => self.add_steps(store, inner),
            }
        }
    }

    /// Sweeps over the spans in the order of their starts. A key has been looked at twice if the earlier span with the
    /// second furthest end contains it.
    async fn check(mut self, store: &Mvcc, meter: &Meter) -> Result<(), Error> {
        self.looks.sort_by_key(|look| look.span.start());
        let mut furthest: Vec<&KeySpan> = Vec::new();
        let mut budget = BUDGET_BYTES;
        if self.kept > MAX_IGNORED_VALUE_BYTES {
            return Err(Error::RequestTooLarge);
        }

        for Look { span, revision } in self.looks {
            if let Some(second) = furthest.get(1) {
                let puts = self.puts.range::<&Bytes, _>(span.start()..);
                let repeated = puts.take_while(|(key, _)| span.contains(key) && second.contains(key));
                let put_bytes: usize = repeated.map(|(_, size)| size).sum();

                for size in store.common_sizes(span, second, revision).chain([put_bytes]) {
                    meter.charge(store.cost_of_look()).await;
                    budget = budget.checked_sub(size).ok_or(Error::TxnTooCostly)?;
                }
            }

            furthest.push(span);
            furthest.sort_by_key(|span| std::cmp::Reverse(end(span)));
            furthest.truncate(2);
        }

        Ok(())
    }
}
