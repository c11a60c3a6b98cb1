//! Times in the units of a system, such as `"2 election + ttl + 100ms"`.

use std::time::Duration;

use grudge_testbed::nemesis::episodes::TimeScale;
use grudge_testbed::spec;

/// The largest number of a unit.
const MAX_FACTOR: f64 = 10_000.0;

/// Adds up the terms of a time. Each is a unit with an optional number before it, or an ordinary duration.
pub(super) fn evaluate(text: &str, scale: TimeScale) -> Result<Duration, String> {
    let units =
        [("election", scale.election), ("restart", scale.restart), ("recovery", scale.recovery()), ("ttl", scale.ttl)];

    let term = |term: &str| {
        let Some((number, unit)) = units.iter().find_map(|(name, unit)| Some((term.strip_suffix(name)?.trim(), unit)))
        else {
            return spec::parse_duration(term).ok().and_then(|time| Duration::try_from(time).ok());
        };

        let factor: f64 = if number.is_empty() { 1.0 } else { number.parse().ok()? };
        (0.0..=MAX_FACTOR).contains(&factor).then(|| unit.mul_f64(factor))
    };

    let sum = text.split('+').try_fold(Duration::ZERO, |sum, text| sum.checked_add(term(text.trim())?));
    sum.ok_or_else(|| {
        format!("`{text}` is no time: add up durations and multiples of `election`, `restart`, `recovery` and `ttl`, as in `2 election + 100ms`")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SCALE: TimeScale = TimeScale {
        election: Duration::from_millis(400),
        restart: Duration::from_millis(100),
        ttl: Duration::from_secs(3),
        snapshot_every: None,
    };

    #[test]
    fn units_and_durations_add_up() {
        let millis = ["1.5 election + ttl + 10ms", "2 recovery", "1m 1s"]
            .map(|text| evaluate(text, SCALE).map(|it| it.as_millis()));
        assert_eq!(millis, [Ok(3_610), Ok(1_000), Ok(61_000)]);
    }

    #[test]
    fn a_time_that_is_negative_endless_or_misspelt_is_refused() {
        for text in ["-1 election", "inf ttl", "NaN ttl", "2 elections", "", "ttl +", "-1s"] {
            assert!(evaluate(text, SCALE).is_err_and(|why| why.contains("is no time")), "{text}");
        }
    }
}
