//! Reads with the writers of their values, and the writers of each key: the input for deciding a level, in a history in
//! which every read returns a committed value.

use grudge_checkers_history::Outcome;
use rustc_hash::{FxHashMap, FxHashSet};

use super::Kind;
use super::lists::AppendOrder;
use super::txn_store::{Key, MicroAction, Txn, TxnRecord, TxnStore, number};
use super::write_index::{KeyIndex, WriteIndex};

/// Source of a read of the initial state.
pub(super) const INITIAL: Txn = Txn::MAX;
/// Source of micro-operations that read no other transaction's write: writes, and reads of the transaction's own write.
const OWN: Txn = Txn::MAX - 1;

/// A read of a key, with the transaction that wrote the value.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct ReadFrom {
    pub(super) key: Key,
    pub(super) source: Txn,
    /// True if it is the last read before the transaction itself wrote the key.
    pub(super) is_overwritten: bool,
}

/// A key that a transaction wrote, and the transaction's place among the key's writers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct KeyWrite {
    pub(super) key: Key,
    pub(super) place: u32,
}

/// Reads and writes of the transactions that happened, renumbered in the order of invocations.
#[derive(Debug, Default)]
pub(super) struct Facts {
    pub(super) txns: Vec<TxnRecord>,
    /// Numbers of the transactions and keys in the history's [`TxnStore`].
    pub(super) names: Vec<Txn>,
    pub(super) keys: Vec<Key>,
    /// Start of each transaction's reads, and all reads in program order.
    reads_from: Vec<u32>,
    reads: Vec<ReadFrom>,
    /// Start of each key's writers, and all writers: first those in known order, then the others.
    writers_from: Vec<u32>,
    writers: Vec<Txn>,
    known: Vec<u32>,
    /// Start of each transaction's writes, and all writes by key.
    written_from: Vec<u32>,
    written: Vec<KeyWrite>,
}

impl Facts {
    /// Returns none if a value was written twice, so that its writer is ambiguous.
    pub(super) fn of(store: &TxnStore, by_key: &KeyIndex, happened: &[bool], kind: Kind) -> Option<Facts> {
        // Transactions that did not happen are dropped, and the rest are renumbered.
        let names: Vec<Txn> = (0..).zip(happened).filter(|(_, happened)| **happened).map(|(txn, _)| txn).collect();
        let mut numbers = vec![OWN; store.txns.len()];
        (0..).zip(&names).for_each(|(number, &txn)| numbers[txn as usize] = number);

        // Key by key, find the writers and the source of each read.
        let mut facts = Facts { keys: (0..number(store.keys())).collect(), writers_from: vec![0], ..Facts::default() };
        let mut sources = vec![ReadSource { txn: OWN, is_overwritten: false }; store.micros.len()];
        for &key in &facts.keys {
            let micros = by_key.of(key);
            let first = facts.writers.len();
            let known = match kind {
                Kind::ListAppend => trace_list(store, key, micros, happened, &mut facts.writers, &mut sources)?,
                Kind::RwRegister => trace_register(store, micros, happened, &mut facts.writers, &mut sources)?,
            };

            facts.writers[first..].iter_mut().for_each(|txn| *txn = numbers[*txn as usize]);
            facts.known.push(known);
            facts.writers_from.push(number(facts.writers.len()));
        }

        // Regroup the reads by transaction, in program order.
        for &txn in &names {
            facts.reads_from.push(number(facts.reads.len()));
            let first = store.txns[txn as usize].first as usize;
            let micros = store.micros_of(txn);
            for (micro, &source) in micros.iter().zip(&sources[first.min(sources.len())..]) {
                let ReadSource { txn, is_overwritten } = source;
                if txn != OWN {
                    let source = if txn == INITIAL { INITIAL } else { numbers[txn as usize] };
                    facts.reads.push(ReadFrom { key: micro.key, source, is_overwritten });
                }
            }
        }

        facts.reads_from.push(number(facts.reads.len()));

        facts.txns = names.iter().map(|&txn| store.txns[txn as usize].clone()).collect();
        facts.names = names;
        facts.sort_writes();
        Some(facts)
    }

