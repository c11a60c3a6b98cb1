//! Failpoints: named points in the protocols at which faults matter most.
//!
//! A replica reports that it reached one with [`ReplicaEvent::Reached`](crate::replica::ReplicaEvent::Reached), pushed
//! into the ordered outputs like any other. A nemesis may *arm* a failpoint: then the driver halts the replica there,
//! and nothing that was pushed after it takes effect, no write either, until the replica continues or dies. That hits
//! windows of microseconds reliably. A failpoint that is not armed costs nothing.

use super::extensible::extensible;

extensible! {
/// A failpoint.
pub enum Failpoint {
    /// The vote for another node is durable; the candidate has not received it
    RaftVoted,
    /// The node has won an election and has told no other node
    RaftElected,
    /// The leader has committed and applied the log that it took over, and answered the clients that waited for it
    RaftEstablished,
    /// The node has replaced its log by a snapshot of its own state, durably
    RaftSnapshotTaken,
    /// The follower has replaced its log by the leader's snapshot, durably, and has not confirmed it
    RaftSnapshotInstalled,
    /// The leader has found a lease expired and has not proposed its end
    LeaseOver,
    /// The accepted epoch is durable; neither ACKEPOCH (follower) nor LEADERINFO (leader) is sent
    ZabEpochAccepted,
    /// The leader has the promises of a quorum, and its current epoch is durable; it sends its history next
    ZabPromised,
    /// The follower has cut its log back to what it shares with the leader's
    ZabTruncated,
    /// The follower has taken over the state of a SNAP
    ZabSnapInstalled,
    /// The follower's current epoch is durable; it has not acknowledged NEWLEADER
    ZabEpochCurrent,
    /// The follower has acknowledged NEWLEADER
    ZabNewleaderAcked,
    /// The node leads an established epoch and serves from now on; it has not told its followers
    ZabEstablished,
    /// The follower is in sync with an established leader and serves from now on
    ZabInStep,
    /// The node has replaced the beginning of its log by a snapshot of its own state
    ZabSnapshotTaken,
    /// The node has the promises of a quorum, and has proposed nothing in its ballot
    MultiPaxosElected,
    /// The coordinator has a yes from every participant, and has not logged its decision
    TwoPhaseVoted,
    /// The coordinator's decision to commit is durable; no other node knows it
    TwoPhaseDecided,
    /// The coordinator has a yes from every participant, and has not sent PreCommit
    ThreePhaseVoted,
    /// Every participant has acknowledged PreCommit; the coordinator has not sent its decision
    ThreePhasePrecommitted,
}
}
