//! Versions in the order of their commits, and the constraints on that order.
//!
//! A completion contains the commit time. An indeterminate transaction may have committed at any time or never, until
//! one of its writes is read. From then on it has a *latest* commit time, at which it is inserted among the versions of
//! all its keys. If it contradicts something there, that time is lowered as far as necessary. All constraints have the
//! form "by this time, or before that other transaction", so the latest times that satisfy them do not depend on the
//! order of evaluation, and if there are none, no commit times explain the history.

use rustc_hash::FxHashMap;
use smallvec::SmallVec;

use super::explain;
use super::neighbours::NeighbourConstraint;
use super::versions::{Elements, Key, Object, ObjectVersion, Time, Txn, VersionRead, Writes};
use super::violation::{TimestampViolation, TxnRef};
use crate::Kind;

/// Number of times the latest commit time of a transaction is lowered before it is given up.
const MAX_LOWERED: usize = 64;

/// Maximum number of reasons reported.
const MAX_REASONS: usize = 5;

/// End of a transaction: its commit, or the time of its reads if it wrote nothing.
#[derive(Clone, Debug)]
pub(super) struct TxnEnd {
    pub(super) at: Time,
    pub(super) by: TxnRef,
}

/// A writing transaction without a timestamp so far.
#[derive(Debug)]
pub(super) struct UnansweredTxn {
    pub(super) by: TxnRef,
    pub(super) writes: Writes,
    /// End of the transaction that it has to follow.
    pub(super) after: Option<TxnEnd>,
    /// Latest possible commit time, if one of its writes was read.
    pub(super) latest: Option<Time>,
    /// First read of one of its writes.
    pub(super) seen: Option<(Key, VersionRead)>,
    /// Transactions that lowered the latest commit time.
    pub(super) because: Vec<TxnRef>,
    /// True if its timestamp will never be known.
    pub(super) is_lost: bool,
}

/// Reasons why parts of the history could not be checked.
#[derive(Debug, Default)]
pub(super) struct UncheckedReasons {
    /// Message about the first transaction without a timestamp.
    pub(super) missing: Option<String>,
    pub(super) reasons: Vec<String>,
    pub(super) more: usize,
}

impl UncheckedReasons {
    pub(super) fn add(&mut self, reason: String) {
        if self.reasons.contains(&reason) {
            return;
        }

        if self.reasons.len() < MAX_REASONS {
            self.reasons.push(reason);
        } else {
            self.more += 1;
        }
    }
}

/// Identifies a version of a key, wherever insertions and removals move it.
#[derive(Clone, Copy, Debug)]
pub(super) struct VersionRef {
    pub(super) key: Key,
    pub(super) at: Time,
    pub(super) txn: Txn,
}

/// Versions of all objects, and the transactions without a timestamp.
#[derive(Debug)]
pub(super) struct VersionStore {
    pub(super) kind: Kind,
    pub(super) objects: Vec<Object>,
    pub(super) unanswered: FxHashMap<Txn, UnansweredTxn>,
    /// Number of versions stored.
    pub(super) versions: usize,
    /// Versions to compare again, since a neighbour changed.
    pub(super) changed: Vec<VersionRef>,
    pub(super) unchecked: UncheckedReasons,
    /// Number of transactions with unknown writes.
    pub(super) unknown_writes: usize,
    /// True if real-time order is required.
    pub(super) is_strict: bool,
    /// True if the history has ended.
    pub(super) is_over: bool,
    /// True if a version was needed that had been discarded.
    pub(super) needs_discarded: bool,
}

impl VersionStore {
    pub(super) fn new(kind: Kind, is_strict: bool) -> VersionStore {
        VersionStore {
            kind,
            objects: Vec::new(),
            unanswered: FxHashMap::default(),
            versions: 0,
            changed: Vec::new(),
            unchecked: UncheckedReasons::default(),
            unknown_writes: 0,
            is_strict,
            is_over: false,
            needs_discarded: false,
        }
    }

    /// Registers the writes of a transaction that has not committed.
    pub(super) fn add_pending(&mut self, txn: Txn, by: TxnRef, writes: Writes, after: Option<TxnEnd>) {
        writes.iter().for_each(|(key, _)| self.objects[*key as usize].unanswered.push(txn));

        let pending =
            UnansweredTxn { by, writes, after, latest: None, seen: None, because: Vec::new(), is_lost: false };
        self.unanswered.insert(txn, pending);
    }

