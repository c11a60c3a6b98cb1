//! Interactive transactions on a store that has only compare-and-swap of several keys (Kung and Robinson, "On
//! optimistic methods for concurrency control", 1981).
//!
//! Writes are kept back, and committed if certain keys are unchanged since they were read:
//!
//! | isolation | unchanged at the commit |
//! |---|---|
//! | serializable | all keys |
//! | repeatable read | the written keys; all keys in a step before, which makes the reads a snapshot |
//! | below | the keys that were appended to |

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use async_trait::async_trait;
use serde_json::Value;

use super::coordinator::{Coordinator, Versioned, Watching};
use super::options::SqlIsolation;
use super::transaction::{Procedure, Transaction};
use crate::operation::{Attempt, Invocation, Outcome};

/// A transaction in progress, with the rows that it has touched.
struct Optimistic<'a> {
    store: &'a mut dyn Coordinator,
    isolation: SqlIsolation,
    rows: BTreeMap<String, BufferedRow>,
}

struct BufferedRow {
    /// The value in this transaction, and the version that was read.
    versioned: Versioned,
    written: bool,
    /// Set if one statement has read and written it.
    is_guarded: bool,
}

/// Runs the transaction of an operation.
pub async fn run(
    store: &mut dyn Coordinator,
    isolation: SqlIsolation,
    procedure: &dyn Procedure,
    invocation: &Invocation,
) -> Attempt<Value> {
    let mut txn = Optimistic { store, isolation, rows: BTreeMap::new() };
    let value = procedure.run(&mut txn, invocation).await?;

    let written = txn.rows.iter().filter(|(_, row)| row.written);
    let writes: Vec<_> = written.map(|(path, row)| (path.clone(), row.versioned.value.clone())).collect();

    match isolation {
        // If no row has changed by the commit, the whole transaction could have run at that moment.
        SqlIsolation::Serializable => txn.commit(|_| true, &writes).await?,

        // The first step proves that the reads form a snapshot. In the second, the first committer of a row wins. Rows
        // that were only read may change in between, which allows write skew.
        SqlIsolation::RepeatableRead | SqlIsolation::Snapshot => {
            txn.commit(|_| true, &[]).await?;
            txn.commit(|row| row.written, &writes).await?;
        }

        // An append is one statement at every level, so it must not overwrite another.
        SqlIsolation::ReadCommitted | SqlIsolation::ReadUncommitted => {
            txn.commit(|row| row.is_guarded, &writes).await?
        }
    }

    Ok(value)
}

impl Optimistic<'_> {
    /// Returns the buffered row of `key`, which is read from the store at its first use.
    async fn row(&mut self, key: i64) -> Attempt<&mut BufferedRow> {
        Ok(match self.rows.entry(format!("/grudge/txn/{key}")) {
            Entry::Occupied(row) => row.into_mut(),
            Entry::Vacant(entry) => {
                let versioned = self.store.read(entry.key(), Watching::No).await?;
                entry.insert(BufferedRow { versioned, written: false, is_guarded: false })
            }
        })
    }

    /// Makes the writes if none of the rows that `compared` selects has changed since it was read.
    async fn commit(&mut self, compared: fn(&BufferedRow) -> bool, writes: &[(String, Value)]) -> Attempt<()> {
        let rows = self.rows.iter().filter(|(_, row)| compared(row));
        let unchanged: Vec<_> = rows.map(|(path, row)| (path.clone(), row.versioned.version)).collect();
        if unchanged.is_empty() && writes.is_empty() {
            return Ok(());
        }

        match self.store.commit(&unchanged, writes).await {
            Ok(true) => Ok(()),
            Ok(false) => Err(Outcome::fail("conflict")),
            // A commit without writes changes nothing, even if its answer is lost.
            Err(error) if writes.is_empty() => Err(error.without_effect()),
            Err(error) => Err(error),
        }
    }
}

#[async_trait]
impl Transaction for Optimistic<'_> {
    fn isolation(&self) -> SqlIsolation {
        self.isolation
    }

    async fn read(&mut self, key: i64) -> Attempt<Value> {
        Ok(self.row(key).await?.versioned.value.clone())
    }

    async fn write(&mut self, key: i64, value: Value) -> Attempt<()> {
        let row = self.row(key).await?;
        row.versioned.value = value;
        row.written = true;
        Ok(())
    }

    async fn append(&mut self, key: i64, element: Value) -> Attempt<()> {
        let row = self.row(key).await?;
        match &mut row.versioned.value {
            Value::Array(list) => list.push(element),
            empty => *empty = vec![element].into(),
        }

        row.written = true;
        row.is_guarded = true;
        Ok(())
    }

    async fn compare_and_set(&mut self, key: i64, old: &Value, new: Value) -> Attempt<bool> {
        let row = self.row(key).await?;
        if row.versioned.value != *old {
            return Ok(false);
        }

        row.is_guarded = true;
        self.write(key, new).await.map(|()| true)
    }
}
