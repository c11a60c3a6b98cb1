//! The requests of the services Cluster and Maintenance. None of them changes a key.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::{Reply, Revision};

/// The number of a member of the cluster.
pub type MemberId = u64;

/// A request of an administrator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminRequest {
    /// Lists the members, with all changes that were answered before.
    MemberList,
    /// Adds a learner with this URL, which no other request has. It is never started.
    MemberAdd(String),
    /// Gives a learner its vote.
    MemberPromote(MemberId),
    /// Removes a member.
    MemberRemove(MemberId),
    /// Hands the lead to a member.
    MoveLeader(MemberId),
    /// Rewrites the files of a node.
    Defragment,
    /// Hashes the versions of all keys at a node, up to a revision.
    HashKv(Revision),
}

/// A member of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Member {
    /// Its number.
    pub id: MemberId,
    /// The first of the URLs at which its peers reach it.
    pub url: String,
    /// Set if it has no vote.
    pub learner: bool,
}

/// The hash of the versions from a compaction to a revision.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct KvHash {
    /// The hash.
    pub hash: u32,
    /// The revision of the compaction.
    pub compacted: Revision,
}

impl AdminRequest {
    /// Returns the name of its kind.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            AdminRequest::MemberList => "member-list",
            AdminRequest::MemberAdd(_) => "member-add",
            AdminRequest::MemberPromote(_) => "member-promote",
            AdminRequest::MemberRemove(_) => "member-remove",
            AdminRequest::MoveLeader(_) => "move-leader",
            AdminRequest::Defragment => "defragment",
            AdminRequest::HashKv(_) => "hash-kv",
        }
    }

    /// Returns true if it changes the members or their leader.
    #[must_use]
    pub fn changes_cluster(&self) -> bool {
        !matches!(self, AdminRequest::MemberList | AdminRequest::Defragment | AdminRequest::HashKv(_))
    }

    pub(super) fn to_value(&self) -> Value {
        match self {
            AdminRequest::MemberList | AdminRequest::Defragment => Value::Null,
            AdminRequest::MemberAdd(url) => Value::from(url.as_str()),
            AdminRequest::MemberPromote(id) | AdminRequest::MemberRemove(id) | AdminRequest::MoveLeader(id) => {
                Value::from(*id)
            }
            AdminRequest::HashKv(revision) => Value::from(*revision),
        }
    }

    pub(super) fn parse(name: &str, value: &Value) -> Result<Option<AdminRequest>, serde_json::Error> {
        Ok(Some(match name {
            "member-list" => AdminRequest::MemberList,
            "member-add" => AdminRequest::MemberAdd(String::deserialize(value)?),
            "member-promote" => AdminRequest::MemberPromote(MemberId::deserialize(value)?),
            "member-remove" => AdminRequest::MemberRemove(MemberId::deserialize(value)?),
            "move-leader" => AdminRequest::MoveLeader(MemberId::deserialize(value)?),
            "defragment" => AdminRequest::Defragment,
            "hash-kv" => AdminRequest::HashKv(Revision::deserialize(value)?),
            _ => return Ok(None),
        }))
    }

    #[doc(hidden)]
    pub fn is_answered_by(&self, reply: &Reply) -> bool {
        match self {
            AdminRequest::MoveLeader(_) | AdminRequest::Defragment => *reply == Reply::Done,
            AdminRequest::HashKv(_) => matches!(reply, Reply::Hash(_)),
            _ => matches!(reply, Reply::Members(_)),
        }
    }
}
