//! Holds packets until their [fate](crate::net::wire) lets them arrive. Has no socket, thread or clock.

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::time::Duration;

use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;

use super::LinkConditions;
use super::frame::Frame;
use crate::net::address::Link;
use crate::net::wire::{Dropped, Medium, Packet, Passage, Wire};
pub use crate::net::wire::{HELD_BACK, QUEUE};

/// The most packets that a queue holds, those waiting for a rate and those delayed together.
const MAX_HELD: usize = 4096;
/// Bytes that may pass a rate-limited link at once after it was idle: two full packets.
pub const BUCKET: u64 = 3_000;

const MEDIUM: Medium = Medium { bucket: BUCKET, delivers_damaged: true, resolution: 1 };

/// Counters of packets.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct PacketCounters {
    /// Packets that arrived at the switch.
    pub seen: u64,
    /// Lost by a packet fault.
    pub lost: u64,
    /// Duplicated.
    pub doubled: u64,
    /// Held back, so that later ones could overtake them.
    pub late: u64,
    /// Damaged by a flipped bit.
    pub damaged: u64,
    /// Lost because a queue was full.
    pub overflowed: u64,
}

/// All queues, and the packets in them.
pub struct SwitchCore {
    seed: u64,
    queues: BTreeMap<Link, LinkQueue>,
    held: BinaryHeap<Reverse<QueuedPacket>>,
    next: u64,
    counters: PacketCounters,
}

struct LinkQueue {
    conditions: LinkConditions,
    wire: Wire,
    /// Departure of the last of all packets.
    latest: Duration,
    holds: usize,
}

/// A packet on its way.
struct QueuedPacket {
    due: Duration,
    number: u64,
    link: Link,
    /// Set if it counts towards the queue of its link.
    is_queued: bool,
    frame: Frame,
}

impl SwitchCore {
    /// Creates a switch without queues. The random choices of each link follow from the seed.
    pub fn new(seed: u64) -> SwitchCore {
        SwitchCore {
            seed,
            queues: BTreeMap::new(),
            held: BinaryHeap::new(),
            next: 0,
            counters: PacketCounters::default(),
        }
    }

    /// Applies packet faults to exactly these links from now on. Packets held for a link whose conditions change are
    /// released at once, since later packets would wait behind them.
    pub fn apply_conditions(&mut self, all_conditions: &BTreeMap<Link, LinkConditions>) {
        self.queues.retain(|link, _| all_conditions.contains_key(link));
        let mut changed = BTreeSet::new();
        for (link, conditions) in all_conditions {
            let queue = self.queues.entry(*link).or_insert_with(|| LinkQueue::new(self.seed, *link));
            if queue.conditions != *conditions {
                queue.begin(conditions.clone());
                changed.insert(*link);
            }
        }

        // Packets of a link that has changed or is no longer treated become due at once, in their original order.
        let held = std::mem::take(&mut self.held).into_iter();
        self.held = held
            .map(|Reverse(mut held)| {
                if !self.queues.contains_key(&held.link) || changed.contains(&held.link) {
                    held.due = Duration::ZERO;
                    held.is_queued = false;
                }
                Reverse(held)
            })
            .collect();
    }

    /// Forgets the held packets that are no longer needed.
    pub(super) fn discard(&mut self, is_needless: impl Fn(&Frame) -> bool) {
        self.held.retain(|Reverse(held)| {
            let is_kept = !is_needless(&held.frame);
            if let Some(queue) = self.queues.get_mut(&held.link).filter(|_| held.is_queued && !is_kept) {
                queue.holds -= 1;
            }
            is_kept
        });
    }

