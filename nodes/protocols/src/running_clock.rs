//! A clock that stands still while its node does.
//!
//! A node that was paused has heard nothing, which says nothing about the others. So a silence after which something
//! expires is measured with this clock.

use std::time::Duration;

use grudge_nodes_core::replica::Time;

/// The time for which a node has run.
#[derive(Debug)]
pub struct RunningClock {
    /// A longer time between two inputs is a pause. The node needs a timer that is due more often than that.
    longest_gap: Duration,
    last_input: Time,
    elapsed: Duration,
}

impl RunningClock {
    /// Starts a clock at zero. A time of more than `longest_gap` between two inputs counts as a pause.
    pub fn new(now: Time, longest_gap: Duration) -> RunningClock {
        RunningClock { longest_gap, last_input: now, elapsed: Duration::ZERO }
    }

    /// Moves on to the time of an input. Returns true if the node has been paused since the last one.
    pub fn advance(&mut self, now: Time) -> bool {
        let gap = now.saturating_sub(self.last_input);
        self.last_input = now;

        let was_paused = gap > self.longest_gap;
        if !was_paused {
            self.elapsed += gap;
        }

        was_paused
    }

    /// Returns the time for which the node has run, without its pauses.
    pub fn now(&self) -> Duration {
        self.elapsed
    }
}
