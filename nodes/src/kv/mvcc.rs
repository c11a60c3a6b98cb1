//! A multi-version store: until compaction, a read at a revision always returns the same values.
//!
//! The revision of a change consists of the number of its transaction and its position in it. Compaction and watches
//! use the index of changes by revision.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use super::api::{Error, KeySpan, KvPair, KvRangeRequest, KvRangeResponse, Projection, SortDirection, SortField};

/// The number of a transaction, and the position of a change in it, from 0.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Revision {
    pub main: i64,
    sub: i64,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct KeyVersion {
    at: Revision,
    /// The value and its metadata; none for a deletion.
    live: Option<LiveValue>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct LiveValue {
    value: Bytes,
    create_revision: i64,
    version: i64,
    lease: i64,
}

impl KeyVersion {
    fn key_value(&self, key: &Bytes) -> Option<KvPair> {
        self.live.as_ref().map(|live| KvPair {
            key: key.clone(),
            value: live.value.clone(),
            create_revision: live.create_revision,
            mod_revision: self.at.main,
            version: live.version,
            lease: live.lease,
        })
    }
}

/// A write transaction in progress. All its changes share one main revision, which is unused if there are none.
#[derive(Clone, Copy, Debug)]
pub(crate) struct WriteTxn {
    next: Revision,
}

/// The multi-version store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mvcc {
    revision: i64,
    /// The oldest revision that can be read.
    compacted: i64,
    /// The versions of each key, oldest first, never empty.
    keys: BTreeMap<Bytes, Vec<KeyVersion>>,
    changes: BTreeMap<Revision, Bytes>,
}

impl Default for Mvcc {
    /// An empty store at revision 1, as in etcd.
    fn default() -> Self {
        Mvcc { revision: 1, compacted: 0, keys: BTreeMap::new(), changes: BTreeMap::new() }
    }
}

impl Mvcc {
    /// The number of the last transaction with changes.
    pub(crate) fn revision(&self) -> i64 {
        self.revision
    }

    /// The oldest revision that can be read or watched.
    pub(crate) fn compacted(&self) -> i64 {
        self.compacted
    }

    /// The keys that were changed from a revision on, in the order of the changes.
    pub(crate) fn changes_from(&self, revision: i64) -> impl Iterator<Item = (Revision, &Bytes)> {
        self.changes.range(Revision { main: revision, sub: 0 }..).map(|(at, key)| (*at, key))
    }

    /// A key after and before one of these changes. A deleted key has version 0.
    pub(crate) fn change(&self, at: Revision, key: &Bytes) -> Option<(KvPair, Option<KvPair>)> {
        let versions = self.keys.get(key)?;
        let index = versions.binary_search_by_key(&at, |version| version.at).ok()?;
        let deleted = || KvPair { key: key.clone(), mod_revision: at.main, ..KvPair::default() };
        Some((
            versions[index].key_value(key).unwrap_or_else(deleted),
            versions[..index].last().and_then(|before| before.key_value(key)),
        ))
    }

    /// Begins a transaction.
    pub(crate) fn begin(&self) -> WriteTxn {
        WriteTxn { next: Revision { main: self.revision + 1, sub: 0 } }
    }

    /// Ends a transaction.
    pub(crate) fn commit(&mut self, txn: WriteTxn) {
        if txn.next.sub > 0 {
            self.revision = txn.next.main;
        }
    }

    fn record(&mut self, txn: &mut WriteTxn, key: &Bytes, live: Option<LiveValue>) {
        let at = txn.next;
        txn.next.sub += 1;
        self.changes.insert(at, key.clone());
        self.keys.entry(key.clone()).or_default().push(KeyVersion { at, live });
    }

    /// Writes a key whose present value is `before`.
    pub(crate) fn put(&mut self, txn: &mut WriteTxn, key: &Bytes, before: Option<&KvPair>, value: Bytes, lease: i64) {
        let (create_revision, version) = before.map_or((txn.next.main, 1), |kv| (kv.create_revision, kv.version + 1));
        self.record(txn, key, Some(LiveValue { value, create_revision, version, lease }));
    }

