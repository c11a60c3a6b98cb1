//! The state as the items of a snapshot, and as a backup.
//!
//! Leases, alarms and profiles are items under the empty key, which no client can write. So they come before the
//! pairs, and the head does not grow with them. The keys of a lease are not stored, since each pair names its lease.

use std::ops::Bound;

use bytes::Bytes;
use byteview::ByteView;
use grudge_nodes_core::replica::encoding::{digest, encode};
use grudge_nodes_core::replica::replicated_log::mix;
use grudge_nodes_core::replica::request_id::AppliedRequests;
use grudge_nodes_core::storage::snapshot::SnapshotState;
use serde::{Deserialize, Serialize};

use super::KvState;
use crate::kv::mvcc::{LiveValue, Mvcc, MvccHead, Revision, StoredVersion, VERSION_OVERHEAD};
use crate::kv::work::PIECE;

type ItemKey = <Mvcc as SnapshotState>::Key;
type ItemValue = <Mvcc as SnapshotState>::Value;

/// The kinds of items under the empty key, in the place of the main revision. A lease has its id in the place of the
/// second number.
const ALARMS: i64 = 0;
const PROFILES: i64 = 1;
const LEASE: i64 = 2;

/// A lease, as the head of an old snapshot has it.
#[derive(Serialize, Deserialize)]
pub struct LeaseInHead {
    id: i64,
    ttl: i64,
    keys: Vec<Bytes>,
}

fn own_item(kind: i64, id: i64, value: &impl Serialize) -> (ItemKey, ItemValue) {
    ((ByteView::default(), Revision { main: kind, sub: id }), Some(LiveValue::bare(encode(value))))
}

impl SnapshotState for KvState {
    /// The leases are in the head only in format versions 1 and 2.
    type Head = (MvccHead, Vec<LeaseInHead>, AppliedRequests);
    type Key = ItemKey;
    type Value = ItemValue;

    fn head(&self) -> Self::Head {
        (self.store.head(), Vec::new(), self.applied.clone())
    }

    fn from_head((store, leases, applied): Self::Head) -> Option<KvState> {
        let mut state = KvState { store: Mvcc::from_head(store)?, applied, ..KvState::default() };
        for LeaseInHead { id, ttl, .. } in leases {
            state.leases.grant(id, ttl);
        }
        Some(state)
    }

    fn items_after(&self, after: Option<&ItemKey>) -> impl Iterator<Item = (ItemKey, ItemValue)> {
        let first_lease = match after {
            Some((key, Revision { main: LEASE, sub })) if key.is_empty() => Bound::Excluded(*sub),
            Some((key, _)) if !key.is_empty() => Bound::Excluded(i64::MAX),
            _ => Bound::Unbounded,
        };

        let alarms = (!self.alarms.is_empty()).then(|| own_item(ALARMS, 0, &self.alarms));
        let profiles = (!self.profiles.is_empty()).then(|| own_item(PROFILES, 0, &self.profiles));
        let small = alarms.into_iter().chain(profiles).filter(move |(key, _)| after.is_none_or(|after| key > after));

        let leases = self.leases.ttls_from(first_lease).map(|(id, ttl)| own_item(LEASE, id, &ttl));
        small.chain(leases).chain(self.store.items_after(after))
    }

    fn insert(&mut self, (key, at): ItemKey, value: ItemValue) -> Option<()> {
        if key.is_empty() {
            return self.insert_own(at, value?.value());
        }

        self.store.insert((key, at), value)
    }

    fn size(&self) -> usize {
        // An empty store has a size, too.
        self.store.size() + (self.leases.len() + 1) * VERSION_OVERHEAD
    }
}

impl KvState {
    fn insert_own(&mut self, at: Revision, value: &[u8]) -> Option<()> {
        match at.main {
            ALARMS => self.alarms = postcard::from_bytes(value).ok()?,
            PROFILES => self.profiles = postcard::from_bytes(value).ok()?,
            LEASE => {
                let ttl = postcard::from_bytes(value).ok()?;
                if !self.leases.grant(at.sub, ttl) {
                    return None;
                }
            }
            _ => return None,
        }
        Some(())
    }

    /// Returns the part of the state that a backup has: the keys and the leases.
    pub(crate) fn as_backup(&self) -> KvState {
        let mut backup = KvState { store: self.store.clone(), leases: self.leases.clone(), ..KvState::default() };
        while backup.store.is_deleting() {
            backup.sweep(PIECE);
        }
        backup
    }

    /// Returns the oldest revision that can be read.
    pub fn compacted(&self) -> i64 {
        self.store.compacted()
    }

    /// Iterates over all versions that are not compacted, by key.
    pub fn versions(&self) -> impl Iterator<Item = StoredVersion> {
        self.store.versions()
    }

    /// Iterates over the leases, each with its seconds to live.
    pub fn lease_ttls(&self) -> impl Iterator<Item = (i64, i64)> {
        self.leases.ttls_from(Bound::Unbounded)
    }

    /// Returns a digest of the versions up to a revision. It is the same at replicas with the same compaction.
    pub fn digest_of_keys(&self, revision: i64) -> u64 {
        let versions = self.versions().filter(|version| version.at.main <= revision);
        versions.fold(0, |all, StoredVersion { at, pair }| mix(all, digest(&encode(&(at, pair)))))
    }

    /// Returns a digest of all versions and leases.
    pub fn digest(&self) -> u64 {
        let keys = mix(self.digest_of_keys(i64::MAX), self.revision().cast_unsigned());
        self.lease_ttls().fold(keys, |all, lease| mix(all, digest(&encode(&lease))))
    }
}

/// Builds a state from a backup.
#[derive(Debug)]
pub struct StateBuilder(KvState);

impl StateBuilder {
    /// Begins a state at a revision, with these leases and their seconds to live.
    pub fn new(revision: i64, compacted: i64, leases: impl IntoIterator<Item = (i64, i64)>) -> StateBuilder {
        let mut state = KvState { store: Mvcc::at(revision, compacted), ..KvState::default() };
        for (id, ttl) in leases {
            state.leases.grant(id, ttl);
        }
        StateBuilder(state)
    }

    /// Adds a version. Returns none if it does not follow the earlier ones of its key, or cannot be in this state.
    pub fn add(&mut self, StoredVersion { at, pair }: StoredVersion) -> Option<()> {
        if pair.key.is_empty() || at.main > self.0.revision() {
            return None;
        }

        let key = ByteView::from(&pair.key[..]);
        self.0.insert((key, at), (pair.version > 0).then(|| pair.into()))
    }

    /// Returns the state with all versions that were added.
    pub fn finish(self) -> KvState {
        self.0
    }
}
