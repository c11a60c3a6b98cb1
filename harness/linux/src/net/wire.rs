//! The fate of a packet on one direction of a link, for the [switch](super::switch) and for a simulated world alike.
//!
//! Under the conditions of its link, a packet
//!
//! 1. may be lost or damaged,
//! 2. waits until the link's rate lets it pass, or finds the queue full, as in a router,
//! 3. is delayed by the fixed delay and a random jitter, in which packets keep their order,
//! 4. or is held back longer than that, so that later packets overtake it,
//! 5. and may be duplicated.

use std::ops::Range;
use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::LinkConditions;

/// Additional delay of a packet that is held back, in nanoseconds: 5 to 50 ms.
pub const HELD_BACK: Range<u64> = 5_000_000..50_000_000;
/// The longest that a packet waits for its link's rate, or the time that four buckets take if that is longer.
pub const QUEUE: Duration = Duration::from_secs(1);

/// The properties of a link that no fault changes.
#[derive(Clone, Copy)]
pub struct Medium {
    /// The bytes that may pass at once after the link was idle, whatever its rate.
    pub bucket: u64,
    /// True if a damaged packet arrives, so that its receiver has to find the checksum wrong. Otherwise it is lost.
    pub delivers_damaged: bool,
    /// The time that a packet takes at a limited rate is rounded down to a multiple of so many nanoseconds.
    pub resolution: u64,
}

impl Medium {
    /// Returns the time that so many bytes take at a rate in kilobits a second.
    fn transmission_time(self, rate: u32, bytes: u64) -> Duration {
        let nanos = bytes * 8 * 1_000_000 / u64::from(rate.max(1));
        Duration::from_nanos(nanos - nanos % self.resolution)
    }
}

/// A packet that enters a link.
#[derive(Clone, Copy)]
pub struct Packet {
    /// The time at which it does.
    pub sent: Duration,
    /// Its length with all headers.
    pub bytes: u64,
    /// The time that it would take without any fault.
    pub latency: Duration,
}

/// The reason why a packet never arrives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dropped {
    /// A packet fault has taken it.
    Lost,
    /// It would have had to wait too long for the rate of its link.
    QueueFull,
}

/// The fate of a packet that arrives.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Passage {
    /// The time at which it does.
    pub arrival: Duration,
    /// True if one of its bits is to be flipped.
    pub is_damaged: bool,
    /// True if later packets may overtake it.
    pub is_late: bool,
    /// True if a copy follows it directly.
    pub is_duplicated: bool,
}

/// One direction of a link.
pub struct Wire {
    medium: Medium,
    /// Each link has its own, so that a packet on one does not change the fate of those on another.
    pub rng: ChaCha8Rng,
    /// The arrival of the last packet that keeps its order.
    last_arrival: Duration,
    /// The time at which a link with a limited rate has sent all that it has taken.
    free_at: Duration,
}

impl Wire {
    /// Creates an idle one.
    pub fn new(medium: Medium, rng: ChaCha8Rng) -> Wire {
        Wire { medium, rng, last_arrival: Duration::ZERO, free_at: Duration::ZERO }
    }

    /// Forgets the packets that it has taken, so that the next one waits for none of them.
    pub fn clear(&mut self) {
        self.last_arrival = Duration::ZERO;
        self.free_at = Duration::ZERO;
    }

    /// Decides the fate of a packet. A healthy link has no conditions.
    ///
    /// The seeds of stored simulations depend on the order and number of the random draws in here.
    pub fn pass(&mut self, packet: Packet, conditions: Option<&LinkConditions>) -> Result<Passage, Dropped> {
        let Some(conditions) = conditions else {
            return Ok(Passage { arrival: self.in_order(packet.sent + packet.latency), ..Passage::default() });
        };

        if self.draw(conditions.loss) {
            return Err(Dropped::Lost);
        }
        let is_damaged = self.draw(conditions.corrupt);
        if is_damaged && !self.medium.delivers_damaged {
            return Err(Dropped::Lost);
        }

        // The packet first waits for the link's rate, and its delay counts from then.
        let departure = match conditions.rate {
            Some(rate) => self.departure(packet, rate)?,
            None => packet.sent,
        };
        let jitter = conditions.jitter.mul_f64(self.rng.random());
        let earliest = departure + packet.latency + conditions.delay + jitter;

        let is_late = self.draw(conditions.late);
        let arrival = if is_late { self.held_back(earliest) } else { self.in_order(earliest) };
        Ok(Passage { arrival, is_damaged, is_late, is_duplicated: self.draw(conditions.duplicate) })
    }

    fn draw(&mut self, percent: u8) -> bool {
        self.rng.random_range(0..100) < percent
    }

    /// Returns the time at which a token bucket with this rate lets a packet pass.
    fn departure(&mut self, packet: Packet, rate: u32) -> Result<Duration, Dropped> {
        let bucket = self.medium.transmission_time(rate, self.medium.bucket);
        if self.free_at > packet.sent + QUEUE.max(4 * bucket) {
            return Err(Dropped::QueueFull);
        }

        // An idle link saves up at most one bucket.
        self.free_at =
            self.free_at.max(packet.sent.saturating_sub(bucket)) + self.medium.transmission_time(rate, packet.bytes);
        Ok(self.free_at.max(packet.sent))
    }

    /// Returns the arrival of a packet that does not overtake those before it.
    fn in_order(&mut self, earliest: Duration) -> Duration {
        self.last_arrival = self.last_arrival.max(earliest);
        self.last_arrival
    }

    /// Draws the arrival of a late packet. It leaves `last_arrival` unchanged, so that later packets overtake it.
    fn held_back(&mut self, earliest: Duration) -> Duration {
        self.last_arrival.max(earliest) + Duration::from_nanos(self.rng.random_range(HELD_BACK))
    }
}
