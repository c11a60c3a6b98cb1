//! The workload `bank` on a database. A transfer reads two balances and writes both; `read` is called with the number
//! of accounts.

use async_trait::async_trait;
use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::integrity::Shape;
use grudge_checkers::verdict::Witness;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::phases::{self, TxnSource};

use crate::check::Check;
use crate::client::transaction::{Procedure, Transaction, integer, number_or_text};
use crate::integrity::Freshness;
use crate::operation::{Attempt, BAD_REPLY, Invocation, Outcome};
use crate::workload::{Behaviour, Setup};

/// The balance of an account that was never written.
const OPENING_BALANCE: i64 = 100;

pub(crate) fn build(setup: &Setup<'_>) -> Behaviour {
    let count = setup.options.keys.unwrap_or(8).clamp(2, phases::MAX_ROWS);
    let accounts = Accounts { count: count as u64 };
    let checks = vec![phases::check_of_snapshots("bank+fresh-reads", setup.options), check_of_texts()];
    let behaviour = phases::behaviour(setup.options, accounts, checks);
    behaviour.with_integrity(setup, Shape::Balances(OPENING_BALANCE), Freshness::Recent)
}

/// Creates the check that reports a balance that is no number. The check of totals cannot read such a history.
fn check_of_texts() -> Check {
    Check::optional("balances", |history| {
        history.operations().iter().find_map(|read| {
            let text = read.completion?.value.as_array()?.iter().find(|balance| balance.is_string())?;
            let reason = format!("invented: the read of {} found the balance {text}", read.events());
            Some(Diagnosis::invalid(Some("invented"), Witness::of(None, reason, [*read])))
        })
    })
}

struct Accounts {
    count: u64,
}

impl TxnSource for Accounts {
    fn draw(&mut self, rng: &mut ChaCha8Rng) -> Invocation {
        if rng.random() {
            return Invocation::new("read").with(self.count);
        }

        // An offset of at least 1 makes the two accounts differ.
        let from = rng.random_range(0..self.count);
        let to = (from + rng.random_range(1..self.count)) % self.count;
        let amount = rng.random_range(1..=20);

        Invocation::new("transfer").with(json!({ "from": from, "to": to, "amount": amount }))
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![Invocation::new("read").with(self.count)]
    }
}

pub(crate) struct Transfers;

#[async_trait]
impl Procedure for Transfers {
    async fn run(&self, txn: &mut dyn Transaction, Invocation { f, value, .. }: &Invocation) -> Attempt<Value> {
        if *f == "read" {
            let mut balances = Vec::new();
            for account in 0..integer(value)? {
                balances.push(number_or_text(&txn.read(account).await?, OPENING_BALANCE));
            }
            return Ok(balances.into());
        }

        let amount = integer(&value["amount"])?;
        let from = integer(&value["from"])?;
        let to = integer(&value["to"])?;

        for (account, change) in [(from, -amount), (to, amount)] {
            let stored = txn.read(account).await?;
            let balance = number_or_text(&stored, OPENING_BALANCE).as_i64().ok_or_else(|| Outcome::fail(BAD_REPLY))?;

            // No account may be overdrawn. The error aborts the whole transaction.
            let after = balance.checked_add(change).filter(|after| *after >= 0);
            let after = after.ok_or_else(|| Outcome::fail("insufficient-funds"))?;
            txn.update(account, &stored, after.into()).await?;
        }

        Ok(value.clone())
    }
}
