//! What a check may spend.

use std::time::{Duration, Instant};

/// Time and memory limits of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Maximum duration, measured from the last event fed in. When it expires, partial results are returned within
    /// 100 ms: the longest linearized prefix, or a counterexample that may not be minimal.
    pub time: Duration,
    /// Maximum number of bytes for the configurations that searches hold, of all keys together. The allocator keeps
    /// some freed memory on top: about 15 MB were measured, whatever the limit.
    pub memory: usize,
}

impl Limits {
    /// Returns what is left of them for a check that began at this moment.
    #[must_use]
    pub fn remaining(&self, began: Instant) -> Limits {
        Limits { time: self.time.saturating_sub(began.elapsed()), ..*self }
    }
}

impl Default for Limits {
    /// Allows one minute and two gibibytes.
    fn default() -> Self {
        Limits { time: Duration::from_secs(60), memory: 2 << 30 }
    }
}
