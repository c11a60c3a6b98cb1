//! The index of the watches that have had all events.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;

use super::WatchKey;
use crate::kv::api::KeySpan;

/// The synced watches. A change costs a few lookups, and a search for each watch of a range near its key.
#[derive(Debug, Default)]
pub(super) struct SyncedWatches {
    keys: BTreeMap<Bytes, BTreeSet<WatchKey>>,
    /// The watches of ranges, by the prefix that all keys of the range share.
    ranges: BTreeMap<Bytes, BTreeMap<WatchKey, KeySpan>>,
    /// The number of those prefixes of each length.
    prefix_lengths: BTreeMap<usize, usize>,
}

/// Returns the bytes with which all keys of a range begin.
fn shared_prefix(span: &KeySpan) -> Bytes {
    let KeySpan::Range(start, end) = span else { return Bytes::new() };
    start.slice(..start.iter().zip(end).take_while(|(one, other)| one == other).count())
}

impl SyncedWatches {
    pub(super) fn insert(&mut self, watch: WatchKey, span: &KeySpan) {
        if let KeySpan::Key(key) = span {
            self.keys.entry(key.clone()).or_default().insert(watch);
            return;
        }

        let prefix = shared_prefix(span);
        if !self.ranges.contains_key(&prefix) {
            *self.prefix_lengths.entry(prefix.len()).or_default() += 1;
        }
        self.ranges.entry(prefix).or_default().insert(watch, span.clone());
    }

    /// Returns true if the watch was synced.
    pub(super) fn remove(&mut self, watch: WatchKey, span: &KeySpan) -> bool {
        match span {
            KeySpan::Key(key) => self.remove_of_key(watch, key),
            range => self.remove_of_range(watch, &shared_prefix(range)),
        }
    }

    fn remove_of_key(&mut self, watch: WatchKey, key: &Bytes) -> bool {
        let Some(watches) = self.keys.get_mut(key) else { return false };
        let was_synced = watches.remove(&watch);
        if watches.is_empty() {
            self.keys.remove(key);
        }
        was_synced
    }

    fn remove_of_range(&mut self, watch: WatchKey, prefix: &Bytes) -> bool {
        let Some(watches) = self.ranges.get_mut(prefix) else { return false };
        let was_synced = watches.remove(&watch).is_some();

        if watches.is_empty() {
            self.ranges.remove(prefix);
            self.prefix_lengths.entry(prefix.len()).and_modify(|count| *count -= 1);
            self.prefix_lengths.retain(|_, count| *count > 0);
        }
        was_synced
    }

    /// Returns the watches whose span contains one of these keys.
    pub(super) fn watching(&self, mut keys: Vec<&[u8]>) -> Vec<WatchKey> {
        keys.sort_unstable();
        keys.dedup();
        let mut found: Vec<WatchKey> = keys.iter().filter_map(|key| self.keys.get(*key)).flatten().copied().collect();

        let prefixes =
            keys.iter().flat_map(|key| self.prefix_lengths.range(..=key.len()).map(|(length, _)| &key[..*length]));
        let near: BTreeSet<&[u8]> = prefixes.filter(|prefix| self.ranges.contains_key(*prefix)).collect();

        for (watch, span) in near.into_iter().flat_map(|prefix| &self.ranges[prefix]) {
            let first = keys.partition_point(|key| *key < &span.start()[..]);
            if keys.get(first).is_some_and(|key| span.contains(key)) {
                found.push(*watch);
            }
        }
        found
    }

    pub(super) fn all(&self) -> Vec<WatchKey> {
        self.keys.values().flatten().chain(self.ranges.values().flat_map(BTreeMap::keys)).copied().collect()
    }
}
