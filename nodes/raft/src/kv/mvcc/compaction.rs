//! The compaction of old revisions. It takes effect at once, and a purge then frees their memory in batches.

use std::sync::Arc;

use byteview::ByteView;

use super::{KeyVersion, Mvcc, Revision, Versions};
use crate::kv::api::Error;

/// The number of changes whose old versions one call of [`Mvcc::purge`] frees.
const PURGE_BATCH: usize = 300;
/// The number of old versions of a key that are freed with one of those changes.
const VERSIONS_PER_CHANGE: usize = 16;

/// Old versions that were taken from their key, and are too many to free at once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Unlinked {
    key: ByteView,
    /// They are shared, so that a copy of the store stays cheap.
    versions: Arc<Versions>,
}

impl Mvcc {
    /// Discards all versions superseded at or before a revision.
    pub(crate) fn compact(&mut self, revision: i64) -> Result<(), Error> {
        if revision > self.revision {
            return Err(Error::FutureRevision);
        }

        // As in etcd, a store that was never compacted can be compacted at 0.
        if revision < self.compacted || (revision == self.compacted && revision > 0) {
            return Err(Error::Compacted);
        }

        self.compacted = revision;
        self.purge_from = Some(Revision::first_of(0));
        Ok(())
    }

    /// Returns the oldest revision from which a watch that exists can read on.
    pub(crate) fn retained(&self) -> i64 {
        self.retained
    }

    /// Returns true while compacted versions take memory.
    pub(crate) fn is_purging(&self) -> bool {
        self.purge_from.is_some() || !self.unlinked.is_empty()
    }

    /// Frees some of the compacted versions, unless a large deletion still needs them. No reader sees a difference.
    pub(crate) fn purge(&mut self) {
        self.purge_changes();

        let mut allowance = self.batches.of(PURGE_BATCH) * VERSIONS_PER_CHANGE;
        while let Some(Unlinked { key, versions }) = self.unlinked.last_mut().filter(|_| allowance > 0) {
            let kept = versions.len().saturating_sub(allowance);
            allowance -= versions.len() - kept;
            self.bytes -= free(key, Arc::make_mut(versions).drain(kept..));

            if kept == 0 {
                self.unlinked.pop();
            }
        }
    }

    fn purge_changes(&mut self) {
        let Some(first) = self.purge_from.filter(|_| !self.is_deleting()) else { return };
        self.retained = self.compacted;
        if !self.unlinked.is_empty() {
            return;
        }

        let batch = self.batches.of(PURGE_BATCH);
        let changes = self.changes_from(first).take_while(|(at, _)| at.main <= self.compacted).take(batch + 1);
        let changes: Vec<_> = changes.map(|(at, key)| (at, key.clone())).collect();
        self.purge_from = changes.get(batch).map(|(at, _)| *at);

        for (at, key) in changes.into_iter().take(batch) {
            // The changes of the revision itself stay, deletions too: a watch may begin with them (etcd issue 19179).
            if at.main < self.compacted {
                self.changes.remove_cow(&at);
            }

            let Some(versions) = self.keys.get_mut_cow(&key) else { continue };
            let count = superseded(versions, self.compacted);
            if count > VERSIONS_PER_CHANGE {
                let kept = versions.split_off(count);
                self.unlinked.push(Unlinked { key: key.clone(), versions: std::mem::replace(versions, kept).into() });
            } else {
                self.bytes -= free(&key, versions.drain(..count));
                versions.shrink_to(2 * versions.len());
            }

            if versions.is_empty() {
                self.keys.remove_cow(&key);
            }
        }
    }
}

/// Drops versions of a key, and returns their size.
fn free(key: &[u8], versions: impl Iterator<Item = Arc<KeyVersion>>) -> usize {
    versions.map(|version| version.size(key)).sum()
}

/// Counts the oldest versions of a key that no read from this revision on can see.
pub(super) fn superseded(versions: &[Arc<KeyVersion>], revision: i64) -> usize {
    let old = versions.partition_point(|version| version.at.main < revision);

    // A read at the revision needs the newest of the old versions, unless it is a deletion or superseded.
    let survivor = versions[..old].last().is_some_and(|version| version.live.is_some())
        && versions.get(old).is_none_or(|next| next.at.main > revision);
    old - usize::from(survivor)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::mvcc::{LiveValue, VERSION_OVERHEAD};

    #[test]
    fn the_old_versions_of_one_key_are_freed_in_batches() {
        let batch = (PURGE_BATCH * VERSIONS_PER_CHANGE) as i64;
        let last = 10 * batch;
        let mut store = Mvcc { revision: last, ..Mvcc::default() };
        let versions = (1..=last)
            .map(|main| Arc::new(KeyVersion { at: Revision::first_of(main), live: Some(LiveValue::bare("".into())) }));
        store.keys.insert_cow(ByteView::default(), versions.collect());
        store.changes.insert_cow(Revision::first_of(last), ByteView::default());
        store.bytes = last as usize * VERSION_OVERHEAD;

        store.compact(last).expect("it is the present revision");
        let steps = std::iter::from_fn(|| store.is_purging().then(|| store.purge())).count();
        assert_eq!((steps, store.bytes), (10, VERSION_OVERHEAD));
    }
}
