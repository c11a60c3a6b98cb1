//! A range from which the nemesis draws times.

use std::fmt;
use std::ops::Range;
use std::str::FromStr;
use std::time::Duration;

use jiff::SignedDuration;
use serde::{Deserialize, Serialize};

/// The longest time, in milliseconds: a day.
const MAX_MILLISECONDS: u64 = 86_400_000;

/// Whole milliseconds from one time up to another, as in `2s..5s`, or one time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub struct TimeRange {
    from: u64,
    to: u64,
}

impl TimeRange {
    /// The duration of a random fault outside of episodes: from about one election to several.
    pub const USUAL_HOLD: TimeRange = TimeRange { from: 2_000, to: 5_000 };
    /// The pause between two random faults.
    pub const USUAL_GAP: TimeRange = TimeRange { from: 1_000, to: 3_000 };

    /// Returns the range from half of a mean time to one and a half of it, within the limits of all ranges.
    pub fn around(mean: Duration) -> TimeRange {
        let milliseconds = |time: Duration| time.as_millis().min(MAX_MILLISECONDS.into()) as u64;
        TimeRange { from: milliseconds(mean / 2), to: milliseconds(mean * 3 / 2).max(1) }
    }

    /// Returns its lower end.
    pub const fn shortest(self) -> Duration {
        Duration::from_millis(self.from)
    }

    /// Returns its upper end.
    pub const fn longest(self) -> Duration {
        Duration::from_millis(self.to)
    }

    /// Returns the milliseconds that can be drawn.
    pub(super) const fn milliseconds(self) -> Range<u64> {
        self.from..if self.to > self.from { self.to } else { self.from + 1 }
    }
}

impl FromStr for TimeRange {
    type Err = String;

    fn from_str(text: &str) -> Result<TimeRange, String> {
        let milliseconds = |time: &str| u64::try_from(time.trim().parse::<SignedDuration>().ok()?.as_millis()).ok();
        let (from, to) = text.split_once("..").unwrap_or((text, text));
        match milliseconds(from).zip(milliseconds(to)) {
            Some((from, to)) if from <= to && (1..=MAX_MILLISECONDS).contains(&to) => Ok(TimeRange { from, to }),
            _ => Err("expected a duration of 1ms to 24h, such as 10s, or a range such as 0s..5s".to_owned()),
        }
    }
}

impl TryFrom<String> for TimeRange {
    type Error = String;

    fn try_from(text: String) -> Result<TimeRange, String> {
        text.parse()
    }
}

impl From<TimeRange> for String {
    fn from(range: TimeRange) -> String {
        range.to_string()
    }
}

impl fmt::Display for TimeRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |time: u64| format!("{:#}", SignedDuration::from_millis(time.cast_signed())).replace(' ', "");
        match self.from == self.to {
            true => f.write_str(&word(self.from)),
            false => write!(f, "{}..{}", word(self.from), word(self.to)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_written_as_it_is_read() {
        for text in ["10s", "0s..500ms", "2s..1m30s"] {
            assert_eq!(text.parse::<TimeRange>().expect(text).to_string(), text);
        }
    }

    #[test]
    fn a_range_without_a_time_in_it_is_refused() {
        for text in ["", "0s", "5s..2s", "-1s..2s", "2..5", "1s..25h"] {
            text.parse::<TimeRange>().expect_err(text);
        }
    }
}