    /// Takes a packet; [`SwitchCore::due`] releases it.
    pub fn receive(&mut self, now: Duration, link: Link, mut frame: Frame) {
        let Some(queue) = self.queues.get_mut(&link) else { return self.pass(now, link, frame) };
        self.counters.seen += 1;

        let Passage { arrival, is_damaged, is_late, is_duplicated } = match queue.fate(now, &frame) {
            Ok(passage) => passage,
            Err(Dropped::Lost) => {
                self.counters.lost += 1;
                return;
            }
            Err(Dropped::QueueFull) => {
                self.counters.overflowed += 1;
                return;
            }
        };

        if is_damaged && frame.flip_bit(&mut queue.wire.rng) {
            self.counters.damaged += 1;
        }

        queue.latest = queue.latest.max(arrival);
        queue.holds += 1 + usize::from(is_duplicated);
        self.counters.late += u64::from(is_late);
        self.counters.doubled += u64::from(is_duplicated);

        // Both copies are due at the same time, so the second follows the first directly.
        if is_duplicated {
            self.hold(arrival, link, true, frame.clone());
        }
        self.hold(arrival, link, true, frame);
    }

    /// Takes a packet that is exempt from packet faults: it leaves after all that are due.
    pub(super) fn pass(&mut self, now: Duration, link: Link, frame: Frame) {
        self.hold(now, link, false, frame);
    }

    /// Takes an exempt packet that leaves after all that its link holds now.
    pub(super) fn pass_last(&mut self, now: Duration, link: Link, frame: Frame) {
        let Some(queue) = self.queues.get_mut(&link) else { return self.pass(now, link, frame) };

        // There is room for it in a full queue, but not without end.
        if queue.holds < 2 * MAX_HELD {
            queue.holds += 1;
            let due = queue.latest.max(now);
            self.hold(due, link, true, frame);
        }
    }

    fn hold(&mut self, due: Duration, link: Link, is_queued: bool, frame: Frame) {
        self.held.push(Reverse(QueuedPacket { due, number: self.next, link, is_queued, frame }));
        self.next += 1;
    }

    /// Returns the departure of the next packet.
    pub(super) fn next_due(&self) -> Option<Duration> {
        self.held.peek().map(|Reverse(held)| held.due)
    }

    /// Releases the next packet that is due.
    pub fn due(&mut self, now: Duration) -> Option<(Link, Frame)> {
        if self.next_due()? > now {
            return None;
        }

        let Reverse(QueuedPacket { link, is_queued, frame, .. }) = self.held.pop()?;
        if is_queued && let Some(queue) = self.queues.get_mut(&link) {
            queue.holds = queue.holds.saturating_sub(1);
        }
        Some((link, frame))
    }

    /// Counts packets that were lost before they reached it.
    pub(super) fn count_overflows(&mut self, packets: u32) {
        self.counters.overflowed += u64::from(packets);
    }

    pub(super) fn counters(&self) -> PacketCounters {
        self.counters
    }
}

impl LinkQueue {
    fn new(seed: u64, (from, to): Link) -> LinkQueue {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        // Each link has its own stream, so its faults do not depend on the traffic of others.
        rng.set_stream((from as u64) << 32 | to as u64);
        LinkQueue {
            conditions: LinkConditions::default(),
            wire: Wire::new(MEDIUM, rng),
            latest: Duration::ZERO,
            holds: 0,
        }
    }

    /// Empties the queue and changes its conditions.
    fn begin(&mut self, conditions: LinkConditions) {
        self.conditions = conditions;
        self.wire.clear();
        self.latest = Duration::ZERO;
        self.holds = 0;
    }

    fn fate(&mut self, now: Duration, frame: &Frame) -> Result<Passage, Dropped> {
        if self.holds >= MAX_HELD {
            return Err(Dropped::QueueFull);
        }

        let packet = Packet { sent: now, bytes: frame.packet().len() as u64, latency: Duration::ZERO };
        self.wire.pass(packet, Some(&self.conditions))
    }
}

impl PartialEq for QueuedPacket {
    fn eq(&self, other: &QueuedPacket) -> bool {
        self.cmp(other) == Ordering::Equal
    }
}

impl Eq for QueuedPacket {}

impl PartialOrd for QueuedPacket {
    fn partial_cmp(&self, other: &QueuedPacket) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for QueuedPacket {
    fn cmp(&self, other: &QueuedPacket) -> Ordering {
        (self.due, self.number).cmp(&(other.due, other.number))
    }
}

#[cfg(test)]
#[path = "tests.rs"]
mod tests;
