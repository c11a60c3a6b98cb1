//! The unit of times that are numbers. A wrong one makes all operations overlap, and then every log is valid.

use std::time::Duration;

use super::OperationLog;
use super::mapping::{Mapping, TimeUnit};
use super::resolution::Resolutions;
use super::store::LoggedOp;
use super::times::{LATEST, unit_of_recent_date};
use super::totals::Totals;
use crate::assumed::{Assumed, Choice};
use crate::spelling::date_and_time;

/// The most operations that are taken to be pending on average, if another unit would give the log a recent date.
const MAX_PENDING: i128 = 100;

/// Calls over a network seldom take less than this. Shorter ones may have been timed in a larger unit than nanoseconds.
const SHORT_CALL: Duration = Duration::from_micros(100);
/// A skew of so many calls lets nearly any order pass, so that its author may have had such a unit in mind.
const CALLS_IN_LARGE_SKEW: u32 = 100;

/// A unit that nobody has stated.
#[derive(Clone, Copy, Debug)]
pub(super) struct UnitGuess {
    unit: TimeUnit,
    /// True if not even the name of a column or a fraction suggests it.
    is_default: bool,
    /// True if it is worth a note without a skew, too.
    is_notable: bool,
}

impl UnitGuess {
    pub(super) fn of(totals: &Totals, mapping: &Mapping) -> Option<UnitGuess> {
        let is_default = totals.times.has_bare_numbers;
        let unit = if is_default { TimeUnit::Nanoseconds } else { totals.times.unit? };

        let is_converted = totals.resolutions.iter().all(|file| file.declared.is_some());
        let is_notable = totals.resolutions.iter().any(Resolutions::has_durations);
        (mapping.time_unit.is_none() && !is_converted).then_some(UnitGuess { unit, is_default, is_notable })
    }

    pub(super) fn by_fraction(unit: TimeUnit) -> UnitGuess {
        UnitGuess { unit, is_default: false, is_notable: true }
    }
}

/// Refuses a unit by which the log lies in 1970 and is far too short for its durations.
pub(super) fn check(log: &OperationLog, totals: &Totals, mapping: &Mapping) -> Result<(), String> {
    let has_durations = totals.resolutions.iter().any(Resolutions::has_durations);
    let Some(unit) = totals.times.unit.filter(|_| has_durations) else { return Ok(()) };
    let Some(better) = log.better_unit(unit) else { return Ok(()) };

    let [first, last] = log.first_and_last_start();
    let busy: i128 = log.timed_ops().map(|op| i128::from(op.end - op.start)).sum();

    // A monotonic clock may look like a date by chance, so a stated unit needs more evidence against it.
    let is_believed = mapping.time_unit.is_some() && log.timed_ops().any(|op| op.end < last);
    let most_pending =
        if is_believed { MAX_PENDING } else { (log.operation_count() as i128 / 3).clamp(2, MAX_PENDING) };
    if busy <= most_pending * i128::from(last - first) {
        return Ok(());
    }

    Err(format!(
        "if its times are {}, {}, and its operations overlap beyond belief; they look like {}, which `--time-unit` can say",
        unit.words(),
        log.extent(),
        better.words()
    ))
}

impl OperationLog {
    /// Returns the operations of its files that have an end.
    pub(super) fn timed_ops(&self) -> impl Iterator<Item = &LoggedOp> {
        self.store.ops[..self.operation_count()].iter().filter(|op| op.end != LATEST)
    }

    #[doc(hidden)]
    pub fn first_and_last_start(&self) -> [i64; 2] {
        let spans = self.timed_ops().map(|op| [op.start; 2]);
        spans.reduce(|[first, last], [start, _]| [first.min(start), last.max(start)]).unwrap_or_default()
    }

    /// Says when it begins and ends.
    #[must_use]
    pub fn extent(&self) -> String {
        let [first, last] = self.first_and_last_start();
        let length = Duration::from_nanos(last.abs_diff(first));
        format!("the log lasts {length:.1?}, from {} to {}", date_and_time(first), date_and_time(last))
    }

    /// Returns another unit, if that would give it a recent date.
    fn better_unit(&self, unit: TimeUnit) -> Option<TimeUnit> {
        let [first, _] = self.first_and_last_start();
        unit_of_recent_date(first / unit.nanoseconds()).filter(|better| *better != unit)
    }

    /// Names the unit that its times were taken to have, if that makes a difference.
    #[doc(hidden)]
    pub fn unit_note(&self, has_skew: bool) -> Option<String> {
        let UnitGuess { unit, .. } = self.unit_guess.filter(|guess| guess.is_notable || has_skew)?;
        let note = format!("the times were taken for {}, so that {}", unit.words(), self.extent());
        Some(match self.better_unit(unit) {
            Some(better) => format!("warning: {note}; they look like {}, which `--time-unit` can say", better.words()),
            None => format!("{note}; `--time-unit` names another unit"),
        })
    }

    /// Returns true if its times were taken for nanoseconds, but may count larger units from 1970.
    #[doc(hidden)]
    pub fn has_doubtful_unit(&self) -> bool {
        let [first, last] = self.first_and_last_start();
        let is_far_from_zero = (1_000_000_000..100_000_000_000_000_000).contains(&first) && last - first < first / 100;
        is_far_from_zero && !self.has_known_unit()
    }

    /// Returns what was assumed of the unit, if that has decided how much this skew excuses.
    #[doc(hidden)]
    pub fn assumed_unit(&self, skew: Duration) -> Option<Assumed> {
        if skew.is_zero() || !self.has_times() || self.has_known_unit() {
            return None;
        }

        let mut durations = Vec::from_iter(self.timed_ops().map(|op| op.end.abs_diff(op.start)));
        let middle = durations.len().checked_sub(1)? / 2;
        let usual_call = Duration::from_nanos(*durations.select_nth_unstable(middle).1);

        // A skew of a few nanoseconds is itself given in that unit.
        let large_skew = usual_call.max(Duration::from_nanos(100)) * CALLS_IN_LARGE_SKEW;
        let statement = "the times are nanoseconds";
        if usual_call >= SHORT_CALL || skew < large_skew {
            return Some(Assumed::unless(statement, "--time-unit"));
        }

        let others = [TimeUnit::Milliseconds, TimeUnit::Microseconds, TimeUnit::Seconds].map(Choice::TimeUnit);
        Some(Assumed::in_doubt(statement, Choice::TimeUnit(TimeUnit::Nanoseconds), others.into()))
    }

    pub(super) fn has_known_unit(&self) -> bool {
        self.unit_guess.is_none_or(|guess| !guess.is_default)
    }
}
