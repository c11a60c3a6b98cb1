//! The nearest legal histories of a counterexample: an order of all operations but one, and other results that would
//! have been legal. Both come from checking the changed counterexample again, so they work for every model.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::{History, Operation, Outcome, by_number};
use serde_json::Value;

use crate::checker::Checker;

/// Larger counterexamples are drawn without repairs, whose number grows with the square.
const MAX_OPERATIONS: usize = 16;
const LIMITS: Limits = Limits { time: Duration::from_millis(200), memory: 64 << 20 };

/// Operations are named by the positions of their calls.
#[derive(Default)]
pub(super) struct Repairs {
    /// The last operation without which the others are legal.
    pub misfit: Option<usize>,
    /// The order of the others.
    pub order: Vec<usize>,
    /// The results with which an operation would make all of them legal.
    pub legal_results: BTreeMap<usize, Vec<Value>>,
}

impl Repairs {
    /// `wrong` is the only operation that may be the misfit, if the caller has chosen one.
    pub(super) fn of(history: &History, checker: Checker, wrong: Option<usize>) -> Repairs {
        let operations = history.operations().unwrap_or_default();
        // A check with other parameters may have found it.
        if operations.len() > MAX_OPERATIONS || !matches!(checker.check(history, &LIMITS), Verdict::Invalid { .. }) {
            return Repairs::default();
        }

        let mut answered: Vec<_> = operations.iter().filter(|it| it.outcome() == Outcome::Ok).collect();
        by_number::sort(&mut answered, |operation| operation.ret);

        let mut suspects = answered.iter().rev().filter(|it| wrong.is_none_or(|wrong| it.call == wrong));
        let (misfit, order) = suspects.find_map(|it| Some((it.call, order_without(history, it, checker)?))).unzip();
        let reads = answered.iter().filter(|operation| operation.invoke.value.is_null());
        let legal_results = reads.filter_map(|read| Some((read.call, legal_results(history, read.ret?, checker))));

        Repairs {
            misfit,
            order: order.unwrap_or_default(),
            legal_results: legal_results.filter(|it| !it.1.is_empty()).collect(),
        }
    }
}

fn order_without(history: &History, left_out: &Operation<'_>, checker: Checker) -> Option<Vec<usize>> {
    let kept: Vec<_> =
        (0..history.events.len()).filter(|at| *at != left_out.call && Some(*at) != left_out.ret).collect();
    let judgement = checker.judge(&kept.iter().map(|at| history.events[*at].clone()).collect::<History>(), &LIMITS);
    let order = judgement.orders.first().filter(|_| judgement.verdict == Verdict::Valid)?;
    order.order.iter().map(|call| kept.get(*call).copied()).collect()
}

/// Tries the argument of each operation, of a compare-and-set the new value, as the result at that position.
fn legal_results(history: &History, position: usize, checker: Checker) -> Vec<Value> {
    let mut changed = history.clone();
    let mut legal = Vec::new();
    for operation in history.operations().unwrap_or_default() {
        let candidate = if operation.f() == "cas" { &operation.invoke.value[1] } else { &operation.invoke.value };
        changed.events[position].value = candidate.clone();
        if !legal.contains(candidate) && checker.check(&changed, &LIMITS) == Verdict::Valid {
            legal.push(candidate.clone());
        }
    }

    legal
}
