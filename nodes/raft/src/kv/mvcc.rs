//! A multi-version store: until compaction, a read at a revision always returns the same values.
//!
//! The revision of a change consists of the number of its transaction and its position in it. Compaction and watches
//! use the index of changes by revision.

use std::hash::{Hash, Hasher};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use byteview::ByteView;
use grudge_nodes_core::storage::snapshot::{SharedMap, SnapshotState, entries_from};
use serde::{Deserialize, Serialize};

use super::api::{
    Error, KeySpan, KvEvent, KvPair, KvPutRequest, KvRangeRequest, KvRangeResponse, Projection, SortDirection,
    SortField,
};
use super::config::BatchScale;

/// The number of changes whose old versions one call of [`Mvcc::purge`] frees.
const PURGE_BATCH: usize = 1_000;
/// The approximate memory of a version, without its key and value.
pub(super) const VERSION_OVERHEAD: usize = 160;

/// Keys up to this length are copied for a response or a change; longer ones are shared.
const SHORT_KEY: usize = 20;

/// The number of a transaction, and the position of a change in it, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Revision {
    /// The number of the transaction, which is the revision that clients see.
    pub main: i64,
    /// The position of the change in its transaction.
    pub sub: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
struct KeyVersion {
    at: Revision,
    /// The value and its metadata; none for a deletion.
    live: Option<LiveValue>,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct LiveValue {
    value: Bytes,
    create_revision: i64,
    version: i64,
    lease: i64,
}

impl LiveValue {
    /// Wraps bytes that belong to no key.
    pub(super) fn bare(value: Bytes) -> LiveValue {
        LiveValue { value, create_revision: 0, version: 0, lease: 0 }
    }

    pub(super) fn value(&self) -> &Bytes {
        &self.value
    }

    pub(super) fn lease(&self) -> i64 {
        self.lease
    }
}

impl From<KvPair> for LiveValue {
    fn from(KvPair { value, create_revision, version, lease, .. }: KvPair) -> LiveValue {
        LiveValue { value, create_revision, version, lease }
    }
}

/// A version of a key, as a backup has it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredVersion {
    /// The change that has made this version.
    pub at: Revision,
    /// Of a deletion, only the key is set.
    pub pair: KvPair,
}

impl KeyVersion {
    fn size(&self, key: &[u8]) -> usize {
        key.len() + self.live.as_ref().map_or(0, |live| live.value.len()) + VERSION_OVERHEAD
    }

    fn key_value(&self, key: &ByteView) -> Option<KvPair> {
        self.live.as_ref().map(|live| KvPair {
            key: to_bytes(key),
            value: live.value.clone(),
            create_revision: live.create_revision,
            mod_revision: self.at.main,
            version: live.version,
            lease: live.lease,
        })
    }
}

fn to_bytes(key: &ByteView) -> Bytes {
    if key.len() <= SHORT_KEY { Bytes::copy_from_slice(key) } else { Bytes::from_owner(key.clone()) }
}

/// The result of a put.
pub(crate) struct Replaced {
    /// The pair before it, if the put has asked for that.
    pub pair: Option<KvPair>,
    /// The lease of the key before the put, 0 for none.
    pub old_lease: i64,
    /// The lease of the key after the put, 0 for none.
    pub new_lease: i64,
}

/// A write transaction in progress. All its changes share one main revision, which is unused if there are none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteTxn {
    next: Revision,
}

impl WriteTxn {
    fn next_revision(&mut self) -> Revision {
        let at = self.next;
        self.next.sub += 1;
        at
    }
}

/// The multi-version store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mvcc {
    revision: i64,
    /// The oldest revision that can be read.
    compacted: i64,
    /// The versions of each key, oldest first, never empty. A snapshot shares the versions, and copies only lists. A
    /// short key lies in its entry of the map, so that a search follows no pointers to compare.
    keys: SharedMap<ByteView, Vec<Arc<KeyVersion>>>,
    /// Those before `compacted` wait for [`Mvcc::purge`].
    changes: SharedMap<Revision, ByteView>,
    /// The size of all versions.
    bytes: usize,
    /// Set while compacted versions remain to be freed.
    purging: bool,
    /// A setting of its replica, and no part of the replicated state.
    pub(super) batches: BatchScale,
}