    /// Removes an aborted transaction. Fails if one of its writes was read.
    pub(super) fn abort(&mut self, txn: Txn, by: &TxnRef) -> Result<(), TimestampViolation> {
        let Some(known) = self.remove_pending(txn) else { return Ok(()) };
        for (key, elements) in known.writes {
            let object = &mut self.objects[key as usize];
            let Some(value) = elements.into_iter().next_back() else { continue };
            if let Some((_, reading)) = known.seen.as_ref().filter(|(seen, _)| *seen == key) {
                return Err(explain::read_of_failed(self.kind, object, reading, &value, by));
            }
            object.abort(value, by);
        }

        Ok(())
    }

    fn remove_pending(&mut self, txn: Txn) -> Option<UnansweredTxn> {
        let known = self.unanswered.remove(&txn)?;
        for (key, _) in &known.writes {
            self.objects[*key as usize].forget_writer(txn);
        }
        Some(known)
    }

    /// Inserts the versions of a committed transaction, and removes those assumed before.
    pub(super) fn commit(
        &mut self,
        txn: Txn,
        by: &TxnRef,
        at: Time,
        snapshot: Option<Time>,
        writes: Writes,
    ) -> Result<(), TimestampViolation> {
        let known = self.remove_pending(txn);
        let mut assumed: SmallVec<[(Key, ObjectVersion); 2]> = SmallVec::new();

        // If its writes were read before the completion arrived, they stand at an assumed time, which the real one must
        // not exceed.
        if let Some((known, latest)) = known.as_ref().and_then(|known| Some((known, known.latest?))) {
            if at > latest {
                return Err(explain::committed_too_late(&self.objects, known, at, latest, by));
            }
            for (key, _) in &known.writes {
                assumed.extend(self.remove(*key, latest, txn).map(|version| (*key, version)));
            }
        }

        for (key, elements) in writes {
            let mut length = None;
            let mut read = None;

            // Reads of the assumed version carry over, provided that the committed value is the one they saw.
            if let Some(place) = assumed.iter().position(|(known, _)| *known == key) {
                let (_, version) = assumed.swap_remove(place);
                if version.read.is_some() && version.last() != elements.last() {
                    return Err(explain::never_committed(&self.objects[key as usize], &version, by));
                }
                length = version.length;
                read = version.read;
            }

            let by = by.clone();
            self.insert(key, ObjectVersion { at, txn, is_known: true, snapshot, elements, length, read, by });
        }

        // A write that was requested and read, but is missing from the completion, was never committed.
        if let Some((key, version)) = assumed.iter().find(|(_, version)| version.read.is_some()) {
            return Err(explain::never_committed(&self.objects[*key as usize], version, by));
        }
        self.compare_changed()
    }

    fn remove(&mut self, key: Key, at: Time, txn: Txn) -> Option<ObjectVersion> {
        let object = &mut self.objects[key as usize];
        let place = object.place(at, txn)?;
        let version = object.versions.remove(place);
        self.versions -= 1;

        // The next version has a new predecessor.
        if let Some(next) = object.versions.get(place) {
            self.changed.push(VersionRef { key, at: next.at, txn: next.txn });
        }
        Some(version)
    }

    fn insert(&mut self, key: Key, version: ObjectVersion) {
        let object = &mut self.objects[key as usize];
        self.changed.push(VersionRef { key, at: version.at, txn: version.txn });
        let place = object.insert(version);
        self.versions += 1;

        // The predecessor of this version may have been discarded, so the two cannot be compared.
        self.needs_discarded |= place == 0 && object.is_truncated;
    }

    /// Lowers the latest commit time of an indeterminate transaction, because of another one. Returns false if it was
    /// no later before, or if the transaction is given up.
    pub(super) fn lower_commit_time(
        &mut self,
        txn: Txn,
        latest: Time,
        because: &TxnRef,
    ) -> Result<bool, TimestampViolation> {
        let Some(known) = self.unanswered.get_mut(&txn) else { return Ok(false) };
        let old = known.latest;
        if old.is_some_and(|old| old <= latest) {
            return Ok(false);
        }

        // Indeterminate transactions can push each other down step by step, so the number of steps is bounded.
        known.because.push(because.clone());
        if known.because.len() > MAX_LOWERED {
            self.unchecked.add(explain::no_commit_time(&known.by));
            return Ok(false);
        }

        known.latest = Some(latest);

        // Process order or real-time order bounds the commit time from below.
        if let Some(after) = known.after.as_ref().filter(|after| after.at >= latest) {
            return Err(explain::committed_too_early(known, latest, after));
        }

        // A transaction is atomic, so its versions of all keys move together.
        let by = known.by.clone();
        let writes = known.writes.clone();
        for (key, elements) in writes {
            let known = old.and_then(|old| self.remove(key, old, txn));
            let (length, read) = known.map_or((None, None), |version| (version.length, version.read));
            let version = ObjectVersion {
                at: latest,
                txn,
                is_known: false,
                snapshot: None,
                elements,
                length,
                read,
                by: by.clone(),
            };
            self.insert(key, version);
        }

        Ok(true)
    }

