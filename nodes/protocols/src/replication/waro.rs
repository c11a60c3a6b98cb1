//! Write all, read one (Bernstein, Hadzilacos and Goodman, "Concurrency Control and Recovery in Database Systems", §8).
//!
//! # Promise
//!
//! Linearizable registers whose reads need no other node. One node that does not answer stops all writes.
//!
//! # How
//!
//! It is the [quorum](super::quorum) with W = N and R = 1. A write first asks all nodes for their versions, so with a
//! dead node it fails before it has changed anything, and reads go on.
//!
//! A node does not show a value until it knows that all have it, or a later read elsewhere could return the old one. It
//! logs that news. If it has missed it, the read gets it from another node, or completes the write itself, as in Hermes
//! (Katsarakis et al., 2020). So only a register whose write was under way when a node died cannot be read until the
//! node is back.
//!
//! # Left out
//!
//! Removing a dead node from the group, which needs consensus.