impl Default for Mvcc {
    /// An empty store at revision 1, as in etcd.
    fn default() -> Self {
        Mvcc {
            revision: 1,
            compacted: 0,
            keys: SharedMap::new(),
            changes: SharedMap::new(),
            bytes: 0,
            purging: false,
            batches: BatchScale::default(),
        }
    }
}

/// Leaves out what depends on how far the purge has come, since replicas differ in that.
impl Hash for Mvcc {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Mvcc { revision, compacted, keys, changes: _, bytes: _, purging: _, batches: _ } = self;
        (revision, compacted).hash(hasher);

        for (key, versions) in keys {
            for version in &versions[superseded(versions, *compacted)..] {
                (key, version).hash(hasher);
            }
        }

        for change in self.changes_from(*compacted) {
            change.hash(hasher);
        }
    }
}

impl Mvcc {
    /// Returns the number of the last transaction with changes.
    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    /// Returns the oldest revision that can be read or watched.
    pub(crate) fn compacted(&self) -> i64 {
        self.compacted
    }

    /// Iterates over the keys that were changed from a revision on, in the order of the changes.
    pub(crate) fn changes_from(&self, revision: i64) -> impl Iterator<Item = (Revision, &ByteView)> {
        entries_from(&self.changes, Bound::Included(&Revision { main: revision, sub: 0 })).map(|(at, key)| (*at, key))
    }

    /// Returns the changes of one revision in a span, from the position `from` on, by way of the span's keys. Returns none
    /// if the span has more keys than the revision has changes.
    pub(crate) fn changes_within(&self, span: &KeySpan, from: Revision) -> Option<Vec<(Revision, &ByteView)>> {
        let keys =
            entries_from(&self.keys, Bound::Included(&span.start()[..])).take_while(|(key, _)| span.contains(key));
        let mut changes = Vec::new();

        for ((key, versions), sub) in keys.zip(0..) {
            self.changes.get(&Revision { sub, ..from })?;
            let later = &versions[versions.partition_point(|version| version.at < from)..];
            changes
                .extend(later.first().filter(|version| version.at.main == from.main).map(|version| (version.at, key)));
        }

        changes.sort_unstable();
        Some(changes)
    }

    /// Returns the number of keys that have a version.
    pub(crate) fn key_count(&self) -> usize {
        self.keys.len()
    }

    /// Returns the lease of a key, 0 for none.
    pub(crate) fn lease_of(&self, key: &[u8]) -> i64 {
        self.keys.get(key).and_then(|versions| versions.last()?.live.as_ref()).map_or(0, LiveValue::lease)
    }

    /// Iterates over the sizes that the keys from `start` on have at a revision, as long as they are `wanted`. Deleted
    /// keys count, too, since a read has to step over them.
    pub(crate) fn sizes_from(
        &self,
        start: &[u8],
        revision: i64,
        wanted: impl Fn(&[u8]) -> bool,
    ) -> impl Iterator<Item = usize> {
        let revision = if revision > 0 { revision } else { i64::MAX };
        let keys = entries_from(&self.keys, Bound::Included(start)).take_while(move |(key, _)| wanted(key));

        keys.filter_map(move |(key, versions)| {
            // Compacted versions are skipped, so that the result does not depend on how far the purge has come.
            let versions = &versions[superseded(versions, self.compacted)..];
            let count = versions.partition_point(|version| version.at.main <= revision);
            versions.get(count.saturating_sub(1)).map(|version| version.size(key))
        })
    }

    /// Iterates over all versions that are not compacted, by key.
    pub(crate) fn versions(&self) -> impl Iterator<Item = StoredVersion> {
        entries_from::<_, _, [u8]>(&self.keys, Bound::Unbounded).flat_map(|(key, versions)| {
            versions[superseded(versions, self.compacted)..].iter().map(|version| {
                let deletion = || KvPair { key: to_bytes(key), ..KvPair::default() };
                StoredVersion { at: version.at, pair: version.key_value(key).unwrap_or_else(deletion) }
            })
        })
    }

