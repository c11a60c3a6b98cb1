//! The entry of `raft` in the list of replicas.

use crate::replica::bugs::Bug;
use crate::replica::failpoint::Failpoint;
use crate::replica::info::ReplicaInfo;

pub(crate) const INFO: ReplicaInfo = ReplicaInfo {
    systems: &["raft"],
    bugs: &[
        Bug::RaftStaleRead,
        Bug::RaftNoFsync,
        Bug::RaftVoteLost,
        Bug::RaftCommitOldTerm,
        Bug::RaftReadidReuse,
        Bug::RaftMemberNoNoop,
        Bug::RaftMemberOverlap,
        Bug::KvIndexEarly,
        Bug::WatchSnapshot,
        Bug::WatchSkipCompacted,
        Bug::LeaseOldLeader,
        Bug::LeaseNoExtend,
    ],
    failpoints: &[
        Failpoint::RaftVoted,
        Failpoint::RaftElected,
        Failpoint::RaftEstablished,
        Failpoint::RaftSnapshotTaken,
        Failpoint::RaftSnapshotInstalled,
        Failpoint::LeaseOver,
    ],
    ..ReplicaInfo::WITH_LOG
};
