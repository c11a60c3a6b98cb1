//! Consul's key-value store. Every write is a transaction, most of a single operation.

use bytes::Bytes;
use grudge_nodes_core::replica::replicated_log::Index;
use serde::{Deserialize, Serialize};

use super::budget::{Budget, TooLarge};
use super::paged_map::PagedMap;

/// The bytes that count for an entry of a result beside its key and its value.
const ENTRY_BYTES: usize = 256;
/// A tree with more keys is deleted by whole pages.
const FEW_KEYS: usize = 1_024;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct KvEntry {
    pub value: Bytes,
    pub flags: u64,
    /// The holder of its lock.
    pub session: Option<String>,
    /// The number of times that its lock was acquired.
    pub lock_index: u64,
    /// The log indexes of its creation and of its last change.
    pub created: Index,
    pub modified: Index,
}

impl KvEntry {
    /// Returns the bytes that count for it in a result.
    pub fn weight(&self, key: &str) -> usize {
        ENTRY_BYTES + key.len() + self.value.len()
    }

    /// Returns this entry with the value, the flags and the lock that a write leaves.
    fn written_by(mut self, op: &KvOp) -> KvEntry {
        self.value = op.value.clone();
        self.flags = op.flags;

        // A holder that acquires its lock again does not raise the lock index, which tells holders apart.
        if op.verb == Verb::Lock && self.session.as_ref() != Some(&op.session) {
            self.session = Some(op.session.clone());
            self.lock_index = self.lock_index.saturating_add(1);
        } else if op.verb == Verb::Unlock {
            self.session = None;
        }

        self
    }
}

#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Verb {
    Set,
    Cas,
    Lock,
    Unlock,
    Get,
    GetTree,
    CheckIndex,
    CheckSession,
    CheckNotExists,
    Delete,
    DeleteTree,
    DeleteCas,
}

impl Verb {
    pub fn only_reads(self) -> bool {
        matches!(self, Verb::Get | Verb::GetTree | Verb::CheckIndex | Verb::CheckSession | Verb::CheckNotExists)
    }
}

#[derive(Serialize, Deserialize)]
pub(super) struct KvOp {
    pub verb: Verb,
    pub key: String,
    pub value: Bytes,
    pub flags: u64,
    /// The expected index of the last change; 0 for a key that does not exist.
    pub index: Index,
    pub session: String,
}

/// The reason for which an operation has failed.
#[derive(derive_more::From)]
pub(super) enum KvFailure {
    /// The condition that does not hold, in words that follow the key.
    Condition(&'static str),
    TooLarge(TooLarge),
}

/// The entries that a request returns. Their values share their memory with the store.
pub(super) struct KvResults {
    pub entries: Vec<(String, KvEntry)>,
    budget: Budget,
}

impl KvResults {
    pub fn within(budget: Budget) -> KvResults {
        KvResults { entries: Vec::new(), budget }
    }

    pub fn add(&mut self, key: &str, entry: KvEntry) -> Result<(), TooLarge> {
        self.budget.spend(entry.weight(key))?;
        self.entries.push((key.to_owned(), entry));
        Ok(())
    }

    fn add_without_value(&mut self, key: &str, entry: KvEntry) -> Result<(), TooLarge> {
        self.add(key, KvEntry { value: Bytes::new(), ..entry })
    }
}

/// A change of a transaction, with what it has replaced.
pub(super) enum Undo {
    Key(String, Option<KvEntry>),
    /// Whole pages were removed from this table.
    Pages(KvTable),
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct KvTable {
    pub entries: PagedMap<KvEntry>,
}

impl KvTable {
    /// Returns the entries whose keys begin with `prefix`.
    pub fn tree<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a String, &'a KvEntry)> {
        self.entries.iter_from(prefix).take_while(move |(key, _)| key.starts_with(prefix))
    }

    /// Checks the condition of an operation, and adds what it reads to the results. It changes nothing.
    pub fn inspect(&self, op: &KvOp, results: &mut KvResults) -> Result<(), KvFailure> {
        let old = self.entries.get(&op.key);
        let entry = old.cloned().unwrap_or_default();
        let held = entry.session.as_ref() == Some(&op.session);

        match op.verb {
            Verb::Get | Verb::CheckIndex | Verb::CheckSession if old.is_none() => Err("doesn't exist".into()),
            Verb::CheckNotExists if old.is_some() => Err("exists".into()),
            Verb::DeleteCas if old.is_none() => Ok(()),

            // A missing key has the index 0, so a compare-and-set with 0 creates a key only if it is absent.
            Verb::Cas | Verb::CheckIndex | Verb::DeleteCas if entry.modified != op.index => {
                Err("has another index".into())
            }

            // Locks are advisory: they exclude other lockers, but no plain write or delete.
            Verb::Lock if entry.session.is_some() && !held => Err("is locked by another session".into()),
            Verb::Unlock | Verb::CheckSession if !held => Err("is not locked by this session".into()),

            Verb::Get => Ok(results.add(&op.key, entry)?),
            Verb::GetTree => Ok(self.tree(&op.key).try_for_each(|(key, entry)| results.add(key, entry.clone()))?),
            Verb::CheckIndex | Verb::CheckSession => Ok(results.add_without_value(&op.key, entry)?),
            _ => Ok(()),
        }
    }

    /// Performs an operation, and adds its entries to the results.
    pub fn perform(
        &mut self,
        index: Index,
        op: &KvOp,
        undo: &mut Vec<Undo>,
        results: &mut KvResults,
    ) -> Result<(), KvFailure> {
        self.inspect(op, results)?;

        match op.verb {
            Verb::Get | Verb::GetTree | Verb::CheckIndex | Verb::CheckSession | Verb::CheckNotExists => {}
            Verb::Delete | Verb::DeleteCas => {
                undo.extend(self.entries.remove(&op.key).map(|old| Undo::Key(op.key.clone(), Some(old))));
            }

            Verb::DeleteTree => {
                if self.tree(&op.key).nth(FEW_KEYS).is_some() {
                    undo.push(Undo::Pages(self.clone()));
                    self.entries.remove_pages(&op.key);
                }

                let keys: Vec<String> = self.tree(&op.key).map(|(key, _)| key.clone()).collect();
                undo.extend(keys.into_iter().map(|key| Undo::Key(key.clone(), self.entries.remove(&key))));
            }

            Verb::Set | Verb::Cas | Verb::Lock | Verb::Unlock => {
                let old = self.entries.get(&op.key).cloned();
                let mut entry = old.clone().unwrap_or(KvEntry { created: index, ..KvEntry::default() }).written_by(op);

                // As in Consul, writing what is there already is no change.
                if old.as_ref() != Some(&entry) {
                    entry.modified = index;
                    self.entries.insert(op.key.clone(), entry.clone());
                    undo.push(Undo::Key(op.key.clone(), old));
                }
                results.add_without_value(&op.key, entry)?;
            }
        }

        Ok(())
    }

    /// Undoes the changes of a transaction, the last one first.
    pub fn roll_back(&mut self, undo: Vec<Undo>) {
        for change in undo.into_iter().rev() {
            match change {
                Undo::Key(key, Some(old)) => self.entries.insert(key, old),
                Undo::Key(key, None) => _ = self.entries.remove(&key),
                Undo::Pages(old) => *self = old,
            }
        }
    }
}