    /// Creates a store without keys that has reached these revisions.
    pub(crate) fn at(revision: i64, compacted: i64) -> Mvcc {
        Mvcc { revision, compacted, ..Mvcc::default() }
    }

    /// Returns the event for one of the changes of [`Mvcc::changes_from`]. A deleted key has version 0.
    pub(crate) fn change(&self, at: Revision, key: &ByteView) -> Option<KvEvent> {
        let versions = self.keys.get(key)?;

        // Compacted versions are skipped, so that the event does not depend on how far the purge has come.
        let versions = &versions[superseded(versions, self.compacted)..];
        let index = versions.binary_search_by_key(&at, |version| version.at).ok()?;

        let tombstone = || KvPair { key: to_bytes(key), mod_revision: at.main, ..KvPair::default() };
        let kv = versions[index].key_value(key).unwrap_or_else(tombstone);
        let prev_kv = versions[..index].last().and_then(|before| before.key_value(key));
        Some(KvEvent { kv, prev_kv })
    }

    /// Begins a transaction.
    pub(crate) fn begin(&self) -> WriteTxn {
        WriteTxn { next: Revision { main: self.revision + 1, sub: 0 } }
    }

    /// Ends a transaction.
    pub(crate) fn commit(&mut self, txn: WriteTxn) {
        assert!(txn.next.main == self.revision + 1, "no other transaction commits while one is in progress");

        // As in etcd, a transaction without changes uses up no revision.
        if txn.next.sub > 0 {
            self.revision = txn.next.main;
        }
    }

    /// Adds a version of a key, which is made from the one before it.
    fn record(&mut self, at: Revision, key: &[u8], make: impl FnOnce(Option<&KeyVersion>) -> Option<LiveValue>) {
        // A long key lives on the heap, so all its changes share the copy that the map has.
        let shared = if key.len() > SHORT_KEY { self.keys.get_key(key).cloned() } else { None };
        let key = shared.unwrap_or_else(|| key.into());

        let versions = self.keys.get_mut_cow(&key);
        assert!(versions.as_ref().is_none_or(|versions| !versions.is_empty()), "a key without versions is removed");

        let live = make(versions.as_ref().and_then(|versions| versions.last()).map(Arc::as_ref));
        let version = Arc::new(KeyVersion { at, live });

        self.bytes += version.size(&key);
        match versions {
            Some(versions) => versions.push(version),
            None => {
                self.keys.insert_cow(key.clone(), vec![version]);
            }
        }

        // A snapshot can hold older versions that are still visible, but no watch may start at them.
        if at.main >= self.compacted {
            self.changes.insert_cow(at, key);
        }
    }

    /// Writes a key.
    pub(crate) fn put(&mut self, txn: &mut WriteTxn, put: &KvPutRequest) -> Replaced {
        let at = txn.next_revision();
        let mut replaced = Replaced { pair: None, old_lease: 0, new_lease: put.lease };

        self.record(at, &put.key, |last| {
            let mut new =
                LiveValue { value: put.value.clone(), create_revision: at.main, version: 1, lease: put.lease };

            // A key that exists keeps its create revision and counts on. After a deletion it starts anew.
            if let Some(last @ KeyVersion { live: Some(old), .. }) = last {
                new.create_revision = old.create_revision;
                new.version = old.version + 1;

                if put.ignore_value {
                    new.value = old.value.clone();
                }
                if put.ignore_lease {
                    new.lease = old.lease;
                }

                let pair = if put.prev_kv { last.key_value(&put.key[..].into()) } else { None };
                replaced = Replaced { pair, old_lease: old.lease, new_lease: new.lease };
            }

            Some(new)
        });

        replaced
    }

    /// Deletes keys and returns them.
    pub(crate) fn delete(&mut self, txn: &mut WriteTxn, span: &KeySpan) -> Vec<KvPair> {
        let deleted: Vec<KvPair> = self.visible(span, i64::MAX).collect();
        for kv in &deleted {
            self.record(txn.next_revision(), &kv.key, |_| None);
        }
        deleted
    }

