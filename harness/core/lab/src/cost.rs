//! What a run costs.

use std::time::Duration;

/// The length and the operations of a short run.
const SHORT_LENGTH: Duration = Duration::from_secs(10);
const SHORT_OPERATIONS: u32 = 1_000;

/// A short run is cheap if it takes less than this.
const CHEAP_RUN: Duration = Duration::from_secs(1);

/// The time of an ordinary machine that a run takes, by its parts. A part that hardly counts is zero.
///
/// A world declares it in round figures. It is not measured on this machine, since campaigns choose their tests by it,
/// and a seed has to give the same tests on every machine. What a run has really taken is in its
/// [`Trial`](super::Trial), and may only decide how much fits into a [`Budget`](super::Budget).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Cost {
    /// For starting and ending its nodes.
    pub start: Duration,
    /// For each second of its test, in which its nodes may do nothing but wait.
    pub second: Duration,
    /// For each operation of its clients.
    pub operation: Duration,
}

impl Cost {
    /// Returns the time of a short run.
    fn of_short_run(self) -> Duration {
        self.start + self.of_waiting(SHORT_LENGTH) + SHORT_OPERATIONS * self.operation
    }

    /// Returns true if a campaign affords hundreds of runs, and need not keep time for a single one.
    pub fn is_low(self) -> bool {
        self.of_short_run() < CHEAP_RUN
    }

    /// Returns the time that a test takes just by being so long.
    pub fn of_waiting(self, length: Duration) -> Duration {
        length.mul_f64(self.second.as_secs_f64())
    }

    /// Returns the length of the longest test that can be waited for in this time.
    pub fn length_within(self, time: Duration) -> Duration {
        if self.second.is_zero() {
            return Duration::MAX;
        }
        time.div_f64(self.second.as_secs_f64())
    }

    /// Returns the number of operations that take this time; none if their number does not matter.
    pub fn operations_within(self, time: Duration) -> Option<f64> {
        if self.operation.is_zero() {
            return None;
        }
        Some(time.div_duration_f64(self.operation))
    }
}
