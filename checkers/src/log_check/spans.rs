//! The rules for a checker whose violation is an overlap of [spans](grudge_checkers_core::profile::Profile::span_end).
//!
//! A span begins with a return and may end with one. So the order of two returns matters, which "happened before" does
//! not give, and which even one clock does not show for returns of the same time.

use grudge_checkers_core::profile::SpanEnd;
use grudge_checkers_history::log::{OperationLog, Timeline};
use grudge_checkers_history::order::{HappenedBefore, OpId};

use super::trial::Trial;

/// Returns true if each span of a counterexample has certainly begun before that of the other client ended, or if the
/// checker has no spans.
pub(super) fn are_certain(trial: &Trial<'_>, order: &HappenedBefore, shown: &[OpId]) -> bool {
    let Some(span_end) = trial.criterion.profile().span_end else { return true };
    let log = trial.log;
    let (beginnings, uses): (Vec<OpId>, Vec<OpId>) = shown.iter().copied().partition(|op| begins_span(trial, *op));

    // A span may also begin with a use, after an acquisition without an answer. That is left to the strategy of beliefs.
    beginnings.len() == 2
        && beginnings.into_iter().all(|beginning| {
            let last = uses.iter().copied().rfind(|op| log.op(*op).client != log.op(beginning).client);
            last.is_none_or(|last| match span_end(&trial.events(last)[1]) {
                SpanEnd::AtCall => order.precedes(beginning, last),
                SpanEnd::AtReturn => {
                    returns_first(log, beginning, last, order.skew_between(beginning, last))
                        || order.precedes(beginning, last)
                }
                SpanEnd::Never => true,
            })
        })
}

/// Returns true if a timeline lets a span begin later than the skew allows. Corrected clocks keep the known order of a
/// return and a call, but offsets that drift may swap two returns.
pub(super) fn is_any_delayed(trial: &Trial<'_>, order: &HappenedBefore, timeline: &Timeline<'_>) -> bool {
    let log = trial.log;
    let mut latest = None;

    trial.criterion.profile().has_spans()
        && timeline.returns().any(|op| {
            latest = latest.filter(|latest| log.op(*latest).end > log.op(op).end).or(Some(op));
            latest.is_some_and(|latest| returns_first(log, op, latest, order.skew)) && begins_span(trial, op)
        })
}

/// Returns true if one operation has certainly returned before another, by clocks that differ by at most `skew`.
pub(super) fn returns_first(log: &OperationLog, first: OpId, second: OpId, skew: i64) -> bool {
    log.op(first).end.saturating_add(skew) < log.op(second).end.saturating_sub(log.margin())
}

fn begins_span(trial: &Trial<'_>, op: OpId) -> bool {
    trial.criterion.profile().observers.contains(&trial.events(op)[0].f.as_str())
}
