//! Fast Paxos (Lamport, "Fast Paxos", 2006).
//!
//! # Promise
//!
//! That of [basic Paxos](super::basic), in one round trip instead of two while proposals do not collide and about three
//! quarters of the nodes answer.
//!
//! # How
//!
//! The lowest ballot of each instance is *fast*: values go straight to the acceptors, without a coordinator, and each
//! acceptor votes for the first that it receives. Votes may differ, so a majority is not enough. Any two fast quorums
//! must meet inside every majority (§3.4.1): 3 of 3 nodes, 4 of 5, 6 of 7.
//!
//! After a collision, or if too few answer, the proposer recovers with a classic ballot. A value that a fast quorum has
//! chosen has more than half of the votes in any majority, so it proposes the most frequent one.
//!
//! # Left out
//!
//! Clients speak HTTP, so the node that a client asks sends to the acceptors in its name. Recovery runs both phases,
//! although the votes of the fast round could replace the first (§3.2).

use super::proposer::SingleDecree;

/// Paxos that begins each instance with a fast round.
pub(crate) type FastPaxos = SingleDecree<true>;
