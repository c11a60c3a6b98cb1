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

impl OperationLog {
    /// Names a file that begins much later or ends much earlier than another, if there is one.
    pub(crate) fn note_on_late_file(&self) -> Option<String> {
        let periods = Vec::from_iter(self.files.iter().filter_map(|file| self.period(file)));
        let earliest = periods.iter().min_by_key(|period| period.first)?;
        let latest = periods.iter().max_by_key(|period| period.last)?;

        // Rotated files follow one another, so each is compared only with those that run beside it.
        let note = |period: &Period<'_>, gap: i64, verb: &str, side: &str, other: &Period<'_>| {
            let pace = (period.last - period.first) / period.operations as i64;
            let is_beside = period.first < other.last && other.first < period.last;
            let time = Duration::from_nanos(gap.unsigned_abs());
            (is_beside && gap > pace.saturating_mul(NOTABLE_OPERATIONS)).then(|| {
                format!(
                    "warning: {} {verb} {time:.1?} {side} {}; if it lacks writes of that time, they may explain this",
                    period.name, other.name
                )
            })
        };

        let late = periods.iter().find_map(|it| note(it, it.first - earliest.first, "begins", "after", earliest));
        let early = || periods.iter().find_map(|it| note(it, latest.last - it.last, "ends", "before", latest));
        late.or_else(early).or_else(|| apart(earliest, &periods))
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

    let gap = next.first - earliest.last;
    let time = Duration::from_nanos(gap.unsigned_abs());
    (gap > earliest.last - earliest.first).then(|| {
        format!(
            "warning: {} begins {time:.1?} after {} has ended; do their times have the same time zone?",
            next.name, earliest.name
        )
    })
}
