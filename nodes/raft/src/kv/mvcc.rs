//! A multi-version store: until compaction, a read at a revision always returns the same values.
//!
//! The revision of a change consists of the number of its transaction and its position in it. Compaction and watches
//! use the index of changes by revision.

mod compaction;
mod deletion;
mod range;
mod search;

use std::collections::VecDeque;
use std::hash::{Hash, Hasher};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use byteview::ByteView;
use grudge_nodes_core::storage::snapshot::{SharedMap, SnapshotState};
use serde::{Deserialize, Serialize};

use self::compaction::{Unlinked, superseded};
use self::deletion::LargeDeletion;
pub(crate) use self::search::{Search, Survey};
use super::api::{Error, KeySpan, KvEvent, KvPair, KvPutRequest};
use super::config::BatchScale;
use super::work::walk;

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

impl Revision {
    /// Returns the revision of the first change of a transaction.
    pub(super) fn first_of(main: i64) -> Revision {
        Revision { main, sub: 0 }
    }
}

/// The versions of a key, oldest first, never empty.
type Versions = Vec<Arc<KeyVersion>>;
/// The keys whose newest version has a lease, by that lease.
type Attachments = SharedMap<(i64, ByteView), ()>;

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
    fn lease(&self) -> i64 {
        self.live.as_ref().map_or(0, |live| live.lease)
    }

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

/// A write transaction in progress. All its changes share one main revision, which is unused if there are none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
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
    /// The oldest revision from which existing watches can read on. It follows `compacted` with the next purge.
    retained: i64,
    /// A snapshot shares the versions, and copies only lists. A short key lies in its entry of the map, so that a
    /// search follows no pointers to compare.
    keys: SharedMap<ByteView, Versions>,
    attachments: Attachments,
    /// The deletions whose tombstones are not all written yet, oldest first.
    deletions: VecDeque<LargeDeletion>,
    /// Those before `compacted` wait for [`Mvcc::purge`].
    changes: SharedMap<Revision, ByteView>,
    /// The size of all versions.
    bytes: usize,
    /// The change with which the purge goes on, while compacted versions remain to be freed.
    purge_from: Option<Revision>,
    /// The purge frees these before it goes on.
    unlinked: Vec<Unlinked>,
    /// Those of the large command that is being executed.
    pub(super) surveys: Vec<Survey>,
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
            retained: 0,
            attachments: SharedMap::new(),
            deletions: VecDeque::new(),
            purge_from: None,
            unlinked: Vec::new(),
            surveys: Vec::new(),
            batches: BatchScale::default(),
        }
    }
}

/// Leaves out what depends on how far the purge has come, since replicas differ in that. No deletion may be under way.
impl Hash for Mvcc {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        let Mvcc { revision, compacted, keys, attachments, .. } = self;
        (revision, compacted, attachments).hash(hasher);

        for (key, versions) in keys {
            for version in &versions[superseded(versions, *compacted)..] {
                (key, version).hash(hasher);
            }
        }

        for change in self.changes_from(Revision::first_of(*compacted)) {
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
    pub(crate) fn changes_from(&self, first: Revision) -> impl Iterator<Item = (Revision, &ByteView)> {
        walk(&self.changes, Bound::Included(&first)).map(|(at, key)| (*at, key))
    }

    /// Returns the changes of one revision in a span, from the position `from` on, by way of the span's keys. Returns none
    /// if the span has many keys, or more than the revision has changes.
    pub(crate) fn changes_within<'a>(
        &'a self,
        span: &'a KeySpan,
        from: Revision,
    ) -> Option<Vec<(Revision, &'a ByteView)>> {
        let mut changes = Vec::new();

        for ((key, versions), sub) in self.entries(span).zip(0..) {
            if sub > self.batches.few_keys() as i64 {
                return None;
            }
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
        self.newest(key).map_or(0, KeyVersion::lease)
    }

    /// Iterates over the keys of a lease. Those that a large deletion hides are none.
    pub(crate) fn keys_of(&self, lease: i64) -> impl Iterator<Item = Option<Bytes>> + Send {
        let keys = attached(&self.attachments, lease, ByteView::default());
        keys.map(move |key| (!self.is_deleting() || self.lease_of(key) == lease).then(|| to_bytes(key)))
    }

    /// Iterates over the sizes that the keys of two spans have at a revision; `other` does not start after `span`.
    /// Deleted keys count, too, since a read has to step over them.
    pub(crate) fn common_sizes<'a>(
        &'a self,
        span: &'a KeySpan,
        other: &'a KeySpan,
        revision: i64,
    ) -> impl Iterator<Item = usize> + Send {
        let revision = if revision > 0 { revision } else { i64::MAX };

        self.entries(span).take_while(|(key, _)| other.contains(key)).map(move |(key, versions)| {
            // The result must not depend on how far deletions and the purge have come.
            let versions = self.with_all_tombstones(key, versions);
            let versions = &versions[superseded(&versions, self.compacted)..];
            let count = versions.partition_point(|version| version.at.main <= revision);
            versions.get(count.saturating_sub(1)).map_or(0, |version| version.size(key))
        })
    }

