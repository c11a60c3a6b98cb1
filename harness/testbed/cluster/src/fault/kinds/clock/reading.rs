//! Readings of clocks, compared with their expected offsets.

use std::ops::RangeInclusive;

use grudge_linux::clock::{
    Clock, ClockReadOptions, ClockSettings, MAX_COARSE_LAG, OffsetFn, OffsetStarts, ProcessClocks, Reading,
};

use crate::fault::{ClockOffset, ClockReading};

/// Tolerance of a reading in nanoseconds: rounding, and the accuracy with which two clocks are compared.
const TOLERANCE: i64 = 10_000;
/// A drifting clock is read once it is wrong by this many nanoseconds.
const MIN_VISIBLE_DRIFT: i64 = 10 * TOLERANCE;
/// The longest wait for that, in nanoseconds. A strobe that takes longer to jump there and back is not watched.
const MAX_WAIT: i64 = 1_000_000_000;
/// Number of its spans after which a strobing clock is no longer watched.
const WATCHED_SPANS: i64 = 40;

/// Returns when and for how long clocks with these settings must be read to show them; none if they do at once.
pub(super) fn time_to_show(settings: &ClockSettings) -> Option<ClockReadOptions> {
    if let Some(span) = watched_span(settings) {
        return Some(ClockReadOptions { after: 0, during: span * WATCHED_SPANS });
    }

    // A drift needs time to exceed the tolerance. The slope is a fixed-point number with 32 bits of fraction.
    let slope = settings.wall.slope.abs().max(settings.monotonic.slope.abs());
    let until_visible = (MIN_VISIBLE_DRIFT << 32).checked_div(slope)?;
    Some(ClockReadOptions { after: until_visible.clamp(MAX_COARSE_LAG, MAX_WAIT), during: 0 })
}

/// Returns the span of a wall clock that strobes fast enough to be watched.
fn watched_span(settings: &ClockSettings) -> Option<i64> {
    i64::try_from(settings.wall.span).ok().filter(|span| *span > 0 && 2 * span <= MAX_WAIT)
}

/// Returns the offsets of one process's clocks, if they agree with the settings. Its readings count from `since`.
pub(super) fn assess(
    node: &str,
    pid: i32,
    seen: &ProcessClocks,
    since: OffsetStarts,
    settings: &ClockSettings,
) -> Result<ClockReading, String> {
    let parameters = seen.parameters;
    let has_settings = parameters.settings == *settings;
    let is_catching_up = has_settings && parameters.catching_up.is_some_and(|left| left > 0);

    // The monotonic clock of a process is wrong only since that was found, or the one that has forked it.
    let found_after = if has_settings { parameters.monotonic_since - since.monotonic } else { 0 };
    let expected = |reading: &Reading| match reading.clock.is_wall() {
        true => expected(&settings.wall, reading, 0),
        false => expected(&settings.monotonic, reading, found_after),
    };

    for reading in seen.readings.iter().filter(|reading| reading.clock.is_wall() || !is_catching_up) {
        check_offset(reading, expected(reading))?;
    }

    // A strobe is right half of the time, and a drift at first.
    if !has_settings {
        return Err("its clocks do not follow the offsets that were asked for".to_owned());
    }

    let offset = |clock| {
        let reading = reading_of(seen, clock)?;
        let middle = |(from, to): (i64, i64)| from + (to - from) / 2;
        Ok::<_, String>(ClockOffset { ahead: middle(reading.ahead), expected: middle(expected(reading).into_inner()) })
    };

    let wall = offset(Clock::Realtime)?;
    let monotonic = offset(Clock::Monotonic)?;
    Ok(ClockReading { node: node.to_owned(), pid, wall, monotonic, flips: seen.flips })
}

/// Checks that the clocks that should be wrong can be distinguished from real time.
pub(super) fn check_visible(seen: &ProcessClocks, settings: &ClockSettings) -> Result<(), String> {
    for (clock, offset) in [(Clock::Realtime, settings.wall), (Clock::Monotonic, settings.monotonic)] {
        let (min, max) = reading_of(seen, clock)?.ahead;

        // A strobing clock is right half of the time, so only other faults must show in every reading.
        if offset.span == 0 && offset != OffsetFn::RIGHT && min <= 0 && max >= 0 {
            return Err(format!("{clock:?} does not differ from real time"));
        }
    }

    if watched_span(settings).is_some() && seen.flips == 0 {
        return Err("the wall clock does not jump back and forth".to_owned());
    }
    Ok(())
}

