//! Reserves time for reconstructing the linearization.
//!
//! For each return the reconstruction costs as much as the search does with a single configuration, which is where the
//! search is fastest.

use std::time::{Duration, Instant};

use super::super::budget::Budget;

/// Number of returns between two measurements.
const RETURNS: usize = 256;

pub(super) struct TimeReserve {
    last: Instant,
    /// The shortest time for that many returns.
    fastest: Option<Duration>,
}

impl TimeReserve {
    pub(super) fn new(budget: &Budget<'_>) -> TimeReserve {
        TimeReserve { last: budget.now(), fastest: None }
    }

    /// Reserves enough time for reconstructing the returns before this one.
    pub(super) fn update(&mut self, rank: usize, budget: &mut Budget<'_>) {
        if rank == 0 || !rank.is_multiple_of(RETURNS) {
            return;
        }

        let now = budget.now();
        let took = now.saturating_duration_since(self.last);
        self.last = now;

        let fastest = self.fastest.map_or(took, |fastest| fastest.min(took));
        self.fastest = Some(fastest);
        budget.reserve_time(fastest * (rank / RETURNS) as u32);
    }
}
