//! The time limit of a campaign.

use std::time::{Duration, Instant};

use crate::console::interrupt;

/// A time limit, counted from its creation. Ctrl-C uses it up.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    end: Option<Instant>,
}

impl Budget {
    /// A budget that only Ctrl-C ends.
    pub const UNLIMITED: Budget = Budget { end: None };

    /// Returns a budget that begins now. One beyond the range of the clock is unlimited.
    #[must_use]
    pub fn of(time: Duration) -> Budget {
        Budget { end: Instant::now().checked_add(time) }
    }

    /// Returns the time that is left.
    pub(crate) fn left(&self) -> Duration {
        match self.end {
            _ if interrupt::requested() => Duration::ZERO,
            Some(end) => end.saturating_duration_since(Instant::now()),
            None => Duration::MAX,
        }
    }

    /// Returns whether something of that length, begun now, would end in time.
    #[must_use]
    pub fn fits(&self, length: Duration) -> bool {
        !interrupt::requested() && self.end.is_none_or(|end| Instant::now() + length < end)
    }
}
