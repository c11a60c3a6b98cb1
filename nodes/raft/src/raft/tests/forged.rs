//! Messages that no correct member sends.

use bytes::Bytes;
use grudge_nodes_core::replica::replicated_log::{Index, LogConfig, Position, ReplicatedLog, Snapshot};
use grudge_nodes_core::replica::roster::{MemberId, Roster};
use grudge_nodes_core::replica::{NodeId, Time};

use crate::raft::{MessageBody, Raft, RaftMessage};

/// Returns the commit index of a new member after the leader of term 2 has sent it a snapshot that ends there.
fn commit_after_snapshot(last: Position) -> Index {
    let config = LogConfig::new(NodeId(1), (1..=3).map(NodeId).collect(), 7);
    let mut raft = Raft::recover(config, Time::ZERO, Vec::new());

    let snapshot = Snapshot { last, chain: 0, data: Bytes::new() };
    let body = MessageBody::Install { snapshot, roster: Roster::default(), round: 0 };
    let leader = NodeId(2);
    raft.receive(Time::ZERO, leader, RaftMessage { term: 2, member: Some(MemberId::founder(leader)), body });
    raft.commit()
}

#[test]
fn a_snapshot_that_no_leader_can_have_is_dropped() {
    assert_eq!(commit_after_snapshot(Position { index: 5, term: 2 }), 5);

    assert_eq!(commit_after_snapshot(Position { index: 5, term: 3 }), 0);
    assert_eq!(commit_after_snapshot(Position { index: Index::MAX, term: 2 }), 0);
}
