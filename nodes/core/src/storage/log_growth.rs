//! Decides by size when a log is replaced by a snapshot.
//!
//! Without `--snapshot-after`, a node takes a snapshot when its log uses a sixth as much memory as its state, and at
//! least 8 MiB; in `zab`, 16 MiB.

/// Approximate size in bytes of an entry's metadata in a record.
const ENTRY_OVERHEAD: usize = 24;

/// Compares the bytes that a snapshot would free with the size of the state. Entries that are not applied yet do not
/// count, since they stay in the log.
#[derive(Debug, Default)]
pub struct LogGrowth {
    /// The bytes of the entries that were applied since the last snapshot.
    applied: usize,
    /// The size of the state at the last snapshot.
    snapshot: usize,
}

impl LogGrowth {
    /// Starts counting after a snapshot of a state of `snapshot` bytes.
    pub fn after(snapshot: usize) -> LogGrowth {
        LogGrowth { applied: 0, snapshot }
    }

    /// Counts an entry that was applied.
    pub fn add(&mut self, entry: &[u8]) {
        self.applied += entry.len() + ENTRY_OVERHEAD;
    }

    /// Returns true if the log exceeds both `bytes` and a sixth of the state at the last snapshot. So the cost of
    /// snapshots for each entry does not grow with the state (Ongaro, "Consensus: bridging theory and practice", 2014,
    /// section 5.1.2), and the log and the values that only the snapshot still has take about a third as much memory as
    /// the state.
    pub fn exceeds(&self, bytes: usize) -> bool {
        self.applied > bytes.max(self.snapshot / 6)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_large_state_waits_for_a_large_log() {
        let entries_until_due = |state: usize| {
            let mut growth = LogGrowth::after(state);
            (1..100).find(|_| {
                growth.add(&[0; 1000]);
                growth.exceeds(3000)
            })
        };
        assert_eq!([0, 12_000, 120_000].map(entries_until_due), [3, 3, 20].map(Some));
    }
}
