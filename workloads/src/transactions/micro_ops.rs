//! Transactions as lists of micro-operations, in the form that [`grudge_checkers::transactions`] checks.

use async_trait::async_trait;
use grudge_checkers::checker::Checker;
use grudge_checkers::integrity::Shape;
use grudge_checkers::transactions::{Kind, Promise};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Value, json};

use super::phases::{self, TxnSource};
use super::zipf::{Write, ZipfKeys};
use crate::check::Check;
use crate::client::Program;
use crate::client::transaction::{Procedure, Transaction, integer};
use crate::integrity::Freshness;
use crate::operation::{Attempt, Declaration, Invocation, Outcome};
use crate::workload::{Behaviour, Setup};

/// The operation of all workloads whose transactions are lists of steps.
pub(super) const OPERATIONS: &[Declaration] = &[Declaration::reads_and_writes("txn")];

pub(super) const PROGRAM: Program = Program::Transactions(&MicroOps);

/// The number of keys in a final read.
const BATCH_SIZE: u64 = 16;

/// The transactions of a workload.
pub(super) struct TxnShape {
    pub kind: Kind,
    /// The number of keys in use, unless the test has another.
    pub keys: usize,
    pub writes_per_key: u64,
    /// Draws the micro-operations of one transaction.
    pub draw: fn(&mut ZipfKeys, &mut ChaCha8Rng) -> Vec<Value>,
}

impl TxnShape {
    /// Builds the workload, with a check of its isolation level.
    pub(super) fn behaviour(self, setup: &Setup<'_>) -> Behaviour {
        let options = setup.options;

        // Unless the test names a level, the history is held to the one that its clients ask for.
        let level = options.level();
        let promise = Promise::of(self.kind, level);
        let check = Check::of(Checker::Transactions(promise));
        let keys = ZipfKeys::new(options.keys.unwrap_or(self.keys), self.writes_per_key);
        let keys = if self.kind == Kind::ListAppend { keys.with_short_lives() } else { keys };

        let behaviour = phases::behaviour(options, MicroOpSource { shape: self, keys, max_key: 0 }, vec![check]);
        behaviour.with_integrity(setup, Shape::Transactions, Freshness::MayBeStale)
    }
}

/// Returns the micro-operation that reads `key`.
pub(super) fn read(key: u64) -> Value {
    json!(["r", key, null])
}

/// Draws reads and writes in equal parts. `write` is the name of the writing micro-operation.
pub(super) fn mixed(write: &str, keys: &mut ZipfKeys, rng: &mut ChaCha8Rng) -> Vec<Value> {
    // One transaction in ten is long, so that many short ones commit during it.
    let lengths = if rng.random_ratio(1, 10) { 5..=12 } else { 1..=4 };
    let length = rng.random_range(lengths);

    let steps = (0..length).map(|_| {
        if rng.random::<bool>() {
            let Write { key, number } = keys.write(rng);
            json!([write, key, number])
        } else {
            read(keys.read(rng))
        }
    });
    steps.collect()
}

struct MicroOpSource {
    shape: TxnShape,
    keys: ZipfKeys,
    /// The highest key that was drawn, up to which the final reads go.
    max_key: u64,
}

impl TxnSource for MicroOpSource {
    fn draw(&mut self, rng: &mut ChaCha8Rng) -> Invocation {
        let steps = (self.shape.draw)(&mut self.keys, rng);
        self.max_key = steps.iter().filter_map(|step| step[1].as_u64()).fold(self.max_key, u64::max);
        Invocation::new("txn").with(steps)
    }

    /// A later write of a register would hide the loss of an earlier one. The other half shows anomalies across the
    /// fault.
    fn note_fault(&mut self) {
        if self.shape.kind == Kind::RwRegister {
            self.keys.retire_half();
        }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        let batch = |nth| (nth * BATCH_SIZE..=self.max_key).take(BATCH_SIZE as usize).map(read).collect::<Value>();
        (0..=self.max_key / BATCH_SIZE).map(|nth| Invocation::new("txn").with(batch(nth))).collect()
    }

    fn halves(read: &Invocation) -> Option<[Invocation; 2]> {
        let steps = read.value.as_array().filter(|steps| steps.len() > 1)?;
        let (first, second) = steps.split_at(steps.len() / 2);
        Some([first, second].map(|steps| Invocation::new("txn").with(steps)))
    }
}

struct MicroOps;

#[async_trait]
impl Procedure for MicroOps {
    async fn run(&self, txn: &mut dyn Transaction, invocation: &Invocation) -> Attempt<Value> {
        // The result repeats the micro-operations, with the values of the reads filled in.
        let mut steps = invocation.value.clone();
        for step in steps.as_array_mut().into_iter().flatten() {
            match step.as_array_mut().map(Vec::as_mut_slice) {
                Some([f, key, value]) if f == "r" => *value = txn.read(integer(key)?).await?,
                Some([f, key, value]) if f == "w" => txn.write(integer(key)?, value.clone()).await?,
                Some([f, key, value]) if f == "append" => txn.append(integer(key)?, value.clone()).await?,
                _ => return Err(Outcome::fail("bad-arguments")),
            }
        }

        Ok(steps)
    }

    fn only_reads(&self, invocation: &Invocation) -> bool {
        invocation.value.as_array().into_iter().flatten().all(|step| step[0] == "r")
    }
}
