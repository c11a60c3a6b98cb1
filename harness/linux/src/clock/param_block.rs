//! The parameters of the hook, as they lie in the target's memory.
//!
//! There are two blocks, and one byte that selects the one in use. To change the clocks, all threads are stopped
//! outside the hook, the other block is filled, and then the byte is flipped: if the writer dies in between, the block
//! in use is unchanged.
//!
//! A block holds a start on each clock, and an offset function for each group of clocks from then on. Before its start
//! a clock has the offset that it has at the start, plus that of the slope `approach`. A clock that is ahead returns to
//! true time this way, and stays right without any help.

use nix::libc::{self, c_int};
use serde::{Deserialize, Serialize};

use super::offset::{ClockSettings, OffsetFn};
use super::protocol::HookParameters;

/// Bytes from one block to the next.
pub(super) const STRIDE: usize = 192;
/// Offset of the starts, which are indexed by the number of the clock.
pub(super) const STARTS: usize = 0;
/// Number of clocks.
pub(super) const CLOCKS: usize = 12;
/// Offset of the parameters of the wall clocks.
pub(super) const WALL: usize = STARTS + 8 * CLOCKS;
/// Offset of the parameters of the monotonic clocks.
pub(super) const MONOTONIC: usize = WALL + 40;
/// Size of a block in bytes.
pub(super) const SIZE: usize = MONOTONIC + 40;
const _: () = assert!(SIZE <= STRIDE);

/// Clocks that show the time of day.
pub(super) const WALL_CLOCKS: [c_int; 4] =
    [libc::CLOCK_REALTIME, libc::CLOCK_REALTIME_COARSE, libc::CLOCK_REALTIME_ALARM, libc::CLOCK_TAI];
/// Clocks that never go backwards.
pub(super) const MONOTONIC_CLOCKS: [c_int; 5] = [
    libc::CLOCK_MONOTONIC,
    libc::CLOCK_MONOTONIC_RAW,
    libc::CLOCK_MONOTONIC_COARSE,
    libc::CLOCK_BOOTTIME,
    libc::CLOCK_BOOTTIME_ALARM,
];

/// Slope of a monotonic clock that is ahead: it runs at half speed until it is right.
const CATCHING_UP: i64 = -(1 << 31);

/// A time on each clock, by its number, in nanoseconds; 0 on clocks of neither group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ClockTimes([i64; CLOCKS]);

impl ClockTimes {
    pub(super) fn of_each(mut time: impl FnMut(c_int) -> i64) -> ClockTimes {
        let mut times = [0; CLOCKS];
        for clock in WALL_CLOCKS.into_iter().chain(MONOTONIC_CLOCKS) {
            times[index(clock)] = time(clock);
        }
        ClockTimes(times)
    }

    pub(super) fn on(&self, clock: c_int) -> i64 {
        self.0[index(clock)]
    }
}

fn index(clock: c_int) -> usize {
    usize::try_from(clock).expect("clocks have small numbers")
}

/// Offset of a clock before its start and from then on.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OffsetPath {
    /// The slope before the start.
    pub approach: i64,
    pub offset: OffsetFn,
}

impl OffsetPath {
    /// Returns the nanoseconds ahead of true time, `since` true nanoseconds after the start.
    pub(super) fn deviation(&self, since: i64) -> i64 {
        let slope = if since < 0 { self.approach } else { self.offset.slope };
        OffsetFn { slope, ..self.offset }.deviation(since)
    }

    fn words(&self) -> [i64; 5] {
        let OffsetFn { ahead, slope, strobe, span } = self.offset;
        [self.approach, ahead, slope, strobe, span.cast_signed()]
    }

    fn from_words(words: &[i64]) -> OffsetPath {
        let offset = OffsetFn { ahead: words[1], slope: words[2], strobe: words[3], span: words[4].cast_unsigned() };
        OffsetPath { approach: words[0], offset }
    }
}

