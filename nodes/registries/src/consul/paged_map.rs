//! An ordered map in pages that its clones share. Unlike a `SharedMap`, it drops a prefix without visiting its keys.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use bytes::Bytes;
use grudge_nodes_core::replica::encoding::encode;
use serde::ser::SerializeMap;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A page with more entries is split.
const PAGE_ENTRIES: usize = if cfg!(test) { 4 } else { 512 };

/// It is encoded like any other map.
#[derive(Clone, Debug, Default)]
pub(super) struct PagedMap<V> {
    /// Each page has the keys from its own key in this map up to that of the next one. None is empty.
    pages: BTreeMap<Arc<str>, Arc<BTreeMap<String, V>>>,
}

impl<V: Clone> PagedMap<V> {
    /// Returns the beginning of the page on which a key belongs, unless it comes before all.
    fn page_of(&self, key: &str) -> Option<&Arc<str>> {
        self.pages.range::<str, _>((Unbounded, Included(key))).next_back().map(|(start, _)| start)
    }

    pub fn get(&self, key: &str) -> Option<&V> {
        self.pages[self.page_of(key)?].get(key)
    }

    /// Iterates over the entries from this key on.
    pub fn iter_from<'a>(&'a self, first: &str) -> impl Iterator<Item = (&'a String, &'a V)> + use<'a, V> {
        let start = self.page_of(first).map_or("", |start| start);
        let mut pages = self.pages.range::<str, _>((Included(start), Unbounded)).map(|(_, page)| &**page);

        let partial = pages.next().map(|page| page.range::<str, _>((Included(first), Unbounded)));
        partial.into_iter().flatten().chain(pages.flatten())
    }

    pub fn insert(&mut self, key: String, value: V) {
        let start = self.page_of(&key).cloned().unwrap_or_default();
        let page = Arc::make_mut(self.pages.entry(start).or_default());
        page.insert(key, value);

        if page.len() > PAGE_ENTRIES {
            let middle: Arc<str> = page.keys().nth(PAGE_ENTRIES / 2).expect("it is full").as_str().into();
            let upper = page.split_off(&*middle);
            self.pages.insert(middle, Arc::new(upper));
        }
    }

    pub fn remove(&mut self, key: &str) -> Option<V> {
        let start = self.page_of(key)?.clone();
        let page = Arc::make_mut(self.pages.get_mut(&start)?);
        let removed = page.remove(key);

        if page.is_empty() {
            self.pages.remove(&start);
        }
        removed
    }

    /// Removes the pages whose keys all have this prefix. That leaves such keys on at most two pages.
    pub fn remove_pages(&mut self, prefix: &str) {
        self.pages.retain(|_, page| {
            let ends = [page.keys().next(), page.keys().next_back()];
            !ends.iter().flatten().all(|key| key.starts_with(prefix))
        });
    }

    fn len(&self) -> usize {
        self.pages.values().map(|page| page.len()).sum()
    }
}

impl<V: Clone + Serialize> PagedMap<V> {
    /// Encodes the map one entry at a time. In postcard, a map is its length followed by its entries.
    pub fn into_encoded_parts(self) -> impl Iterator<Item = Bytes> {
        let length = encode(&self.len());
        let entries = self.pages.into_values().flat_map(Arc::unwrap_or_clone);
        std::iter::once(length).chain(entries.map(|entry| encode(&entry)))
    }
}

impl<V: Clone + Serialize> Serialize for PagedMap<V> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut map = serializer.serialize_map(Some(self.len()))?;
        self.iter_from("").try_for_each(|(key, value)| map.serialize_entry(key, value))?;
        map.end()
    }
}

impl<'de, V: Deserialize<'de>> Deserialize<'de> for PagedMap<V> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let mut entries = BTreeMap::<String, V>::deserialize(deserializer)?.into_iter().peekable();
        let pages = std::iter::from_fn(|| {
            let start = entries.peek()?.0.as_str().into();
            Some((start, Arc::new(entries.by_ref().take(PAGE_ENTRIES).collect())))
        });
        Ok(PagedMap { pages: pages.collect() })
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_and_is_encoded_like_a_plain_map(steps in prop::collection::vec((0..30_u8, "[abc]{0,4}"), 200)) {
            let mut paged = PagedMap::default();
            let mut plain = BTreeMap::<String, u8>::new();

            for (kind, key) in steps {
                match kind {
                    0 => paged = postcard::from_bytes(&encode(&paged))?,
                    1 => {
                        paged.remove_pages(&key);
                        let deleted = plain.keys().filter(|other| other.starts_with(&key));
                        prop_assert!(deleted.filter_map(|other| paged.remove(other)).count() < 2 * PAGE_ENTRIES);
                        plain.retain(|other, _| !other.starts_with(&key));
                    }
                    2..8 => prop_assert_eq!(paged.remove(&key), plain.remove(&key)),
                    _ => {
                        paged.insert(key.clone(), kind);
                        plain.insert(key.clone(), kind);
                    }
                }

                prop_assert_eq!(paged.get(&key), plain.get(&key));
                prop_assert!(paged.iter_from(&key).eq(plain.range(key..)));
            }
            prop_assert_eq!(Vec::from_iter(paged.into_encoded_parts()).concat(), encode(&plain));
        }
    }
}