    /// Deletes keys and returns them.
    pub(crate) fn delete(&mut self, txn: &mut WriteTxn, span: &KeySpan) -> Vec<KvPair> {
        let gone: Vec<KvPair> = self.visible(span, i64::MAX).collect();
        for kv in &gone {
            self.record(txn, &kv.key, None);
        }
        gone
    }

    /// The present value of a key, including the changes of a transaction in progress.
    pub(crate) fn get(&self, key: &Bytes) -> Option<KvPair> {
        self.keys.get(key)?.last()?.key_value(key)
    }

    /// The keys of a span at a revision, in order.
    pub(crate) fn visible(&self, span: &KeySpan, revision: i64) -> impl Iterator<Item = KvPair> {
        let bounds: (Bound<&[u8]>, Bound<&[u8]>) = match span {
            KeySpan::Key(key) => (Bound::Included(key), Bound::Included(key)),
            KeySpan::Range(start, end) => (Bound::Included(start), Bound::Excluded(end.max(start))),
            KeySpan::From(start) => (Bound::Included(start), Bound::Unbounded),
        };
        self.keys.range::<[u8], _>(bounds).filter_map(move |(key, versions)| {
            let count = versions.partition_point(|version| version.at.main <= revision);
            versions[..count].last()?.key_value(key)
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
        let found = self.visible(&request.span, revision);
        if request.projection == Projection::CountOnly {
            return Ok(KvRangeResponse { count: length(found.count()), ..KvRangeResponse::default() });
        }
        let mut kvs: Vec<KvPair> = found.collect();
        let count = length(kvs.len());
        sort(&mut kvs, request.order, request.target);
        let limit = usize::try_from(request.limit).unwrap_or(0);
        let more = limit > 0 && kvs.len() > limit;
        if more {
            kvs.truncate(limit);
        }
        if request.projection == Projection::KeysOnly {
            kvs.iter_mut().for_each(|kv| kv.value = Bytes::new());
        }
        Ok(KvRangeResponse { kvs, more, count })
    }

    /// Discards all versions superseded at or before a revision. Visits only keys that changed since the last
    /// compaction.
    pub(crate) fn compact(&mut self, revision: i64) -> Result<(), Error> {
        if revision > self.revision {
            return Err(Error::FutureRevision);
        }
        if revision <= self.compacted {
            return Err(Error::Compacted);
        }
        self.compacted = revision;
        // The changes of the revision itself stay, deletions too: a watch may begin with them (etcd issue 19179).
        let kept = self.changes.split_off(&Revision { main: revision, sub: 0 });
        let earlier = std::mem::replace(&mut self.changes, kept);
        for key in
            earlier.values().chain(self.changes.range(..Revision { main: revision + 1, sub: 0 }).map(|(_, key)| key))
        {
            let Some(versions) = self.keys.get_mut(key) else { continue };
            let old = versions.partition_point(|version| version.at.main < revision);
            // A read at the revision needs the newest of the old versions, unless it is a deletion or superseded.
            let survivor = versions[..old].last().is_some_and(|version| version.live.is_some())
                && versions.get(old).is_none_or(|next| next.at.main > revision);
            versions.drain(..old - usize::from(survivor));
            if versions.is_empty() {
                self.keys.remove(key);
            }
        }
        Ok(())
    }
}

fn length(count: usize) -> i64 {
    i64::try_from(count).expect("a count of things in memory fits")
}

fn sort(kvs: &mut [KvPair], order: SortDirection, target: SortField) {
    match target {
        // The keys are sorted already.
        SortField::Key => {}
        SortField::Version => kvs.sort_by_key(|kv| kv.version),
        SortField::Create => kvs.sort_by_key(|kv| kv.create_revision),
        SortField::Mod => kvs.sort_by_key(|kv| kv.mod_revision),
        SortField::Value => kvs.sort_by(|a, b| a.value.cmp(&b.value)),
    }
    if order == SortDirection::Descend {
        kvs.reverse();
    }
}
