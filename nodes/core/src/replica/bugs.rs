//! Planted bugs: named defects, off by default and enabled by `--bug NAME`, with which grudge itself is tested.

use super::extensible::extensible;

extensible! {
/// A defect that a node can be started with, modelled on a real one. `grudge list bugs` prints the first paragraph of each.
pub enum Bug {
    /// The leader answers linearizable reads without confirming its leadership with a quorum (stale reads)
    ///
    /// Its safeguard is disabled, too: a leader that hears no quorum does not step down.
    RaftStaleRead,
    /// Entries are acknowledged, committed and answered before they are fsynced; a power loss of a majority loses them
    ///
    /// See etcd issue 14143.
    RaftNoFsync,
    /// The vote is not persisted: a node that restarts can vote twice in a term, which then has two leaders
    ///
    /// In the Raft paper, Fig. 2, votedFor is persistent.
    RaftVoteLost,
    /// The leader commits entries of earlier terms by counting replicas; a later leader overwrites committed writes
    ///
    /// See the Raft paper, §5.4.2 and Fig. 8. Its safeguard is disabled, too: the empty entry at the start of each
    /// term, with which earlier entries are committed.
    RaftCommitOldTerm,
    /// A read joins a quorum check that began before it, so that a deposed leader answers with stale values
    ///
    /// An acknowledgement that was sent before the read began counts for it (etcd issue 20418). Its safeguard is
    /// disabled, too: a leader that hears no quorum does not step down.
    RaftReadidReuse,
    /// A new leader changes the members before it has committed an entry of its term; its predecessor's uncommitted
    /// change can come back, and overwrite committed writes
    ///
    /// See Ongaro, "bug in single-server membership changes", raft-dev, July 2015.
    RaftMemberNoNoop,
    /// A leader appends a change of the voters before the last one is committed; two majorities can then have no member
    /// in common
    ///
    /// See Ongaro's dissertation, §4.1 and Fig. 4.2.
    RaftMemberOverlap,
    /// The applied index is saved before the entry is applied; nodes that start from such a snapshot miss one entry
    ///
    /// See etcd issue 13766.
    KvIndexEarly,
    /// Watches count as up to date after a snapshot from the leader has replaced the store, and miss its changes
    ///
    /// etcd issue 15271 is a defect at the same step.
    WatchSnapshot,
    /// A watch that is behind a compaction goes on after it instead of being canceled, and misses the changes between
    ///
    /// See etcd issue 17529.
    WatchSkipCompacted,
    /// A leader that was paused revokes leases that its successor has kept alive
    ///
    /// The leases were over by its own clock; it revokes them through the new leader (etcd issues 12528, 15247).
    LeaseOldLeader,
    /// A new leader counts leases from their grant, not from their last keep-alive, and revokes them early
    ///
    /// As if etcd's lessor were promoted without extension: keep-alives are known to the leader alone.
    LeaseNoExtend,
    /// A follower ahead of its leader gets an empty DIFF instead of TRUNC, and keeps uncommitted transactions
    ///
    /// See ZOOKEEPER-1154.
    ZabSkipTrunc,
    /// A closeSession that is replayed from the log does not delete the session's ephemeral nodes
    ///
    /// See ZOOKEEPER-1367, 2355 and 3144.
    ZabEphemeralReplay,
    /// A follower acknowledges proposals before they are fsynced; a power loss of a majority loses committed writes
    ///
    /// As ZooKeeper does with `forceSync=no`.
    ZabAckBeforeFsync,
    /// A follower persists the new epoch before the transactions of a DIFF; after a crash between them, it can win an
    /// election and truncate committed writes
    ///
    /// The DIFF is kept in memory until NEWLEADER comes (ZOOKEEPER-4643, 4785).
    ZabEpochBeforeLog,
    /// A follower acknowledges NEWLEADER before the transactions of a DIFF are fsynced; they can be lost after being
    /// served
    ///
    /// The leader then serves a history that only its own disk has (ZOOKEEPER-3911, 4646).
    ZabNewleaderAckEarly,
    /// A snapshot received from the leader is not written to disk; after a restart, the log has a gap
    ///
    /// See ZOOKEEPER-3642, where a leader had to die before its NEWLEADER.
    ZabSnapMemory,
    /// The accepted epoch is not persisted: two leaders can get the same epoch, and two transactions the same zxid
    ///
    /// It is guessed from the last transaction, as before ZAB 1.0 (ZOOKEEPER-335). Its safeguard is disabled, too: a
    /// peer whose current epoch is above its accepted one refuses to run.
    ZabForgetAccepted,
    /// Transactions received during synchronization are missing from the log that the node sends to others once it
    /// leads
    ///
    /// A peer that was away for longer gets a gap (ZOOKEEPER-4925). Its safeguard is disabled, too: a follower refuses
    /// a transaction that does not follow its last one; Apache's only warns.
    ZabLogHole,
    /// A snapshot taken in the middle of a multi claims the zxid of all of it; the remaining operations are lost
    ///
    /// See ZOOKEEPER-3127.
    ZabMultiZxid,
    /// A server accepts a client that has already seen newer state, so that its session reads backwards
    ///
    /// It does not check `lastZxidSeen`, as ClickHouse Keeper did not until its pull request 90016. Its safeguard is
    /// disabled, too: the server does not wait for the leader's answer about the session, which comes in order behind
    /// its commits.
    ZabStaleConnect,
    /// The leader counts the acknowledgements of observers; a write that only they have is lost in an election
    ///
    /// They get proposals as followers do, and the size of a quorum is still that of the voters.
    ZabObserverCounts,
    /// The new members commit a reconfiguration without a quorum of the old ones, who can elect a second leader
    ///
    /// See Shraer, Reed, Malkhi and Junqueira, "Dynamic Reconfiguration of Primary/Backup Clusters", section 3.
    ZabReconfigNoOldQuorum,
    /// A container is swept before it has had a child, so that the creation of its first child fails
    ///
    /// ZooKeeper's `ContainerManager` guards against this by the container's `cversion`.
    ZabContainerEarly,
    /// A proposer ignores the values that acceptors have accepted, and replaces a value that was chosen
    ///
    /// It breaks rule P2c of Lamport's "Paxos Made Simple".
    PaxosOwnValue,
    /// A follower takes its own vote for chosen once the leader has committed that slot, whatever the vote's ballot
    ///
    /// Raft may do so, because its logs match up to that point; logs with holes do not.
    MultiPaxosOldVote,
    /// Recovery ignores the votes of the fast round, and replaces a value that a fast quorum has chosen
    ///
    /// It breaks the coordinator's rule in Fig. 2 of Lamport's "Fast Paxos".
    FastPaxosIgnoreVotes,
    /// A participant that has voted yes aborts when it cannot learn the decision, while others commit
    ///
    /// XA calls this a heuristic rollback.
    TwoPhaseHeuristicAbort,
    /// A participant that has restarted decides by its own state, although the others have decided without it
    ///
    /// See Bernstein, Hadzilacos and Goodman, "Concurrency Control and Recovery in Database Systems", §7.5.
    ThreePhaseRecoverAlone,
    /// A backup answers reads itself, and shows writes that the primary does not show yet
    PrimaryBackupLocalRead,
    /// A write goes on without the copies that do not answer, which then serve old values
    ///
    /// "Write all available copies" is correct only if a copy that was left out stops serving.
    WaroSkipSilent,
    /// A writer takes the next version from its own copy; if that is behind, its write loses against older ones
    QuorumLocalVersion,
    /// A member refutes a suspicion without a new incarnation number, and stays dead for the others
    SwimSameIncarnation,
    /// Peers do not compare `lastDirtyTimestamp`: the registration that arrives last wins, another one at each peer
    EurekaIgnoreDirty,
    /// A server that knows no leader answers consistent reads from its own state
    ConsulStaleFallback,
    /// Servers do not compare checksums of ephemeral instances, so a change that one has missed never reaches it
    NacosNoVerify,
    /// A cluster that was restored from a backup gives out the lease ids of the old one again
    ///
    /// An id consists of the node, its count of starts and its count of requests, which a restore begins anew.
    LeaseIdReuse,
}
}
