//! Tells whether a violation that one possible order of the events shows would show in all of them.

use grudge_checkers_core::profile::OrderUse;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::log::{OperationLog, Timeline};
use grudge_checkers_history::order::{HappenedBefore, NEVER, OpId};
use grudge_checkers_history::{Action, Event};
use grudge_checkers_linearizability::graph::Bounds;
use rustc_hash::FxHashSet;
use serde_json::Value;

use super::outcome::Outcome;
use super::spans;
use super::trial::Trial;

/// Returns true if all that a timeline claims is known, wherever its counterexample may depend on that.
pub(super) fn holds(trial: &Trial<'_>, order: &HappenedBefore, timeline: &Timeline<'_>, shown: &[OpId]) -> bool {
    let log = trial.log;
    let profile = trial.criterion.profile();
    if profile.order == OrderUse::Durations && order.skew > 0 && !order.has_one_clock(shown.iter().copied()) {
        return false;
    }

    // The order of two clients matters to spans only where those begin and end.
    let has_spans = profile.has_spans();
    if !spans::are_certain(trial, order, shown) {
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

/// Returns true if the last of the `shown` operations lacks an element of the others, and a read that shows this element
/// may have been called after it.
pub(super) fn is_order_of_calls_open(trial: &Trial<'_>, order: &HappenedBefore, shown: &[OpId]) -> bool {
    let log = trial.log;
    let elements = |op: OpId| match trial.events(op) {
        [_, Event { value: Value::Array(found), .. }] => found,
        [addition, _] => vec![addition.value],
    };

    let Some(&last) = shown.last() else { return false };
    let kept = FxHashSet::from_iter(elements(last));
    let missed = FxHashSet::from_iter(shown.iter().flat_map(|op| elements(*op)).filter(|it| !kept.contains(it)));

    let may_begin_later = |op: &OpId| {
        let latest_start = log.op(*op).start.saturating_add(order.skew_between(*op, last));
        log.op(*op).key == log.op(last).key && latest_start >= log.op(last).start
    };
    log.ops().filter(may_begin_later).any(|op| {
        let [_, completion] = trial.events(op);
        completion.value.as_array().is_some_and(|found| found.iter().any(|element| missed.contains(element)))
    })
}

/// Returns a violation that stands although the last of the `shown` operations may have been called earlier than the others
/// of its time. An element that one read misses is not lost if a read that shows it may have begun later.
pub(super) fn despite_order_of_calls(
    trial: &Trial<'_>,
    order: &HappenedBefore,
    shown: &[OpId],
    bounds: Bounds,
) -> Option<Outcome> {
    let log = trial.log;
    let mut early = FxHashSet::from_iter(shown.last().copied());

    while !bounds.is_over() {
        let times = |op: OpId| {
            let lead = if early.contains(&op) { order.skew } else { 0 };
            [log.op(op).start.saturating_sub(lead), log.op(op).end.saturating_add(order.skew)]
        };
        let outcome = trial.on_timeline(&Timeline::widened(log, log.ops(), times), bounds);
        let last = *outcome.evidence.shown.last().filter(|_| outcome.is_invalid())?;

        // Another counterexample raises the same question about its own last operation.
        if !early.insert(last) {
            return Some(outcome);
        }
    }
    None
}

/// Returns a violation that the reads of one clock show. The reads of the others are left out, since a doubtful loss
/// that they show would hide it. They only count against it, if they may have shown the element later.
pub(super) fn by_reads_of_one_clock(trial: &Trial<'_>, order: &HappenedBefore, bounds: Bounds) -> Option<Outcome> {
    let log = trial.log;
    let is_read = |op: &OpId| Action::of(&trial.events(*op)[0].f) == Some(Action::Find);
    let reads = FxHashSet::from_iter(log.ops().filter(is_read));
    let mut tried: Vec<OpId> = Vec::new();

    for read in log.ops().filter(|op| reads.contains(op)) {
        if bounds.is_over() {
            return None;
        }
        if tried.iter().any(|other| order.has_one_clock([read, *other])) {
            continue;
        }
        tried.push(read);

        let ops = log.ops().filter(|op| !reads.contains(op) || order.has_one_clock([read, *op]));
        let times = |op: OpId| {
            let skew = order.skew_between(read, op);
            [log.op(op).start.saturating_sub(skew), log.op(op).end.saturating_add(skew)]
        };

        let outcome = trial.on_timeline(&Timeline::widened(log, ops, times), bounds);
        if outcome.is_invalid() && !is_order_of_calls_open(trial, order, &outcome.evidence.shown) {
            return Some(outcome);
        }
    }
    None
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
