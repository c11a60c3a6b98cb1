//! Times and durations as logs write them, in nanoseconds.

use jiff::fmt::strtime;
use jiff::{SignedDuration, Timestamp};

use super::mapping::TimeUnit;
use crate::order::NEVER;
use crate::{spelling, text};

/// The latest time. The one after it stands for an end that never comes.
pub(super) const LATEST: i64 = NEVER - 1;

/// The endings of names and numbers that give a unit. One that ends with another stands before that.
const UNITS: [(&str, TimeUnit); 16] = [
    ("nanoseconds", TimeUnit::Nanoseconds),
    ("microseconds", TimeUnit::Microseconds),
    ("milliseconds", TimeUnit::Milliseconds),
    ("seconds", TimeUnit::Seconds),
    ("nanos", TimeUnit::Nanoseconds),
    ("nano", TimeUnit::Nanoseconds),
    ("micros", TimeUnit::Microseconds),
    ("millis", TimeUnit::Milliseconds),
    ("msec", TimeUnit::Milliseconds),
    ("secs", TimeUnit::Seconds),
    ("sec", TimeUnit::Seconds),
    ("ns", TimeUnit::Nanoseconds),
    ("us", TimeUnit::Microseconds),
    ("µs", TimeUnit::Microseconds),
    ("ms", TimeUnit::Milliseconds),
    ("s", TimeUnit::Seconds),
];

const OTHER_FORMATS: &str = "; a mapping can give another format: `time-format = \"%b %d, %Y %H:%M:%S%.f\"` reads \
                             Mar 1, 2026 10:00:00.5";

const MONTHS: [&str; 12] = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"];

/// A time or a duration as one cell has it.
#[derive(Clone, Copy, Debug)]
pub(super) struct WrittenTime {
    pub(super) nanoseconds: i64,
    /// The nanoseconds of its last digit.
    pub(super) step: i64,
}

/// The forms in which a log has written its times.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct TimeForms {
    pub(super) has_dates: bool,
    /// True if a time has no date.
    pub(super) has_times_of_day: bool,
    /// True if a time is a number whose unit nobody has named.
    pub(super) has_bare_numbers: bool,
    /// The unit that the mapping or the name of a column has given to a time that is a number.
    pub(super) unit: Option<TimeUnit>,
    /// The unit that a bare number with a fraction suggests. Nanoseconds have none.
    pub(super) suggested_unit: Option<TimeUnit>,
}

impl TimeForms {
    pub(super) fn merge(&mut self, other: TimeForms) {
        self.has_dates |= other.has_dates;
        self.has_times_of_day |= other.has_times_of_day;
        self.has_bare_numbers |= other.has_bare_numbers;
        self.unit = self.unit.or(other.unit);
        self.suggested_unit = self.suggested_unit.or(other.suggested_unit);
    }

    /// Reads a date with a time in a format that the mapping has given.
    pub(super) fn read_formatted(&mut self, written: &str, format: &str) -> Result<WrittenTime, String> {
        let misfit = |error: jiff::Error| format!("`{written}` does not fit the time-format `{format}`: {error}");
        let parts = strtime::parse(format, written).map_err(misfit)?;

        // A log has one format, so its first time shows any flaw.
        if let Some(flaw) = (!self.has_dates).then(|| flaw_of_format(format, &parts)).flatten() {
            return Err(format!("the time-format `{format}` {flaw}"));
        }
        let local = parts.to_datetime().map_err(misfit)?;

        // The digits that are written decide the step.
        let iso = local.strftime(if parts.second().is_some() { "%FT%T%.f" } else { "%FT%R" }).to_string();
        let time = moment(&iso).ok_or_else(|| format!("`{written}` is not between the years 1970 and 2262"))?;
        let offset = i64::from(parts.offset().map_or(0, |offset| offset.seconds())) * TimeUnit::Seconds.nanoseconds();

        self.has_dates = true;
        Ok(WrittenTime { nanoseconds: time.nanoseconds.saturating_sub(offset).clamp(0, LATEST), ..time })
    }

