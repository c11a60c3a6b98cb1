//! Requests and responses about the members and the maintenance of a cluster.

use grudge_nodes_core::replica::NodeId;
use grudge_nodes_core::replica::roster::{MemberChange, MemberId, Seat};
use serde::{Deserialize, Serialize};

use super::Consistency;
use crate::kv::KvState;

/// A request of an administrator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminRequest {
    /// List the members.
    Members(Consistency),
    /// Change the members.
    Change(MemberChange),
    /// Hand the lead to this member. Only the leader takes this request.
    MoveLeader(MemberId),
    /// List the alarms.
    Alarms,
    /// Raise an alarm.
    Raise(Alarm),
    /// Clear an alarm.
    Clear(Alarm),
    /// Wait until this replica has freed all compacted versions.
    Purge,
    /// Do the same, and replace its log by a snapshot.
    Defragment,
    /// Get a copy of this replica's state, which shares its memory.
    State,
}

/// The response to an [`AdminRequest`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminResponse {
    /// The members; after a change, the new ones.
    Members(MemberList),
    /// All alarms, or the one that was raised or cleared.
    Alarms(Vec<Alarm>),
    /// The state.
    State(Box<KvState>),
    /// The request is carried out.
    Done,
}

/// The members of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberList {
    /// The index of the entry that has made them the members; 0 for the founders.
    pub version: u64,
    /// The members.
    pub members: Vec<KvMember>,
}

/// A member of the cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KvMember {
    /// Its id.
    pub id: MemberId,
    /// Its part in the replicated log.
    pub seat: Seat,
    /// Its description, once it has published that.
    pub profile: Option<MemberProfile>,
}

impl KvMember {
    /// Returns its node, once one has joined.
    #[must_use]
    pub fn node(&self) -> Option<NodeId> {
        self.seat.holder.map(|holder| holder.node)
    }
}

/// The description that a member publishes of itself.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct MemberProfile {
    /// Its name.
    pub name: String,
    /// The URLs at which clients reach it.
    pub client_urls: Vec<String>,
}

/// A condition that makes the whole cluster refuse requests until it is cleared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Alarm {
    /// The condition.
    pub kind: AlarmKind,
    /// The member that it concerns; 0 for none in particular.
    pub member: MemberId,
}

/// The condition of an alarm.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum AlarmKind {
    /// The store has reached its quota: nothing can be put, and no lease granted.
    NoSpace,
    /// The store is damaged: its keys and leases can be neither read nor changed.
    Corrupt,
}
