//! Decides which packets are lost, damaged, duplicated or delayed. Has no socket, thread or clock.
//!
//! Every directed link has a queue with its own conditions and random stream, so packet faults on one link do not
//! depend on the traffic of another. In its queue a packet
//!
//! 1. is lost, or it finds the queue full (as in a router, and counted),
//! 2. waits until the link's rate lets it pass: a token bucket,
//! 3. may get one flipped bit, and may be duplicated,
//! 4. is delayed by the fixed delay and a random jitter, in which packets keep their order;
//! 5. or is held back longer than that, so that later packets overtake it.

use std::cmp::{Ordering, Reverse};
use std::collections::{BTreeMap, BTreeSet, BinaryHeap};
use std::ops::Range;
use std::time::Duration;

use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::LinkConditions;
use super::frame::Frame;
use crate::net::address::Link;

/// The most packets that a queue holds, those waiting for a rate and those delayed together.
const MAX_HELD: usize = 4096;
/// Additional delay of a packet that is held back, in nanoseconds: 5 to 50 ms.
pub const HELD_BACK: Range<u64> = 5_000_000..50_000_000;
/// Bytes that may pass a rate-limited link at once after it was idle: two full packets.
pub const BUCKET: u64 = 3_000;
/// The longest that a packet waits for its link's rate, or the time that four buckets take if that is longer.
pub const QUEUE: Duration = Duration::from_secs(1);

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
    rng: ChaCha8Rng,
    /// Departure of the last packet that keeps its order.
    last: Duration,
    /// Departure of the last of all packets.
    latest: Duration,
    /// Time from which the rate lets the next packet pass.
    free: Duration,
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

        if queue.draw(queue.conditions.loss) {
            self.counters.lost += 1;
            return;
        }

        if queue.holds >= MAX_HELD || queue.is_congested(now) {
            self.counters.overflowed += 1;
            return;
        }

        if queue.draw(queue.conditions.corrupt) && frame.flip_bit(&mut queue.rng) {
            self.counters.damaged += 1;
        }

        // The packet first waits for the link's rate, and its delay counts from then.
        let passes = queue.passes(now, frame.packet().len() as u64);
        let late = queue.draw(queue.conditions.late);
        let due = if late { queue.held_back(passes) } else { queue.in_order(passes) };
        let doubled = queue.draw(queue.conditions.duplicate);

        queue.latest = queue.latest.max(due);
        queue.holds += 1 + usize::from(doubled);
        self.counters.late += u64::from(late);
        self.counters.doubled += u64::from(doubled);

        // Both copies are due at the same time, so the second follows the first directly.
        if doubled {
            self.hold(due, link, true, frame.clone());
        }
        self.hold(due, link, true, frame);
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

/// Returns the time that so many bytes take at a rate in kilobits a second.
fn transmission_time(rate: u32, bytes: u64) -> Duration {
    Duration::from_nanos(bytes * 8 * 1_000_000 / u64::from(rate.max(1)))
}

impl LinkQueue {
    fn new(seed: u64, (from, to): Link) -> LinkQueue {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);
        // Each link has its own stream, so its faults do not depend on the traffic of others.
        rng.set_stream((from as u64) << 32 | to as u64);
        LinkQueue {
            conditions: LinkConditions::default(),
            rng,
            last: Duration::ZERO,
            latest: Duration::ZERO,
            free: Duration::ZERO,
            holds: 0,
        }
    }

    /// Empties the queue and changes its conditions.
    fn begin(&mut self, conditions: LinkConditions) {
        self.conditions = conditions;
        self.last = Duration::ZERO;
        self.latest = Duration::ZERO;
        self.free = Duration::ZERO;
        self.holds = 0;
    }

    fn draw(&mut self, percent: u8) -> bool {
        percent > 0 && self.rng.random_range(0..100) < percent
    }

    /// Returns the time at which the rate lets a packet of that length pass.
    fn passes(&mut self, now: Duration, bytes: u64) -> Duration {
        let Some(rate) = self.conditions.rate else { return now };

        // An idle link saves up at most one bucket.
        let earliest = now.saturating_sub(transmission_time(rate, BUCKET));
        self.free = self.free.max(earliest) + transmission_time(rate, bytes);
        self.free.max(now)
    }

    fn is_congested(&self, now: Duration) -> bool {
        self.conditions.rate.is_some_and(|rate| self.free > now + QUEUE.max(transmission_time(rate, 4 * BUCKET)))
    }

    fn draw_delay(&mut self) -> Duration {
        let jitter = u64::try_from(self.conditions.jitter.as_nanos()).unwrap_or(u64::MAX);
        let by = if jitter == 0 { 0 } else { self.rng.random_range(0..=jitter) };
        self.conditions.delay + Duration::from_nanos(by)
    }

    /// Draws the departure of a packet that does not overtake those before it.
    fn in_order(&mut self, passes: Duration) -> Duration {
        self.last = self.last.max(passes + self.draw_delay());
        self.last
    }

    /// Draws the departure of a late packet. It leaves `last` unchanged, so that later packets overtake it.
    fn held_back(&mut self, passes: Duration) -> Duration {
        let in_order = self.last.max(passes + self.draw_delay());
        in_order + Duration::from_nanos(self.rng.random_range(HELD_BACK))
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
