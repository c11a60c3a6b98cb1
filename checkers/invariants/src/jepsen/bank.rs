//! Bank accounts with transfers between them: each read of all accounts finds the same total.
//!
//! | `f` | `value` of the call | `value` when `ok` |
//! |---|---|---|
//! | `transfer` | `{"from": "a", "to": "b", "amount": 4}` | |
//! | `read` | | the balance of each account: `{"a": 10, "b": 5}` or `[10, 5]` |
//! | `read-local` | | the same, of a moment that may be past |
//!
//! As in Jepsen, a read may show an old snapshot. The total is the one that the user states, or else the one that most
//! reads found, and an account changes only if a transfer names it.
//!
//! With fresh reads, a `read` also has to show the transfers acknowledged before it began. The initial balances need
//! not be known for that: reads and transfers bound them, and they are not negative. The check takes O(n log n).

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use grudge_checkers_core::assumptions::{Assumption, Assumptions};
use grudge_checkers_core::diagnosis::ViolationName;
use grudge_checkers_core::profile::{ObjectKind, Profile};
use grudge_checkers_history::{Operation, Outcome, member_name};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::{WorkloadResult, WorkloadViolation, key_text, malformed, unexpected};
use crate::bounds::{SumBounds, SumChange};

pub(super) const PROFILE: Profile = Profile::of(&["transfer", "read", "read-local"])
    .on(ObjectKind::Accounts { may_be_overdrawn: false })
    .passing_over(&["audit"])
    .needing_snapshots()
    .assuming(&[Assumption::Initial, Assumption::Total]);
pub(super) const WITH_OVERDRAFT: Profile = PROFILE.on(ObjectKind::Accounts { may_be_overdrawn: true });

/// Tells whether balances may be negative.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Overdraft {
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

pub(super) fn judge<'h, const HAS_OVERDRAFT: bool, const HAS_FRESH_READS: bool>(
    operations: &[Operation<'h>],
    assumptions: &Assumptions,
) -> Result<WorkloadResult<'h>, String> {
    let overdraft = if HAS_OVERDRAFT { Overdraft::Allowed } else { Overdraft::Forbidden };
    let initial = InitialState::of(assumptions)?;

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
    let by_sum = reads.iter().find_map(|read| initial.violation(read).or_else(|| read.violation(reference?)));

    let violation = by_sum.or_else(|| {
        // A history of reads alone may have left its transfers out.
        let transfers = transfers.filter(|_| operations.iter().any(|operation| operation.f() == "transfer"))?;
        let stale = |(account, changes): (&String, &Vec<SumChange>)| {
            inconsistent_account(account, changes, &reads, initial.bounds(account, overdraft))
        };

        let stale_read = transfers.iter().filter(|_| HAS_FRESH_READS).find_map(stale);
        stale_read
            .or_else(|| untouched_account(&transfers, &reads, &initial))
            .or_else(|| missing_money(operations, &reads, overdraft))
    });
    Ok(WorkloadResult { checked: reads.len(), violation, undecided: None })
}

/// What the user has stated about the bank before the first transfer.
struct InitialState {
    balances: Option<BTreeMap<String, i128>>,
    total: Option<i128>,
}

impl InitialState {
    fn of(assumptions: &Assumptions) -> Result<InitialState, String> {
        let parse = |initial: &Value| {
            let amount = |(account, balance): (String, &Value)| Some((account, i128::from(balance.as_i64()?)));
            let balances: Option<BTreeMap<_, _>> =
                accounts(initial).and_then(|all| all.into_iter().map(amount).collect());
            balances.ok_or_else(|| format!("the initial value of a bank has to be its balances, not `{initial}`"))
        };

        let balances = assumptions.initial.as_ref().filter(|initial| !initial.is_null()).map(parse).transpose()?;
        let sum = balances.as_ref().map(|balances| balances.values().sum());
        match (assumptions.total.map(i128::from), sum) {
            (Some(total), Some(sum)) if total != sum => {
                Err(format!("the initial balances add up to {sum}, not {total}"))
            }
            (total, sum) => Ok(InitialState { balances, total: total.or(sum) }),
        }
    }

