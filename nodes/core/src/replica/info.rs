//! The description that each kind of replica gives of itself.

use crate::replica::bugs::Bug;
use crate::replica::failpoint::Failpoint;

/// A kind of replica, as the rest of the program needs it.
#[derive(Debug)]
pub struct ReplicaInfo {
    /// Set if one node at a time leads, and reports that.
    pub has_leader: bool,
    /// The checks that its data directory passes.
    pub directory: DirectoryChecks,
    /// The files of `nodes/systems` that run it, without `.toml`.
    pub systems: &'static [&'static str],
    /// Its planted bugs.
    pub bugs: &'static [Bug],
    /// Its failpoints.
    pub failpoints: &'static [Failpoint],
    /// The names that `--set` accepts, each with its default.
    pub settings: &'static [(&'static str, &'static str)],
}

/// The checks that keep a data directory from being used by the wrong node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DirectoryChecks {
    /// None, since the replica keeps no state on disk, or checks its log itself.
    Off,
    /// The directory knows its protocol, cluster, node and members.
    Identity,
    /// The members also know each other's directories, and refuse one that has lost its own.
    IdentityAndPeers,
}

impl ReplicaInfo {
    /// A replica with a replicated log, and nothing else.
    pub(crate) const WITH_LOG: ReplicaInfo =
        ReplicaInfo { directory: DirectoryChecks::IdentityAndPeers, ..ReplicaInfo::WITH_LEADER };
    /// A replica with a leader, and nothing else.
    pub(crate) const WITH_LEADER: ReplicaInfo = ReplicaInfo { has_leader: true, ..ReplicaInfo::LEADERLESS };
    /// A replica whose nodes are equal, and nothing else.
    pub const LEADERLESS: ReplicaInfo = ReplicaInfo {
        has_leader: false,
        directory: DirectoryChecks::Identity,
        systems: &[],
        bugs: &[],
        failpoints: &[],
        settings: &[],
    };
}
