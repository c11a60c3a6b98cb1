//! The compaction of old revisions. It takes effect at once, and a purge then frees their memory in batches.

use std::sync::Arc;

use super::{KeyVersion, Mvcc, Revision};
use crate::kv::api::Error;

/// The number of changes whose old versions one call of [`Mvcc::purge`] frees.
const PURGE_BATCH: usize = 300;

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
        self.purge_from.is_some()
    }

    /// Frees some of the compacted versions, unless a large deletion still needs them. No reader sees a difference.
    pub(crate) fn purge(&mut self) {
        let Some(first) = self.purge_from.filter(|_| !self.is_deleting()) else { return };
        self.retained = self.compacted;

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
pub(super) fn superseded(versions: &[Arc<KeyVersion>], revision: i64) -> usize {
    let old = versions.partition_point(|version| version.at.main < revision);

    // A read at the revision needs the newest of the old versions, unless it is a deletion or superseded.
    let survivor = versions[..old].last().is_some_and(|version| version.live.is_some())
        && versions.get(old).is_none_or(|next| next.at.main > revision);
    old - usize::from(survivor)
}
