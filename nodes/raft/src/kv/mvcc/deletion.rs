//! Deletions. One of many keys takes effect at once, by hiding their versions from readers, like a range tombstone of
//! RocksDB. A sweep then writes the tombstone of each key, in pieces.
//!
//! After the sweep, the store is just as if all keys had been deleted in one step. So replicas need not agree on which
//! deletions are large, and no format knows of them. Snapshots wait for the sweep, and so do watches of these keys.

use std::borrow::Cow;
use std::ops::Bound;
use std::sync::Arc;

use byteview::ByteView;

use super::{Attachments, KeyVersion, Mvcc, Search, Versions, WriteTxn, attached, reattach};
use crate::kv::api::KeySpan;
use crate::kv::work::{COPY, LOOK, Meter, WRITE, walk};

/// The keys that a deletion removes.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Selection {
    Span(KeySpan),
    /// The keys of a lease, with the index as it was at the revocation.
    Lease(i64, Attachments),
}

/// A deletion whose tombstones are not all written yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct LargeDeletion {
    selection: Selection,
    /// The key with which the sweep goes on.
    next_key: ByteView,
    /// It numbers the tombstones.
    txn: WriteTxn,
    /// The keys that its transaction has put after it. They get their positions once the tombstones are counted.
    pub(super) later_puts: Vec<ByteView>,
}

impl LargeDeletion {
    pub(super) fn revision(&self) -> i64 {
        self.txn.next.main
    }

    /// Returns true if this version ends with the deletion at the latest.
    pub(super) fn hides(&self, key: &[u8], version: &KeyVersion) -> bool {
        // No transaction both puts and deletes a key, so the main revisions decide.
        version.at.main < self.revision()
            && match &self.selection {
                Selection::Span(span) => span.contains(key),
                Selection::Lease(lease, _) => version.lease() == *lease,
            }
    }

    /// Returns true if it may add changes in a span.
    fn touches(&self, span: &KeySpan) -> bool {
        self.later_puts.iter().any(|key| span.contains(key))
            || match &self.selection {
                Selection::Span(own) => own.contains(span.start()) || span.contains(own.start()),
                Selection::Lease(lease, index) => {
                    attached(index, *lease, span.start()[..].into()).next().is_some_and(|key| span.contains(key))
                }
            }
    }

    /// Returns the place of the tombstone that a key lacks. It must have those of all earlier deletions.
    fn place_of_tombstone(&self, key: &[u8], versions: &[Arc<KeyVersion>]) -> Option<usize> {
        let place = versions.partition_point(|version| version.at.main <= self.revision());
        let last = versions[..place].last()?;
        (last.live.is_some() && self.hides(key, last)).then_some(place)
    }
}

impl Mvcc {
    /// Deletes the keys of a span.
    pub(crate) async fn delete(&mut self, txn: &mut WriteTxn, span: &KeySpan, meter: &Meter) {
        let Some(first) = self.find(Search::Existing(span), meter).await else { return };
        meter.charge(self.delete_from(txn, first, Selection::Span(span.clone()))).await;
    }

    /// Deletes the keys of a lease.
    pub(crate) async fn delete_attached(&mut self, txn: &mut WriteTxn, lease: i64, meter: &Meter) {
        let mut first = None;
        for key in self.keys_of(lease) {
            meter.charge(COPY * self.cost_of_look()).await;
            first = key;
            if first.is_some() {
                break;
            }
        }

        let Some(first) = first else { return };
        meter.charge(self.delete_from(txn, first[..].into(), Selection::Lease(lease, self.attachments.clone()))).await;
    }

    /// Deletes keys, of which `first` is the first that exists. Returns the work.
    fn delete_from(&mut self, txn: &mut WriteTxn, first: ByteView, selection: Selection) -> usize {
        let few = self.batches.few_keys();
        let keys = self.selected(&selection, &first, few + 1);

        // After a large deletion, the positions of the transaction's changes are not known yet.
        let follows_large = self.deletions.back().is_some_and(|deletion| deletion.revision() == txn.next.main);
        if keys.len() > few || follows_large {
            self.deletions.push_back(LargeDeletion { selection, next_key: first, txn: *txn, later_puts: Vec::new() });
            txn.next_revision();
            return keys.len() * LOOK;
        }

        // A copy of the index would make each of the changes copy a part of it.
        drop(selection);
        for key in &keys {
            if self.contains(key) {
                self.record(txn.next_revision(), key, |_| None);
            }
        }
        keys.len() * WRITE
    }

