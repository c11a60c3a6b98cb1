//! Tells whether a violation that one possible order of the events shows would show in all of them.

use super::outcome::Outcome;
use super::trial::Trial;
use crate::gate::{OrderUse, SpanEnd};
use crate::graph::{HappenedBefore, NEVER, OpId};
use crate::history::Event;
use crate::history::log::{OperationLog, Timeline};
use crate::verdict::Verdict;

/// Returns true if all that a timeline claims is known, wherever its counterexample may depend on that.
pub(super) fn holds(trial: &Trial<'_>, order: &HappenedBefore, timeline: &Timeline<'_>, shown: &[OpId]) -> bool {
    let log = trial.log;
    let profile = trial.criterion.profile();
    if profile.order == OrderUse::Durations && order.skew > 0 && !order.has_one_clock(shown.iter().copied()) {
        return false;
    }

    // The order of two clients matters to spans only where those begin and end.
    let has_spans = profile.span_end.is_some();
    if profile.span_end.is_some_and(|span_end| !do_spans_overlap(trial, order, shown, span_end)) {
        return false;
    }

    let mut calls = vec![usize::MAX; order.ops().len()];
    let mut returns = calls.clone();
    for (position, op) in
        (0..timeline.len()).filter_map(|position| Some((position, timeline.op_at(position)? as usize)))
    {
        calls[op] = calls[op].min(position);
        returns[op] = position;
    }

    let is_certain = |first: OpId, second: OpId| {
        let is_claimed = returns[first as usize] < calls[second as usize] && order.interval(first).end != NEVER;
        !is_claimed
            || !trial.uses_order_of(first, second)
            || has_spans && log.op(first).client != log.op(second).client
            || order.relation(first, second).is_some()
            || are_independent(trial, first, second)
            || order.precedes(first, second)
    };

    let is_settled = |op: OpId| shown.iter().all(|own| is_certain(*own, op) && is_certain(op, *own));
    if profile.shows_all && !has_spans { shown.iter().copied().all(is_settled) } else { log.ops().all(is_settled) }
}

/// Returns true if each span of a counterexample has certainly begun before that of the other client ended.
fn do_spans_overlap(
    trial: &Trial<'_>,
    order: &HappenedBefore,
    shown: &[OpId],
    span_end: fn(&Event) -> SpanEnd,
) -> bool {
    let log = trial.log;
    let (beginnings, uses): (Vec<OpId>, Vec<OpId>) = shown.iter().copied().partition(|op| begins_span(trial, *op));

    let returns_first = |first: OpId, second: OpId| {
        let skew = if order.has_one_clock([first, second]) { 0 } else { order.skew };
        log.op(first).end.saturating_add(skew) < log.op(second).end.saturating_sub(log.margin())
    };

    beginnings.into_iter().all(|beginning| {
        let last = uses.iter().copied().rfind(|op| log.op(*op).client != log.op(beginning).client);
        last.is_none_or(|last| match span_end(&trial.events(last)[1]) {
            SpanEnd::AtCall => order.precedes(beginning, last),
            SpanEnd::AtReturn => returns_first(beginning, last) || order.precedes(beginning, last),
            SpanEnd::Never => true,
        })
    })
}

/// Returns true if a timeline lets a span begin later than the skew allows. Corrected clocks keep the known order of a
/// return and a call, but offsets that drift may swap two returns.
pub(super) fn delays_span(trial: &Trial<'_>, order: &HappenedBefore, timeline: &Timeline<'_>) -> bool {
    let log = trial.log;
    let mut latest_return = i64::MIN;

    trial.criterion.profile().span_end.is_some()
        && timeline.returns().any(|op| {
            let end = log.op(op).end;
            latest_return = latest_return.max(end);
            end.saturating_add(order.skew) < latest_return.saturating_sub(log.margin()) && begins_span(trial, op)
        })
}

fn begins_span(trial: &Trial<'_>, op: OpId) -> bool {
    trial.criterion.profile().observers.contains(&trial.events(op)[0].f.as_str())
}

/// Returns true if the order of two operations makes no difference to convergence, and that is what is checked.
fn are_independent(trial: &Trial<'_>, one: OpId, other: OpId) -> bool {
    if !trial.criterion.profile().is_of_last_reads {
        return false;
    }

    let [[one, _], [other, _]] = [one, other].map(|op| trial.events(op));
    let are_at_different_sites = one.node != other.node || one.node.is_none() && one.process != other.process;
    one.key != other.key || one.f == "read" && other.f == "read" && are_at_different_sites
}

/// Returns the reason why a violation in one possible order leaves the verdict unknown.
pub(super) fn doubt(verdict: &Verdict) -> String {
    doubt_because("it rests on an order that the times do not prove", verdict)
}

/// Returns that reason if the checker has ordered calls of a client that overlap.
pub(super) fn doubt_of_clients(outcome: &Outcome, log: &OperationLog) -> String {
    let example =
        log.overlapping_calls(&outcome.evidence.shown).map(|calls| format!(" (such as {calls})")).unwrap_or_default();
    let cause = format!("a client has several calls pending at once{example}, and this model needs one at a time");
    doubt_because(&cause, &outcome.judgement.verdict)
}

fn doubt_because(cause: &str, verdict: &Verdict) -> String {
    format!("one possible order of the calls shows a violation, but {cause}: {}", verdict.reason().unwrap_or_default())
}