    /// Restricts the facts to some transactions, given in order. Reads from other transactions are dropped, and so are
    /// indeterminate transactions that none of the rest read from: nothing shows that they happened.
    pub(super) fn restrict_to(&self, txns: &[Txn]) -> Facts {
        let read: FxHashSet<Txn> = txns.iter().flat_map(|&txn| self.reads(txn)).map(|read| read.source).collect();
        let mut chosen = txns.to_vec();
        chosen.retain(|txn| self.committed(*txn) || read.contains(txn));

        let numbers: FxHashMap<Txn, Txn> = chosen.iter().copied().zip(0..).collect();

        let mut keys: Vec<Key> = Vec::new();
        keys.extend(chosen.iter().flat_map(|&txn| self.written(txn)).map(|written| written.key));
        keys.extend(chosen.iter().flat_map(|&txn| self.reads(txn)).map(|read| read.key));
        keys.sort_unstable();
        keys.dedup();

        // Sorting by key and place keeps the known order among the remaining writers.
        let mut writers: Vec<(KeyWrite, Txn)> = Vec::new();
        for &txn in &chosen {
            writers.extend(self.written(txn).iter().map(|&written| (written, numbers[&txn])));
        }
        writers.sort_unstable();

        let mut facts = Facts { writers_from: vec![0], ..Facts::default() };
        for &key in &keys {
            let of_key = &writers[writers.partition_point(|(written, _)| written.key < key)..];
            let of_key = &of_key[..of_key.partition_point(|(written, _)| written.key == key)];
            let known = of_key.partition_point(|(written, _)| written.place < self.known(key));
            facts.known.push(number(known));
            facts.writers.extend(of_key.iter().map(|(_, txn)| txn));
            facts.writers_from.push(number(facts.writers.len()));
        }

        for &txn in &chosen {
            facts.reads_from.push(number(facts.reads.len()));
            facts.reads.extend(self.reads(txn).iter().filter_map(|read| {
                let source = if read.source == INITIAL { INITIAL } else { *numbers.get(&read.source)? };
                Some(ReadFrom { key: number(keys.binary_search(&read.key).ok()?), source, ..*read })
            }));
        }

        facts.reads_from.push(number(facts.reads.len()));

        facts.txns = chosen.iter().map(|&txn| self.txns[txn as usize].clone()).collect();
        facts.names = chosen.iter().map(|&txn| self.names[txn as usize]).collect();
        facts.keys = keys.iter().map(|&key| self.keys[key as usize]).collect();
        facts.sort_writes();
        facts
    }

    /// Builds each transaction's list of writes from each key's list of writers, by a counting sort.
    fn sort_writes(&mut self) {
        self.written_from = vec![0; self.txns.len() + 1];
        self.writers.iter().for_each(|&txn| self.written_from[txn as usize + 1] += 1);
        for at in 1..self.written_from.len() {
            self.written_from[at] += self.written_from[at - 1];
        }

        let mut next = self.written_from.clone();
        self.written = vec![KeyWrite { key: 0, place: 0 }; self.writers.len()];
        // Visiting the keys in order leaves each list sorted, which `write` needs for its binary search.
        for key in 0..number(self.known.len()) {
            let range = self.writers_from[key as usize] as usize..self.writers_from[key as usize + 1] as usize;
            for (place, &txn) in (0..).zip(&self.writers[range]) {
                let slot = &mut next[txn as usize];
                self.written[*slot as usize] = KeyWrite { key, place };
                *slot += 1;
            }
        }
    }

    /// Returns the writers of a key: first those in known order, then the others.
    pub(super) fn writers(&self, key: Key) -> &[Txn] {
        &self.writers[self.writers_from[key as usize] as usize..self.writers_from[key as usize + 1] as usize]
    }

    /// Returns the number of the key's writers in known order.
    pub(super) fn known(&self, key: Key) -> u32 {
        self.known[key as usize]
    }

    /// Returns a transaction's writes, by key.
    pub(super) fn written(&self, txn: Txn) -> &[KeyWrite] {
        &self.written[self.writes_of(txn)]
    }

    /// Returns the number of all writes.
    pub(super) fn writes(&self) -> usize {
        self.written.len()
    }

    /// Returns the numbers of a transaction's writes.
    pub(super) fn writes_of(&self, txn: Txn) -> std::ops::Range<usize> {
        self.written_from[txn as usize] as usize..self.written_from[txn as usize + 1] as usize
    }

