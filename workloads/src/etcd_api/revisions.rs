//! What the answers have shown of the store's revisions, and the compactions that are safe.

use std::collections::BTreeSet;

use grudge_checkers::etcd::{Compaction, Revision};

use super::dice::Dice;

/// The distance to a revision that no run reaches.
const FAR: Revision = 1 << 40;

pub(super) struct Revisions {
    /// The highest that an answer has shown.
    pub latest: Revision,
    /// The history shows what has made each revision up to this one, or never will.
    pub explained: Revision,
    /// The later ones that acknowledged writes have made.
    written: BTreeSet<Revision>,
    /// The highest at which a client has asked for a compaction, or the system has told of one.
    pub compacted: Revision,
}

impl Revisions {
    pub(super) fn new() -> Revisions {
        Revisions { latest: 1, explained: 1, written: BTreeSet::new(), compacted: 0 }
    }

    pub(super) fn note_shown(&mut self, revision: Revision) {
        // The bound keeps the sums of a broken system's numbers from overflowing.
        self.latest = self.latest.max(revision.min(FAR));
    }

    pub(super) fn note_written(&mut self, revision: Revision) {
        self.written.insert(revision);
        self.note_explained(self.explained);
    }

    pub(super) fn note_explained(&mut self, revision: Revision) {
        self.explained = self.explained.max(revision.min(FAR));
        while let Some(next) = self.written.first().copied().filter(|next| *next <= self.explained + 1) {
            self.explained = self.explained.max(next);
            self.written.remove(&next);
        }
    }

    pub(super) fn note_compacted(&mut self, revision: Revision) {
        self.compacted = self.compacted.max(revision.min(FAR));
    }

    /// Returns true if a watch of all keys has to show what has made some revision.
    pub(super) fn has_gap(&self) -> bool {
        self.explained < self.latest
    }

    /// Draws a revision to read or to watch from. Many lie at an edge of those that the store has.
    pub(super) fn draw(&self, dice: &mut Dice) -> Revision {
        let oldest = self.compacted.min(self.latest);
        let revision = match dice.within(1..=4) {
            1 => dice.near(oldest),
            2 => dice.near(self.latest),
            _ => dice.within(oldest..=self.latest),
        };
        revision.max(1)
    }

    /// Draws a compaction that leaves every revision to a watch which the check still needs.
    pub(super) fn draw_compaction(&mut self, dice: &mut Dice) -> Compaction {
        let oldest = self.compacted.min(self.explained);
        let revision = match dice.within(1..=12) {
            1 => return Compaction { revision: self.latest + FAR, physical: false },
            2 | 3 => dice.near(oldest),
            4..=6 => self.explained,
            _ => dice.within(oldest..=self.explained),
        };

        let revision = revision.clamp(1, self.explained);
        self.note_compacted(revision);
        Compaction { revision, physical: dice.one_in(2) }
    }
}
