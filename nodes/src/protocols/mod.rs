//! The protocols by which replicas agree, or choose not to. Each opens with an essay: what it promises, how, and what
//! is left out.

pub(crate) mod commit;
mod parts;
pub(crate) mod paxos;
pub mod raft;
pub(crate) mod registry;
pub(crate) mod replication;
mod running_clock;
pub(crate) mod swim;
pub mod zab;