    /// Compares all changed neighbours, and applies their constraints.
    pub(super) fn compare_changed(&mut self) -> Result<(), TimestampViolation> {
        while let Some(VersionRef { key, at, txn }) = self.changed.pop() {
            let object = &self.objects[key as usize];
            let Some(place) = object.place(at, txn) else { continue };

            // A version is constrained by its predecessor, and constrains its successor.
            for place in [place, place + 1] {
                let object = &self.objects[key as usize];
                let Some(version) = object.versions.get(place) else { continue };
                let before = place.checked_sub(1).map(|before| &object.versions[before]);
                match self.constraint_between(key, before, version) {
                    NeighbourConstraint::Satisfied => continue,
                    NeighbourConstraint::Unclear(reason) => self.unchecked.add(reason),
                    NeighbourConstraint::SameValue => self.objects[key as usize].move_read_to_next(place),
                    NeighbourConstraint::Violated(violation) => self.report_violation(key, violation)?,
                    NeighbourConstraint::CommittedBy { txn: lowered, latest, because } => {
                        // Lowering moves versions and makes `place` stale, so this version is queued again.
                        if self.lower_commit_time(lowered, latest, &because)? {
                            self.changed.push(VersionRef { key, at, txn });
                        }
                        break;
                    }
                }
            }
        }

        Ok(())
    }

    /// Returns a violation, unless it may be due to an element that was appended twice.
    pub(super) fn report_violation(
        &mut self,
        key: Key,
        violation: TimestampViolation,
    ) -> Result<(), TimestampViolation> {
        let object = &self.objects[key as usize];
        if self.kind == Kind::ListAppend && object.repeats(self.pending_writes(key)) {
            self.unchecked.add(explain::repeated_value(object, None));
            return Ok(());
        }
        Err(violation)
    }

    /// Returns the possible writes of a key by transactions without a timestamp.
    pub(super) fn pending_writes(&self, key: Key) -> impl Iterator<Item = (Txn, &Elements)> {
        let known =
            self.objects[key as usize].unanswered.iter().filter_map(|txn| Some((*txn, self.unanswered.get(txn)?)));
        known.filter_map(move |(txn, known)| {
            let (_, elements) = known.writes.iter().find(|(written, _)| *written == key)?;
            Some((txn, elements))
        })
    }

    /// Discards all versions older than the last one at this time. Returns the number of versions left.
    pub(super) fn discard_before(&mut self, before: Time) -> usize {
        let mut left = 0;
        for (key, object) in (0..).zip(&mut self.objects) {
            // The completion of a pending transaction may still move it, and the place of an indeterminate append in
            // its list is known only from a read.
            let is_settled = |version: &ObjectVersion| {
                let is_lost = || self.unanswered.get(&version.txn).is_none_or(|known| known.is_lost);
                version.is_known || (is_lost() && (self.kind == Kind::RwRegister || version.length.is_some()))
            };

            let old = object.until(before).saturating_sub(1);
            let old = object.versions[..old].iter().take_while(|version| is_settled(version)).count();
            if old > 0 {
                object.is_truncated = true;
                object.empty = None;

                // Moves the rest to new memory, since the freed part of a large allocation could not be reused.
                let kept = object.versions.split_off(old);
                for version in std::mem::replace(&mut object.versions, kept) {
                    // An append that nobody has read yet must still show in later reads of the list.
                    if self.kind == Kind::ListAppend && version.length.is_none() {
                        object.list.extend(version.elements);
                    }

                    if version.is_known {
                        continue;
                    }

                    // An indeterminate transaction is forgotten together with its last version.
                    object.unanswered.retain(|txn| *txn != version.txn);
                    let Some(known) = self.unanswered.get_mut(&version.txn) else { continue };
                    known.writes.retain(|(written, _)| *written != key);

                    if known.writes.is_empty() {
                        self.unanswered.remove(&version.txn);
                    }
                }
            }

            left += object.versions.len();
        }

        self.versions = left;
        left
    }
}
