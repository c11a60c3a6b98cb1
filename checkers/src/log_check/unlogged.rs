//! Withdraws a violation that a write may explain whose value was not logged.

use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_history::Kind;
use grudge_checkers_history::log::OperationLog;
use grudge_checkers_history::order::OpId;
use rustc_hash::FxHashSet;

use super::outcome::Outcome;
use super::unknown;

/// Returns what replaces an outcome that is in doubt: a violation on keys that have all their values, or else `unknown`.
pub(super) fn reconsider(
    outcome: &Outcome,
    log: &mut OperationLog,
    profile: &Profile,
    skew: i64,
    decide: impl FnOnce(&mut OperationLog) -> Outcome,
) -> Option<Outcome> {
    let violation = outcome.judgement.verdict.reason().filter(|_| outcome.is_invalid())?;
    let writes = Some(log.unlogged_writes()).filter(|writes| !writes.is_empty())?;
    let place = log.place(explaining_write(log, &writes, &outcome.evidence.shown, profile, skew)?);

    // Operations that have failed have no effect, and still pass their order on.
    let keys: FxHashSet<u32> = writes.iter().map(|write| log.op(*write).key).collect();
    let doubtful: Vec<OpId> =
        log.ops().filter(|op| keys.contains(&log.op(*op).key) && has_succeeded(log, *op)).collect();
    doubtful.iter().for_each(|op| log.set_outcome(*op, Kind::Fail));
    let of_rest = decide(log);
    doubtful.iter().for_each(|op| log.set_outcome(*op, Kind::Ok));

    let shown = &of_rest.evidence.shown;
    let is_elsewhere =
        profile.uses_keys && !shown.is_empty() && shown.iter().all(|op| !keys.contains(&log.op(*op).key));
    if of_rest.is_invalid() && is_elsewhere {
        return Some(of_rest);
    }

    let reason = format!("the value of a write ({place}) was not logged, and may explain this: {violation}");
    Some(Outcome::of(unknown(reason, log)))
}

/// Returns the last of some writes whose value an operation of a counterexample may have found.
fn explaining_write(log: &OperationLog, writes: &[OpId], shown: &[OpId], profile: &Profile, skew: i64) -> Option<OpId> {
    let keys: FxHashSet<u32> = shown.iter().map(|op| log.op(*op).key).collect();
    let is_related = |write: &OpId| !profile.uses_keys || keys.is_empty() || keys.contains(&log.op(*write).key);
    let mut related = writes.iter().copied().rev().filter(is_related);
    if profile.order != OrderUse::RealTime || keys.len() != 1 {
        return related.next();
    }

    let latest_end = |op: OpId| log.op(op).end.saturating_add(skew);
    let overwrites = |op: &OpId| profile.has_registers() && log.events_of(*op)[0].f == "write";
    let first_look = shown.iter().filter(|op| !overwrites(op)).map(|op| log.op(*op).start).min();

    // What had ended before the last of these began was overwritten before the counterexample could see it.
    let earlier =
        log.ops().filter(|op| is_related(op) && Some(latest_end(*op)) < first_look && has_succeeded(log, *op));
    let overwritten = earlier.filter(overwrites).map(|op| log.op(op).start).max();

    related.find(|write| {
        let is_gone = has_succeeded(log, *write) && Some(latest_end(*write)) < overwritten;
        !is_gone && shown.iter().any(|op| log.op(*write).start <= latest_end(*op))
    })
}

fn has_succeeded(log: &OperationLog, op: OpId) -> bool {
    log.op(op).outcome == Kind::Ok
}