    /// Reads a time. `separator` stands between the columns of its file.
    pub(super) fn read(
        &mut self,
        written: &str,
        unit: Option<TimeUnit>,
        separator: Option<u8>,
    ) -> Result<WrittenTime, String> {
        let expected =
            || format!("expected a number or a date with a time such as 2026-03-01T10:00:00.5Z, found `{written}`");
        let natural = Number::natural(written);
        if natural.is_none() && written.contains(':') {
            let has_date = written.contains(['T', 't', ' ', '/']);
            self.has_dates |= has_date;
            self.has_times_of_day |= !has_date;
            let moment = moment(written).or_else(|| moment(&from_access_log(written)?));
            return moment.ok_or_else(|| expected() + OTHER_FORMATS);
        }

        self.has_bare_numbers |= unit.is_none();
        self.unit = self.unit.or(unit);
        let number = match natural {
            Some(number) => number,
            None => Number::read(written, separator).map_err(|problem| expected() + &problem)?,
        };
        match unit {
            Some(unit) => number.in_nanoseconds(unit),
            None if number.billionths == 0 => number.in_nanoseconds(TimeUnit::Nanoseconds),
            None => {
                let units = [TimeUnit::Seconds, TimeUnit::Milliseconds, TimeUnit::Microseconds];
                self.suggested_unit = units.into_iter().find(|unit| number.in_nanoseconds(*unit).is_ok());
                Err(expected() + ": it has a fraction, and no unit is given")
            }
        }
    }
}

/// Says why the parts that a format has read do not name one moment, if they do not.
fn flaw_of_format(format: &str, parts: &strtime::BrokenDownTime) -> Option<&'static str> {
    if parts.timestamp().is_some() {
        Some("is for a number; leave it out, and give the `time-unit` instead")
    } else if parts.minute().is_none() {
        Some("has no time of day")
    } else if parts.meridiem().is_none() && confuses_halves_of_day(format) {
        Some("has hours from 1 to 12, but no `%p` for AM or PM")
    } else if parts.iana_time_zone().is_some() {
        Some("reads the name of a zone, but only offsets such as +0100 can be used")
    } else {
        None
    }
}

/// Returns true if a format writes the same for midnight and for noon.
fn confuses_halves_of_day(format: &str) -> bool {
    let midnight = Timestamp::UNIX_EPOCH;
    let noon = midnight + SignedDuration::from_hours(12);
    strtime::format(format, midnight).is_ok_and(|text| strtime::format(format, noon).is_ok_and(|other| text == other))
}

fn moment(written: &str) -> Option<WrittenTime> {
    let nanoseconds = i64::try_from(spelling::moment(written)?).ok()?;

    // The minutes follow the first colon.
    let (_, rest) = written.split_once(':')?;
    let step = match rest.as_bytes() {
        [_, _, b':', _, _, b'.' | b',', fraction @ ..] => {
            10_i64.pow(9 - fraction.iter().take(9).take_while(|digit| digit.is_ascii_digit()).count() as u32)
        }
        [_, _, b':', ..] => TimeUnit::Seconds.nanoseconds(),
        _ => 60 * TimeUnit::Seconds.nanoseconds(),
    };
    Some(WrittenTime { nanoseconds, step })
}

/// Rewrites a date of the Common Log Format, `04/May/2026:08:00:01 +0200`, as one of ISO 8601.
fn from_access_log(written: &str) -> Option<String> {
    let (date, time) = written.trim_matches(['[', ']']).split_once(':')?;
    let (day, rest) = date.split_once('/')?;
    let (month, year) = rest.split_once('/')?;

    let month = MONTHS.iter().position(|name| *name == month)? + 1;
    Some(format!("{year}-{month:02}-{day}T{time}"))
}

