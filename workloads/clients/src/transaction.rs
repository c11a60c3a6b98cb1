//! Interactive transactions over numbered keys, as every store with transactions offers them to workloads.

use std::ops::RangeInclusive;

use async_trait::async_trait;
use grudge_checkers_core::transactions::isolation::Isolation;
use serde_json::Value;

use super::SqlIsolation;
use crate::operation::{Attempt, Invocation, Outcome};

/// A transaction that has begun.
#[async_trait]
pub trait Transaction: Send {
    /// Reads the value of a key, which is `null` before its first write.
    async fn read(&mut self, key: i64) -> Attempt<Value>;

    /// Replaces the value of a key.
    async fn write(&mut self, key: i64, value: Value) -> Attempt<()>;

    /// Adds an element to the list of a key, in one statement.
    async fn append(&mut self, key: i64, element: Value) -> Attempt<()>;

    /// Replaces the value of a key if it is `old`, in one statement. Returns false if it is not.
    async fn compare_and_set(&mut self, key: i64, old: &Value, new: Value) -> Attempt<bool>;

    /// Returns the level that it has asked for.
    fn isolation(&self) -> SqlIsolation {
        SqlIsolation::default()
    }

    /// Replaces a value that it has read. From snapshot isolation on, the store must keep others from replacing it,
    /// too. Below that an application has to, so the write is conditional.
    async fn update(&mut self, key: i64, old: &Value, new: Value) -> Attempt<()> {
        if self.isolation().promise().implies(Isolation::SnapshotIsolation) {
            return self.write(key, new).await;
        }
        self.compare_and_set(key, old, new).await?.then_some(()).ok_or_else(|| Outcome::fail("conflict"))
    }

    /// Returns true if any of a few keys has a value. A database finds that out by a predicate.
    async fn any_in(&mut self, keys: RangeInclusive<i64>) -> Attempt<bool> {
        for key in keys {
            if !self.read(key).await?.is_null() {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The statements that a workload runs in the transaction of each operation.
#[async_trait]
pub trait Procedure: Sync {
    /// Returns the value of the operation, which counts if the transaction commits. An error aborts it.
    async fn run(&self, txn: &mut dyn Transaction, invocation: &Invocation) -> Attempt<Value>;

    /// Returns true if an operation writes nothing, so that a standby can serve it.
    fn only_reads(&self, invocation: &Invocation) -> bool {
        invocation.f == "read"
    }
}

/// Reads an argument that has to be an integer.
pub fn integer(value: &Value) -> Attempt<i64> {
    value.as_i64().ok_or_else(|| Outcome::fail("bad-arguments"))
}

/// Returns a stored number, or `initial` if none was stored. Anything else was written by no client, and becomes a text
/// so that the checks find it.
pub fn number_or_text(stored: &Value, initial: i64) -> Value {
    match stored {
        Value::Null => initial.into(),
        _ if stored.is_i64() || stored.is_string() => stored.clone(),
        _ => stored.to_string().into(),
    }
}
