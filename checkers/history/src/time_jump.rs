//! Notices files whose events are not in the order of time, as when the logs of several clients were joined.
//!
//! A recorder takes the time of an event before it writes the event, so small steps back are normal. But no recorder
//! can write a call, and then take a time for its completion that lies before a call written earlier.

use rustc_hash::FxHashMap;

use crate::{Event, Kind, Process};

const HALF_A_DAY: u64 = 12 * 3600 * 1_000_000_000;

/// A completion whose time lies before that of a call above its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeJump {
    /// The position of the completion among the events.
    pub position: usize,
    /// Its index.
    pub index: u64,
}

impl TimeJump {
    /// Returns the reason why the verdict is `unknown`, given the name of the completion.
    pub fn reason(completion: &str) -> String {
        format!(
            "the events are not in the order of time: by its time, the operation that ends with {completion} came \
             before one that stands above it; `--merge` orders them by time"
        )
    }
}

#[derive(Clone, Debug, Default)]
pub struct TimeWatch {
    latest_call: u64,
    /// For each pending call that has stepped back, the latest time of the calls above it.
    stepped_back: FxHashMap<Process, u64>,
    jump: Option<TimeJump>,
}

impl TimeWatch {
    pub fn push(&mut self, event: &Event, position: usize) {
        if event.kind != Kind::Invoke {
            let latest = if self.stepped_back.is_empty() { None } else { self.stepped_back.remove(&event.process) };

            // An event without a time has the time 0.
            if latest.is_some_and(|latest| 0 < event.time && event.time < latest) {
                self.jump.get_or_insert(TimeJump { position, index: event.index });
            }
            return;
        }

        // Times without a date begin again at midnight.
        let is_next_day = self.latest_call < 2 * HALF_A_DAY && event.time.saturating_add(HALF_A_DAY) < self.latest_call;
        if event.time >= self.latest_call || is_next_day {
            self.latest_call = event.time;
        } else {
            self.stepped_back.insert(event.process, self.latest_call);
        }
    }

    pub fn jump(&self) -> Option<TimeJump> {
        self.jump
    }
}
