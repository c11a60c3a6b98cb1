//! The times of a run during which at least one fault was in force.

use std::ops::Range;
use std::time::Duration;

use super::FaultPeriod;

/// Disjoint intervals in ascending order.
pub struct FaultTimes(Vec<Range<Duration>>);

impl FaultTimes {
    pub fn of(faults: &[FaultPeriod]) -> FaultTimes {
        let mut spans: Vec<Range<Duration>> = faults.iter().map(|period| period.from..period.until).collect();
        spans.sort_by_key(|span| (span.start, span.end));

        // In this order, an interval can only overlap the last merged one.
        let mut union: Vec<Range<Duration>> = Vec::new();
        for span in spans {
            match union.last_mut().filter(|last| span.start <= last.end) {
                Some(last) => last.end = last.end.max(span.end),
                None => union.push(span),
            }
        }

        FaultTimes(union)
    }

    /// Returns the time at which the last fault has ended, or zero.
    pub fn end(&self) -> Duration {
        self.0.last().map_or(Duration::ZERO, |span| span.end)
    }

    /// Returns true if a fault was in force at this time.
    pub fn contains(&self, time: Duration) -> bool {
        self.0.get(self.0.partition_point(|span| span.end <= time)).is_some_and(|span| span.start <= time)
    }

    /// Returns for how much of an interval a fault was in force.
    pub fn within(&self, interval: &Range<Duration>) -> Duration {
        let later = &self.0[self.0.partition_point(|span| span.end <= interval.start)..];
        let overlapping = later.iter().take_while(|span| span.start < interval.end);
        overlapping.map(|span| span.end.min(interval.end).saturating_sub(span.start.max(interval.start))).sum()
    }
}
