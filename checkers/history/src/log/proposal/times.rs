//! Guesses the units of times and durations, and whether the one time of a row is its start or its end.

use std::collections::BTreeMap;

use super::columns::has_part;
use crate::log::mapping::{Field, Mapping, TimeUnit};
use crate::log::survey::Survey;
use crate::log::times::{self, TimeForms, WrittenTime, unit_of_column, unit_of_recent_date};
use crate::shared_sort::SharedSort;

/// The names of nginx's times, which are those of the end.
const ENDS_OF_NGINX: [&str; 3] = ["msec", "timeiso8601", "timelocal"];
/// Two columns have the time of the same request if they differ by less, in nanoseconds.
const SAME_REQUEST: u64 = 60_000_000_000;

const START_OR_END: &str = "# Check whether the time of a row is its `start` or its `end`.\n";
const FURTHER_TIMES: &str = "# Other columns have times, too. Check that `start` and `end` are those of the request.\n";

pub(in crate::log) fn with_time_as_end(toml: &str) -> Option<String> {
    toml.contains(START_OR_END).then(|| toml.replacen("\nstart = ", "\nend = ", 1))
}

/// Decides what the times mean, and returns the lines of TOML that say so.
pub(super) fn settle(survey: &Survey, mapping: &Mapping, columns: &mut BTreeMap<Field, usize>) -> String {
    let Some(&at) = [Field::Start, Field::End, Field::Time].iter().find_map(|field| columns.get(field)) else {
        return String::new();
    };
    let mut toml = String::new();
    if let Some(unit) = mapping.time_unit.or_else(|| unit_by_size(survey, at)) {
        toml += &format!("time-unit = \"{}\"\n", symbol(unit));
    }

    // A row may have further times, such as that of a login, and no rule tells which belong to its request.
    let looks_like_time = |cell: &str| {
        cell.contains(':') || cell.parse().is_ok_and(|number: f64| unit_of_recent_date(number as i64).is_some())
    };
    let has_times = |other: &usize| {
        survey.column(*other).any(looks_like_time) && of_column(survey, *other).iter().any(Option::is_some)
    };
    let mut unused = (0..survey.columns.len()).filter(|other| !columns.values().any(|used| used == other));
    if columns.contains_key(&Field::Start) && columns.contains_key(&Field::End) && unused.any(|other| has_times(&other))
    {
        toml += FURTHER_TIMES;
    }

    let Some(&of_duration) = columns.get(&Field::Duration) else {
        if survey.has_calls() && !columns.contains_key(&Field::End) && !columns.contains_key(&Field::Time) {
            columns.remove(&Field::Start);
            columns.insert(Field::Time, at);
        }
        return toml;
    };

    let unit = unit_of_column(&survey.columns[of_duration]).unwrap_or_else(|| {
        let unit = duration_unit(survey, of_duration);
        toml += &format!("duration-unit = \"{}\"  # a guess\n", symbol(unit));
        unit
    });

    if columns.contains_key(&Field::Start) && !columns.contains_key(&Field::End) && !mapping.names(Field::Start) {
        match is_end(survey, at, of_duration, unit) {
            Some(true) => {
                columns.remove(&Field::Start);
                columns.insert(Field::End, at);
            }
            Some(false) => {}
            None => toml += START_OR_END,
        }
    }
    toml
}

/// Returns the time that each row has in a column.
pub(super) fn of_column(survey: &Survey, at: usize) -> Vec<Option<WrittenTime>> {
    let unit = unit_by_size(survey, at).or(unit_of_column(&survey.columns[at])).unwrap_or(TimeUnit::Nanoseconds);
    survey.column(at).map(|cell| TimeForms::default().read(cell, Some(unit), None).ok()).collect()
}

/// Returns the first of some columns, or another one that has the same time with more digits.
pub(super) fn finest(survey: &Survey, candidates: &[usize]) -> Option<usize> {
    let times = |at: usize| of_column(survey, at).into_iter().flatten();
    let latest = |at: usize| times(at).map(|time| time.nanoseconds).max().unwrap_or(0);

    // A column of durations may have a name like that of a time.
    let dated = candidates.iter().find(|at| unit_of_recent_date(latest(**at)) == Some(TimeUnit::Nanoseconds));
    let Some(dated) = dated else { return candidates.first().copied() };

    let alike = candidates.iter().copied().filter(|at| latest(*at).abs_diff(latest(*dated)) < SAME_REQUEST);
    alike.min_by_key(|at| times(*at).map(|time| time.step).min())
}

fn unit_by_size(survey: &Survey, at: usize) -> Option<TimeUnit> {
    let name = &survey.columns[at];
    let number = survey.column(at).find_map(|cell| cell.parse::<f64>().ok())?;
    unit_of_recent_date(number as i64).filter(|_| unit_of_column(name).is_none() || has_part(name, "msec"))
}

/// Most requests take between a tenth of a millisecond and a second.
fn duration_unit(survey: &Survey, at: usize) -> TimeUnit {
    let mut numbers: Vec<f64> = survey.column(at).filter_map(|cell| cell.parse().ok()).collect();
    numbers.shared_sort_by(f64::total_cmp);
    let has_fractions = survey.column(at).any(|cell| cell.contains('.'));

    match numbers.get(numbers.len() / 2) {
        _ if has_fractions && has_part(&survey.columns[at], "requesttime") => TimeUnit::Seconds,
        Some(..0.1) if has_fractions => TimeUnit::Seconds,
        Some(200_000.0..) => TimeUnit::Nanoseconds,
        Some(1000.0..) => TimeUnit::Microseconds,
        _ => TimeUnit::Milliseconds,
    }
}

/// A row is written when its request has ended, so the rows are in the order of their ends.
fn is_end(survey: &Survey, at: usize, of_duration: usize, unit: TimeUnit) -> Option<bool> {
    let is_named = |parts: &[&str]| parts.iter().any(|part| has_part(&survey.columns[at], part));
    if is_named(&["start", "begin", "began"]) {
        return Some(false);
    }
    if is_named(&ENDS_OF_NGINX) || has_part(&survey.columns[of_duration], "requesttime") {
        return Some(true);
    }

    // An export may have sorted the rows by their starts, so only a step back of the time itself is evidence.
    let rows = of_column(survey, at).into_iter().zip(survey.column(of_duration));
    let rows = rows.filter_map(|(time, cell)| {
        Some([time?.nanoseconds, times::duration(cell, Some(unit), None).ok()?.nanoseconds])
    });
    let rows: Vec<[i64; 2]> = rows.collect();

    let steps_back = |end: fn([i64; 2]) -> i64| rows.windows(2).filter(|pair| end(pair[1]) < end(pair[0])).count();
    (steps_back(|[time, duration]| time.saturating_add(duration)) < steps_back(|[time, _]| time)).then_some(false)
}

fn symbol(unit: TimeUnit) -> &'static str {
    match unit {
        TimeUnit::Nanoseconds => "ns",
        TimeUnit::Microseconds => "us",
        TimeUnit::Milliseconds => "ms",
        TimeUnit::Seconds => "s",
    }
}
