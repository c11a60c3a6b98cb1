//! The members of an ensemble, and the quorums that follow from them.
//!
//! Members change by joint consensus (Ongaro, "Consensus: bridging theory and practice", 2014, section 4.3). A first
//! transaction makes every decision need a majority of the old voters and one of the new. When it is committed, a
//! second one leaves the new voters alone. A peer goes by the latest configuration in its log, committed or not, so any
//! two configurations that can be in use at the same time have overlapping quorums.

use std::collections::BTreeMap;

use bytes::Bytes;
use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::roster::reached_by_majority;
use serde::{Deserialize, Serialize};

use super::Zxid;
use super::member::{Member, MemberRole};

/// The members of an ensemble by their numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Members(pub BTreeMap<NodeId, Member>);

impl Members {
    /// Returns the members that vote.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.0.iter().filter(|(_, member)| member.role == MemberRole::Participant).map(|(id, _)| *id)
    }

    /// Returns true if that peer is a member and votes.
    #[must_use]
    pub fn is_voter(&self, id: NodeId) -> bool {
        self.0.get(&id).is_some_and(|member| member.role == MemberRole::Participant)
    }

    /// Returns the number of voters in a majority.
    pub(super) fn majority(&self) -> usize {
        self.voters().count() / 2 + 1
    }

    pub(super) fn has_majority(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        self.voters().filter(|id| agrees(*id)).count() >= self.majority()
    }

    /// Lists the members as ZooKeeper does in `/zookeeper/config`.
    #[must_use]
    pub fn listing(&self, version: Zxid) -> String {
        let servers: String = self.0.iter().map(|(id, member)| format!("server.{}={member}\n", id.0)).collect();
        format!("{servers}version={:x}", version.0)
    }
}

/// The members at a position of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Configuration {
    /// The transaction that has introduced it; zero for the one with which the ensemble was founded.
    pub version: Zxid,
    /// The members; during a change, the old ones.
    pub members: Members,
    /// The change that is under way.
    pub change: Option<Change>,
}

/// A change of members that has begun.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Change {
    /// The new members.
    pub members: Members,
    /// The payload of the transaction that ends the change. It is kept here because another leader may propose that.
    pub payload: Bytes,
}

impl Configuration {
    fn sides(&self) -> impl Iterator<Item = &Members> {
        std::iter::once(&self.members).chain(self.change.as_ref().map(|change| &change.members))
    }

    /// Returns all members, with repetitions during a change.
    pub(super) fn everyone(&self) -> impl Iterator<Item = (NodeId, &Member)> {
        self.sides().flat_map(|members| &members.0).map(|(id, member)| (*id, member))
    }

    pub(super) fn is_voter(&self, id: NodeId) -> bool {
        self.sides().any(|members| members.is_voter(id))
    }

    /// Returns true if the peers that agree are a quorum.
    pub(super) fn is_quorum(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        self.sides().all(|members| members.has_majority(&agrees))
    }

    /// Returns true if all voters agree.
    pub(super) fn is_unanimous(&self, agrees: impl Fn(NodeId) -> bool) -> bool {
        self.is_quorum(&agrees) && self.sides().flat_map(Members::voters).all(&agrees)
    }

    /// Returns the highest transaction that a quorum has reached.
    pub(super) fn reached_by_quorum(&self, reached: impl Fn(NodeId) -> Option<Zxid>) -> Option<Zxid> {
        let by_majority = |members: &Members| reached_by_majority(members.voters().map(&reached))?;
        self.sides().map(by_majority).min()?
    }

    /// Returns true if a peer that has `other` as its committed configuration has to adopt this one.
    pub(super) fn supersedes(&self, other: &Configuration) -> bool {
        // A server that joins is started with a list that includes itself, which is not that of the founders.
        let is_founded_otherwise = other.version == Zxid::ZERO && !self.members.voters().eq(other.members.voters());
        self.version > other.version || is_founded_otherwise
    }
}