    /// Returns true if a key exists, including the changes of a transaction in progress.
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        self.keys.get(key).and_then(|versions| versions.last()).is_some_and(|last| last.live.is_some())
    }

    /// Iterates over the keys of a span at a revision, in order.
    pub(crate) fn visible<'a>(&'a self, span: &'a KeySpan, revision: i64) -> impl Iterator<Item = KvPair> {
        self.live_versions(span, revision).filter_map(|(key, version)| version.key_value(key))
    }

    /// Iterates over the keys of a span that exist at a revision, each with the version that it has then.
    fn live_versions<'a>(
        &'a self,
        span: &'a KeySpan,
        revision: i64,
    ) -> impl Iterator<Item = (&'a ByteView, &'a KeyVersion)> {
        // Most reads are of one key, which needs no walk through the map.
        let (single, range) = match span {
            KeySpan::Key(key) => (self.keys.get_full(&key[..]), None),
            KeySpan::Range(start, _) | KeySpan::From(start) => {
                (None, Some(entries_from(&self.keys, Bound::Included(&start[..]))))
            }
        };

        let range = range.into_iter().flatten().take_while(|(key, _)| span.contains(key));
        single.into_iter().chain(range).filter_map(move |(key, versions)| {
            // A reader sees the newest version at or before its revision, unless that is a deletion.
            let count = versions.partition_point(|version| version.at.main <= revision);
            versions[..count].last().filter(|version| version.live.is_some()).map(|version| (key, &**version))
        })
    }

    /// Checks that a revision can be read; 0 and less mean the newest.
    pub(crate) fn check_revision(&self, revision: i64) -> Result<(), Error> {
        match revision {
            ..=0 => Ok(()),
            r if r > self.revision => Err(Error::FutureRevision),
            r if r < self.compacted => Err(Error::Compacted),
            _ => Ok(()),
        }
    }

    /// Reads keys.
    pub(crate) fn range(&self, request: &KvRangeRequest) -> Result<KvRangeResponse, Error> {
        self.check_revision(request.revision)?;

        let revision = if request.revision > 0 { request.revision } else { i64::MAX };
        let mut found = self.live_versions(&request.span, revision).fuse();
        if request.projection == Projection::CountOnly {
            return Ok(KvRangeResponse { count: length(found.count()), ..KvRangeResponse::default() });
        }

        let limit = usize::try_from(request.limit).ok().filter(|limit| *limit > 0).unwrap_or(usize::MAX);

        // The count ignores both the limit and the filter, as in etcd.
        let mut count = 0;
        let pairs = found.by_ref().inspect(|_| count += 1).filter_map(|(key, version)| version.key_value(key));

        // A read in ascending order of keys can stop copying once it knows that there are more; any other order needs
        // all pairs.
        let in_key_order = request.target == SortField::Key && request.order != SortDirection::Descend;
        let wanted = if in_key_order { limit.saturating_add(1) } else { usize::MAX };
        let mut kvs: Vec<KvPair> = pairs.filter(|pair| request.filter.admits(pair)).take(wanted).collect();
        let more = kvs.len() > limit;
        count += found.count();

        sort(&mut kvs, request.order, request.target);
        kvs.truncate(limit);
        if request.projection == Projection::KeysOnly {
            kvs.iter_mut().for_each(|kv| kv.value = Bytes::new());
        }

        Ok(KvRangeResponse { kvs, more, count: length(count) })
    }

    /// Discards all versions superseded at or before a revision. If they are many, [`Mvcc::purge`] frees the rest.
    pub(crate) fn compact(&mut self, revision: i64) -> Result<(), Error> {
        if revision > self.revision {
            return Err(Error::FutureRevision);
        }

        // As in etcd, a store that was never compacted can be compacted at 0.
        if revision < self.compacted || (revision == self.compacted && revision > 0) {
            return Err(Error::Compacted);
        }

        self.compacted = revision;
        self.purge();
        Ok(())
    }

    /// Returns true while compacted versions take memory.
    pub(crate) fn is_purging(&self) -> bool {
        self.purging
    }

    /// Frees some of the compacted versions. No reader sees a difference.
    pub(crate) fn purge(&mut self) {
        let batch = self.batches.of(PURGE_BATCH);
        let changes = self.changes_from(i64::MIN).take_while(|(at, _)| at.main <= self.compacted).take(batch);
        let changes: Vec<_> = changes.map(|(at, key)| (at, key.clone())).collect();

        // After a full batch more may be left, unless it holds only changes of the compacted revision, which stay.
        self.purging = changes.len() == batch && changes[0].0.main < self.compacted;

        for (at, key) in changes {
            // The changes of the revision itself stay, deletions too: a watch may begin with them (etcd issue 19179).
            if at.main < self.compacted {
                self.changes.remove_cow(&at);
            }

            let Some(versions) = self.keys.get_mut_cow(&key) else { continue };
            let freed = versions.drain(..superseded(versions, self.compacted));
            self.bytes -= freed.map(|version| version.size(&key)).sum::<usize>();
            versions.shrink_to(2 * versions.len());

            if versions.is_empty() {
                self.keys.remove_cow(&key);
            }
        }
    }
}

