//! The configuration of a replica of the key-value store.

use std::collections::BTreeMap;
use std::time::Duration;

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::address::HostPort;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_nodes_core::replica::replicated_log::{LogConfig, LogTimeouts};
use grudge_nodes_core::storage::snapshot::PIECE_BYTES;

use super::HistoryLimit;
use super::api::MemberProfile;
use super::work::{PIECE, WRITE};

/// The configuration of a replica.
#[derive(Clone, Debug)]
pub struct KvConfig {
    /// Its number.
    pub id: NodeId,
    /// The numbers of all members of the cluster, with or without its own.
    pub peers: Vec<NodeId>,
    /// The addresses of the members for their peers, as far as they are known.
    pub addresses: BTreeMap<NodeId, HostPort>,
    /// A random number, if a replica with an empty log shall join a cluster that exists.
    pub joining: Option<u64>,
    /// The description that it publishes in the list of members.
    pub profile: Option<MemberProfile>,
    /// The size of the store in bytes at which it raises an alarm.
    pub quota: Option<usize>,
    /// The seed of its random timeouts.
    pub seed: u64,
    /// A number that differs at each start of a process, for the ids that its clients keep.
    pub entropy: u64,
    /// Time limits.
    pub timeouts: KvTimeouts,
    /// The seeded bugs it has.
    pub bugs: Vec<Bug>,
    /// Compaction of the log.
    pub compaction: Compaction,
    /// The size of the pieces of a snapshot in bytes.
    pub piece_bytes: usize,
    /// The old revisions that are kept; without a limit, all until a client compacts them.
    pub history: Option<HistoryLimit>,
}

impl KvConfig {
    /// Configures a correct replica with the default timeouts.
    #[must_use]
    pub fn new(id: NodeId, peers: Vec<NodeId>, seed: u64) -> Self {
        KvConfig {
            id,
            peers,
            addresses: BTreeMap::new(),
            joining: None,
            profile: None,
            quota: None,
            seed,
            entropy: 0,
            timeouts: KvTimeouts::default(),
            bugs: Vec::new(),
            compaction: Compaction::default(),
            piece_bytes: PIECE_BYTES,
            history: None,
        }
    }

    pub(super) fn batches(&self) -> BatchScale {
        BatchScale { piece_bytes: self.piece_bytes.min(PIECE_BYTES) }
    }

    /// Returns the configuration of its replicated log.
    pub(super) fn log(&self) -> LogConfig {
        LogConfig {
            id: self.id,
            peers: self.peers.clone(),
            addresses: self.addresses.clone(),
            joining: self.joining,
            timeouts: self.timeouts.log,
            seed: self.seed,
            bugs: self.bugs.clone(),
            keep_entries: self.compaction.keep_entries,
        }
    }
}

/// Makes the batches of other large work as much smaller as the pieces of snapshots are. A test then reaches their ends
/// with little data, as with the tuning parameters that Zhou et al. draw ("FoundationDB", SIGMOD 2021, section 4).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct BatchScale {
    piece_bytes: usize,
}

impl BatchScale {
    /// Returns the size of a batch that has this one by default.
    pub(super) fn of(self, usual: usize) -> usize {
        (usual as u64 * self.piece_bytes as u64 / PIECE_BYTES as u64).max(1) as usize
    }

    /// Returns the work of one piece. With less than the minimum, ordinary requests would time out.
    pub(super) fn piece(self) -> usize {
        self.of(PIECE).max(PIECE / 16)
    }

    /// Returns the most keys that a request reads or deletes without being large.
    pub(super) fn few_keys(self) -> usize {
        self.of(PIECE / WRITE)
    }
}

impl Default for BatchScale {
    fn default() -> Self {
        BatchScale { piece_bytes: PIECE_BYTES }
    }
}

/// The time limits of a replica.
#[derive(Clone, Copy, Debug)]
pub struct KvTimeouts {
    /// Those of the replicated log.
    pub log: LogTimeouts,
    /// The time after which an unanswered request fails with a timeout.
    pub request: Duration,
    /// The minimal time to live of a lease, in whole seconds; shorter ones are lengthened to it.
    pub lease_min: Duration,
}

impl Default for KvTimeouts {
    fn default() -> Self {
        KvTimeouts { log: LogTimeouts::default(), request: Duration::from_secs(5), lease_min: Duration::from_secs(2) }
    }
}

/// The replacement of the log by a snapshot of the state.
#[derive(Clone, Copy, Debug)]
pub struct Compaction {
    /// The size of the log that triggers it.
    pub trigger: CompactionTrigger,
    /// The number of replaced entries that stay in memory, for followers that are only a little behind.
    pub keep_entries: u64,
}

/// The size of the log that triggers a compaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CompactionTrigger {
    /// More encoded bytes than this; more still if the state is large.
    Bytes(usize),
    /// This number of applied entries since the last snapshot.
    Entries(u64),
}

impl Compaction {
    /// Compacts after this number of applied entries. Few of them are kept, so that followers need snapshots, too.
    #[must_use]
    pub fn every(entries: u64) -> Self {
        Compaction {
            trigger: CompactionTrigger::Entries(entries),
            keep_entries: (entries / 10).min(Self::MAX_KEEP_ENTRIES),
        }
    }

    const MAX_KEEP_ENTRIES: u64 = 1024;
}

impl Default for Compaction {
    /// Compacts a log of 8 MiB: a restart replays some tens of thousands of small entries, in well under a second.
    fn default() -> Self {
        Compaction { trigger: CompactionTrigger::Bytes(8 << 20), keep_entries: Self::MAX_KEEP_ENTRIES }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_shrink_with_the_pieces_but_are_never_empty() {
        let sizes = [PIECE_BYTES, PIECE_BYTES / 4, 1].map(|piece_bytes| BatchScale { piece_bytes }.of(1000));
        assert_eq!(sizes, [1000, 250, 1]);
    }
}
