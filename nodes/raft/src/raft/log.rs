//! The replicated log in memory: the entries after the snapshot, and a running digest.
//!
//! Each entry has the digest of the whole log up to it. Two logs that agree in the term of an entry must agree in its
//! digest (Log Matching, §5.3), so the invariant costs one comparison instead of a scan.

use grudge_nodes_core::replica::replicated_log::{Entry, Index, MAX_KEPT_BYTES, Position, Snapshot, Term, mix};

use super::message::RaftRecord;
use super::rosters::Rosters;

/// The log of a member. Terms never decrease, so a term is found by binary search.
#[derive(Debug, Default)]
pub struct RaftLog {
    base: Position,
    base_chain: u64,
    slots: Vec<LogSlot>,
    snapshot: Option<Snapshot>,
    pub(super) rosters: Rosters,
}

#[derive(Debug)]
struct LogSlot {
    entry: Entry,
    chain: u64,
    /// The size of all entries before it, counted from any earlier one.
    offset: usize,
}

/// Approximate size in bytes of an entry's metadata in a record.
const ENTRY_OVERHEAD: usize = 24;

fn size(entry: &Entry) -> usize {
    entry.data.len() + ENTRY_OVERHEAD
}

impl RaftLog {
    /// Returns the position of the last entry, or the base if there is none.
    pub fn last(&self) -> Position {
        self.slots.last().map_or(self.base, |slot| slot.entry.at)
    }

    /// Returns the position before the first entry in memory.
    pub(crate) fn base(&self) -> Position {
        self.base
    }

    /// Returns the newest snapshot.
    pub(crate) fn snapshot(&self) -> Option<&Snapshot> {
        self.snapshot.as_ref()
    }

    fn slot(&self, index: Index) -> Option<&LogSlot> {
        let offset = index.checked_sub(self.base.index + 1)?;
        self.slots.get(usize::try_from(offset).ok()?)
    }

    /// Returns the entry at an index, if it is still in memory.
    pub(crate) fn entry(&self, index: Index) -> Option<&Entry> {
        self.slot(index).map(|slot| &slot.entry)
    }

    /// Returns the term at an index. Also known for the base.
    pub fn term_at(&self, index: Index) -> Option<Term> {
        if index == self.base.index { Some(self.base.term) } else { self.entry(index).map(|entry| entry.at.term) }
    }

    /// Returns the digest of the log up to an index, if it is still known.
    pub fn chain_at(&self, index: Index) -> Option<u64> {
        if index == self.base.index { Some(self.base_chain) } else { self.slot(index).map(|slot| slot.chain) }
    }

    /// Returns true if the log has an entry with this index and term.
    pub(crate) fn has(&self, at: Position) -> bool {
        self.term_at(at.index) == Some(at.term)
    }

    /// Returns the last position at or before `at.index` with a term of at most `at.term`; the base if there is none.
    pub(crate) fn last_not_after(&self, at: Position) -> Position {
        let length = usize::try_from(at.index.saturating_sub(self.base.index)).unwrap_or(usize::MAX);
        let prefix = &self.slots[..length.min(self.slots.len())];

        // Terms never fall, so the entries of later terms are at the end.
        let count = prefix.partition_point(|slot| slot.entry.at.term <= at.term);
        count.checked_sub(1).map_or(self.base, |last| prefix[last].entry.at)
    }

    /// Appends an entry, whose index must follow the last one.
    pub(crate) fn push(&mut self, entry: Entry) {
        assert_eq!(entry.at.index, self.last().index + 1, "a log has no gaps");
        assert!(entry.at.term >= self.last().term, "terms in a log never fall");

        let before = self.slots.last().map_or(self.base_chain, |slot| slot.chain);
        let chain = mix(before, entry.digest());
        self.rosters.push(&entry);
        self.slots.push(LogSlot { entry, chain, offset: self.offset_after(self.last().index) });
    }

