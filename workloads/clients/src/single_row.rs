//! The workload `register` on a database: each operation is a transaction on one row.

use async_trait::async_trait;
use serde_json::Value;

use crate::operation::{Attempt, Invocation, Outcome};
use crate::transaction::{Procedure, Transaction};

/// Reads, writes, or compares and sets the row of a key.
pub struct SingleRow;

#[async_trait]
impl Procedure for SingleRow {
    async fn run(&self, txn: &mut dyn Transaction, Invocation { f, key, value }: &Invocation) -> Attempt<Value> {
        let key = key.as_ref().and_then(|key| key.parse().ok()).ok_or_else(|| Outcome::fail("no-key"))?;

        match *f {
            "read" => return txn.read(key).await,
            "write" => txn.write(key, value.clone()).await?,
            // Below repeatable read, a read and a write would let two clients replace the same value.
            "cas" if txn.compare_and_set(key, &value[0], value[1].clone()).await? => {}
            "cas" => return Err(Outcome::fail("mismatch")),
            _ => return Err(Outcome::fail("unsupported")),
        }
        Ok(value.clone())
    }
}
