//! Basic Paxos (Lamport, "Paxos Made Simple", 2001).
//!
//! # Promise
//!
//! Linearizable registers, at every node that reaches a majority. No node leads, so none is missed when it dies.
//!
//! # How
//!
//! The n-th state of a register is chosen by the n-th instance of Paxos for its key. The node that a client asks is the
//! proposer, and each operation takes both phases:
//!
//! 1. *Prepare*: a majority promises to ignore lower ballots, and reports its votes.
//! 2. *Accept*: the proposer asks for votes for the value with the highest ballot, or for its own if there is none.
//!
//! Two proposers can go on for ever, each preparing before the other's *Accept* arrives (§2.4). Nothing wrong is
//! chosen, but nothing at all. A random pause before the next ballot ends that; `--set backoff=false` leaves it out.
//!
//! With `--set learners=N`, the last N nodes are [learners](super::roles) without a vote.
//!
//! # Left out
//!
//! Changes of membership, and reads that need no instance of their own.

use super::proposer::SingleDecree;

/// Paxos without a fast round.
pub(crate) type BasicPaxos = SingleDecree<false>;
