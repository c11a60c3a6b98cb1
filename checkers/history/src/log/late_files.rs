//! Files that cover less time than the others. A write that such a file lacks can look like a violation.

use std::time::Duration;

use super::times::LATEST;
use super::{FileInfo, OperationLog};

/// A file with fewer operations says too little about its pace.
const MIN_OPERATIONS: usize = 20;
/// A silence is notable if the file would have so many operations in it, at its own pace.
const NOTABLE_OPERATIONS: i64 = 20;

/// The first and the last start of a file's operations.
struct Period<'l> {
    name: &'l str,
    first: i64,
    last: i64,
    operations: usize,
}

impl Period<'_> {
    fn overlaps(&self, other: &Period<'_>) -> bool {
        self.first < other.last && other.first < self.last
    }

    /// Returns true if a silence between these times is not notable for this file.
    fn is_near(&self, one: i64, other: i64) -> bool {
        let pace = (self.last - self.first) / self.operations as i64;
        (one - other).abs() <= pace.saturating_mul(NOTABLE_OPERATIONS)
    }
}

impl OperationLog {
    /// Names a file that begins much later or ends much earlier than another, if there is one.
    #[doc(hidden)]
    pub fn note_on_late_file(&self) -> Option<String> {
        let periods = Vec::from_iter(self.files.iter().filter_map(|file| self.period(file)));
        let earliest = periods.iter().min_by_key(|period| period.first)?;
        let latest = periods.iter().max_by_key(|period| period.last)?;

        // A file that was rotated has another just before or after it.
        let is_late = |it: &&Period<'_>| {
            let has_predecessor =
                periods.iter().any(|other| other.first < it.first && it.is_near(it.first, other.last));
            it.overlaps(earliest) && !it.is_near(it.first, earliest.first) && !has_predecessor
        };
        let is_early = |it: &&Period<'_>| {
            let has_successor = periods.iter().any(|other| other.last > it.last && it.is_near(it.last, other.first));
            it.overlaps(latest) && !it.is_near(it.last, latest.last) && !has_successor
        };

        let late = periods
            .iter()
            .find(is_late)
            .map(|it| format!("{} begins {:.1?} after {}", it.name, between(it.first, earliest.first), earliest.name));
        let early = periods
            .iter()
            .find(is_early)
            .map(|it| format!("{} ends {:.1?} before {}", it.name, between(it.last, latest.last), latest.name));

        match late.or(early) {
            Some(fact) => Some(format!("warning: {fact}; if it lacks writes of that time, they may explain this")),
            None => apart(earliest, &periods),
        }
    }

    fn period<'l>(&self, file: &'l FileInfo) -> Option<Period<'l>> {
        let ops = &self.store.ops[file.ops.start as usize..file.ops.end as usize];
        let starts = ops.iter().filter(|op| op.end != LATEST).map(|op| op.start);

        let period =
            Period { name: &file.name, first: starts.clone().min()?, last: starts.max()?, operations: ops.len() };
        (period.operations >= MIN_OPERATIONS).then_some(period)
    }
}

/// Names the second file, if the pause before it is longer than the whole first one.
fn apart(earliest: &Period<'_>, periods: &[Period<'_>]) -> Option<String> {
    let others = periods.iter().filter(|period| !std::ptr::eq(*period, earliest));
    let next = others.min_by_key(|period| period.first)?;

    let time = between(next.first, earliest.last);
    (next.first - earliest.last > earliest.last - earliest.first).then(|| {
        format!(
            "warning: {} begins {time:.1?} after {} has ended; do their times have the same time zone?",
            next.name, earliest.name
        )
    })
}

fn between(one: i64, other: i64) -> Duration {
    Duration::from_nanos(one.abs_diff(other))
}
