//! The members along the log.

use bytes::Bytes;
use grudge_nodes_core::replica::encoding;
use grudge_nodes_core::replica::replicated_log::{Entry, Index};
use grudge_nodes_core::replica::roster::Roster;

/// The members at the log's snapshot, and after each change since.
#[derive(Debug, Default)]
pub(super) struct Rosters {
    base: Roster,
    changes: Vec<Roster>,
    /// Set when the latest members change.
    pub(super) is_new: bool,
}

impl Rosters {
    /// Encodes the entry that makes these the members.
    pub(super) fn entry_for(roster: &Roster) -> Bytes {
        encoding::encode(&(Entry::OWN, &roster.seats))
    }

    /// Returns the members that count. A change takes effect once it is in the log, committed or not (dissertation
    /// §4.1).
    pub(super) fn latest(&self) -> &Roster {
        self.changes.last().unwrap_or(&self.base)
    }

    /// Returns the members after the entry at this index, which must not lie before the snapshot.
    pub(super) fn at(&self, index: Index) -> &Roster {
        let count = self.changes.partition_point(|roster| roster.version <= index);
        self.changes[..count].last().unwrap_or(&self.base)
    }

    /// Notes an entry that was appended.
    pub(super) fn push(&mut self, entry: &Entry) {
        if let Some((&Entry::OWN, seats)) = entry.data.split_first()
            && let Ok(seats) = postcard::from_bytes(seats)
        {
            self.changes.push(Roster { version: entry.at.index, seats });
            self.is_new = true;
        }
    }

    /// Falls back to the members at this index, since the entries after it were removed.
    pub(super) fn truncate_after(&mut self, index: Index) {
        while self.changes.pop_if(|roster| roster.version > index).is_some() {
            self.is_new = true;
        }
    }

    /// Sets the members of a snapshot that ends at this index.
    pub(super) fn rebase(&mut self, index: Index, base: Roster) {
        self.changes.retain(|roster| roster.version > index);
        self.base = base;
        self.is_new = true;
    }

    /// Returns the members at the snapshot.
    pub(super) fn base(&self) -> &Roster {
        &self.base
    }
}
