//! A key-value store with revisions and leases, in memory, that tells one kind of lie.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_workloads::client::RequestError;
use grudge_workloads::client::etcd::{Change, Condition, KeyValue, Put, Span, Transaction, WatchUpdate};
use serde_json::Value;
use tokio::time::Instant;

use super::lie::{DELAY, INVENTED, LAGGING_NODE, Liar, Lie};

const LEASE_NOT_FOUND: &str = "requested-lease-not-found";
/// The most keys that it invents in directories. More would only make their lists slow.
const MAX_CHILDREN: usize = 10;

/// A write that takes effect later.
struct LateWrite {
    due: Instant,
    /// None for the next revision at that time.
    revision: Option<i64>,
    changes: Vec<Change>,
}

/// The state of a key from some time on; none if it is deleted.
struct Version {
    since: Instant,
    pair: Option<KeyValue>,
    lease: i64,
}

struct Lease {
    ttl: Duration,
    ends: Instant,
}

/// The events of one write.
struct Applied {
    at: Instant,
    revision: i64,
    events: Vec<KeyValue>,
}

/// The place of a watch.
pub struct Cursor {
    bounds: (Vec<u8>, Vec<u8>),
    from: i64,
    /// The number of writes that it has passed.
    passed: usize,
    pub wants_progress: bool,
}

impl Cursor {
    pub fn new(span: Span<'_>, from: i64) -> Cursor {
        Cursor { bounds: span.bounds(), from, passed: 0, wants_progress: false }
    }
}

pub struct Store {
    liar: Liar,
    revision: i64,
    compacted: i64,
    keys: BTreeMap<Vec<u8>, Vec<Version>>,
    log: Vec<Applied>,
    late: Vec<LateWrite>,
    leases: BTreeMap<i64, Lease>,
    granted: i64,
}

impl Store {
    pub fn new(liar: Liar) -> Store {
        Store {
            liar,
            revision: 1,
            compacted: 0,
            keys: BTreeMap::new(),
            log: Vec::new(),
            late: Vec::new(),
            leases: BTreeMap::new(),
            granted: 0,
        }
    }

    /// Applies the writes that are due, and ends the leases that have run out.
    pub fn tick(&mut self) {
        let now = Instant::now();
        let due: Vec<LateWrite> = self.late.extract_if(.., |write| write.due <= now).collect();

        for LateWrite { revision, changes, .. } in due {
            let is_repeated = revision.is_none();
            let revision = revision.unwrap_or_else(|| self.next_revision());
            self.apply(revision, changes, is_repeated);
        }

        let ended: Vec<i64> = self.leases.iter().filter(|(_, lease)| lease.ends <= now).map(|(id, _)| *id).collect();
        for id in ended {
            self.end_lease(id);
        }
    }

    fn next_revision(&mut self) -> i64 {
        self.revision += 1;
        self.revision
    }

    /// Returns the time whose data a node has.
    fn time_of(&mut self, node: usize) -> Instant {
        let lags = node == LAGGING_NODE && self.liar.tells(Lie::Stale);
        if lags { Instant::now() - DELAY } else { Instant::now() }
    }

    fn get(&self, key: &str, time: Instant) -> Option<&KeyValue> {
        pair_at(self.keys.get(key.as_bytes())?, time)
    }

    pub fn range(&mut self, node: usize, span: Span<'_>) -> (Vec<KeyValue>, i64) {
        let invents = self.liar.tells(Lie::Invent);
        if let (true, Span::Directory(directory)) = (invents && self.liar.lies() <= MAX_CHILDREN, span) {
            self.invent_child(directory);
        }

        let time = self.time_of(node);
        let bounds = span.bounds();
        let keys = self.keys.range(bounds.0.clone()..).take_while(|(key, _)| contains(&bounds, key));
        let mut pairs: Vec<KeyValue> = keys.filter_map(|(_, versions)| pair_at(versions, time)).cloned().collect();

        let unseen = self.log.iter().rev().take_while(|write| write.at > time).last();
        let revision = unseen.map_or(self.revision, |write| write.revision - 1);

        if let (true, Span::Key(key)) = (invents, span) {
            let absent =
                KeyValue { key: key.into(), value: Vec::new(), create_revision: revision, mod_revision: revision };
            let pair = pairs.pop().unwrap_or(absent);
            pairs.push(KeyValue { value: invented_value(&pair.value), ..pair });
        }
        (pairs, revision)
    }

