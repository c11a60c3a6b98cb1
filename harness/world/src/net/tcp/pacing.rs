//! How fast a connection sends and when it acknowledges, as far as a program can feel that.

use std::time::Duration;

/// The first congestion window, in segments (RFC 6928).
const FIRST_WINDOW: u64 = 10;

/// The shortest timeout for an acknowledgement (`TCP_RTO_MIN`).
const MIN_TIMEOUT: Duration = Duration::from_millis(200);

/// The time for which an acknowledgement may wait for an answer that carries it (`TCP_DELACK_MIN`).
pub(super) const ACKNOWLEDGEMENT_DELAY: Duration = Duration::from_millis(40);

/// The size to which a buffer for input grows at most (`tcp_rmem`).
const MAX_RECEIVE_BUFFER: usize = 6 << 20;

/// The estimate of the round-trip time (RFC 6298).
#[derive(Clone, Copy, Default)]
pub(super) struct RoundTrip {
    pub smoothed: Duration,
    pub variation: Duration,
}

impl RoundTrip {
    pub(super) fn add(&mut self, sample: Duration) {
        *self = if self.smoothed.is_zero() {
            RoundTrip { smoothed: sample, variation: sample / 2 }
        } else {
            let variation = (3 * self.variation + self.smoothed.abs_diff(sample)) / 4;
            RoundTrip { smoothed: (7 * self.smoothed + sample) / 8, variation }
        };
    }

    /// Returns the first timeout for an acknowledgement. Linux applies the minimum to the variation.
    pub(super) fn timeout(self) -> Duration {
        self.smoothed + MIN_TIMEOUT.max(4 * self.variation)
    }
}

/// Slow start (RFC 5681): the bytes that may be under way double with each round trip. Only a timeout or a pause takes that
/// back, so a link that loses single packets is faster than on Linux.
#[derive(Clone, Copy)]
pub(super) struct CongestionWindow {
    pub bytes: u64,
    first: u64,
    last_sent: Duration,
}

impl CongestionWindow {
    pub(super) fn new(segment_bytes: u64, now: Duration) -> CongestionWindow {
        let first = FIRST_WINDOW * segment_bytes;
        CongestionWindow { bytes: first, first, last_sent: now }
    }

    /// Notes an acknowledgement of so many of the bytes that were under way. A window that is not used does not grow.
    pub(super) fn note_acknowledgement(&mut self, acknowledged: u64, under_way: u64) {
        if 2 * under_way > self.bytes {
            self.bytes += acknowledged;
        }
    }

    pub(super) fn note_timeout(&mut self) {
        self.bytes = self.first;
    }

    /// Halves it for each timeout for which nothing was sent (RFC 2861).
    pub(super) fn before_sending(&mut self, now: Duration, timeout: Duration) {
        let halvings = (now - self.last_sent).as_nanos() / timeout.as_nanos();
        self.bytes = (self.bytes >> halvings.min(63)).max(self.first);
        self.last_sent = now;
    }
}

/// The growth of a buffer for input: it gets room for several times what its program reads in a round trip.
#[derive(Clone, Copy, Default)]
pub(super) struct BufferTuning {
    pub bytes: usize,
    /// The round-trip time as the receiver has last seen it; zero within a host, where no buffer needs to grow.
    pub round_trip: Duration,
    since: Duration,
    read_since: usize,
}

impl BufferTuning {
    pub(super) fn note_read(&mut self, count: usize, now: Duration) {
        if now - self.since > self.round_trip {
            self.since = now;
            self.read_since = 0;
        }

        if !self.round_trip.is_zero() {
            self.read_since += count;
            self.bytes = self.bytes.max(4 * self.read_since).min(MAX_RECEIVE_BUFFER);
        }
    }
}
