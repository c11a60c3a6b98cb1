//! The entry of `zab` in the list of replicas.

use crate::replica::bugs::Bug;
use crate::replica::failpoint::Failpoint;
use crate::replica::info::{DirectoryChecks, ReplicaInfo};

pub(crate) const INFO: ReplicaInfo = ReplicaInfo {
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
