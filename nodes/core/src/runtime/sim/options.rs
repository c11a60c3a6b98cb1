//! Options of a simulated world: its behaviour without injected faults, and its trace.

use std::time::Duration;

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// A range of durations, from which one is drawn uniformly. Both ends are included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurationRange {
    /// The shortest.
    pub min: Duration,
    /// The longest.
    pub max: Duration,
}

impl DurationRange {
    /// Creates the range from `min` to `max` microseconds.
    #[must_use]
    pub const fn micros(min: u64, max: u64) -> Self {
        DurationRange { min: Duration::from_micros(min), max: Duration::from_micros(max) }
    }

    /// Creates the range from `min` to `max` milliseconds.
    #[must_use]
    pub const fn millis(min: u64, max: u64) -> Self {
        DurationRange::micros(min * 1_000, max * 1_000)
    }

    #[inline]
    pub(super) fn draw(self, rng: &mut ChaCha8Rng) -> Duration {
        let min = nanos(self.min);
        let max = nanos(self.max);
        Duration::from_nanos(rng.random_range(min..=max.max(min)))
    }
}

#[inline]
fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

/// Delay, loss and repetition of messages between nodes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Packets {
    /// The delay of a message. A wide range causes reordering.
    pub delay: DurationRange,
    /// The probability that a message is delayed by `late` in addition.
    pub late_probability: f64,
    /// The additional delay of a late message.
    pub late: DurationRange,
    /// The probability that a message is lost.
    pub loss: f64,
    /// The probability that a message arrives twice.
    pub duplicate: f64,
}

impl Packets {
    /// Creates a local network without loss, repetition and late messages.
    #[must_use]
    pub const fn calm() -> Self {
        Packets {
            delay: DurationRange::micros(100, 2_000),
            late_probability: 0.0,
            late: DurationRange::millis(5, 100),
            loss: 0.0,
            duplicate: 0.0,
        }
    }

    #[inline]
    pub(super) fn delay(&self, rng: &mut ChaCha8Rng) -> Duration {
        let base = self.delay.draw(rng);
        if rng.random_bool(self.late_probability) { base + self.late.draw(rng) } else { base }
    }
}

/// The time that a process takes for its work.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProcessorCost {
    /// For each input.
    pub step: Duration,
    /// For each 1,000 bytes of the messages that it receives and sends.
    pub kilobyte: Duration,
}

impl ProcessorCost {
    #[inline]
    pub(super) fn of_bytes(self, bytes: usize) -> Duration {
        Duration::from_nanos(nanos(self.kilobyte).saturating_mul(bytes as u64) / 1_000)
    }
}

/// The effect of a broken invariant on the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnViolation {
    /// The run ends. Each later call that would advance time returns the violation.
    End,
    /// The violation is kept for [`World::violations`](super::World::violations) and the run continues, so that clients
    /// may observe its consequences. A replica that panics or breaks an invariant of its own never restarts.
    GoOn,
}

/// The form in which messages are passed on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Transport {
    /// Encoded and decoded, as on a real network, which finds values that cannot be encoded. Takes longer than
    /// a step.
    Encoded,
    /// Passed on as they are.
    ByValue,
}

/// The options of a simulated world.
#[derive(Clone, Debug)]
pub struct SimOptions {
    /// The number of nodes. They are numbered from 1.
    pub nodes: u64,
    /// The behaviour of messages between nodes, unless a fault overrides it.
    pub packets: Packets,
    /// The bytes a second of each link between nodes.
    pub bandwidth: f64,
    /// The time that a process takes for its work.
    pub processor: ProcessorCost,
    /// The delay between a remote client and its node.
    pub clients: DurationRange,
    /// The duration of an fsync.
    pub fsync: DurationRange,
    /// The delay of a tick after the time that the replica requested.
    pub tick_late: DurationRange,
    /// The effect of a violation on the run.
    pub on_violation: OnViolation,
    /// The form in which messages are passed on.
    pub transport: Transport,
    /// The number of trace lines in a violation. With 0 no trace is kept, at no cost.
    pub trace_lines: usize,
}

impl Default for SimOptions {
    /// Three nodes on a local network of 1 Gbit/s with 1 % of the messages lost, 1 % repeated and 2 % late. The first
    /// violation ends the run. The environment variable `GRUDGE_TRACE` sets the number of trace lines (60).
    fn default() -> Self {
        SimOptions {
            nodes: 3,
            packets: Packets { late_probability: 0.02, loss: 0.01, duplicate: 0.01, ..Packets::calm() },
            bandwidth: 125e6,
            processor: ProcessorCost { step: Duration::from_micros(5), kilobyte: Duration::from_micros(1) },
            clients: DurationRange::micros(100, 2_000),
            fsync: DurationRange::micros(100, 5_000),
            tick_late: DurationRange::micros(0, 1_000),
            on_violation: OnViolation::End,
            transport: Transport::Encoded,
            trace_lines: std::env::var("GRUDGE_TRACE").ok().and_then(|lines| lines.parse().ok()).unwrap_or(60),
        }
    }
}

impl SimOptions {
    /// Creates a network without loss, repetition and late messages, for tests of a single behaviour.
    #[must_use]
    pub fn calm(nodes: u64) -> Self {
        SimOptions { nodes, packets: Packets::calm(), ..SimOptions::default() }
    }

    /// Returns the default options with this number of nodes.
    #[must_use]
    pub fn nodes(nodes: u64) -> Self {
        SimOptions { nodes, ..SimOptions::default() }
    }

    /// Returns the fastest options: a calm network and no trace. The run continues after a violation; a failed seed is
    /// run again with a trace.
    #[must_use]
    pub fn fast(nodes: u64) -> Self {
        let on_violation = OnViolation::GoOn;
        let transport = Transport::ByValue;
        SimOptions { on_violation, transport, trace_lines: 0, ..SimOptions::calm(nodes) }
    }
}