    /// Returns the number of a transaction's write of a key; none for the initial state.
    pub(super) fn write(&self, txn: Txn, key: Key) -> Option<usize> {
        if txn == INITIAL {
            return None;
        }
        let at = self.written(txn).binary_search_by_key(&key, |written| written.key).ok()?;
        Some(self.written_from[txn as usize] as usize + at)
    }

    /// Returns the place of a transaction among the writers of a key.
    pub(super) fn place(&self, txn: Txn, key: Key) -> Option<u32> {
        self.write(txn, key).map(|write| self.written[write].place)
    }

    /// Returns a transaction's reads of others' writes, in program order.
    pub(super) fn reads(&self, txn: Txn) -> &[ReadFrom] {
        &self.reads[self.reads_from[txn as usize] as usize..self.reads_from[txn as usize + 1] as usize]
    }

    /// Tells whether one writer of a key is known to precede another.
    pub(super) fn is_earlier(&self, key: Key, one: Txn, other: Txn) -> bool {
        let known = self.known(key);
        known > 0
            && other != INITIAL
            && self.place(other, key).is_some_and(|other| other < known && self.place(one, key) < Some(other))
    }

    pub(super) fn committed(&self, txn: Txn) -> bool {
        self.txns[txn as usize].outcome == Outcome::Ok
    }
}

/// Writer of the value that a micro-operation read, by its number in the store.
#[derive(Clone, Copy)]
struct ReadSource {
    txn: Txn,
    is_overwritten: bool,
}

/// Marks the reads of a key that their transaction then overwrote.
fn mark_overwritten(store: &TxnStore, micros: &[u32], sources: &mut [ReadSource]) {
    let mut writer = OWN;
    for pair in micros.windows(2) {
        let one = &store.micros[pair[0] as usize];
        let other = &store.micros[pair[1] as usize];

        // Only the read directly before a transaction's first write counts: later ones return its own value.
        if matches!(one.act, MicroAction::Write(_)) {
            writer = one.txn;
        } else if matches!(other.act, MicroAction::Write(_)) && one.txn == other.txn && writer != one.txn {
            sources[pair[0] as usize].is_overwritten = true;
        }
    }
}

/// Adds the writers of a list and sets the sources of its reads. Returns the number of writers in known order.
fn trace_list(
    store: &TxnStore,
    key: Key,
    micros: &[u32],
    happened: &[bool],
    writers: &mut Vec<Txn>,
    sources: &mut [ReadSource],
) -> Option<u32> {
    let order = AppendOrder::of(store, key, micros, happened).ok()?;
    let first = writers.len();
    for &txn in order.known.iter().map(|append| &append.txn) {
        if writers[first..].last() != Some(&txn) {
            writers.push(txn);
        }
    }

    mark_overwritten(store, micros, sources);
    let known = number(writers.len() - first);
    writers.extend(order.unseen.iter().filter(|txn| order.known.last().is_none_or(|last| last.txn != **txn)));

    for &micro in micros {
        let op = &store.micros[micro as usize];
        if let MicroAction::List { base, .. } = op.act
            && store.committed(op.txn)
        {
            // A list counts as read from the writer of its last element.
            let source = order.last(base.len).map_or(INITIAL, |append| append.txn);
            sources[micro as usize].txn = if source == op.txn { OWN } else { source };
        }
    }

    Some(known)
}

/// Adds the writers of a register and sets the sources of its reads. Returns the number of writers in known order.
fn trace_register(
    store: &TxnStore,
    micros: &[u32],
    happened: &[bool],
    writers: &mut Vec<Txn>,
    sources: &mut [ReadSource],
) -> Option<u32> {
    let writes = WriteIndex::of(store, micros).ok()?;
    let first = writers.len();
    mark_overwritten(store, micros, sources);

    for &micro in micros {
        let op = &store.micros[micro as usize];
        match op.act {
            MicroAction::Write(_) if happened[op.txn as usize] && writers[first..].last() != Some(&op.txn) => {
                writers.push(op.txn);
            }
            MicroAction::Value(value) if store.committed(op.txn) => {
                let source = match value {
                    None => INITIAL,
                    Some(value) => writes.get(value).map_or(OWN, |write| write.txn),
                };
                sources[micro as usize].txn = if source == op.txn { OWN } else { source };
            }
            _ => {}
        }
    }

    // A read of a register does not show the order of earlier writes.
    Some(0)
}
