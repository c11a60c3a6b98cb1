//! Paxos in three forms. [`basic`] and [`fast`] share the [`acceptor`] and the [`proposer`] of a single decree;
//! [`multi`] is a replicated log. Unless another paper is named, sections are those of Lamport's "Paxos Made Simple".

mod acceptor;
pub(crate) mod basic;
pub(crate) mod fast;
pub(crate) mod multi;
mod proposer;
mod roles;
mod survey;