    pub fn transact(
        &mut self,
        node: usize,
        conditions: &[Condition],
        changes: Vec<Change>,
    ) -> Result<Transaction, RequestError> {
        let has_lease = |change: &Change| match change {
            Change::Put(put) => put.lease == 0 || self.leases.contains_key(&put.lease),
            Change::Delete(_) => true,
        };
        if !changes.iter().all(has_lease) {
            return Err(RequestError::Rejected(LEASE_NOT_FOUND.to_owned()));
        }

        let time = if conditions.is_empty() { Instant::now() } else { self.time_of(node) };
        let succeeded = conditions.iter().all(|condition| self.holds(condition, time));
        if !succeeded || changes.is_empty() {
            return Ok(Transaction { succeeded, revision: Some(self.revision) });
        }

        let revision = if self.liar.tells(Lie::Reuse) { self.revision } else { self.next_revision() };
        if self.liar.tells(Lie::Repeat) {
            let due = self.liar.time_of_repetition();
            self.late.push(LateWrite { due, revision: None, changes: changes.clone() });
        }

        if self.liar.tells(Lie::Reorder) {
            self.late.push(LateWrite { due: Instant::now() + DELAY, revision: Some(revision), changes });
        } else if !self.liar.tells(Lie::Lose) {
            self.apply(revision, changes, false);
        }

        match self.liar.tells(Lie::Refuse) {
            true => Err(RequestError::Rejected("busy".to_owned())),
            false => Ok(Transaction { succeeded, revision: Some(revision) }),
        }
    }

    /// Puts a key into a directory, with the suffix of one that is there. It stays, so that clients can act on it.
    fn invent_child(&mut self, directory: &str) {
        let start = format!("{directory}/");
        let sibling = self.keys.range(Vec::from(start.as_str())..).next().map(|(key, _)| String::from_utf8_lossy(key));
        let name = sibling.as_deref().and_then(|key| key.strip_prefix(&start)).unwrap_or_default();
        let suffix = name.find('-').map_or("", |at| &name[at..]);

        let put = Put { key: format!("{start}{}{suffix}", INVENTED + self.revision), ..Put::default() };
        let revision = self.next_revision();
        self.apply(revision, vec![Change::Put(put)], false);
    }

    fn holds(&self, condition: &Condition, time: Instant) -> bool {
        match condition {
            Condition::Value(key, value) => self.get(key, time).is_some_and(|pair| pair.value == *value),
            Condition::Created(key, at) => self.get(key, time).map_or(0, |pair| pair.create_revision) == *at,
            Condition::Modified(key, at) => self.get(key, time).map_or(0, |pair| pair.mod_revision) == *at,
            Condition::Exists(key) => self.get(key, time).is_some(),
        }
    }

    /// Applies changes. A repeated put creates its key anew, as a repeated `create` of a sequential node would.
    fn apply(&mut self, revision: i64, changes: Vec<Change>, is_repeated: bool) {
        let now = Instant::now();
        let mut events = Vec::new();

        for change in changes {
            let (exists, Put { key, value, lease }) = match change {
                Change::Put(put) => (true, put),
                Change::Delete(key) => (false, Put { key, ..Put::default() }),
            };
            let old = self.get(&key, now).filter(|_| !is_repeated);
            let create_revision = old.map_or(revision, |pair| pair.create_revision);

            let pair = KeyValue { key: key.into(), value, create_revision, mod_revision: revision };
            let version = Version { since: now, pair: exists.then(|| pair.clone()), lease };
            self.keys.entry(pair.key.clone()).or_default().push(version);
            events.push(pair);
        }

        self.log.push(Applied { at: now, revision, events });
    }

