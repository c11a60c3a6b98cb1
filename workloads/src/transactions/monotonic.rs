//! Counters that transactions increment by a read and a write. No client may see one go back.

use async_trait::async_trait;
use grudge_checkers::integrity::Shape;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde_json::{Map, Value};

use super::phases::{self, TxnSource};

use crate::client::Program;
use crate::client::transaction::{Procedure, Transaction, integer, number_or_text};
use crate::integrity::Freshness;
use crate::operation::{Attempt, BAD_REPLY, Declaration, Invocation, Outcome};
use crate::workload::WorkloadInfo;

pub(crate) const MONOTONIC: WorkloadInfo = WorkloadInfo {
    name: "monotonic",
    summary: "transactions that increment counters or read all of them; none may go back",
    like: None,
    declared: &[Declaration::reads_and_writes("increment"), Declaration::reads("read")],
    takes_locks: false,
    program: Program::Transactions(&Increments),
    build: |setup| {
        let count = setup.options.keys.unwrap_or(4).min(phases::MAX_ROWS);
        let counters = Counters { count: count as u64 };
        let behaviour =
            phases::behaviour(setup.options, counters, vec![phases::check_of_snapshots("monotonic", setup.options)]);
        behaviour.with_integrity(setup, Shape::Counters, Freshness::Recent)
    },
};

struct Counters {
    count: u64,
}

impl Counters {
    fn read(&self) -> Invocation {
        Invocation::new("read").with(Value::from_iter(0..self.count))
    }
}

impl TxnSource for Counters {
    fn draw(&mut self, rng: &mut ChaCha8Rng) -> Invocation {
        if rng.random() { self.read() } else { Invocation::new("increment").with(rng.random_range(0..self.count)) }
    }

    fn final_reads(&self) -> Vec<Invocation> {
        vec![self.read()]
    }
}

struct Increments;

#[async_trait]
impl Procedure for Increments {
    async fn run(&self, txn: &mut dyn Transaction, invocation: &Invocation) -> Attempt<Value> {
        // A `read` names all counters, and an `increment` one.
        let counters = invocation.value.as_array().map_or(std::slice::from_ref(&invocation.value), Vec::as_slice);

        let mut values = Map::new();
        for counter in counters {
            let key = integer(counter)?;
            let stored = txn.read(key).await?;
            let mut value = number_or_text(&stored, 0);

            // The client adds, not the store, so that two increments could overwrite each other.
            if invocation.f == "increment" {
                value = value.as_i64().ok_or_else(|| Outcome::fail(BAD_REPLY))?.saturating_add(1).into();
                txn.update(key, &stored, value.clone()).await?;
            }

            values.insert(counter.to_string(), value);
        }

        Ok(values.into())
    }
}