fn reading_of(seen: &ProcessClocks, clock: Clock) -> Result<&Reading, String> {
    seen.readings.iter().find(|reading| reading.clock == clock).ok_or_else(|| format!("{clock:?} was not read"))
}

/// Returns the offsets that a clock could have while it was read. Its offset started `delay` nanoseconds after the
/// moment from which the reading counts.
fn expected(offset: &OffsetFn, reading: &Reading, delay: i64) -> RangeInclusive<i64> {
    // A coarse clock may not have reached the start yet.
    let at = |since: i64| if since < delay { offset.ahead } else { offset.deviation(since - delay) };
    let first = at(reading.since.0);
    let last = at(reading.since.1);
    first.min(last)..=first.max(last)
}

fn check_offset(reading: &Reading, expected: RangeInclusive<i64>) -> Result<(), String> {
    let (min, max) = reading.ahead;

    // The raw clock is not adjusted by NTP, so its rate may differ slightly from that of the others.
    let slack = TOLERANCE + if reading.clock == Clock::MonotonicRaw { expected.end().abs() / 1_000 } else { 0 };
    if max + slack >= *expected.start() && min - slack <= *expected.end() {
        return Ok(());
    }

    let ahead = milliseconds(if expected.contains(&min) { max } else { min });
    Err(format!("{:?} is ahead by {ahead} instead of {}", reading.clock, milliseconds(*expected.end())))
}

fn milliseconds(nanoseconds: i64) -> String {
    // Whole microseconds, so that a tiny negative offset is not written "-0.000".
    format!("{:.3} ms", (nanoseconds / 1_000) as f64 / 1e3)
}

#[cfg(test)]
mod tests {
    use grudge_linux::clock::HookParameters;

    use super::*;

    const SECOND: i64 = 1_000_000_000;

    /// Returns the readings of all clocks with these settings, this many nanoseconds after the fault's beginning.
    fn seen(settings: &ClockSettings, since: i64) -> ProcessClocks {
        let reading = |clock: Clock| {
            let ahead = if clock.is_wall() { settings.wall } else { settings.monotonic }.deviation(since);
            Reading { clock, since: (since, since + 1_000), ahead: (ahead - 1_000, ahead) }
        };

        let parameters = HookParameters { settings: *settings, ..HookParameters::default() };
        ProcessClocks { readings: Clock::ALL.into_iter().map(reading).collect(), flips: 2, parameters }
    }

    fn assessed(seen: &ProcessClocks, settings: &ClockSettings) -> Result<ClockReading, String> {
        assess("n1", 7, seen, OffsetStarts::default(), settings)
    }

    fn all_settings() -> [ClockSettings; 4] {
        let drift = OffsetFn::drift(-50_000);
        [
            ClockSettings { wall: OffsetFn::ahead(3_600 * SECOND), ..ClockSettings::RIGHT },
            ClockSettings { wall: OffsetFn::ahead(-3_600 * SECOND), ..ClockSettings::RIGHT },
            ClockSettings { wall: drift, monotonic: drift },
            ClockSettings { wall: OffsetFn::strobe(SECOND / 5, 10_000_000), ..ClockSettings::RIGHT },
        ]
    }

    #[test]
    fn wrong_clocks_are_proven_and_right_ones_are_not() {
        for settings in all_settings() {
            let wrong = seen(&settings, SECOND);
            assessed(&wrong, &settings).unwrap_or_else(|error| panic!("{settings:?}: {error}"));
            assert_eq!(check_visible(&wrong, &settings), Ok(()));
            assert!(assessed(&wrong, &ClockSettings::RIGHT).is_err(), "{settings:?}: it is still wrong");

            let right = ProcessClocks { flips: 0, ..seen(&ClockSettings::RIGHT, SECOND) };
            assert!(assessed(&right, &settings).is_err(), "{settings:?}: nothing happened");
            assert!(check_visible(&right, &settings).is_err(), "{settings:?}: nothing happened");
        }
    }

    #[test]
    fn an_error_names_the_one_clock_that_is_off() {
        let settings = ClockSettings { wall: OffsetFn::ahead(SECOND), ..ClockSettings::RIGHT };
        let mut seen = seen(&settings, SECOND);
        let tai = seen.readings.iter_mut().find(|reading| reading.clock == Clock::Tai).expect("all clocks are read");
        tai.ahead = (0, 1_000);
        let error = assessed(&seen, &settings).expect_err("TAI did not jump");
        assert_eq!(error, "Tai is ahead by 0.000 ms instead of 1000.000 ms");
    }
}
