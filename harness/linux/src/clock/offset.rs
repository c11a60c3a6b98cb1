//! Offset of a clock from true time, as a function of true time; the model of what the hook computes.

use serde::{Deserialize, Serialize};

/// Offset of a clock from true time, from a start on. The default is none.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OffsetFn {
    /// Nanoseconds ahead at the start; behind if negative.
    pub ahead: i64,
    /// Drift: nanoseconds added in each nanosecond, in units of 2⁻³².
    pub slope: i64,
    /// Nanoseconds added in the first, third, fifth … of the spans below.
    pub strobe: i64,
    /// Length of such a span in nanoseconds; 0 for a clock that does not strobe.
    pub span: u64,
}

impl OffsetFn {
    /// A clock that shows true time.
    pub const RIGHT: OffsetFn = OffsetFn { ahead: 0, slope: 0, strobe: 0, span: 0 };

    /// Creates a clock that is ahead by a constant number of nanoseconds.
    #[must_use]
    pub fn ahead(by: i64) -> OffsetFn {
        OffsetFn { ahead: by, ..OffsetFn::RIGHT }
    }

    /// Creates a clock that is right at first, and too fast by so many parts per million.
    #[must_use]
    pub fn drift(ppm: i64) -> OffsetFn {
        OffsetFn { slope: (i128::from(ppm) << 32).div_euclid(1_000_000) as i64, ..OffsetFn::RIGHT }
    }

    /// Alternates between so many nanoseconds ahead and right, each for a span of nanoseconds.
    #[must_use]
    pub fn strobe(by: i64, span: u64) -> OffsetFn {
        OffsetFn { strobe: by, span, ..OffsetFn::RIGHT }
    }

    /// Returns the nanoseconds ahead of true time, `since` true nanoseconds after the start.
    #[must_use]
    pub fn deviation(&self, since: i64) -> i64 {
        let wrong = self.span != 0 && since >= 0 && (since.unsigned_abs() / self.span).is_multiple_of(2);
        let drifted = ((i128::from(self.slope) * i128::from(since)) >> 32) as i64;
        self.ahead + drifted + if wrong { self.strobe } else { 0 }
    }
}

/// Offsets of the clocks of a process.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockSettings {
    /// `CLOCK_REALTIME` and the others of its group.
    pub wall: OffsetFn,
    /// `CLOCK_MONOTONIC` and the others of its group.
    pub monotonic: OffsetFn,
}

impl ClockSettings {
    /// Right clocks.
    pub const RIGHT: ClockSettings = ClockSettings { wall: OffsetFn::RIGHT, monotonic: OffsetFn::RIGHT };
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_give_known_deviations() {
        let second = 1_000_000_000;
        assert_eq!(OffsetFn::ahead(-7).deviation(second), -7);
        assert_eq!(
            OffsetFn::drift(50_000).deviation(60 * second),
            2_999_999_988,
            "5 % of a minute, to twelve nanoseconds"
        );
        assert_eq!(OffsetFn::drift(-50_000).deviation(60 * second), -3_000_000_003);

        let strobe = OffsetFn::strobe(200, 10);
        let shown: Vec<i64> = [0, 9, 10, 19, 20].iter().map(|since| strobe.deviation(*since)).collect();
        assert_eq!(shown, [200, 200, 0, 0, 200]);
    }
}
