//! Lists and maps in parts, so that no message grows with the state.

use std::collections::BTreeMap;
use std::iter::{self, Peekable};
use std::ops::Bound;

use grudge_nodes_core::replica::encoding::size;
use serde::{Deserialize, Serialize};

/// A part ends with the item that brings it to so many bytes.
const PART_BYTES: usize = 256 << 10;

/// Takes the items of one part.
pub fn take<T: Serialize>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut part = Vec::new();
    let mut bytes = 0;

    for item in items {
        bytes += size(&item);
        part.push(item);
        if bytes >= PART_BYTES {
            break;
        }
    }

    part
}

/// Divides items into parts, none of which is empty.
pub fn split<T: Serialize>(mut items: impl Iterator<Item = T>) -> impl Iterator<Item = Vec<T>> {
    iter::from_fn(move || Some(take(&mut items)).filter(|part| !part.is_empty()))
}

/// Returns the bounds of the keys after this one, or of all keys.
pub fn keys_after<K>(key: Option<&K>) -> (Bound<&K>, Bound<&K>) {
    (key.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded)
}

/// All entries of a map in one range of keys. So it also tells which keys the map lacks.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct MapPart<K: Ord, V> {
    /// The range begins after this key, or at the start.
    pub after: Option<K>,
    /// The entries of the map within the range.
    pub entries: BTreeMap<K, V>,
    /// Unless this is set, the range ends with the last entry.
    is_last: bool,
}

impl<K: Clone + Ord + Serialize, V: Serialize> MapPart<K, V> {
    /// Makes the part that follows a key, from the ascending entries that follow it.
    pub fn new(after: Option<K>, entries: impl Iterator<Item = (K, V)>) -> MapPart<K, V> {
        MapPart::take_from(after, &mut entries.peekable())
    }

    fn take_from(after: Option<K>, rest: &mut Peekable<impl Iterator<Item = (K, V)>>) -> MapPart<K, V> {
        let entries = take(&mut *rest).into_iter().collect();
        MapPart { after, entries, is_last: rest.peek().is_none() }
    }

    /// Divides ascending entries into parts that together cover all keys.
    pub fn all(entries: impl Iterator<Item = (K, V)>) -> Vec<MapPart<K, V>> {
        let mut rest = entries.peekable();
        let first = MapPart::take_from(None, &mut rest);
        let next = |part: &Self| Some(MapPart::take_from(Some(part.continues_after()?.clone()), &mut rest));

        iter::successors(Some(first), next).collect()
    }

    /// Returns the key after which the next part begins, or `None` if this is the last.
    pub fn continues_after(&self) -> Option<&K> {
        self.entries.keys().next_back().filter(|_| !self.is_last)
    }

    /// Returns true if a key lies beyond this part's range.
    pub fn ends_before(&self, key: &K) -> bool {
        self.continues_after().is_some_and(|last| last < key)
    }

    /// Returns the keys of another map that lie in this part's range.
    pub fn covered<'a, T>(&'a self, map: &'a BTreeMap<K, T>) -> impl Iterator<Item = &'a K> {
        map.range(keys_after(self.after.as_ref())).map(|(key, _)| key).take_while(|key| !self.ends_before(key))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn even_keys() -> Vec<MapPart<u32, String>> {
        MapPart::all((1..50).map(|key| (2 * key, "x".repeat(PART_BYTES / 10))))
    }

    #[test]
    fn a_part_does_not_grow_with_the_map() {
        assert_eq!(Vec::from_iter(even_keys().iter().map(|part| part.entries.len())), [10, 10, 10, 10, 9]);
    }

    #[test]
    fn each_key_is_covered_by_one_part() {
        let other = BTreeMap::from_iter((0..200).map(|key| (key, ())));
        for parts in [even_keys(), MapPart::all(iter::empty())] {
            assert!(parts.iter().flat_map(|part| part.covered(&other)).eq(other.keys()));
        }
    }
}