    /// Returns the size of the entries in memory after one index, up to another.
    pub(crate) fn bytes_between(&self, after: Index, through: Index) -> usize {
        self.offset_after(through).saturating_sub(self.offset_after(after))
    }

    fn offset_after(&self, index: Index) -> usize {
        let end = self.slot(index).map(|slot| slot.offset + size(&slot.entry));
        end.or(self.slots.first().map(|slot| slot.offset)).unwrap_or(0)
    }

    /// Removes all entries after this index.
    pub(crate) fn truncate_after(&mut self, index: Index) {
        let keep = usize::try_from(index.saturating_sub(self.base.index)).unwrap_or(usize::MAX);
        self.slots.truncate(keep);
        self.rosters.truncate_after(index);
    }

    /// Returns entries from an index on, of at most `max_bytes` together, but at least one if there is one.
    pub(crate) fn batch(&self, from: Index, max_bytes: usize) -> Vec<Entry> {
        let Some(start) = from.checked_sub(self.base.index + 1).and_then(|start| usize::try_from(start).ok()) else {
            return Vec::new();
        };

        let mut budget = max_bytes;
        let mut entries = Vec::new();

        for slot in self.slots.get(start..).unwrap_or_default() {
            if !entries.is_empty() && budget < size(&slot.entry) {
                break;
            }
            budget = budget.saturating_sub(size(&slot.entry));
            entries.push(slot.entry.clone());
        }

        entries
    }

    /// Replaces a prefix of the log by a snapshot. The last `keep` entries of the prefix stay in memory, for followers
    /// that are only slightly behind, as far as [`MAX_KEPT_BYTES`] allows.
    pub(crate) fn compact(&mut self, snapshot: Snapshot, keep: Index) {
        assert!(self.has(snapshot.last), "a snapshot that replaces a prefix ends at an entry of the log");

        let mut cut = snapshot.last.index.max(self.base.index);
        let mut room = MAX_KEPT_BYTES;
        while cut > snapshot.last.index.saturating_sub(keep)
            && let Some(left) = self.entry(cut).and_then(|entry| room.checked_sub(entry.data.len()))
        {
            cut -= 1;
            room = left;
        }

        // The term and the digest of the last removed entry stay, for the consistency check of the entry after it (§7).
        let base = Position { index: cut, term: self.term_at(cut).expect("the cut lies inside the log") };
        let chain = self.chain_at(cut).expect("the cut lies inside the log");
        self.slots.drain(..usize::try_from(cut - self.base.index).expect("a log fits in memory"));
        self.base = base;
        self.base_chain = chain;
        self.rosters.rebase(snapshot.last.index, self.rosters.at(snapshot.last.index).clone());
        self.snapshot = Some(snapshot);
    }

    /// Replaces the log by a snapshot. The entries after it stay if the log has the snapshot's last entry. The caller
    /// sets the members of the snapshot, unless they are the founders.
    pub(crate) fn install(&mut self, snapshot: Snapshot) {
        if self.has(snapshot.last) && self.base.index <= snapshot.last.index {
            self.compact(snapshot, 0);
            return;
        }

        // The log ends before the snapshot or conflicts with it, so none of its entries is of use (Fig. 13).
        self.truncate_after(0);
        self.base = snapshot.last;
        self.base_chain = snapshot.chain;
        self.snapshot = Some(snapshot);
    }

    /// Returns the records from which this log can be restored.
    pub(crate) fn records(&self) -> impl Iterator<Item = RaftRecord> {
        let after = self.snapshot.as_ref().map_or(0, |snapshot| snapshot.last.index);
        let entries = self.slots.iter().map(|slot| &slot.entry).filter(move |entry| entry.at.index > after);
        let snapshot = self.snapshot.clone().map(RaftRecord::Snapshot);
        let roster =
            Some(self.rosters.base()).filter(|roster| !roster.seats.is_empty()).cloned().map(RaftRecord::Roster);
        snapshot.into_iter().chain(roster).chain(entries.cloned().map(RaftRecord::Entry))
    }

