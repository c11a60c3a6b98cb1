//! Paxos, atomic commit, replication without consensus, and gossip. Each protocol opens with an essay: what it promises,
//! how, and what is left out. Use it through `grudge-nodes`.
#![cfg_attr(test, allow(unused, reason = "only the launchers use the protocols"))]

mod commit;
// A static is compiled even if nothing uses it, and the unit tests need none of these.
#[cfg(not(test))]
mod launchers;
pub mod parts;
mod paxos;
mod replication;
pub mod running_clock;
pub mod swim;

#[cfg(not(test))]
pub use launchers::*;
pub use paxos::multi::MultiPaxos;