/// One block. By default all clocks are right.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct ParamBlock {
    pub starts: ClockTimes,
    pub wall: OffsetPath,
    pub monotonic: OffsetPath,
}

impl ParamBlock {
    /// Applies the settings from these starts on.
    pub(super) fn from_settings(settings: &ClockSettings, starts: ClockTimes) -> ParamBlock {
        let from_then_on = |offset| OffsetPath { approach: 0, offset };
        ParamBlock { starts, wall: from_then_on(settings.wall), monotonic: from_then_on(settings.monotonic) }
    }

    /// Returns this block with the monotonic clocks of another.
    pub(super) fn with_monotonic_of(&self, other: &ParamBlock) -> ParamBlock {
        let start = |clock| if MONOTONIC_CLOCKS.contains(&clock) { other } else { self }.starts.on(clock);
        ParamBlock { starts: ClockTimes::of_each(start), wall: self.wall, monotonic: other.monotonic }
    }

    /// Returns true if all clocks are right now, and stay so.
    pub(super) fn is_right_from(&self, now: &ClockTimes) -> bool {
        self.wall.offset == OffsetFn::RIGHT && self.monotonic.offset == OffsetFn::RIGHT && self.caught_up(now).is_none()
    }

    /// Describes it for a response.
    pub(super) fn describe(&self, now: &ClockTimes) -> HookParameters {
        let left = self.caught_up(now).map_or(0, |(_, left)| left);
        HookParameters {
            settings: ClockSettings { wall: self.wall.offset, monotonic: self.monotonic.offset },
            monotonic_since: self.starts.on(libc::CLOCK_MONOTONIC),
            catching_up: (self.monotonic.approach == CATCHING_UP).then_some(left),
        }
    }

    /// Makes the wall clocks right at once, and each monotonic clock as soon as true time has caught up. Returns the
    /// longest time until then, in nanoseconds; none if no monotonic clock is ahead.
    pub(super) fn caught_up(&self, now: &ClockTimes) -> Option<(ParamBlock, i64)> {
        // At half speed, a clock needs twice its lead to become right.
        let left = |clock| 2 * self.ahead(clock, now).max(0);
        let longest = MONOTONIC_CLOCKS.into_iter().map(left).max().filter(|left| *left > 0)?;

        let mut starts = *now;
        for clock in MONOTONIC_CLOCKS {
            starts.0[index(clock)] += left(clock);
        }

        let monotonic = OffsetPath { approach: CATCHING_UP, offset: OffsetFn::RIGHT };
        Some((ParamBlock { starts, wall: OffsetPath::default(), monotonic }, longest))
    }

    /// Returns the most nanoseconds by which a monotonic clock would go backwards if this block replaced another one
    /// now.
    pub(super) fn backwards(&self, other: &ParamBlock, now: &ClockTimes) -> i64 {
        let falls = MONOTONIC_CLOCKS.into_iter().map(|clock| other.ahead(clock, now) - self.ahead(clock, now));
        falls.max().unwrap_or(0).max(0)
    }

    /// Returns the nanoseconds by which a monotonic clock is ahead now.
    fn ahead(&self, clock: c_int, now: &ClockTimes) -> i64 {
        self.monotonic.deviation(now.on(clock) - self.starts.on(clock))
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        let words = self.starts.0.into_iter().chain(self.wall.words()).chain(self.monotonic.words());
        words.flat_map(i64::to_le_bytes).collect()
    }

