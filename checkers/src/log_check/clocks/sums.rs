//! The lessons of counters and accounts, where a read says how much came before it, but not which operations did.
//!
//! A read bounds the initial sum from both sides. Each change that is concurrent with it loosens one of those bounds by
//! its amount, and they have to be loose enough to agree with those of another read, or with a known initial sum.

use std::collections::BTreeMap;

use grudge_checkers_core::profile::ObjectKind;
use grudge_checkers_history::order::OpId;
use grudge_checkers_history::{Event, Kind};
use grudge_checkers_invariants::jepsen::{accounts, key_text};
use serde_json::Value;

use super::constraint::{Constraint, Term};
use super::offsets::Offsets;
use super::times::Times;
use crate::log_check::trial::Trial;

/// A counter, or one account of a bank.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SumName {
    key: Option<String>,
    account: String,
}

struct Change {
    op: OpId,
    amount: i64,
}

/// All changes of each sum that may have happened.
#[derive(Default)]
pub(super) struct Sums(BTreeMap<SumName, Vec<Change>>);

/// An upper bound of the initial sum, or of its negative. It grows by the terms that hold.
#[derive(Default)]
struct Bound {
    least: i128,
    terms: Vec<Term>,
}

impl Sums {
    /// There are none unless the checker is one of counters or of a bank.
    pub(super) fn of(trial: &Trial<'_>) -> Sums {
        let has_sums = matches!(trial.criterion.profile().objects, ObjectKind::Counters | ObjectKind::Accounts { .. });

        let mut sums = Sums::default();
        for op in trial.log.ops().filter(|_| has_sums) {
            let [call, completion] = trial.events(op);
            for (account, amount) in amounts(&call).into_iter().filter(|_| completion.kind != Kind::Fail) {
                sums.0.entry(SumName { key: call.key.clone(), account }).or_default().push(Change { op, amount });
            }
        }
        sums
    }

    /// Returns the constraints of the reads of a counterexample that the offsets do not meet.
    pub(super) fn lessons(
        &self,
        trial: &Trial<'_>,
        times: &Times<'_>,
        offsets: &Offsets,
        shown: &[OpId],
    ) -> Vec<Constraint> {
        let events = shown.iter().filter(|_| !self.0.is_empty()).map(|op| (*op, trial.events(*op)));
        let mut reads: BTreeMap<SumName, Vec<(OpId, i64)>> = BTreeMap::new();
        for (op, [call, completion]) in events.filter(|(_, [call, _])| call.f == "read") {
            for (account, sum) in sums_in(&completion.value) {
                reads.entry(SumName { key: call.key.clone(), account }).or_default().push((op, sum));
            }
        }

        let mut lessons = Vec::new();
        for (name, reads) in reads {
            let Some(changes) = self.0.get(&name) else { continue };
            let [from_above, from_below] = [1, -1].map(|sign| {
                let by_reads = reads.iter().map(|(read, sum)| bound(times, offsets, changes, *read, *sum, sign));
                Vec::from_iter(by_reads.chain(known_bound(trial, &name.account, sign)))
            });

            for (above, below) in from_above.iter().flat_map(|above| from_below.iter().map(move |below| (above, below)))
            {
                let need = i64::try_from(-above.least - below.least).unwrap_or(0);
                lessons.extend(Constraint::at_least(need, [&above.terms[..], &below.terms].concat()));
            }
        }

        lessons.retain(|lesson| lesson.shortfall(offsets) > 0.0);
        lessons
    }
}

/// Returns what a read says about the initial sum times a sign.
fn bound(times: &Times<'_>, offsets: &Offsets, changes: &[Change], read: OpId, sum: i64, sign: i64) -> Bound {
    let mut bound = Bound { least: i128::from(sum) * i128::from(sign), terms: Vec::new() };

    for change in changes {
        // The initial sum is greatest if the read has seen few increases and many decreases.
        let is_increase = change.amount.signum() == sign;
        let amount = change.amount.saturating_abs();
        let (first, second) = if is_increase { (change.op, read) } else { (read, change.op) };
        bound.least -= if is_increase { amount.into() } else { 0 };

        match times.not_before(first, second) {
            Some(claim) => bound.terms.push(Term { claim, amount }),
            None if times.precedes(first, second, offsets) => {}
            None => bound.least += i128::from(amount),
        }
    }
    bound
}

/// Returns what is known about the initial sum times a sign. A counter begins at 0, and a balance not below it.
fn known_bound(trial: &Trial<'_>, account: &str, sign: i64) -> Option<Bound> {
    let mut stated = trial.assumptions.initial.iter().flat_map(sums_in);
    let is_bounded = match trial.criterion.profile().objects {
        ObjectKind::Accounts { may_be_overdrawn } => sign < 0 && !may_be_overdrawn,
        _ => true,
    };

    let initial = stated.find(|(name, _)| name == account).map(|(_, sum)| sum).or(is_bounded.then_some(0))?;
    Some(Bound { least: i128::from(initial) * i128::from(sign), terms: Vec::new() })
}

/// Returns what a call adds to each account. That of a counter has no name.
fn amounts(call: &Event) -> Vec<(String, i64)> {
    let amount = call.value.get("amount").unwrap_or(&call.value).as_i64().unwrap_or(1);
    match call.f.as_str() {
        "add" | "increment" => vec![(String::new(), amount)],
        "decrement" => vec![(String::new(), amount.saturating_neg())],
        "transfer" => {
            vec![(key_text(&call.value["from"]), amount.saturating_neg()), (key_text(&call.value["to"]), amount)]
        }
        _ => Vec::new(),
    }
}

fn sums_in(result: &Value) -> Vec<(String, i64)> {
    let sums = accounts(result).unwrap_or_else(|| vec![(String::new(), result)]);
    sums.into_iter().filter_map(|(account, sum)| Some((account, sum.as_i64()?))).collect()
}
