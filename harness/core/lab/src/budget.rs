//! The time limit of a campaign.

use std::time::{Duration, Instant};

use grudge_testbed::console::interrupt;

/// A time limit, counted from its creation. Ctrl-C uses it up.
#[derive(Clone, Copy, Debug)]
pub struct Budget {
    end: Option<Instant>,
    /// Set if the next run may start even though it cannot end in time.
    owes_a_run: bool,
    /// Set if runs may be given up when it ends.
    is_firm: bool,
}

impl Budget {
    /// A budget that only Ctrl-C ends.
    pub const UNLIMITED: Budget = Budget { end: None, owes_a_run: false, is_firm: false };

    /// Returns a budget that begins now. One beyond the range of the clock is unlimited.
    #[must_use]
    pub fn of(time: Duration) -> Budget {
        Budget { end: Instant::now().checked_add(time), owes_a_run: false, is_firm: false }
    }

    /// Lets the first run of a campaign start however long it is. Only Ctrl-C prevents that.
    pub fn with_first_run(self) -> Budget {
        Budget { owes_a_run: true, ..self }
    }

    /// Lets a lab give up the runs that are under way when it ends, if it cannot foresee how long they take.
    pub fn firm(self) -> Budget {
        Budget { is_firm: true, ..self }
    }

    /// Returns true if it is [firm](Budget::firm), and has ended.
    pub(super) fn cuts_runs_short(&self) -> bool {
        self.is_firm && !self.fits(Duration::ZERO)
    }

    /// Decides whether a run of that length is started now.
    pub(super) fn admit(&mut self, length: Duration) -> bool {
        let is_owed = std::mem::take(&mut self.owes_a_run);
        self.fits(length) || is_owed && !interrupt::requested()
    }

    /// Returns the time that is left.
    pub fn left(&self) -> Duration {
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
