//! Withdraws `valid` where it rests only on times that are too coarse.

use std::time::Duration;

use grudge_checkers_history::log::OperationLog;

use super::outcome::Outcome;

/// A resolution from which on the user is told of it, in nanoseconds.
const COARSE: i64 = 500_000_000;
/// So many operations do not all overlap by chance.
const MIN_SUSPECT: usize = 20;

/// Returns the reason why nothing was checked, if no operation is known to have ended before another began.
pub(super) fn all_overlap(log: &OperationLog) -> Option<String> {
    let count = log.operation_count();
    let is_suspect = log.margin() >= COARSE && count > 2 || log.margin() > 0 && count >= MIN_SUSPECT;
    if !is_suspect || log.has_causes() {
        return None;
    }

    let [_, last_start] = log.first_and_last_start();
    let first_end = log.ops().take(count).map(|op| log.op(op).end).min()?;

    // Calls that overlap by more than their resolution have really raced.
    let is_race = log.margin() < COARSE && first_end - 2 * log.margin() > last_start;
    (first_end >= last_start && !is_race).then(|| {
        "all operations may have overlapped, so there was nothing to check; are there finer times, and are the units right?".to_owned()
    })
}

/// Returns the reason why a log is undecided, given its outcome if each client waits for its answers.
pub(super) fn unless_clients_overlap(in_turn: &Outcome) -> Option<String> {
    let reason = in_turn.judgement.verdict.reason()?;
    let what = if in_turn.is_invalid() { "is" } else { "may be" };
    Some(format!(
        "this {what} a violation if each client waits for its answers, which the times are too coarse to show, and which \
         `sequential-clients` in a mapping says or denies: {reason}"
    ))
}

pub(super) fn note(log: &OperationLog) -> Option<String> {
    let blur = log.margin().saturating_add(log.tick());
    let time = Duration::from_nanos(blur.unsigned_abs());
    (blur >= COARSE).then(|| format!("the times are coarse, so a violation within {time:.0?} may not show"))
}
