//! Searches the smallest difference of the clocks that would explain a violation.
//!
//! A larger skew orders fewer operations, so the skew is doubled until the violation is gone, and then bisected.

use std::fmt;
use std::time::Duration;

use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::log::OperationLog;
use grudge_checkers_history::order::ANY_SKEW;
use grudge_checkers_linearizability::graph::Bounds;

use super::initial;
use super::trial::Trial;
use crate::gate::Criterion;

/// The result of the search. Skews are in nanoseconds.
#[derive(Clone, Copy, Debug)]
pub(super) enum SkewExplanation {
    /// The history is valid with this skew, and invalid with any smaller one.
    Smallest(i64),
    /// It is invalid with any skew.
    None,
    /// It is invalid with the first skew, and valid with the second if there is one; in between it was not decided.
    Between(i64, Option<i64>),
}

pub(super) fn explain(
    log: &mut OperationLog,
    criterion: &Criterion,
    assumptions: &Assumptions,
    given: i64,
    bounds: Bounds,
) -> SkewExplanation {
    // The order changes only where the skew equals the difference of two times.
    let times = || log.ops().take(log.operation_count()).flat_map(|op| [log.op(op).start, log.op(op).end]);
    let first = times().min().unwrap_or(0);
    let step = times().fold(0, |step, time| gcd(step, time - first)).max(1);
    let most = (times().max().unwrap_or(0) - first).min(ANY_SKEW) / step;

    let mut invalid = given / step;
    let mut valid = None;
    let mut tried = invalid;
    while invalid < most && valid != Some(invalid + 1) {
        let steps = valid.map_or((2 * tried + 1).min(most), |valid| invalid.midpoint(valid));
        tried = steps;

        let verdict = (!bounds.is_over()).then(|| {
            initial::set_writes(log, criterion, assumptions, steps * step);
            Trial { log, criterion, assumptions, verifies: false, max_drift: None, only: None }
                .run(steps * step, bounds.half())
                .judgement
                .verdict
        });

        match verdict {
            Some(Verdict::Valid) => valid = Some(steps),
            Some(Verdict::Invalid { .. }) => invalid = steps,
            // A larger skew may still be known to explain it.
            Some(Verdict::Unknown { .. }) if valid.is_none() && steps < most => {}
            _ => return SkewExplanation::Between((invalid * step).max(given), valid.map(|valid| valid * step)),
        }
    }

    valid.map_or(SkewExplanation::None, |valid| SkewExplanation::Smallest(valid * step))
}

fn gcd(one: i64, other: i64) -> i64 {
    if other == 0 { one } else { gcd(other, one % other) }
}

fn duration(nanoseconds: i64) -> Duration {
    Duration::from_nanos(nanoseconds.unsigned_abs())
}

impl SkewExplanation {
    pub(super) fn skew(self) -> Option<Duration> {
        if let SkewExplanation::Smallest(skew) = self { Some(duration(skew)) } else { None }
    }

    /// Returns true if it is worth a line for a user who has not asked.
    pub(super) fn is_telling(&self, given: i64) -> bool {
        matches!(self, SkewExplanation::Smallest(_) | SkewExplanation::Between(_, Some(_))) || given > 0
    }
}

impl fmt::Display for SkewExplanation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            SkewExplanation::Smallest(skew) => {
                write!(f, "it would be valid if clocks could differ by {:?}, and not by less", duration(skew))
            }
            SkewExplanation::None => f.write_str("no difference of the clocks would make the whole log valid"),
            SkewExplanation::Between(invalid, valid) => {
                write!(f, "the whole log could only be valid if clocks differ by more than {:?}", duration(invalid))?;
                valid.map_or(Ok(()), |valid| write!(f, ", and {:?} would be enough", duration(valid)))
            }
        }
    }
}
