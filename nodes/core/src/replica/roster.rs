//! The members of a replicated log, and the changes that can be asked for.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};
use smallvec::SmallVec;

use super::NodeId;
use super::address::HostPort;
use super::replicated_log::Index;

/// The largest number of members.
pub const MAX_MEMBERS: usize = 32;
/// The largest number of addresses of one member.
pub const MAX_ADDRESSES: usize = 8;

/// The id of a member. Unlike the number of a node it is never given out twice, so a member that has replaced another
/// is not taken for it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct MemberId(pub u64);

impl MemberId {
    /// The bit that marks the id of a member that was added.
    const ADDED: u64 = 1 << 62;

    /// Returns the id of a member with which the cluster began: the number of its node.
    #[must_use]
    pub fn founder(node: NodeId) -> MemberId {
        MemberId(node.0)
    }

    /// Returns the id of the member that the entry at this index adds.
    pub fn added_at(index: Index) -> MemberId {
        MemberId(Self::ADDED | index)
    }

    /// Returns the index of the entry that has added the member; 0 for a founder.
    pub fn since(self) -> Index {
        if self.0 & Self::ADDED == 0 { 0 } else { self.0 & !Self::ADDED }
    }
}

impl fmt::Display for MemberId {
    /// Writes it in hexadecimal, as `etcdctl` does.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:x}", self.0)
    }
}

/// The part that a member has in decisions.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Suffrage {
    /// It counts in majorities.
    Voter,
    /// It gets the log, and counts in no majority.
    Learner,
    /// A learner that the leader promotes once it has caught up.
    Staging,
}

/// A member.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Seat {
    /// Its part in decisions.
    pub suffrage: Suffrage,
    /// The addresses at which its peers reach it.
    pub addresses: Vec<HostPort>,
    /// The node that is this member. None from the member's addition until a node has joined at one of its addresses.
    pub holder: Option<Holder>,
}

/// A node that is a member, or asks to be one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// Its number.
    pub node: NodeId,
    /// A random number from its data directory, so that it cannot join as the same member with another one. It is 0 for
    /// a founder.
    pub token: u64,
}

/// The members at a position of the log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Roster {
    /// The index of the entry that has made it; 0 for the founders.
    pub version: Index,
    /// The members.
    pub seats: BTreeMap<MemberId, Seat>,
}

impl Roster {
    /// Returns the members with which a cluster begins, all of which vote.
    pub(crate) fn of_founders(nodes: impl Iterator<Item = NodeId>, addresses: &BTreeMap<NodeId, HostPort>) -> Roster {
        let founder = |node| {
            let addresses = Vec::from_iter(addresses.get(&node).cloned());
            let holder = Some(Holder { node, token: 0 });
            (MemberId::founder(node), Seat { suffrage: Suffrage::Voter, addresses, holder })
        };
        Roster { version: 0, seats: nodes.map(founder).collect() }
    }

    /// Gives the nodes among these their new addresses.
    pub fn with_addresses(mut self, addresses: &BTreeMap<NodeId, HostPort>) -> Roster {
        for seat in self.seats.values_mut() {
            if let Some(address) = seat.holder.and_then(|holder| addresses.get(&holder.node)) {
                seat.addresses = vec![address.clone()];
            }
        }
        self
    }

    /// Iterates over the members that have a node, each with that node.
    pub fn started(&self) -> impl Iterator<Item = (MemberId, NodeId)> {
        self.seats.iter().filter_map(|(id, seat)| Some((*id, seat.holder?.node)))
    }

    /// Iterates over the voters, each with its node.
    pub fn voters(&self) -> impl Iterator<Item = (MemberId, NodeId)> {
        let voters = self.seats.iter().filter(|(_, seat)| seat.suffrage == Suffrage::Voter);
        voters.filter_map(|(id, seat)| Some((*id, seat.holder?.node)))
    }

    /// Returns true if this member votes.
    #[must_use]
    pub fn is_voter(&self, id: MemberId) -> bool {
        self.seats.get(&id).is_some_and(|seat| seat.suffrage == Suffrage::Voter)
    }

    /// Returns the member that a node is.
    #[must_use]
    pub fn member_at(&self, node: NodeId) -> Option<MemberId> {
        let founder = MemberId::founder(node);
        if self.seats.get(&founder).is_some_and(|seat| seat.holder.is_some_and(|holder| holder.node == node)) {
            return Some(founder);
        }

        self.started().find(|(_, holder)| *holder == node).map(|(id, _)| id)
    }

    /// Returns the largest value that a majority of the voters has reached. Without voters, that is the default.
    pub fn reached_by_majority<T: Ord + Default>(&self, value_of: impl Fn(MemberId, NodeId) -> T) -> T {
        reached_by_majority(self.voters().map(|(id, node)| value_of(id, node))).unwrap_or_default()
    }

    /// Returns true if these members include a majority of the voters.
    pub fn is_majority(&self, members: &BTreeSet<MemberId>) -> bool {
        self.reached_by_majority(|id, _| members.contains(&id))
    }
}

/// Returns the largest value that a majority of these has reached, unless there are none.
pub fn reached_by_majority<T: Ord>(values: impl Iterator<Item = T>) -> Option<T> {
    let mut values: SmallVec<[T; 8]> = values.collect();
    values.sort_unstable();

    // The lower median and the values after it are a majority.
    let median = values.len().checked_sub(1)? / 2;
    values.into_iter().nth(median)
}

/// A change of the members.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum MemberChange {
    /// Adds a member, for which a node can then join.
    Add {
        /// Its addresses for peers.
        addresses: Vec<HostPort>,
        /// Set if it shall not vote once it has caught up.
        is_learner: bool,
    },
    /// Removes a member for good.
    Remove(MemberId),
    /// Gives a member other addresses.
    Move(MemberId, Vec<HostPort>),
    /// Makes a learner a voter.
    Promote(MemberId),
    /// Makes these nodes the voters, and all others learners.
    SetVoters {
        /// The new voters.
        nodes: BTreeSet<NodeId>,
        /// The version that the members must have, if any.
        version: Option<Index>,
    },
}

/// The reason for which the members were not changed. The texts are etcd's, where it has one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, thiserror::Error)]
pub enum ChangeRefusal {
    /// The protocol has no changes of members.
    #[error("the members of this protocol do not change")]
    Unsupported,
    /// There is no such member.
    #[error("member not found")]
    NotFound,
    /// There is no address, or too many, or one that is not `http://host:port`.
    #[error("given member URLs are invalid")]
    InvalidAddresses,
    /// Another member has one of the addresses.
    #[error("Peer URLs already exists")]
    AddressInUse,
    /// There are [`MAX_MEMBERS`] already.
    #[error("too many members in cluster")]
    TooManyMembers,
    /// Too many changes wait for their turn.
    #[error("too many requests")]
    TooManyRequests,
    /// The member votes already.
    #[error("can only promote a learner member")]
    NotLearner,
    /// The learner has not caught up.
    #[error("can only promote a learner member which is in sync with leader")]
    LearnerNotReady,
    /// The leader would not hear a majority of the new voters.
    #[error("re-configuration failed due to not enough started members")]
    NoMajority,
    /// The members have another version than the change demands.
    #[error("the members have changed meanwhile")]
    OtherVersion,
    /// The lead can be handed over only by the leader.
    #[error("not leader")]
    NotLeader,
    /// The lead can be handed only to a voter.
    #[error("bad leader transferee")]
    BadTransferee,
}
