//! The description of each built-in replica. A build that leaves a replica out still knows it, and can say what is missing.

use crate::replica::bugs::Bug;
use crate::replica::failpoint::Failpoint;
use crate::replica::info::{DirectoryChecks, ReplicaInfo};

pub(super) const RAFT: ReplicaInfo = ReplicaInfo {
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
        Bug::LeaseIdReuse,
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

pub(super) const ZAB: ReplicaInfo = ReplicaInfo {
    systems: &["zab"],
    bugs: &[
        Bug::ZabSkipTrunc,
        Bug::ZabEphemeralReplay,
        Bug::ZabAckBeforeFsync,
        Bug::ZabEpochBeforeLog,
        Bug::ZabNewleaderAckEarly,
        Bug::ZabSnapMemory,
        Bug::ZabForgetAccepted,
        Bug::ZabLogHole,
        Bug::ZabMultiZxid,
        Bug::ZabStaleConnect,
        Bug::ZabObserverCounts,
        Bug::ZabReconfigNoOldQuorum,
        Bug::ZabContainerEarly,
    ],
    failpoints: &[
        Failpoint::ZabEpochAccepted,
        Failpoint::ZabPromised,
        Failpoint::ZabTruncated,
        Failpoint::ZabSnapInstalled,
        Failpoint::ZabEpochCurrent,
        Failpoint::ZabNewleaderAcked,
        Failpoint::ZabEstablished,
        Failpoint::ZabInStep,
        Failpoint::ZabSnapshotTaken,
    ],
    directory: DirectoryChecks::Off,
    ..ReplicaInfo::WITH_LEADER
};

pub(super) const PAXOS: ReplicaInfo = ReplicaInfo {
    systems: &["paxos", "paxos-learners"],
    bugs: &[Bug::PaxosOwnValue],
    settings: &[("backoff", "true"), ("learners", "0")],
    ..ReplicaInfo::LEADERLESS
};

pub(super) const MULTI_PAXOS: ReplicaInfo = ReplicaInfo {
    systems: &["multi-paxos"],
    bugs: &[Bug::MultiPaxosOldVote],
    failpoints: &[Failpoint::MultiPaxosElected],
    ..ReplicaInfo::WITH_LOG
};

pub(super) const FAST_PAXOS: ReplicaInfo = ReplicaInfo {
    systems: &["fast-paxos"],
    bugs: &[Bug::FastPaxosIgnoreVotes],
    settings: &[("backoff", "true"), ("learners", "0")],
    ..ReplicaInfo::LEADERLESS
};

pub(super) const TWO_PHASE: ReplicaInfo = ReplicaInfo {
    systems: &["2pc"],
    bugs: &[Bug::TwoPhaseHeuristicAbort],
    failpoints: &[Failpoint::TwoPhaseVoted, Failpoint::TwoPhaseDecided],
    ..ReplicaInfo::LEADERLESS
};

pub(super) const THREE_PHASE: ReplicaInfo = ReplicaInfo {
    systems: &["3pc"],
    bugs: &[Bug::ThreePhaseRecoverAlone],
    failpoints: &[Failpoint::ThreePhaseVoted, Failpoint::ThreePhasePrecommitted],
    ..ReplicaInfo::LEADERLESS
};

pub(super) const PRIMARY_BACKUP: ReplicaInfo =
    ReplicaInfo { systems: &["primary-backup"], bugs: &[Bug::PrimaryBackupLocalRead], ..ReplicaInfo::WITH_LEADER };

pub(super) const WARO: ReplicaInfo = ReplicaInfo {
    systems: &["waro"],
    bugs: &[Bug::WaroSkipSilent],
    settings: &[("w", "all"), ("r", "1"), ("versions", "true"), ("read-repair", "true")],
    ..ReplicaInfo::LEADERLESS
};

pub(super) const QUORUM: ReplicaInfo = ReplicaInfo {
    systems: &["quorum", "quorum-no-repair", "quorum-unversioned"],
    bugs: &[Bug::QuorumLocalVersion],
    settings: &[("w", "majority"), ("r", "majority"), ("versions", "true"), ("read-repair", "true")],
    ..ReplicaInfo::LEADERLESS
};

pub(super) const SWIM: ReplicaInfo = ReplicaInfo {
    systems: &["swim"],
    bugs: &[Bug::SwimSameIncarnation],
    settings: &[("founders", "all")],
    directory: DirectoryChecks::Off,
    ..ReplicaInfo::LEADERLESS
};

pub(super) const EUREKA: ReplicaInfo = ReplicaInfo {
    systems: &["eureka-like"],
    bugs: &[Bug::EurekaIgnoreDirty],
    settings: &[("self-preservation", "true")],
    directory: DirectoryChecks::Off,
    ..ReplicaInfo::LEADERLESS
};

pub(super) const CONSUL: ReplicaInfo = ReplicaInfo {
    systems: &["consul-like", "consul-like-dns", "consul-like-datacenters", "consul-like-intentions"],
    bugs: &[Bug::ConsulStaleFallback],
    settings: &[("datacenters", "dc1"), ("dns-port", "off"), ("dns-stale", "true")],
    ..ReplicaInfo::WITH_LOG
};

pub(super) const NACOS: ReplicaInfo = ReplicaInfo {
    systems: &["nacos-like", "nacos-like-config", "nacos-like-cluster", "nacos-like-dns"],
    bugs: &[Bug::NacosNoVerify],
    settings: &[("dns-port", "off")],
    ..ReplicaInfo::WITH_LOG
};
