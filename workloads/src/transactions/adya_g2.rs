//! Write skew on a predicate (G2 of Adya, "Weak consistency", 1999): two transactions each search for a row of one key,
//! find none, and insert one. No row is read, so locks or versions of rows cannot prevent that both commit.

use async_trait::async_trait;
use grudge_checkers::integrity::Shape;
use grudge_checkers::transactions::Isolation;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::phases::{self, TxnSource};
use crate::check::{Check, Property};
use crate::client::Program;
use crate::client::transaction::{Procedure, Transaction};
use crate::integrity::Freshness;
use crate::operation::{Attempt, Declaration, Invocation, Outcome};
use crate::workload::{Behaviour, Setup, WorkloadInfo};

pub(crate) const ADYA_G2: WorkloadInfo = WorkloadInfo {
    name: "adya-g2",
    summary: "two transactions insert a row if a predicate finds none; at serializable, only one may commit",
    like: None,
    declared: &[Declaration::reads_and_writes("insert"), Declaration::reads("read")],
    takes_locks: false,
    program: Program::Transactions(&GuardedInserts),
    build,
};

/// The most keys that are read in the end.
const MAX_FINAL_READS: u64 = 5_000;

fn build(setup: &Setup<'_>) -> Behaviour {
    let options = setup.options;
    let level = options.level();

    // Weaker levels permit the anomaly.
    let check = Check::named("adya-g2").renamed(&format!("{level} predicates")).testing(Property::Isolation(level));
    let check = if level.implies(Isolation::Serializable) { check } else { check.informational() };

    phases::behaviour(options, Inserts { drawn: 0 }, vec![check]).with_integrity(
        setup,
        Shape::Sets,
        Freshness::MayBeStale,
    )
}

struct Inserts {
    drawn: u64,
}

impl TxnSource for Inserts {
    /// Two consecutive transactions have the same key, and one table each.
    fn draw(&mut self, _: &mut ChaCha8Rng) -> Invocation {
        let row = self.drawn;
        self.drawn += 1;

        let rows = if row.is_multiple_of(2) { json!([row, null]) } else { json!([null, row]) };
        Invocation::new("insert").on((row / 2).to_string()).with(rows)
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let keys = self.drawn.div_ceil(2);
        let spread = (0..keys).step_by(keys.div_ceil(MAX_FINAL_READS).max(1) as usize);
        spread.map(|key| Invocation::new("read").on(key.to_string())).collect()
    }
}

/// The two tables of a key are two adjacent rows.
struct GuardedInserts;

#[async_trait]
impl Procedure for GuardedInserts {
    async fn run(&self, txn: &mut dyn Transaction, Invocation { f, key, value }: &Invocation) -> Attempt<Value> {
        let key = key.as_ref().and_then(|key| key.parse::<i32>().ok()).ok_or_else(|| Outcome::fail("no-key"))?;
        let first = 2 * i64::from(key);

        if *f == "read" {
            let rows = [txn.read(first).await?, txn.read(first + 1).await?];
            return Ok(rows.into_iter().filter(|row| !row.is_null()).collect());
        }

        if txn.any_in(first..=first + 1).await? {
            return Err(Outcome::fail("exists"));
        }

        txn.write(first + i64::from(value[0].is_null()), value.clone()).await?;
        Ok(value.clone())
    }
}