    pub fn compact(&mut self, revision: i64) {
        self.compacted = self.compacted.max(revision);
    }

    /// Returns the next response of a watch, if there is one.
    pub fn watched(&mut self, node: usize, cursor: &mut Cursor) -> Option<WatchUpdate> {
        if self.liar.tells(Lie::Silent) {
            return None;
        }
        if cursor.passed == 0 && (cursor.from < self.compacted || self.liar.tells(Lie::Refuse)) {
            return Some(WatchUpdate::Compacted);
        }

        let time = self.time_of(node);
        while let Some(write) = self.log.get(cursor.passed).filter(|write| write.at <= time) {
            cursor.passed += 1;
            let wanted =
                write.events.iter().filter(|pair| write.revision >= cursor.from && contains(&cursor.bounds, &pair.key));
            let mut events: Vec<KeyValue> = wanted.cloned().collect();

            if let Some(first) = events.first_mut() {
                if self.liar.tells(Lie::Invent) {
                    first.value = INVENTED.to_string().into();
                }
                return Some(WatchUpdate::Events(events));
            }
        }

        // A node that lags claims to be up to date.
        std::mem::take(&mut cursor.wants_progress).then_some(WatchUpdate::Progress(self.revision))
    }

    pub fn grant(&mut self, ttl: Duration) -> i64 {
        self.granted += 1;
        self.leases.insert(self.granted, Lease { ttl, ends: Instant::now() + ttl });
        self.granted
    }

    /// Renews a lease, and returns its time to live if it exists.
    pub fn renew(&mut self, id: i64) -> Option<Duration> {
        let is_lost = self.liar.tells(Lie::Lose);
        let lease = self.leases.get_mut(&id)?;
        if !is_lost {
            lease.ends = Instant::now() + lease.ttl;
        }
        Some(lease.ttl)
    }

    /// Revokes a lease, and returns the revision.
    pub fn revoke(&mut self, id: i64) -> Result<i64, RequestError> {
        if !self.leases.contains_key(&id) {
            return Err(RequestError::Rejected(LEASE_NOT_FOUND.to_owned()));
        }

        let revision = self.end_lease(id);
        if self.liar.tells(Lie::Refuse) { Err(RequestError::Rejected("busy".to_owned())) } else { Ok(revision) }
    }

    /// Ends a lease and deletes its keys. Returns the revision.
    fn end_lease(&mut self, id: i64) -> i64 {
        self.leases.remove(&id);
        let owned = self.keys.iter().filter(|(_, versions)| versions.last().is_some_and(|last| last.lease == id));
        let deletions: Vec<Change> =
            owned.map(|(key, _)| Change::Delete(String::from_utf8_lossy(key).into())).collect();

        if !deletions.is_empty() {
            let revision = self.next_revision();
            self.apply(revision, deletions, false);
        }
        self.revision
    }
}

fn pair_at(versions: &[Version], time: Instant) -> Option<&KeyValue> {
    versions.iter().rfind(|version| version.since <= time)?.pair.as_ref()
}

fn contains((start, end): &(Vec<u8>, Vec<u8>), key: &Vec<u8>) -> bool {
    key == start || (start..end).contains(&key)
}

/// Returns another value than a key has. A list gets one more element.
fn invented_value(stored: &[u8]) -> Vec<u8> {
    let mut value = serde_json::from_slice(stored).unwrap_or(Value::Null);
    match &mut value {
        Value::Array(list) => list.push(INVENTED.into()),
        other => *other = INVENTED.into(),
    }
    value.to_string().into()
}