/// Returns the unit in which a number counts from 1970 to one of the years 2015 to 2039.
pub(super) fn unit_of_recent_date(number: i64) -> Option<TimeUnit> {
    let units = [TimeUnit::Seconds, TimeUnit::Milliseconds, TimeUnit::Microseconds, TimeUnit::Nanoseconds];
    let seconds = |unit: &TimeUnit| number / (TimeUnit::Seconds.nanoseconds() / unit.nanoseconds());
    units.into_iter().find(|unit| (1_420_070_400..2_208_988_800).contains(&seconds(unit)))
}

/// Reads a duration, which may have a unit of its own: `12ms`.
pub(super) fn duration(written: &str, unit: Option<TimeUnit>, separator: Option<u8>) -> Result<WrittenTime, String> {
    let own = UNITS.into_iter().find_map(|(ending, unit)| Some((written.strip_suffix(ending)?, Some(unit))));
    let (digits, unit) = own.unwrap_or((written, unit));

    let number =
        Number::read(digits, separator).map_err(|why| format!("expected a duration, found `{written}`{why}"))?;
    number.in_nanoseconds(unit.ok_or("the duration has no unit; name one in the mapping: duration-unit = \"ms\"")?)
}

/// Returns the unit with which the name of a column ends: `DurationMs`, `start_ns`, `time (s)`.
pub(super) fn unit_of_column(name: &str) -> Option<TimeUnit> {
    let name = name.trim_end_matches([')', ']']);
    UNITS.into_iter().find_map(|(ending, unit)| {
        let (before, last_word) = name.split_at_checked(name.len().checked_sub(ending.len())?)?;
        let is_word = !before.ends_with(char::is_alphanumeric)
            || before.ends_with(char::is_lowercase) && last_word.starts_with(char::is_uppercase);
        (is_word && last_word.eq_ignore_ascii_case(ending)).then_some(unit)
    })
}

/// A number from 0.
struct Number {
    whole: u64,
    billionths: i64,
    /// The number of digits behind its point, up to nine.
    decimals: u32,
}

impl Number {
    fn natural(written: &str) -> Option<Number> {
        text::natural(written).map(|whole| Number { whole, billionths: 0, decimals: 0 })
    }

    /// The error is empty, or continues a sentence.
    fn read(written: &str, separator: Option<u8>) -> Result<Number, String> {
        if let Some(number) = Number::natural(written) {
            return Ok(number);
        }

        // Three digits behind a mark may also be thousands, which the general rules tell.
        let decimal = written.trim().split_once(['.', ',']).and_then(Number::of_digits);
        let is_plain = written.trim().split_once('.').is_some() && matches!(separator, None | Some(b','));
        match (decimal, is_plain) {
            (Some(decimal), true) => Ok(decimal),
            (decimal, _) => match spelling::whole(written, separator).map(u64::try_from) {
                Ok(Ok(whole)) => Ok(Number { whole, billionths: 0, decimals: 0 }),
                Ok(Err(_)) => Err(String::new()),
                Err("") => decimal.ok_or_else(String::new),
                Err(spelling::HAS_FRACTION) => decimal
                    .or_else(|| Number::of_float(written))
                    .or_else(|| Number::of_groups(written, separator))
                    .ok_or_else(String::new),
                Err(problem) => Err(format!(": {problem}")),
            },
        }
    }

    fn of_digits((whole, fraction): (&str, &str)) -> Option<Number> {
        let kept = fraction.get(..fraction.len().min(9)).filter(|_| fraction.bytes().all(|it| it.is_ascii_digit()))?;
        let billionths = text::natural(kept)? as i64 * 10_i64.pow(9 - kept.len() as u32);
        Some(Number { whole: text::natural(whole)?, billionths, decimals: kept.len() as u32 })
    }

    /// Reads a number with a fraction and separators of thousands.
    fn of_groups(written: &str, separator: Option<u8>) -> Option<Number> {
        let (whole, fraction) = spelling::split(written.trim(), separator).ok()?;
        Number::of_digits((&whole, &fraction))
    }

