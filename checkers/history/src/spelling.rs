//! Whole numbers and times in the spellings of people and spreadsheets: `0.0`, `1E+06`, `1,000,000`,
//! `2026-03-01T10:00:00Z`.
//!
//! `1 000 000` is read, too. Ambiguous numbers are refused, such as `1.000` in a file with semicolons, or a rounded
//! `1.23457E+11`.

/// The number of digits that a spreadsheet shows of a number with an exponent: the others are lost.
const SHOWN_DIGITS: usize = 6;

/// The reason why a number such as `1.5` is not whole.
pub(super) const HAS_FRACTION: &str = "it has a fraction";

/// Reads a whole number in any spelling. `separator` stands between the columns of the file: if it is a comma, a comma
/// within a number separates thousands, and a point begins a fraction.
///
/// # Errors
/// The reason why it is no whole number, as a part of a sentence.
pub(super) fn whole(text: &str, separator: Option<u8>) -> Result<i128, &'static str> {
    let text = text.trim();
    let (is_negative, unsigned) = match text.strip_prefix(['-', '−']) {
        Some(unsigned) => (true, unsigned),
        None => (false, text.strip_prefix('+').unwrap_or(text)),
    };

    let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
        Some((mantissa, exponent)) => (mantissa, Some(exponent.parse::<i32>().map_err(|_| "")?)),
        None => (unsigned, None),
    };

    let (digits, fraction) = split(mantissa, separator)?;

    // These bounds keep the digits within 128 bits and the loop below short.
    if digits.is_empty()
        || digits.len() + fraction.len() > 30
        || exponent.is_some_and(|power| power.unsigned_abs() > 30)
    {
        return Err("");
    }

    // The number is all its digits times this power of ten.
    let power = exponent.unwrap_or(0) - fraction.len() as i32;
    let all = digits + &fraction;
    if exponent.is_some() && power > 0 && all.trim_start_matches('0').len() >= SHOWN_DIGITS {
        return Err(
            "its last digits were lost when a spreadsheet saved it: format the column as a number and save again",
        );
    }

    let mut number: i128 = all.parse().map_err(|_| "")?;
    for _ in 0..power.unsigned_abs() {
        if power > 0 {
            number = number.checked_mul(10).ok_or("")?;
        } else if number % 10 == 0 {
            number /= 10;
        } else {
            return Err(HAS_FRACTION);
        }
    }

    Ok(if is_negative { -number } else { number })
}

/// Returns the digits before and after the decimal point, without separators of thousands.
pub(super) fn split(mantissa: &str, separator: Option<u8>) -> Result<(String, String), &'static str> {
    let is_mark = |letter: char| matches!(letter, ',' | '.' | '\'' | '’' | '_') || letter.is_whitespace();
    let groups: Vec<&str> = mantissa.split(is_mark).collect();
    if !groups.iter().all(|group| group.bytes().all(|byte| byte.is_ascii_digit())) {
        return Err("");
    }

    let marks: Vec<char> = mantissa.chars().filter(|letter| is_mark(*letter)).collect();
    let are_thousands = |groups: &[&str]| {
        (1..=3).contains(&groups[0].len()) && groups[0] != "0" && groups[1..].iter().all(|group| group.len() == 3)
    };

    // The last mark is either a decimal point or one more separator of thousands.
    let (whole, fraction) = groups.split_at(groups.len() - 1);
    let is_fraction = match marks[..] {
        [] => return Ok((mantissa.to_owned(), String::new())),

        // `1,000` and `1.000` are ambiguous, unless the file's separator shows the convention.
        [mark @ (',' | '.')] if are_thousands(&groups) => match (separator, mark) {
            (Some(b',') | None, _) => mark == '.',
            _ => return Err("it can be thousands or a fraction: write it without a point or comma"),
        },
        [',' | '.'] => true,

        // Among several marks, a decimal point is the last and differs from all others.
        [.., before, last] => {
            before != last && matches!(last, ',' | '.') && marks[..marks.len() - 1].iter().all(|mark| *mark == before)
        }
        _ => false,
    };

    match is_fraction {
        true if whole.len() == 1 || are_thousands(whole) => Ok((whole.concat(), fraction.concat())),
        false if are_thousands(&groups) => Ok((groups.concat(), String::new())),
        _ => Err(""),
    }
}

/// Reads a date with a time in ISO 8601 or RFC 3339 as nanoseconds since 1970, and a time without a date as nanoseconds
/// of the day. A time without a zone is in UTC.
pub(super) fn moment(text: &str) -> Option<u64> {
    let text = text.trim();
    let (date, time) = match text.split_once(['T', 't', ' ']) {
        Some((date, time)) => (Some(date), time.trim()),
        None => (None, text),
    };

    let days = date.map_or(Some(0), days)?;
    let (time, offset) = zone(time)?;
    let mut parts = time.split(':');
    let hours = two_digits(parts.next()?)?;
    let minutes = two_digits(parts.next()?)?;
    let (seconds, fraction) = match parts.next() {
        Some(seconds) => seconds.split_once(['.', ',']).unwrap_or((seconds, "")),
        None => ("00", ""),
    };

    let seconds = two_digits(seconds)?;
    let is_fraction = fraction.len() <= 9 && fraction.bytes().all(|byte| byte.is_ascii_digit());
    if parts.next().is_some() || !is_fraction || hours > 24 || minutes > 59 || seconds > 60 {
        return None;
    }

    // Padding the fraction to nine digits gives nanoseconds.
    let digits = fraction.bytes().map(|digit| digit - b'0').chain(std::iter::repeat(0)).take(9);
    let nanoseconds = digits.fold(0, |number, digit| number * 10 + i128::from(digit));
    let seconds = i128::from(days * 86_400 + hours * 3600 + minutes * 60 + seconds - offset * 60);
    u64::try_from(seconds * 1_000_000_000 + nanoseconds).ok()
}

