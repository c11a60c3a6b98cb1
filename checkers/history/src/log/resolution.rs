//! A written time is an interval: it was cut off after its last digit.
//!
//! The finest resolution of a log is its *tick*. Each operation is widened to all ticks in which it may have run, so
//! that one has certainly ended before another began if its last tick is before the other's first. A start and an end of
//! the same resolution need no widening, but a start and a duration do: 0 ms and 1 ms may mean from 0.9 to 2.8 ms.
//!
//! A column has the resolution of its most precise cell in that file. If it has 20 or more cells, all whole
//! microseconds or milliseconds, the trailing zeros count as padding.

use super::OperationLog;
use super::mapping::{Field, Mapping};
use super::store::LoggedOp;
use super::times::{LATEST, WrittenTime};
use super::widening::Widening;

/// So many times do not all end in zeros by chance.
const MIN_EVIDENCE: usize = 20;
/// The coarsest resolution that zeros prove. Whole seconds may be those of a schedule.
const MAX_PADDING: i64 = 1_000_000;

/// The fields from which an operation has its times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Timing {
    /// It has no end, or its times are only those of its place among the rows.
    Unmeasured,
    /// Its end is written, and so is its start unless it is an event.
    WithEnd,
    StartAndDuration,
    EndAndDuration,
}

/// What the cells of one column have shown.
#[derive(Clone, Copy, Debug)]
struct Digits {
    count: usize,
    /// The finest last digit. Others may lack zeros at their end.
    step: i64,
    /// A millisecond, microsecond or nanosecond of which all are multiples.
    padding: i64,
    has_only_zeros: bool,
}

impl Default for Digits {
    fn default() -> Digits {
        Digits { count: 0, step: i64::MAX, padding: MAX_PADDING, has_only_zeros: true }
    }
}

impl Digits {
    fn add(&mut self, time: WrittenTime) {
        self.count += 1;
        self.has_only_zeros &= time.nanoseconds == 0;
        self.step = self.step.min(time.step);
        while self.padding > 1 && time.nanoseconds % self.padding != 0 {
            self.padding /= 1000;
        }
    }

    fn resolution(self) -> Option<i64> {
        let padding = if self.count >= MIN_EVIDENCE { self.padding } else { 1 };
        (self.count > 0).then_some(self.step.max(padding))
    }
}

/// The resolutions of the times of one file.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Resolutions {
    start: Digits,
    end: Digits,
    duration: Digits,
    /// False if starts and ends are numbers of one unit, so that a few whole ends prove nothing.
    pub(super) may_differ: bool,
    /// The tick of the log from which the file was converted.
    pub(super) declared: Option<i64>,
}

impl Resolutions {
    /// Notes a cell. The time of an event counts as an end.
    pub(super) fn add(&mut self, field: Field, time: WrittenTime) {
        match field {
            Field::Start => self.start.add(time),
            Field::Duration => self.duration.add(time),
            _ => self.end.add(time),
        }
    }

    pub(super) fn has_durations(&self) -> bool {
        self.duration.count > 0
    }

    /// Returns the resolutions of starts, ends and durations.
    fn all(&self) -> [Option<i64>; 3] {
        let start = self.start.resolution();
        let end = match (self.end.resolution(), start) {
            (Some(end), Some(start)) if !self.may_differ && self.end.count < MIN_EVIDENCE => Some(end.min(start)),
            (end, _) => end,
        };
        [start, self.declared.or(end), self.duration.resolution()]
    }
}

impl OperationLog {
    /// Finds its tick, and widens its rows, given the resolutions of each file.
    pub(super) fn widen(&mut self, resolutions: &[Resolutions], mapping: &Mapping) {
        let tick = resolutions.iter().flat_map(Resolutions::all).flatten().min().unwrap_or(1);
        self.tick = tick;

        // The difference of two readings of a clock is off by up to one step, but the second reading by no more.
        let stated = mapping.resolution.map_or(0, |stated| rounded_up(stated.0, tick));
        for (file, resolutions) in self.files.iter().zip(resolutions) {
            let [start, end, duration] = resolutions.all().map(|resolution| resolution.unwrap_or(tick));

            // As a number of JSON, `0.000` loses its digits. Times of the same unit still show how many there were.
            let has_one_unit = mapping.time_unit.is_some() && mapping.time_unit == mapping.duration_unit;
            let lacks_digits = has_one_unit && resolutions.duration.has_only_zeros;
            let duration = if lacks_digits { duration.min(start.max(end)) } else { duration };
            let [start, end] = [start, end].map(|resolution| resolution.max(stated));

            for op in &mut self.store.ops[file.ops.start as usize..file.ops.end as usize] {
                let (earlier, later, leeway) = match op.timing {
                    Timing::Unmeasured => continue,
                    // A start that is finer than its end says when the call began, so the call has no leeway.
                    Timing::WithEnd => (0, end - tick, if start < end { 0 } else { start - tick }),
                    Timing::StartAndDuration => (0, start + duration - tick, start - tick),
                    Timing::EndAndDuration => (duration, end - tick, end - tick),
                };

                op.start = (op.start - earlier).max(0);
                op.end = op.end.saturating_add(later).clamp(op.start, LATEST);

                // The rows of a converted file have been widened before.
                let declared = self.store.widenings.get(op.widening);
                let added = Widening { margin: earlier + later, lead: earlier, leeway };
                op.widening = self.store.widenings.id(declared + added);
            }
        }
    }

    pub(super) fn widening(&self, op: &LoggedOp) -> Widening {
        self.store.widenings.get(op.widening)
    }

    /// Returns the finest resolution of its times, in nanoseconds.
    #[doc(hidden)]
    pub fn tick(&self) -> i64 {
        self.tick.max(1)
    }

    /// Returns the most by which an operation was widened.
    #[doc(hidden)]
    pub fn margin(&self) -> i64 {
        self.store.widenings.max_margin()
    }

    /// Rounds a difference of clocks up to whole ticks, since any part of one can move a time into the next.
    #[doc(hidden)]
    pub fn in_ticks(&self, skew: i64) -> i64 {
        rounded_up(skew, self.tick())
    }
}

fn rounded_up(nanoseconds: i64, tick: i64) -> i64 {
    (nanoseconds + tick - 1) / tick * tick
}
