//! Tells a peer's newest message from late copies of older ones.

use std::collections::BTreeMap;

use grudge_nodes_core::replica::{NodeId, Time};

use super::message::Nonce;

/// The time for which a number is remembered.
pub(super) const MEMORY: Time = Time::from_secs(2);

#[derive(Debug)]
struct Newest {
    nonce: Nonce,
    arrived: Time,
}

/// The number of each peer's newest message.
#[derive(Debug, Default)]
pub(super) struct Freshness(BTreeMap<NodeId, Newest>);

impl Freshness {
    /// Notes a message, and returns false if one with a higher number has arrived within `memory` before it.
    ///
    /// Numbers are forgotten, since a peer that was removed and returns with an empty disk counts from the start.
    /// Accepting a late message only costs time.
    pub(super) fn accept(&mut self, now: Time, from: NodeId, nonce: Nonce, memory: Time) -> bool {
        let is_overtaken = |newest: &Newest| newest.nonce >= nonce && now.saturating_sub(newest.arrived) <= memory;
        if self.0.get(&from).is_some_and(is_overtaken) {
            return false;
        }

        self.0.insert(from, Newest { nonce, arrived: now });
        true
    }
}
