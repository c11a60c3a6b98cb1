//! Tells whether a violation that one possible order of the events shows would show in all of them.

use crate::gate::{OrderUse, Profile};
use crate::graph::{HappenedBefore, OpId};
use crate::verdict::Verdict;

/// Returns true if the order is certain wherever the counterexample may depend on it.
pub(super) fn holds(order: &HappenedBefore, shown: &[OpId], profile: &Profile) -> bool {
    if profile.order == OrderUse::Durations && order.skew > 0 && !order.has_one_clock(shown.iter().copied()) {
        return false;
    }

    // Operations that touch, and those that edges move, may have been put into an order that nothing shows.
    let is_moved = |op: OpId| !order.sources(op).is_empty();
    let is_certain = |first: OpId, second: OpId| {
        let (end, start) = (order.interval(first).end, order.interval(second).start);
        let may_be_ordered = end < start || is_moved(second) && end <= start.saturating_add(order.skew);
        first == second
            || !may_be_ordered
            || order.relation(first, second).is_some()
            || order.relation(second, first).is_some()
    };

    let is_settled = |op: OpId| shown.iter().all(|own| is_certain(*own, op) && is_certain(op, *own));
    if profile.shows_all { shown.iter().copied().all(is_settled) } else { order.ops().all(is_settled) }
}

/// Returns the reason why a violation in one possible order leaves the verdict unknown.
pub(super) fn doubt(verdict: &Verdict, has_whole_clients: bool) -> String {
    let cause = match has_whole_clients {
        true => "it rests on an order that the times do not prove",
        false => "a client has several calls pending at once, and this model needs one at a time",
    };
    format!("the times as they are written show a violation, but {cause}: {}", verdict.reason().unwrap_or_default())
}