    fn violation<'h>(&self, read: &BalanceRead<'h>) -> Option<WorkloadViolation<'h>> {
        let total = self.total.filter(|total| *total != read.total)?;
        let events = read.operation.events();
        let reason = format!("the read of {events} found {} in all accounts together, not {total}", read.total);
        Some(WorkloadViolation { name: ViolationName::Detail("wrong total"), reason, shown: vec![read.operation] })
    }

    /// Returns the balances that an account may have had.
    fn bounds(&self, account: &str, overdraft: Overdraft) -> RangeInclusive<i128> {
        match (&self.balances, overdraft) {
            (Some(balances), _) => balance_of(balances, account)..=balance_of(balances, account),
            (None, Overdraft::Forbidden) => 0..=i128::MAX,
            (None, Overdraft::Allowed) => i128::MIN..=i128::MAX,
        }
    }
}

/// Returns the balance of an account. Some tests delete an account when it is empty.
fn balance_of(balances: &BTreeMap<String, i128>, account: &str) -> i128 {
    balances.get(account).copied().unwrap_or(0)
}

/// Finds an account that has changed, appeared or gone although no transfer names it.
fn untouched_account<'h>(
    transfers: &Transfers,
    reads: &[BalanceRead<'h>],
    initial: &InitialState,
) -> Option<WorkloadViolation<'h>> {
    let first = reads.first()?;
    let (before, shown_before) = match &initial.balances {
        Some(balances) => (balances, None),
        None => (&first.balances, Some(first.operation)),
    };

    reads.iter().find_map(|BalanceRead { operation, balances, .. }| {
        let mut untouched = before.keys().chain(balances.keys()).filter(|account| !transfers.contains_key(*account));
        let account = untouched.find(|account| balance_of(before, account) != balance_of(balances, account))?;

        let reason = format!(
            "the read of {} found {} in account `{account}`, which had held {}, although no transfer names it",
            operation.events(),
            balance_of(balances, account),
            balance_of(before, account)
        );
        let shown = shown_before.into_iter().chain([*operation]).collect();
        Some(WorkloadViolation { name: ViolationName::Detail("impossible balance"), reason, shown })
    })
}

/// Finds an acknowledged transfer in a bank in which no read has found any money.
fn missing_money<'h>(
    operations: &[Operation<'h>],
    reads: &[BalanceRead<'h>],
    overdraft: Overdraft,
) -> Option<WorkloadViolation<'h>> {
    let is_empty = |read: &BalanceRead<'_>| match overdraft {
        Overdraft::Allowed => read.balances.is_empty(),
        Overdraft::Forbidden => read.total == 0,
    };
    let last = reads.last().filter(|_| reads.iter().all(is_empty))?.operation;

    let moves_money = |it: &&Operation<'h>| it.invoke.value["amount"].as_i64().is_some_and(|amount| amount != 0);
    let mut transfers = operations.iter().filter(|it| it.f() == "transfer" && it.outcome() == Outcome::Ok);
    let transfer = transfers.find(moves_money).filter(|transfer| transfer.ret < Some(last.call))?;

    let reason = format!(
        "the read of {} found no money, although the transfer of {} had moved some",
        last.events(),
        transfer.events()
    );
    Some(WorkloadViolation { name: ViolationName::Detail("missing accounts"), reason, shown: vec![*transfer, last] })
}

/// Returns the accounts of a map, or of a list in which they have numbers.
pub fn accounts(value: &Value) -> Option<Vec<(String, &Value)>> {
    match value {
        Value::Object(accounts) => {
            Some(accounts.iter().map(|(name, balance)| (member_name(name).to_owned(), balance)).collect())
        }
        Value::Array(balances) => Some(balances.iter().enumerate().map(|(at, it)| (at.to_string(), it)).collect()),
        _ => None,
    }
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
    initial: RangeInclusive<i128>,
) -> Option<WorkloadViolation<'h>> {
    let bounds = SumBounds::new(transfers.iter().copied());
    let mut lower = BalanceBound { balance: *initial.start(), read: None };
    let mut upper = BalanceBound { balance: *initial.end(), read: None };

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
                None if initial.start() == initial.end() => {
                    format!("which does not fit the transfers and its initial balance of {}", initial.start())
                }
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
        let balances = accounts(value).ok_or_else(|| malformed(&operation, "the balances of all accounts", value))?;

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