/// Counts the oldest versions of a key that no read from this revision on can see.
fn superseded(versions: &[Arc<KeyVersion>], revision: i64) -> usize {
    let old = versions.partition_point(|version| version.at.main < revision);

    // A read at the revision needs the newest of the old versions, unless it is a deletion or superseded.
    let survivor = versions[..old].last().is_some_and(|version| version.live.is_some())
        && versions.get(old).is_none_or(|next| next.at.main > revision);
    old - usize::from(survivor)
}

/// The head of a snapshot of the store. The lists are empty, except in format version 1.
#[derive(Serialize, Deserialize)]
pub struct MvccHead {
    revision: i64,
    compacted: i64,
    keys: Vec<(ByteView, Vec<KeyVersion>)>,
    changes: Vec<(Revision, Bytes)>,
}

impl SnapshotState for Mvcc {
    type Head = MvccHead;
    type Key = (ByteView, Revision);
    type Value = Option<LiveValue>;

    fn head(&self) -> MvccHead {
        MvccHead { revision: self.revision, compacted: self.compacted, keys: Vec::new(), changes: Vec::new() }
    }

    fn from_head(MvccHead { revision, compacted, keys, .. }: MvccHead) -> Option<Mvcc> {
        let mut store = Mvcc::at(revision, compacted);
        for (key, versions) in keys {
            versions.into_iter().try_for_each(|version| store.insert((key.clone(), version.at), version.live))?;
        }
        Some(store)
    }

    fn items_after(&self, after: Option<&Self::Key>) -> impl Iterator<Item = (Self::Key, Self::Value)> {
        let first = after.map_or(Bound::Unbounded, |(key, _)| Bound::Included(key));
        entries_from(&self.keys, first).flat_map(move |(key, versions)| {
            // A piece may end among the versions of a key.
            let sent = match after {
                Some((last_key, at)) if last_key == key => versions.partition_point(|version| version.at <= *at),
                _ => 0,
            };

            // Compacted versions are left out, so that replicas agree however far each has purged.
            let rest = &versions[sent.max(superseded(versions, self.compacted))..];
            rest.iter().map(|version| ((key.clone(), version.at), version.live.clone()))
        })
    }

    fn insert(&mut self, (key, at): Self::Key, live: Self::Value) -> Option<()> {
        // The searches among the versions of a key rely on their order.
        let follows = self.keys.get(&key).and_then(|versions| versions.last()).is_none_or(|last| last.at < at);
        if !follows {
            return None;
        }

        self.record(at, &key, |_| live);
        Some(())
    }

    fn size(&self) -> usize {
        self.bytes
    }
}

fn length(count: usize) -> i64 {
    i64::try_from(count).expect("a count of things in memory fits")
}

fn sort(kvs: &mut [KvPair], order: SortDirection, target: SortField) {
    let compare = |a: &KvPair, b: &KvPair| match target {
        SortField::Key => a.key.cmp(&b.key),
        SortField::Version => a.version.cmp(&b.version),
        SortField::Create => a.create_revision.cmp(&b.create_revision),
        SortField::Mod => a.mod_revision.cmp(&b.mod_revision),
        SortField::Value => a.value.cmp(&b.value),
    };

    // The keys are sorted already.
    if target != SortField::Key {
        kvs.sort_by(compare);
    }

    if order == SortDirection::Descend {
        kvs.reverse();
    }
}
