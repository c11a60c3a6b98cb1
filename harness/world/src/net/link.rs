//! The links between the hosts: their delays and their faults.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use grudge_linux::net::switch::{HELD_BACK, QUEUE};
use grudge_linux::net::{Link, LinkConditions, Links};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::machine::Stream;

/// The delay of a packet on a healthy link, in nanoseconds: that of a network in one building.
const DELAY: Range<u64> = 50_000..400_000;

/// The bytes that the headers add to a packet.
const HEADER_BYTES: u64 = 66;

/// All links.
pub(crate) struct Wires {
    seed: u64,
    pub cut: Links,
    pub conditions: BTreeMap<Link, LinkConditions>,
    used: BTreeMap<Link, Wire>,
}

/// One direction between two hosts.
struct Wire {
    /// Each link has its own, so that a packet on one does not change the fate of those on another.
    rng: ChaCha8Rng,
    /// The arrival of the last packet that keeps its order.
    last_arrival: Duration,
    /// The time at which a link with a limited rate has sent all that it has taken.
    free_at: Duration,
}

/// The fate of a packet that is not lost.
pub(super) struct Passage {
    pub arrival: Duration,
    pub is_duplicated: bool,
}

impl Wires {
    pub(super) fn new(seed: u64) -> Wires {
        Wires { seed, cut: Links::new(), conditions: BTreeMap::new(), used: BTreeMap::new() }
    }

    pub(super) fn is_cut(&self, from: usize, to: usize) -> bool {
        self.cut.contains(&(from, to))
    }

    /// Sends a packet with so many bytes.
    pub(super) fn pass(&mut self, link: Link, bytes: usize, now: Duration) -> Option<Passage> {
        if self.cut.contains(&link) {
            return None;
        }

        let new = || Wire { rng: Stream::Link(link).of(self.seed), last_arrival: now, free_at: now };
        let wire = self.used.entry(link).or_insert_with(new);
        let delay = Duration::from_nanos(wire.rng.random_range(DELAY));

        match self.conditions.get(&link) {
            Some(conditions) => wire.pass_with(conditions, bytes, now, delay),
            None => Some(Passage { arrival: wire.in_order(now + delay), is_duplicated: false }),
        }
    }
}

impl Wire {
    fn in_order(&mut self, arrival: Duration) -> Duration {
        self.last_arrival = self.last_arrival.max(arrival);
        self.last_arrival
    }

    fn draw(&mut self, percent: u8) -> bool {
        self.rng.random_range(0..100) < percent
    }

    fn pass_with(&mut self, faults: &LinkConditions, bytes: usize, now: Duration, delay: Duration) -> Option<Passage> {
        // The receiver drops a packet whose checksum is wrong.
        if self.draw(faults.loss) || self.draw(faults.corrupt) {
            return None;
        }

        let mut sent = now;
        if let Some(kilobits) = faults.rate {
            if self.free_at > now + QUEUE {
                return None;
            }

            let bits = 8 * (bytes as u64 + HEADER_BYTES);
            sent = self.free_at.max(now) + Duration::from_micros(1_000 * bits / u64::from(kilobits.max(1)));
            self.free_at = sent;
        }

        let jitter = faults.jitter.mul_f64(self.rng.random());
        let arrival = sent + delay + faults.delay + jitter;
        let arrival = match self.draw(faults.late) {
            true => self.last_arrival.max(arrival) + Duration::from_nanos(self.rng.random_range(HELD_BACK)),
            false => self.in_order(arrival),
        };
        Some(Passage { arrival, is_duplicated: self.draw(faults.duplicate) })
    }
}
