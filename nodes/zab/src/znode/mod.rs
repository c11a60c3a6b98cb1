//! A ZooKeeper server above the broadcast: znodes, sessions, watches.
//!
//! # Guarantees
//!
//! Those of ZooKeeper: writes are linearizable and totally ordered by zxid; the requests of a client are executed in
//! FIFO order; a client gets a watch event before it can see the change; ephemeral nodes end with their session; a
//! client never sees an older state after a newer one, even on another server. Beyond ZooKeeper: a `sync` is confirmed
//! by a quorum, so a read after it is linearizable.
//!
//! # Structure
//!
//! Layers without I/O, joined by [`ZkReplica`]:
//!
//! - `tree` holds the znodes, `session` the sessions, and `txn` applies the requests of the log to both;
//! - `access` has the rules of access control, `admission` applies them to writes, and `authentication` and `sasl`
//!   establish who a client is;
//! - `watch` and `connection` hold the state of one server for its own clients;
//! - `leader` holds the decisions of the leader: the expiry of sessions, the connection that each belongs to, and the
//!   sweeping of containers and nodes with a time to live; `reconfig` checks a change of members;
//! - `requests` takes those of clients to the leader and back, and `local` answers the others;
//! - `service` combines them and exchanges opaque bytes with the broadcast ([`crate::zab`]).
//!
//! [`crate::zookeeper`] encodes and decodes the client protocol.
//!
//! # Large work
//!
//! Only its client waits for a list or a count of more than 2,000 znodes, or for `dump` or `hash`. Eight run at once.
//! While a session with more than 500 znodes ends, writes and new sessions wait, and so do reads of missing znodes, of
//! the session's znodes and of their ancestors.

mod access;
mod admission;
mod audit;
mod authentication;
mod connection;
mod error;
mod large;
mod leader;
mod local;
mod nodes;
mod op;
mod options;
mod path;
mod read_only;
mod reconfig;
mod replica;
mod requests;
mod sasl;
mod service;
mod session;
mod status;
mod tree;
mod txn;
mod watch;

pub use error::ErrorCode;
pub use op::{
    Authentication, ChildrenAnswer, ClientOp, ClientOrigin, Connect, Create, CreateAnswer, CreateMode, EventKind,
    LocalOp, MemberChange, NodeOp, OpResult, ReadOp, Reconfig, SetWatches, WatchKind, WatchReach, WriteOp, ZkReply,
    ZkRequest,
};
pub use options::{SaslUsers, ZkOptions};
pub use replica::{ZkConfig, ZkMessage, ZkReplica};
pub use session::{Password, Session, SessionId, SessionTracker, negotiate};
pub use status::{Details, ServerMode, ServerStatus, Topic};
pub use tree::{Acl, Stat, Tree};
pub use txn::{SessionTxn, ZkState};

#[cfg(test)]
mod tests;