    /// Returns at most so many keys of a selection, from `first` on.
    fn selected(&self, selection: &Selection, first: &ByteView, most: usize) -> Vec<ByteView> {
        match selection {
            Selection::Span(KeySpan::Key(_)) => vec![first.clone()],
            Selection::Span(span) => {
                let keys = walk(&self.keys, Bound::Included(first)).map(|(key, _)| key);
                keys.take_while(|key| span.contains(key)).take(most).cloned().collect()
            }
            Selection::Lease(lease, index) => attached(index, *lease, first.clone()).take(most).cloned().collect(),
        }
    }

    /// Returns true while tombstones remain to be written.
    pub(crate) fn is_deleting(&self) -> bool {
        !self.deletions.is_empty()
    }

    /// Returns the work to look at a key, which is compared with each large deletion.
    pub(crate) fn cost_of_look(&self) -> usize {
        LOOK + self.deletions.len() / 2
    }

    /// Iterates over the revisions of the deletions whose tombstones are not all written, oldest first.
    pub(crate) fn unswept_revisions(&self) -> impl DoubleEndedIterator<Item = i64> + ExactSizeIterator {
        self.deletions.iter().map(LargeDeletion::revision)
    }

    /// Returns the revision up to which all changes in a span are written.
    pub(crate) fn swept_revision(&self, span: &KeySpan) -> i64 {
        self.deletions
            .iter()
            .find(|deletion| deletion.touches(span))
            .map_or(self.revision, |deletion| deletion.revision() - 1)
    }

    /// Writes some tombstones of the oldest large deletion. No reader sees a difference.
    pub(crate) fn sweep(&mut self, work: usize) {
        let Some(mut deletion) = self.deletions.pop_front() else { return };

        let batch = work.div_ceil(WRITE);
        let mut keys = self.selected(&deletion.selection, &deletion.next_key, batch + 1).into_iter();
        for key in keys.by_ref().take(batch) {
            self.write_tombstone(&mut deletion, key);
        }

        match keys.next() {
            Some(next_key) => self.deletions.push_front(LargeDeletion { next_key, ..deletion }),
            None => self.number_later_changes(deletion),
        }
    }

    fn write_tombstone(&mut self, deletion: &mut LargeDeletion, key: ByteView) {
        let versions = self.keys.get_mut_cow(&key).expect("no key is purged during a deletion");
        let Some(place) = deletion.place_of_tombstone(&key, versions) else { return };
        if place == versions.len() {
            reattach(&mut self.attachments, &key, versions[place - 1].lease(), 0);
        }

        let tombstone = KeyVersion { at: deletion.txn.next_revision(), live: None };
        self.bytes += tombstone.size(&key);
        self.changes.insert_cow(tombstone.at, key);
        versions.insert(place, Arc::new(tombstone));
    }

    /// Gives the changes that follow a finished deletion in its transaction their positions.
    fn number_later_changes(&mut self, LargeDeletion { mut txn, later_puts, .. }: LargeDeletion) {
        for key in later_puts {
            let at = txn.next_revision();
            let versions = self.keys.get_mut_cow(&key).expect("no key is purged during a deletion");
            let place = versions.partition_point(|version| version.at.main < at.main);

            Arc::make_mut(&mut versions[place]).at = at;
            self.changes.insert_cow(at, key);
        }

        if let Some(next) = self.deletions.front_mut().filter(|next| next.revision() == txn.next.main) {
            next.txn = txn;
        }
    }

    /// Returns the versions that a key will have after all sweeps, but for their positions in their transactions.
    pub(super) fn with_all_tombstones<'a>(&self, key: &[u8], versions: &'a Versions) -> Cow<'a, [Arc<KeyVersion>]> {
        let mut versions = Cow::from(versions);
        for deletion in &self.deletions {
            if let Some(place) = deletion.place_of_tombstone(key, &versions) {
                versions.to_mut().insert(place, Arc::new(KeyVersion { at: deletion.txn.next, live: None }));
            }
        }
        versions
    }
}
