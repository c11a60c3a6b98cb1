//! Indexes of the micro-operations of each key and of the writers of each value, and the transactions that happened.

use grudge_checkers_history::Outcome;
use rustc_hash::{FxBuildHasher, FxHashMap};

use super::txn_store::{Code, Key, Micro, MicroAction, Txn, TxnStore, number};

/// Micro-operations by key, in the order in which their transactions ended; those of one transaction are adjacent and
/// in its order.
pub(super) struct KeyIndex {
    starts: Vec<u32>,
    micros: Vec<u32>,
}

impl KeyIndex {
    pub(super) fn new(store: &TxnStore) -> Self {
        // A counting sort by key, which keeps the order within each key.
        let mut starts = vec![0_u32; store.keys() + 1];
        store.micros.iter().for_each(|micro| starts[micro.key as usize + 1] += 1);
        for at in 0..store.keys() {
            starts[at + 1] += starts[at];
        }

        let mut next = starts.clone();
        let mut micros = vec![0; store.micros.len()];
        for (number, micro) in (0..).zip(&store.micros) {
            let slot = &mut next[micro.key as usize];
            micros[*slot as usize] = number;
            *slot += 1;
        }

        KeyIndex { starts, micros }
    }

    pub(super) fn of(&self, key: Key) -> &[u32] {
        &self.micros[self.starts[key as usize] as usize..self.starts[key as usize + 1] as usize]
    }
}

/// The write of a value.
#[derive(Clone, Copy, Debug)]
pub(super) struct WriteRef {
    pub(super) txn: Txn,
    /// Number of the micro-operation.
    pub(super) micro: u32,
    /// True if it is the transaction's last write of the key.
    pub(super) last: bool,
}

/// Writes of one key, by value.
#[derive(Debug, Default)]
pub(super) struct WriteIndex {
    by_value: FxHashMap<Code, WriteRef>,
}

/// A value that was written more than once, so that the writer of a read value is ambiguous.
#[derive(Debug)]
pub(super) struct DuplicateWrite {
    pub(super) key: Key,
    pub(super) value: Code,
    pub(super) by: [Txn; 2],
}

impl WriteIndex {
    /// Indexes the writes of a key. If an aborted write has the same value as another, the other one counts: it is the
    /// retry that took effect.
    pub(super) fn of(store: &TxnStore, micros: &[u32]) -> Result<WriteIndex, DuplicateWrite> {
        let aborted = |txn: Txn| store.txns[txn as usize].outcome == Outcome::Fail;
        let writes =
            micros.iter().filter(|&&number| matches!(store.micros[number as usize].act, MicroAction::Write(_)));
        let mut by_value: FxHashMap<Code, WriteRef> =
            FxHashMap::with_capacity_and_hasher(writes.count(), FxBuildHasher);
        let mut last_of = None;

        // Going backwards, the first write met of each transaction is its last.
        for &number in micros.iter().rev() {
            let Micro { txn, key, act } = store.micros[number as usize];
            let MicroAction::Write(value) = act else { continue };
            let write = WriteRef { txn, micro: number, last: last_of != Some(txn) };
            last_of = Some(txn);

            match by_value.get(&value) {
                Some(known) if !aborted(known.txn) && !aborted(write.txn) => {
                    return Err(DuplicateWrite { key, value, by: [write.txn, known.txn] });
                }
                Some(_) if aborted(write.txn) => {}
                _ => {
                    by_value.insert(value, write);
                }
            }
        }

        Ok(WriteIndex { by_value })
    }

    pub(super) fn get(&self, value: Code) -> Option<WriteRef> {
        self.by_value.get(&value).copied()
    }
}

/// Tells for each transaction whether it happened: those that committed did, and indeterminate ones of which a write
/// was read. Transactions are atomic, so all their writes count.
pub(super) fn happened(store: &TxnStore, by_key: &KeyIndex) -> Vec<bool> {
    let mut happened: Vec<bool> = store.txns.iter().map(|txn| txn.outcome == Outcome::Ok).collect();
    if store.txns.iter().all(|txn| txn.outcome != Outcome::Info) {
        return happened;
    }

    for key in 0..number(store.keys()) {
        let micros = by_key.of(key);
        let is_indeterminate_write = |micro: &&u32| {
            let Micro { txn, act, .. } = store.micros[**micro as usize];
            matches!(act, MicroAction::Write(_)) && store.txns[txn as usize].outcome == Outcome::Info
        };

        if !micros.iter().any(|micro| is_indeterminate_write(&micro)) {
            continue;
        }

        // If a value was written twice, reading it does not show which writer happened.
        let Ok(writes) = WriteIndex::of(store, micros) else { continue };
        let mut mark_read = |value: Code| {
            if let Some(write) = writes.get(value)
                && store.txns[write.txn as usize].outcome == Outcome::Info
            {
                happened[write.txn as usize] = true;
            }
        };

        // The branches hold every element that any read of a list returned.
        for &branch in store.branches_of(key) {
            store.branch(branch).iter().for_each(|&value| mark_read(value));
        }

        for &micro in micros {
            if let Micro { act: MicroAction::Value(Some(value)), txn, .. } = store.micros[micro as usize]
                && store.committed(txn)
            {
                mark_read(value);
            }
        }
    }

    happened
}