    pub(super) fn decode(bytes: &[u8]) -> ParamBlock {
        let (words, _) = bytes[..SIZE].as_chunks();
        let words: Vec<i64> = words.iter().copied().map(i64::from_le_bytes).collect();
        let (starts, paths) = words.split_at(CLOCKS);
        let (wall, monotonic) = paths.split_at(5);

        ParamBlock {
            starts: ClockTimes(starts.try_into().expect("split after as many")),
            wall: OffsetPath::from_words(wall),
            monotonic: OffsetPath::from_words(monotonic),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: i64 = 1_000_000_000;

    /// Returns the same time on every clock.
    fn at(time: i64) -> ClockTimes {
        ClockTimes::of_each(|_| time)
    }

    fn monotonic(offset: OffsetFn) -> ParamBlock {
        ParamBlock::from_settings(&ClockSettings { monotonic: offset, ..ClockSettings::RIGHT }, at(0))
    }

    #[test]
    fn a_block_round_trips() {
        let path = |k: i64| OffsetPath {
            approach: -k,
            offset: OffsetFn { ahead: 2 * k, slope: 3 * k, strobe: 5 * k, span: k.unsigned_abs() },
        };

        let slot = ParamBlock { starts: ClockTimes::of_each(i64::from), wall: path(1), monotonic: path(2) };
        let bytes = slot.encode();
        assert_eq!((bytes.len(), ParamBlock::decode(&bytes)), (SIZE, slot));
    }

    #[test]
    fn a_clock_that_is_ahead_slows_down_until_it_is_right() {
        let wrong = ClockSettings { wall: OffsetFn::ahead(SECOND), monotonic: OffsetFn::ahead(300) };
        let (slot, left) = ParamBlock::from_settings(&wrong, at(0)).caught_up(&at(SECOND)).expect("it is ahead");
        assert_eq!((left, slot.wall), (600, OffsetPath::default()));

        let shown: Vec<i64> =
            [0, 1, 2, 599, 600, SECOND].iter().map(|passed| slot.ahead(1, &at(SECOND + passed))).collect();
        assert_eq!(shown, [300, 299, 299, 0, 0, 0]);
        assert_eq!(slot.caught_up(&at(SECOND + 600)), None);
    }

    #[test]
    fn catching_up_starts_from_the_offset_of_each_clock() {
        let drifting = monotonic(OffsetFn::drift(50_000));
        // Clocks that run at different speeds, and one that lags.
        let now = ClockTimes::of_each(|clock| SECOND + 1_000 * i64::from(clock));
        let (slot, _) = drifting.caught_up(&now).expect("it is ahead");

        for clock in MONOTONIC_CLOCKS {
            assert_eq!(slot.ahead(clock, &now), drifting.ahead(clock, &now), "clock {clock}");
        }
    }

    #[test]
    fn a_clock_that_is_not_ahead_needs_no_catching_up() {
        for offset in [OffsetFn::RIGHT, OffsetFn::drift(-50_000), OffsetFn::ahead(-7)] {
            assert_eq!(monotonic(offset).caught_up(&at(SECOND)), None, "{offset:?}");
        }
    }

    #[test]
    fn backwards_measures_the_fall_of_monotonic_clocks() {
        let right = ParamBlock::default();
        let now = at(SECOND);
        for (from, to, by) in [
            (OffsetFn::RIGHT, OffsetFn::drift(-50_000), 0),
            (OffsetFn::RIGHT, OffsetFn::ahead(300), 0),
            (OffsetFn::RIGHT, OffsetFn::ahead(-300), 300),
            (OffsetFn::ahead(300), OffsetFn::RIGHT, 300),
            (OffsetFn::ahead(-300), OffsetFn::RIGHT, 0),
            (OffsetFn::ahead(300), OffsetFn::ahead(300), 0),
        ] {
            let to = ParamBlock::from_settings(&ClockSettings { monotonic: to, ..ClockSettings::RIGHT }, now);
            assert_eq!(to.backwards(&monotonic(from), &now), by, "from {from:?} to {to:?}");
        }

        let wall =
            ParamBlock::from_settings(&ClockSettings { wall: OffsetFn::ahead(-SECOND), ..ClockSettings::RIGHT }, now);
        assert_eq!(wall.backwards(&right, &now), 0, "a wall clock may go backwards");
    }
}
