//! The roles of a member.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use grudge_nodes_core::replica::replicated_log::Index;
use grudge_nodes_core::replica::roster::MemberId;
use grudge_nodes_core::replica::{NodeId, Time};
use serde::{Deserialize, Serialize};

use super::handover::Handover;
use super::membership::Changes;
use super::read_index::ReadRounds;
use super::replication::Progress;

/// The role of a member (§5.1; the pre-candidate is from the dissertation's §9.6).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum RaftRole {
    /// It has a leader, or waits for one.
    Follower,
    /// It asks for pre-votes and has not raised its term yet.
    PreCandidate,
    /// It asks for votes in its term.
    Candidate,
    /// It is the leader of its term.
    Leader,
}

impl std::fmt::Display for RaftRole {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(match self {
            RaftRole::Follower => "follower",
            RaftRole::PreCandidate => "pre-candidate",
            RaftRole::Candidate => "candidate",
            RaftRole::Leader => "leader",
        })
    }
}

/// A role with its own state.
#[derive(Debug)]
pub(crate) enum RoleState {
    Follower,
    /// The members that would vote for it, itself included.
    PreCandidate(BTreeSet<MemberId>),
    /// The members that voted for it, itself included.
    Candidate(BTreeSet<MemberId>),
    Leader(Box<RaftLeader>),
}

impl RoleState {
    pub(crate) fn role(&self) -> RaftRole {
        match self {
            RoleState::Follower => RaftRole::Follower,
            RoleState::PreCandidate(_) => RaftRole::PreCandidate,
            RoleState::Candidate(_) => RaftRole::Candidate,
            RoleState::Leader(_) => RaftRole::Leader,
        }
    }
}

/// The state of a leader.
#[derive(Debug)]
pub(crate) struct RaftLeader {
    /// The index of the first entry of its term. Until this entry is committed, the leader does not know the commit
    /// index (dissertation §6.4).
    pub(crate) first_index: Index,
    /// Its commit index when it was elected.
    pub(crate) inherited_commit: Index,
    /// It sends no entries until its own log is durable up to this index.
    pub(crate) silent_until: Index,
    /// The other members that have started, with or without a vote.
    pub(crate) followers: BTreeMap<NodeId, Progress>,
    /// Proposals that wait until the previous write is durable, and then are appended together.
    pub(crate) proposals: Vec<Bytes>,
    pub(crate) heartbeat_at: Time,
    pub(crate) reads: ReadRounds,
    pub(crate) changes: Changes,
    pub(crate) handover: Option<Handover>,
}
