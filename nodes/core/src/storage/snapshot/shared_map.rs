//! The map in which a state keeps its items.

use std::borrow::Borrow;
use std::iter::{from_fn, successors};
use std::ops::Bound;

use immutable_chunkmap::map::{Map, NodeRef};

/// An ordered map whose clones share all chunks that neither has changed: an AVL tree of sorted chunks.
pub type SharedMap<K, V> = Map<K, V, 64>;

/// Iterates over the entries from `start` on, in order. The map's own `range` visits nearly all chunks to find the
/// first (as of `immutable-chunkmap` 2.1.5), which makes a read of a few keys as slow as the map is large.
pub fn entries_from<'a, K, V, Q>(
    map: &'a SharedMap<K, V>,
    start: Bound<&Q>,
) -> impl Iterator<Item = (&'a K, &'a V)> + use<'a, K, V, Q>
where
    K: Ord + Clone + Borrow<Q>,
    V: Clone,
    Q: Ord + ?Sized,
{
    let is_before = |(key, _): &(&K, &V)| match start {
        Bound::Unbounded => false,
        Bound::Included(start) => (*key).borrow() < start,
        Bound::Excluded(start) => (*key).borrow() <= start,
    };

    // Descend to the start. `straddling` is the last chunk that begins before it; `following` holds the nodes whose
    // chunks and right subtrees come after it, nearest last.
    let mut straddling = None;
    let mut following = Vec::new();
    let mut next = map.root();
    while let Some(node) = next {
        if node.pairs().next().is_some_and(|first| is_before(&first)) {
            next = node.right();
            straddling = Some(node);
        } else {
            next = node.left();
            following.push(node);
        }
    }

    // Only the straddling chunk can have entries before the start. The rest is an in-order walk, with `following` as
    // its stack.
    let first = straddling.map(|node| node.pairs().skip(node.pairs().take_while(is_before).count()));
    let rest = from_fn(move || {
        let node = following.pop()?;
        following.extend(successors(node.right(), NodeRef::left));
        Some(node.pairs())
    });

    first.into_iter().flatten().chain(rest.flatten())
}

#[cfg(test)]
mod tests {
    use std::cell::Cell;
    use std::cmp::Ordering;

    use proptest::prelude::*;

    use super::*;

    thread_local! {
        static COMPARISONS: Cell<usize> = const { Cell::new(0) };
    }

    #[derive(Clone, PartialEq, Eq)]
    struct Counted(u32);

    impl Ord for Counted {
        fn cmp(&self, other: &Self) -> Ordering {
            COMPARISONS.set(COMPARISONS.get() + 1);
            self.0.cmp(&other.0)
        }
    }

    impl PartialOrd for Counted {
        fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
            Some(self.cmp(other))
        }
    }

    #[test]
    fn few_comparisons_find_an_entry_among_many() {
        let map: SharedMap<_, _> = (0..50_000).map(|key| (Counted(key), ())).collect();
        COMPARISONS.set(0);
        let found = entries_from(&map, Bound::Excluded(&Counted(49_000))).next();
        assert_eq!(found.map(|(key, ())| key.0), Some(49_001));
        assert!(COMPARISONS.get() < 100, "{} comparisons", COMPARISONS.get());
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 64, ..ProptestConfig::default() })]

        #[test]
        fn the_entries_are_those_of_a_range(
            added in prop::collection::vec(0..1_000_u32, 0..1_000),
            removed in (0..1_000_u32, 0..300_u32),
            start: Bound<u32>,
        ) {
            let mut map = SharedMap::new();
            added.into_iter().for_each(|key| _ = map.insert_cow(key, ()));

            let (first_removed, count) = removed;
            (first_removed..first_removed + count).for_each(|key| _ = map.remove_cow(&key));

            let start = start.map(|key| key % 1_000);
            prop_assert!(entries_from(&map, start.as_ref()).eq(map.range((start, Bound::Unbounded))));
        }
    }
}
