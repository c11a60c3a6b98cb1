//! The writes that a read has to show, kept during a run with a few bytes for each.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use grudge_checkers::history::{Event, Kind};
use grudge_checkers::integrity::{Found, Key, Shape, Update, Written};
use serde_json::Value;

use crate::generator::Worker;

/// The values that each key may have.
pub(super) struct Ledger {
    shape: Shape,
    /// The number of nodes that have workers.
    nodes: usize,
    keys: BTreeMap<Key<'static>, KeyLedger>,
    /// The writes of the operation that each worker has in progress.
    pending: BTreeMap<Worker, Vec<PendingWrite>>,
}

struct PendingWrite {
    key: Key<'static>,
    digest: u64,
    /// The index of its call.
    call: u64,
}

struct KeyLedger {
    update: Update,
    /// The values that have or may have been written, and are not replaced, by their digests.
    values: BTreeMap<u64, WriteState>,
    /// The value that each node has last shown, while several acknowledged writes may have won.
    winners: BTreeMap<usize, u64>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum WriteState {
    /// It may never take effect.
    Open,
    /// A read has shown it, so all nodes will have it.
    Seen,
    /// The event with this index has acknowledged it.
    Acknowledged(u64),
}

impl Ledger {
    pub(super) fn new(shape: Shape, nodes: usize) -> Ledger {
        Ledger { shape, nodes, keys: BTreeMap::new(), pending: BTreeMap::new() }
    }

    /// Records an event. Returns true if it completes an operation that only reads, and that misses a write.
    pub(super) fn record(&mut self, worker: Worker, event: &Event) -> bool {
        if event.kind == Kind::Invoke {
            self.begin(worker, event);
            return false;
        }

        let writes = self.pending.remove(&worker).unwrap_or_default();
        if writes.is_empty() && event.kind == Kind::Ok {
            let found = self.shape.reads(&event.f, event.key.as_deref(), &event.value);
            return found.into_iter().filter(|found| self.is_stale(found, worker.0 % self.nodes)).count() > 0;
        }

        for write in writes {
            self.keys.get_mut(&write.key).expect("its call has made the entry").complete(&write, event);
        }
        false
    }

    fn begin(&mut self, worker: Worker, call: &Event) {
        let writes = self.shape.writes(&call.f, call.key.as_deref(), &call.value);
        let pending = writes.into_iter().map(|Written { key, value, update }| {
            let write = PendingWrite { key: key.into_owned(), digest: digest(value), call: call.index };
            let ledger = self.keys.entry(write.key.clone()).or_insert(KeyLedger {
                update,
                values: BTreeMap::new(),
                winners: BTreeMap::new(),
            });
            ledger.values.insert(write.digest, WriteState::Open);
            write
        });

        let pending = pending.collect();
        self.pending.insert(worker, pending);
    }

    /// Notes the values of a read, and returns true if it misses a write.
    fn is_stale(&mut self, found: &Found<'_>, node: usize) -> bool {
        let Some(KeyLedger { update, values, winners }) = self.keys.get_mut(&found.key.clone().into_owned()) else {
            return false;
        };

        let shown: BTreeSet<u64> = found.values.iter().map(digest).collect();
        for digest in &shown {
            if let Some(state @ WriteState::Open) = values.get_mut(digest) {
                *state = WriteState::Seen;
            }
        }

        // Of overlapping writes any may win, so their key is read until all nodes show the same.
        let acknowledged = values.values().filter(|state| matches!(state, WriteState::Acknowledged(_)));
        if let Some(digest) = shown.first().filter(|_| *update == Update::Replaces && acknowledged.count() > 1) {
            winners.insert(node, *digest);
            if winners.len() < self.nodes || winners.values().any(|winner| winner != digest) {
                return true;
            }
        }

        let mut owed = values.iter().filter(|(_, state)| **state != WriteState::Open);
        match (update, shown.first().map(|digest| values.get(digest))) {
            (Update::Adds, _) => owed.any(|(digest, _)| !shown.contains(digest)),
            (_, None) => owed.next().is_some(),
            (Update::Competes, _) => false,
            (Update::Replaces, Some(None)) => true,
            // Another node has shown a write of unknown outcome, which may be the newer one.
            (Update::Replaces, Some(Some(shown))) => {
                *shown != WriteState::Seen && owed.any(|(_, state)| *state == WriteState::Seen)
            }
        }
    }
}

impl KeyLedger {
    fn complete(&mut self, write: &PendingWrite, end: &Event) {
        match end.kind {
            Kind::Fail => {
                self.values.remove(&write.digest);
            }
            Kind::Ok => {
                self.winners.clear();
                if self.update != Update::Adds {
                    self.values.retain(|_, state| !matches!(state, WriteState::Acknowledged(at) if *at < write.call));

                    // A value that was seen before may or may not have been replaced.
                    let seen = self.values.values_mut().filter(|state| **state == WriteState::Seen);
                    seen.for_each(|state| *state = WriteState::Open);
                }
                self.values.insert(write.digest, WriteState::Acknowledged(end.index));
            }
            Kind::Invoke | Kind::Info => {}
        }
    }
}

fn digest(value: &Value) -> u64 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    hasher.finish()
}
