//! The replicated key-value store: etcd's data model over [`crate::raft`].
//!
//! # Guarantees
//!
//! Writes and reads with [`api::Consistency::Linearizable`] are linearizable, at any replica. Every request is
//! answered: with a result, with an error that means it has had no effect and never will, or with
//! [`api::Error::Timeout`], which means that the outcome is unknown. A key attached to a lease exists for the full time
//! to live after the last acknowledged keep-alive, even if the leader changes.
//!
//! # Mechanism
//!
//! - A change is a command in the replicated log. The replica that received the request answers when it has applied the
//!   command. Commands have unique numbers, so a command that the network duplicated is applied once.
//! - A read gets an index from the consensus and waits until it is applied. So do keep-alives, at the leader: a deposed
//!   leader that has not noticed it renews no lease.
//! - A proposal belongs to one term. When an entry of a later term is applied first, its client learns that it has had
//!   no effect; otherwise an unanswered proposal ends with a timeout.
//! - Keys keep their former values until compaction ([`mvcc`]). Only the leader counts leases down ([`lease`]).
//! - Each replica serves [`watch`]es from its own store, so their events are ordered and complete, but may be late.
//! - The cost of a request is bounded by its size and that of the store ([`cost`]). Only the replica at which a client
//!   waits builds a result.
//! - Large [`work`] is done in pieces. A large read has a copy of the state, and so runs beside the log.
//!
//! # Not supported
//!
//! Users and roles.

pub mod api;
mod auto_compaction;
mod command;
mod config;
mod cost;
mod lease;
mod message;
mod mvcc;
mod pending;
mod replica;
mod state;
#[cfg(test)]
mod tests;
mod txn;
mod watch;
mod work;
mod write_set;

pub use command::Command;
pub use config::{Compaction, CompactionTrigger, KvConfig, KvTimeouts};
pub use grudge_nodes_core::replica::history_limit::HistoryLimit;
pub use grudge_nodes_core::replica::request_id::RequestId;
pub use message::{KvMessage, LeaseRequest, LeaseResponse};
pub use mvcc::{Revision, StoredVersion};
pub use replica::KvReplica;
pub use state::{KvState, StateBuilder};