    /// Restores an entry from a record. It replaces any entry at its index and all after it.
    pub(crate) fn replay(&mut self, entry: Entry) {
        if entry.at.index <= self.base.index || entry.at.index > self.last().index + 1 {
            tracing::error!(
                index = entry.at.index,
                "skipped an entry of the write-ahead log: its index does not follow the last one"
            );
            return;
        }

        // A truncation has no record of its own: the entry that caused it implies it.
        self.truncate_after(entry.at.index - 1);
        self.push(entry);
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::*;

    fn log(terms: &[Term]) -> RaftLog {
        let mut log = RaftLog::default();
        for (i, &term) in terms.iter().enumerate() {
            log.push(entry(i as Index + 1, term));
        }
        log
    }

    fn entry(index: Index, term: Term) -> Entry {
        Entry { at: Position { index, term }, data: Bytes::from(format!("{index}@{term}")) }
    }

    fn at(index: Index, term: Term) -> Position {
        Position { index, term }
    }

    #[test]
    fn last_not_after_finds_the_last_place_that_can_match() {
        let log = log(&[1, 1, 4, 4, 5]);
        let table = [
            (at(5, 5), at(5, 5)),
            (at(9, 9), at(5, 5)),
            (at(5, 4), at(4, 4)),
            (at(3, 4), at(3, 4)),
            (at(5, 3), at(2, 1)),
            (at(5, 0), at(0, 0)),
            (at(0, 7), at(0, 0)),
        ];

        for (asked, expected) in table {
            assert_eq!(log.last_not_after(asked), expected, "asked for {asked:?}");
        }
    }

    #[test]
    fn equal_prefixes_have_equal_digests_and_different_ones_do_not() {
        let a = log(&[1, 1, 2]);
        let b = log(&[1, 1, 3]);
        assert_eq!(a.chain_at(2), b.chain_at(2));
        assert_ne!(a.chain_at(3), b.chain_at(3));
    }

    #[test]
    fn a_replayed_entry_truncates_the_log_at_its_index() {
        let mut log = log(&[1, 1, 1, 1]);
        log.replay(entry(2, 2));
        assert_eq!(log.last(), at(2, 2));
        log.replay(entry(9, 2));
        assert_eq!(log.last(), at(2, 2), "an entry behind a gap must be left out");
    }

    #[test]
    fn a_compacted_log_gives_the_same_records_digests_and_terms() {
        let mut short = log(&[1, 1, 2, 2, 3]);
        let chain = short.chain_at(3).expect("there are five entries");
        let snapshot = Snapshot { last: at(3, 2), chain, data: Bytes::from_static(b"state") };
        short.compact(snapshot.clone(), 1);
        assert_eq!(short.base(), at(2, 1));
        assert_eq!(short.chain_at(5), log(&[1, 1, 2, 2, 3]).chain_at(5));

        let records: Vec<_> = short.records().collect();
        assert_eq!(
            records,
            [RaftRecord::Snapshot(snapshot), RaftRecord::Entry(entry(4, 2)), RaftRecord::Entry(entry(5, 3))],
            "entries inside the snapshot are not written again"
        );
    }

    #[test]
    fn few_large_entries_stay_after_a_snapshot() {
        let mut log = RaftLog::default();
        let data = Bytes::from(vec![0; MAX_KEPT_BYTES / 3]);
        (1..=5).for_each(|index| log.push(Entry { at: at(index, 1), data: data.clone() }));
        log.compact(Snapshot { last: at(5, 1), chain: 0, data: Bytes::new() }, 1000);
        assert_eq!(log.base(), at(2, 1));
    }

    #[test]
    fn a_batch_respects_its_size_limit_but_has_at_least_one_entry() {
        let log = log(&[1, 1, 1]);
        assert_eq!(log.batch(1, 0).len(), 1);
        assert_eq!(log.batch(1, 2 * size(&entry(1, 1))).len(), 2);
        assert_eq!(log.batch(4, 1000), []);
    }
}
