//! Events at a node that can be waited for: a line in its log, a new role, a message, an operation, or a failpoint.

use std::fmt;

use clap::ValueEnum;
use grudge_checkers_history::Kind;
use grudge_console::names::value_name;
use grudge_linux::disk::FileEvent;
use grudge_nodes_core::replica::failpoint::Failpoint;
use serde::{Deserialize, Serialize};

/// A condition that a node meets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeCondition {
    /// The event.
    pub what: Observation,
    /// The node; any node if absent.
    pub node: Option<String>,
    /// The number of the occurrence, from 1, since the trigger was set; counted over all nodes if it is for any.
    pub nth: u64,
}

/// An event that is seen without stopping the node.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Observation {
    /// A line with this text in the node's log.
    Log(String),
    /// A change to this role, which the node reports when it is asked.
    Role(ObservedRole),
    /// A new TCP connection with another node.
    Connection,
    /// A state machine, or a node of Maelstrom, has sent a message of this kind.
    Sent(String),
    /// Such a node has got a message of this kind.
    Received(String),
    /// The history has got a row of this type for an operation with this `f` at the node.
    Operation(Kind, String),
}

/// The role that a node reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, ValueEnum, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum ObservedRole {
    /// The leader.
    Leader,
    /// A follower of a leader.
    Follower,
    /// Without a leader, and not serving.
    Looking,
}

/// A stop of a node at a failpoint.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailpointStop {
    /// The failpoint.
    pub point: Failpoint,
    /// The node; any node if absent.
    pub node: Option<String>,
    /// The number of the visit, from 1; counted over all nodes if it is for any.
    pub nth: u64,
}

/// A stop of a node at a call on one of its files.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileStop {
    /// The call.
    pub event: FileEvent,
    /// The node; any node if absent.
    pub node: Option<String>,
    /// The number of the occurrence, from 1; counted over all nodes if it is for any.
    pub nth: u64,
}

impl fmt::Display for FileStop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "when {} {}", self.node.as_deref().unwrap_or("any node"), self.event)?;
        if self.nth == 1 { Ok(()) } else { write!(f, " (occurrence {})", self.nth) }
    }
}

impl fmt::Display for NodeCondition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "when {} {}", self.node.as_deref().unwrap_or("any node"), self.what)?;
        if self.nth == 1 { Ok(()) } else { write!(f, " (occurrence {})", self.nth) }
    }
}

impl fmt::Display for Observation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Observation::Log(text) => write!(f, "logs `{text}`"),
            Observation::Role(role) => write!(f, "becomes {}", value_name(role)),
            Observation::Connection => f.write_str("connects with a peer"),
            Observation::Sent(name) => write!(f, "sends `{name}`"),
            Observation::Received(name) => write!(f, "receives `{name}`"),
            Observation::Operation(Kind::Invoke, name) => write!(f, "is sent the operation `{name}`"),
            Observation::Operation(kind, name) => write!(f, "ends the operation `{name}` as `{kind}`"),
        }
    }
}
