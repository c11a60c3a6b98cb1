//! Bank accounts with transfers between them: each read of all accounts finds the same total.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `transfer` | `{"from": "a", "to": "b", "amount": 4}` | |
//! | `read` | | the balance of each account: `{"a": 10, "b": 5}` or `[10, 5]` |
//! | `read-local` | | the same, of a moment that may be past |
//!
//! The history does not contain the correct total: it is the one that most reads found. It does not contain the initial
//! balances either, but reads and transfers bound them, and they are not negative. Snapshot isolation is enough for the
//! total; for single accounts, a `read` has to show the transfers acknowledged before it began. The check takes O(n log
//! n).

use std::collections::BTreeMap;

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::{WorkloadResult, WorkloadViolation, key_text, malformed, unexpected};
use crate::bounds::{SumBounds, SumChange};
use crate::diagnosis::ViolationName;
use crate::history::{Operation, Outcome};

/// Tells whether balances may be negative.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Overdraft {
    Allowed,
    Forbidden,
}

struct BalanceRead<'h> {
    operation: Operation<'h>,
    balances: BTreeMap<String, i128>,
    total: i128,
    /// A forbidden balance, with its account.
    wrong: Option<(String, &'h Value)>,
}

pub(super) fn judge<'h>(operations: &[Operation<'h>], overdraft: Overdraft) -> Result<WorkloadResult<'h>, String> {
    let mut reads = Vec::new();
    let mut transfers = Some(BTreeMap::new());
    for operation in operations {
        match (operation.f(), operation.completion) {
            ("transfer", _) if operation.outcome() == Outcome::Fail => {}
            // Some tests record transfers in another form. Then only the total is checked.
            ("transfer", _) => transfers = transfers.and_then(|transfers| transfer(operation, transfers)),
            ("read" | "read-local", Some(completion)) if operation.outcome() == Outcome::Ok => {
                reads.push(BalanceRead::new(*operation, &completion.value, overdraft)?);
            }
            // Audits are for the check of atomic commit.
            ("read" | "read-local" | "audit", _) => {}
            _ => return Err(unexpected(operation, "`transfer`, `read` or `read-local`")),
        }
    }

    let mut common: FxHashMap<i128, usize> = FxHashMap::default();
    for read in &reads {
        *common.entry(read.total).or_default() += 1;
    }

    // The most common total counts as correct; of equally common ones, the one that was read first.
    let reference = reads.iter().rev().max_by_key(|read| common[&read.total]);
    let by_sum = reads.iter().find_map(|read| read.violation(reference?));
    let violation = by_sum.or_else(|| {
        transfers?.iter().find_map(|(account, transfers)| inconsistent_account(account, transfers, &reads, overdraft))
    });
    Ok(WorkloadResult { checked: reads.len(), violation, undecided: None })
}

type Transfers = BTreeMap<String, Vec<SumChange>>;

/// Adds a transfer's changes to both accounts. None if it does not name them.
fn transfer(operation: &Operation<'_>, mut transfers: Transfers) -> Option<Transfers> {
    let transfer = operation.invoke.value.as_object()?;
    let name = |side: &str| transfer.get(side).map(key_text);
    let amount = i128::from(transfer.get("amount")?.as_i64()?);
    let end = operation.ret.filter(|_| operation.outcome() == Outcome::Ok).unwrap_or(usize::MAX);

    for (account, amount) in [(name("from")?, -amount), (name("to")?, amount)] {
        transfers.entry(account).or_default().push(SumChange { amount, start: operation.call, end });
    }
    Some(transfers)
}

/// A bound on the initial balance of an account, with the read that implies it.
struct BalanceBound<'h> {
    balance: i128,
    read: Option<Operation<'h>>,
}

/// Finds a read of an account that no initial balance reconciles with the transfers.
fn inconsistent_account<'h>(
    account: &str,
    transfers: &[SumChange],
    reads: &[BalanceRead<'h>],
    overdraft: Overdraft,
) -> Option<WorkloadViolation<'h>> {
    let bounds = SumBounds::new(transfers.iter().copied());
    let min_balance = if overdraft == Overdraft::Forbidden { 0 } else { i128::MIN };
    let mut lower = BalanceBound { balance: min_balance, read: None };
    let mut upper = BalanceBound { balance: i128::MAX, read: None };

    // A `read-local` may show any past moment, so only a `read` bounds the initial balance.
    for BalanceRead { operation, balances, .. } in reads.iter().filter(|read| read.operation.f() == "read") {
        let Some(balance) = balances.get(account) else { continue };
        let Some(ret) = operation.ret else { continue };

        // The balance is the initial one plus the transfers so far, whose sum lies between these two.
        let (low, high) = bounds.between(operation.call, ret);
        if balance - high > lower.balance {
            lower = BalanceBound { balance: balance - high, read: Some(*operation) };
        }
        if balance - low < upper.balance {
            upper = BalanceBound { balance: balance - low, read: Some(*operation) };
        }

        if lower.balance > upper.balance {
            let other = [lower.read, upper.read].into_iter().flatten().find(|other| other.call != operation.call);
            let why = match &other {
                Some(other) => format!("which does not fit the transfers and the read of {}", other.events()),
                None => format!("although at least {low} more had been transferred to it than from it"),
            };

            let reason = format!("the read of {} found {balance} in account `{account}`, {why}", operation.events());
            return Some(WorkloadViolation {
                name: ViolationName::Detail("impossible balance"),
                reason,
                shown: other.into_iter().chain([*operation]).collect(),
            });
        }
    }

    None
}

impl<'h> BalanceRead<'h> {
    fn new(operation: Operation<'h>, value: &'h Value, overdraft: Overdraft) -> Result<Self, String> {
        let balances: Vec<(String, &Value)> = match value {
            Value::Object(accounts) => accounts.iter().map(|(name, balance)| (name.clone(), balance)).collect(),
            Value::Array(balances) => balances.iter().enumerate().map(|(at, it)| (at.to_string(), it)).collect(),
            other => return Err(malformed(&operation, "the balances of all accounts", other)),
        };

        let mut total = 0;
        let mut wrong = None;
        let mut read = BTreeMap::new();
        for (account, balance) in balances {
            let amount = match (balance, balance.as_i64()) {
                (Value::Null, _) => None,
                (_, Some(amount)) => Some(amount),
                (other, None) => return Err(malformed(&operation, "a balance that is an integer", other)),
            };

            total += i128::from(amount.unwrap_or(0));
            read.extend(amount.map(|amount| (account.clone(), i128::from(amount))));

            if amount.is_none_or(|amount| amount < 0 && overdraft == Overdraft::Forbidden) {
                wrong.get_or_insert((account, balance));
            }
        }

        Ok(BalanceRead { operation, balances: read, total, wrong })
    }

    /// Checks that no balance is forbidden, and that the total is that of the reference.
    fn violation(&self, reference: &BalanceRead<'h>) -> Option<WorkloadViolation<'h>> {
        let at = self.operation.events();
        if let Some((account, balance)) = &self.wrong {
            let reason = format!("the read of {at} found the balance {balance} in account `{account}`");
            return Some(WorkloadViolation {
                name: ViolationName::Detail("forbidden balance"),
                reason,
                shown: vec![self.operation],
            });
        }

        if self.total == reference.total {
            return None;
        }

        let reason = format!(
            "the read of {at} found {} in all accounts together, and that of {} found {}; no transfer changes the sum",
            self.total,
            reference.operation.events(),
            reference.total
        );
        Some(WorkloadViolation {
            name: ViolationName::Detail("wrong total"),
            reason,
            shown: vec![self.operation, reference.operation],
        })
    }
}
