//! The history of a simulated run in memory, with the run's clock.

use std::time::Duration;

use anyhow::Result;
use grudge_checkers::history::{Event, History};

use crate::runner::core::{HistoryWriter, NewEvent};

/// A history whose events get the time that was set last.
#[derive(Debug, Default)]
pub(super) struct MemoryHistory {
    now: Duration,
    history: History,
}

impl MemoryHistory {
    /// Sets the time of the run.
    pub(super) fn set(&mut self, now: Duration) {
        self.now = now;
    }

    pub(super) fn rows(&self) -> &[Event] {
        &self.history.events
    }

    pub(super) fn into_history(self) -> History {
        self.history
    }
}

impl HistoryWriter for MemoryHistory {
    fn now(&self) -> Duration {
        self.now
    }

    fn append(&mut self, entry: NewEvent) -> Result<&Event> {
        let index = self.history.events.len();
        self.history.events.push(entry.at(index, self.now));
        Ok(&self.history.events[index])
    }
}
