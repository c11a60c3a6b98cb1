//! The links between the hosts: their delays and their faults.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use grudge_linux::net::wire::{Medium, Packet, Passage, Wire};
use grudge_linux::net::{Link, LinkConditions, Links};
use rand::RngExt;

use crate::machine::Stream;

/// The delay of a packet on a healthy link, in nanoseconds: that of a network in one building.
const DELAY: Range<u64> = 50_000..400_000;

/// The bytes that the headers add to a packet.
const HEADER_BYTES: u64 = 66;

/// No receiver here computes checksums, so a damaged packet is simply lost.
const MEDIUM: Medium = Medium { bucket: 0, delivers_damaged: false, resolution: 1_000 };

/// All links.
pub(super) struct Wires {
    seed: u64,
    pub cut: Links,
    pub conditions: BTreeMap<Link, LinkConditions>,
    used: BTreeMap<Link, Wire>,
}

impl Wires {
    pub(super) fn new(seed: u64) -> Wires {
        Wires { seed, cut: Links::new(), conditions: BTreeMap::new(), used: BTreeMap::new() }
    }

    pub(super) fn reseed(&mut self, seed: u64) {
        self.seed = seed;
        for (link, wire) in &mut self.used {
            wire.rng = Stream::Link(*link).of(seed);
        }
    }

    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut.contains(&(from, to))
    }

    /// Sends a packet with so many bytes.
    pub(super) fn pass(&mut self, link: Link, bytes: usize, now: Duration) -> Option<Passage> {
        if self.cut.contains(&link) {
            return None;
        }

        let wire = self.used.entry(link).or_insert_with(|| Wire::new(MEDIUM, Stream::Link(link).of(self.seed)));
        let latency = Duration::from_nanos(wire.rng.random_range(DELAY));

        let packet = Packet { sent: now, bytes: bytes as u64 + HEADER_BYTES, latency };
        wire.pass(packet, self.conditions.get(&link)).ok()
    }
}