/// Returns the time without its zone, and the minutes that the zone is ahead of UTC.
fn zone(time: &str) -> Option<(&str, i64)> {
    let utc = ["Z", "z", "UTC", "GMT"].into_iter().find_map(|name| time.strip_suffix(name));
    if let Some(time) = utc {
        return Some((time.trim_end(), 0));
    }

    let Some(at) = time.rfind(['+', '-']) else { return Some((time, 0)) };
    let digits = time[at + 1..].replace(':', "");
    let hours = two_digits(digits.get(..2)?)?;
    let minutes = if digits.len() == 2 { 0 } else { two_digits(&digits[2..])? };
    let ahead = hours * 60 + minutes;
    Some((time[..at].trim_end(), if time[at..].starts_with('-') { -ahead } else { ahead }))
}

/// Returns the days since 1970 of `2026-03-01`, by the months of the Gregorian calendar.
fn days(date: &str) -> Option<i64> {
    let mut parts = date.split('-');
    let year = parts.next()?;
    let month = two_digits(parts.next()?)?;
    let day = two_digits(parts.next()?)?;

    let year: i64 =
        Some(year).filter(|year| year.len() == 4 && year.bytes().all(|byte| byte.is_ascii_digit()))?.parse().ok()?;
    if parts.next().is_some() || !(1..=12).contains(&month) || !(1..=31).contains(&day) {
        return None;
    }

    // The year begins in March here, so that a leap day is its last.
    let (year, month) = if month > 2 { (year, month - 3) } else { (year - 1, month + 9) };
    let leap_days = year / 4 - year / 100 + year / 400;

    // The months from March on have 153 days in every five. 1970 begins 719,468 days after March 1 of the year 0.
    Some(year * 365 + leap_days + (month * 153 + 2) / 5 + day - 1 - 719_468)
}

/// Formats nanoseconds since 1970 as a date with a time in whole seconds.
pub(super) fn date_and_time(nanoseconds: i64) -> String {
    let seconds = nanoseconds.max(0) / 1_000_000_000;
    let day = seconds / 86_400;

    let months = (1970..).flat_map(|year| (1..=12).map(move |month| format!("{year}-{month:02}")));
    let begun = months.map_while(|month| Some((days(&format!("{month}-01")).filter(|first| *first <= day)?, month)));
    let (first, month) = begun.last().unwrap_or_default();
    format!("{month}-{:02}T{:02}:{:02}:{:02}Z", day - first + 1, seconds / 3600 % 24, seconds / 60 % 60, seconds % 60)
}

fn two_digits(text: &str) -> Option<i64> {
    Some(text).filter(|text| text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_digit()))?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn whole_numbers_have_many_spellings() {
        for (text, number) in [
            ("7", 7),
            (" +7 ", 7),
            ("-3", -3),
            ("0.0", 0),
            ("0.000", 0),
            ("0E+00", 0),
            ("1.5E+09", 1_500_000_000),
            ("1,000,000", 1_000_000),
            ("12,345", 12_345),
            ("1.000", 1),
            ("1 000 000", 1_000_000),
            ("1\u{202f}000", 1000),
            ("1'000", 1000),
            ("1.000.000", 1_000_000),
            ("1,234,567.00", 1_234_567),
            ("1.234.567,0", 1_234_567),
        ] {
            assert_eq!(whole(text, Some(b',')), Ok(number), "{text}");
        }

        assert_eq!(whole("1,0", Some(b';')), Ok(1));
        for text in ["", "x", "1.5", "1,00,000", "1e", "0e-2147483648", "0x1", "1.23457E+11", "1..0", "٣"] {
            assert!(whole(text, Some(b',')).is_err(), "{text}");
        }

        for text in ["1.000", "1,000"] {
            assert!(whole(text, Some(b';')).is_err_and(|problem| problem.contains("thousands")), "{text}");
        }
    }

    #[test]
    fn times_are_nanoseconds() {
        for (text, nanoseconds) in [
            ("1970-01-01T00:00:00Z", 0),
            ("1970-01-02 00:00", 86_400_000_000_000),
            ("2000-02-29T12:30:15.000000001+01:00", 951_823_815_000_000_001),
            ("2026-03-01T10:00:00.100Z", 1_772_359_200_100_000_000),
            ("2026-03-01 10:00:00,1 UTC", 1_772_359_200_100_000_000),
            ("2026-03-01T05:00:00.1-0500", 1_772_359_200_100_000_000),
            ("00:00:01.5", 1_500_000_000),
        ] {
            assert_eq!(moment(text), Some(nanoseconds), "{text}");
        }

        for text in
            ["", "2026-03-01", "01/03/2026 10:00", "2026-13-01T10:00", "10", "10:00:00.1234567890", "1969-01-01T00:00Z"]
        {
            assert_eq!(moment(text), None, "{text}");
        }
    }
}