    /// Reads a number with an exponent, as JSON writes small ones.
    fn of_float(written: &str) -> Option<Number> {
        let float: f64 = written.trim().parse().ok()?;
        Number::of_digits(float.to_string().split_once('.')?)
    }

    #[inline]
    fn in_nanoseconds(&self, unit: TimeUnit) -> Result<WrittenTime, String> {
        let fraction = self.billionths * unit.nanoseconds() / 1_000_000_000;
        let whole = i64::try_from(self.whole).ok().and_then(|whole| whole.checked_mul(unit.nanoseconds()));

        // Some programs write the largest integer for an end that never came.
        let nanoseconds = match whole.and_then(|whole| whole.checked_add(fraction)) {
            Some(nanoseconds) => nanoseconds.min(LATEST),
            None if unit == TimeUnit::Nanoseconds => LATEST,
            None => return Err(format!("{} {} are more than 292 years; is the unit right?", self.whole, unit.words())),
        };

        let step = (0..self.decimals).fold(unit.nanoseconds(), |step, _| step / 10);
        Ok(WrittenTime { nanoseconds, step: step.max(1) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_name_of_a_column_may_give_its_unit() {
        let names = ["DurationMs", "start_ns", "time (s)", "startTimeUnixNano", "status", "items"];
        let (ms, ns) = (Some(TimeUnit::Milliseconds), Some(TimeUnit::Nanoseconds));
        assert_eq!(names.map(unit_of_column), [ms, ns, Some(TimeUnit::Seconds), ns, None, None]);
    }

    #[test]
    fn the_last_digit_is_the_step_of_a_time() {
        let step = |written| TimeForms::default().read(written, Some(TimeUnit::Seconds), None).map(|time| time.step);
        assert_eq!(
            ["7.250", "2026-05-04T08:00:01+02:00", "04/May/2026:08:00:01.5", "08:00+02:00"].map(step),
            [1_000_000, 1_000_000_000, 100_000_000, 60_000_000_000].map(Ok)
        );
    }

    #[test]
    fn a_duration_may_have_a_fraction_and_a_unit() {
        let read = |written| duration(written, Some(TimeUnit::Milliseconds), None).map(|it| it.nanoseconds);
        assert_eq!(
            ["12", "0.25", "1.5 s", "7µs", "1e-3", "5,005.6"].map(read),
            [12_000_000, 250_000, 1_500_000_000, 7000, 1000, 5_005_600_000].map(Ok)
        );
    }

    #[test]
    fn a_time_in_a_given_format_is_that_of_iso_8601() {
        for (written, format, iso) in [
            ("Nov 4, 2025 @ 02:15:00.091", "%b %d, %Y @ %H:%M:%S%.f", "2025-11-04T02:15:00.091"),
            ("04.11.2025 02:15", "%d.%m.%Y %H:%M", "2025-11-04T02:15"),
            ("11/4/2025 2:15:07 PM +0100", "%m/%d/%Y %I:%M:%S %p %z", "2025-11-04T14:15:07+01:00"),
        ] {
            let time = TimeForms::default().read_formatted(written, format).expect(written);
            let expected = moment(iso).expect(iso);
            assert_eq!((time.nanoseconds, time.step), (expected.nanoseconds, expected.step), "{written}");
        }
    }

    #[test]
    fn a_format_has_to_name_one_moment() {
        for (written, format) in [
            ("04.11.2025", "%d.%m.%Y"),
            ("Nov 4 02:15:00", "%b %d %H:%M:%S"),
            ("2025-11-04 01:00", "%F %I:%M"),
            ("2025-11-04  1:00 +0100", "%F %_I:%M %z"),
            ("2025-11-04 11:00:00 Europe/Berlin", "%F %T %Q"),
        ] {
            assert!(TimeForms::default().read_formatted(written, format).is_err(), "{written}");
        }
    }
}