    /// Iterates over all versions that are not compacted, by key.
    pub(crate) fn versions(&self) -> impl Iterator<Item = StoredVersion> {
        walk::<_, _, [u8]>(&self.keys, Bound::Unbounded).flat_map(|(key, versions)| {
            versions[superseded(versions, self.compacted)..].iter().map(|version| {
                let deletion = || KvPair { key: to_bytes(key), ..KvPair::default() };
                StoredVersion { at: version.at, pair: version.key_value(key).unwrap_or_else(deletion) }
            })
        })
    }

    /// Creates a store without keys that has reached these revisions.
    pub(crate) fn at(revision: i64, compacted: i64) -> Mvcc {
        Mvcc { revision, compacted, retained: compacted, ..Mvcc::default() }
    }

    /// Returns the event for one of the changes of [`Mvcc::changes_from`]. A deleted key has version 0.
    pub(crate) fn change(&self, at: Revision, key: &ByteView) -> Option<KvEvent> {
        let versions = self.keys.get(key)?;

        // Compacted versions are skipped, so that the event does not depend on how far the purge has come.
        let versions = &versions[superseded(versions, self.retained)..];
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

        // The key does not exist if a large deletion hides its last version.
        let last = versions.as_ref().and_then(|versions| versions.last()).map(Arc::as_ref);
        let live = make(last.filter(|last| !self.deletions.iter().any(|deletion| deletion.hides(&key, last))));
        let version = Arc::new(KeyVersion { at, live });

        reattach(&mut self.attachments, &key, last.map_or(0, KeyVersion::lease), version.lease());
        self.bytes += version.size(&key);
        match versions {
            Some(versions) => versions.push(version),
            None => {
                self.keys.insert_cow(key.clone(), vec![version]);
            }
        }

        if let Some(deletion) = self.deletions.back_mut().filter(|deletion| deletion.revision() == at.main) {
            deletion.later_puts.push(key);
        } else if at.main >= self.compacted {
            // A snapshot can hold older versions that are still visible, but no watch may start at them.
            self.changes.insert_cow(at, key);
        }
    }

    /// Writes a key. Returns the pair before it, if the put asks for that.
    pub(crate) fn put(&mut self, txn: &mut WriteTxn, put: &KvPutRequest) -> Option<KvPair> {
        let at = txn.next_revision();
        let mut replaced = None;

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
                if put.prev_kv {
                    replaced = last.key_value(&put.key[..].into());
                }
            }

            Some(new)
        });

        replaced
    }

    /// Returns true if a key exists, including the changes of a transaction in progress.
    pub(crate) fn contains(&self, key: &[u8]) -> bool {
        self.newest(key).is_some()
    }

    fn newest(&self, key: &[u8]) -> Option<&KeyVersion> {
        self.live_version(key, self.keys.get(key)?, i64::MAX)
    }

    /// Returns the version that a key has at a revision, if it exists then.
    fn live_version<'a>(&self, key: &[u8], versions: &'a Versions, revision: i64) -> Option<&'a KeyVersion> {
        // A reader sees the newest version at or before its revision, unless that is a deletion.
        let version = match revision {
            i64::MAX => versions.last()?,
            _ => versions[..versions.partition_point(|version| version.at.main <= revision)].last()?,
        };

        let mut earlier = self.deletions.iter().take_while(|deletion| deletion.revision() <= revision);
        (version.live.is_some() && !earlier.any(|deletion| deletion.hides(key, version))).then_some(version)
    }

    /// Iterates over the keys of a span that have a version, in order.
    fn entries<'a>(&'a self, span: &'a KeySpan) -> impl Iterator<Item = (&'a ByteView, &'a Versions)> + Send {
        // Most reads are of one key, which needs no walk through the map.
        let (single, range) = match span {
            KeySpan::Key(key) => (self.keys.get_full(&key[..]), None),
            KeySpan::Range(start, _) | KeySpan::From(start) => {
                (None, Some(walk(&self.keys, Bound::Included(&start[..]))))
            }
        };

        single.into_iter().chain(range.into_iter().flatten().take_while(|(key, _)| span.contains(key)))
    }

    /// Counts the keys of a span that have a version. Returns none if they are more than `most`.
    pub(crate) fn count_up_to(&self, span: &KeySpan, most: usize) -> Option<usize> {
        Some(self.entries(span).take(most + 1).count()).filter(|count| *count <= most)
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
}

/// Iterates over the keys of a lease from `first` on.
fn attached(attachments: &Attachments, lease: i64, first: ByteView) -> impl Iterator<Item = &ByteView> + Send {
    walk(attachments, Bound::Included(&(lease, first))).map_while(move |((id, key), ())| (*id == lease).then_some(key))
}

/// Moves a key from one lease to another; 0 means none.
fn reattach(attachments: &mut Attachments, key: &ByteView, old_lease: i64, new_lease: i64) {
    if old_lease != new_lease && old_lease != 0 {
        attachments.remove_cow(&(old_lease, key.clone()));
    }
    if old_lease != new_lease && new_lease != 0 {
        attachments.insert_cow((new_lease, key.clone()), ());
    }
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
        assert!(!self.is_deleting(), "a snapshot has all tombstones");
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
        walk(&self.keys, first).flat_map(move |(key, versions)| {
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
