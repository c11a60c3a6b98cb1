//! What a server sends, as a history has it.

use serde::{Deserialize, Serialize};

use super::request::Grant;

/// The reply to one request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Reply {
    /// The last transaction that the server had applied. For a write, that is its own.
    pub zxid: i64,
    /// The events that have arrived since the connection's last reply.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub events: Vec<WatchEvent>,
    pub answer: Answer,
}

/// The result of a request. Lists are sorted, since their order is not promised.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Answer {
    Done,
    Error(Code),
    Path(String),
    Created { path: String, stat: Stat },
    Stat(Stat),
    Data { data: Option<String>, stat: Stat },
    Names(Vec<String>),
    Children { names: Vec<String>, stat: Stat },
    Acl { acl: Vec<Grant>, stat: Stat },
    Count(i32),
    Parts(Vec<Answer>),
}

/// An error code that is the verdict on a request, and not on its session or its server.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Code {
    /// Of a part of a `multi` that comes before the one that has failed.
    RolledBack,
    /// Of a part that comes after it.
    NotTried,
    BadArguments,
    NoNode,
    NoAuth,
    BadVersion,
    NoChildrenForEphemerals,
    NodeExists,
    NotEmpty,
    InvalidAcl,
    NoWatcher,
    /// One that the model never expects.
    Other(i32),
}

/// The metadata of a znode.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Stat {
    pub czxid: i64,
    pub mzxid: i64,
    pub pzxid: i64,
    pub ctime: i64,
    pub mtime: i64,
    pub version: i32,
    pub cversion: i32,
    pub aversion: i32,
    pub ephemeral_owner: i64,
    pub data_length: i32,
    pub num_children: i32,
}

/// The event of a watch.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WatchEvent {
    pub change: Change,
    pub path: String,
}

/// The change that an event reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Change {
    Created,
    Deleted,
    DataChanged,
    ChildrenChanged,
}

impl Answer {
    /// Returns its stat, if it has one.
    #[must_use]
    pub fn stat(&self) -> Option<&Stat> {
        match self {
            Answer::Created { stat, .. }
            | Answer::Stat(stat)
            | Answer::Data { stat, .. }
            | Answer::Children { stat, .. }
            | Answer::Acl { stat, .. } => Some(stat),
            _ => None,
        }
    }

    /// Returns the answers to the [parts](super::Request::parts) of its request.
    #[must_use]
    pub fn parts(&self) -> &[Answer] {
        match self {
            Answer::Parts(parts) => parts,
            single => std::slice::from_ref(single),
        }
    }
}
