//! The parts of a history in which a system can be held to a time limit.
//!
//! Sessions are extended when the leader changes, and a node that is cut off sends no events. So time counts only while
//! no fault is in force and every operation succeeds promptly, and from [`SETTLE`] after that began.

use std::time::Duration;

use grudge_checkers_history::{History, Kind, Operation, Process};

use super::outcome::succeeded;

/// The time for an election and for catching up.
const SETTLE: Duration = Duration::from_secs(3);
/// An operation that takes longer shows an election or a machine that stood still.
const SLOW: Duration = Duration::from_millis(500);

/// For each event, the time from which the system counts as undisturbed.
pub(super) struct Calm {
    since: Vec<Duration>,
}

fn call_time(operation: &Operation<'_>) -> Duration {
    Duration::from_nanos(operation.invoke.time)
}

/// Returns the time of an operation's completion, or the far future if it has none.
fn return_time(operation: &Operation<'_>) -> Duration {
    Duration::from_nanos(operation.completion.map_or(u64::MAX, |end| end.time))
}

/// Errors with which a healthy system answers some operations of a workload.
const ORDINARY_ERRORS: [&str; 3] = ["no-such-key", "compacted", "unsupported"];

/// Returns true if an operation met an error of the system, or was slow.
fn is_troubled(operation: &Operation<'_>) -> bool {
    let error = operation.completion.and_then(|end| end.error.as_deref());
    let is_answered = succeeded(operation) || error.is_some_and(|error| ORDINARY_ERRORS.contains(&error));
    !is_answered || return_time(operation) > call_time(operation) + SLOW
}

impl Calm {
    /// Finds the undisturbed parts of a history.
    pub(super) fn of(history: &History, operations: &[Operation<'_>]) -> Calm {
        let mut troubled = operations.iter().filter(|operation| is_troubled(operation)).peekable();
        let mut faults = 0_usize;
        let mut from = Duration::ZERO;

        let since = history.events.iter().enumerate().map(|(position, event)| {
            // The trouble may have begun as early as the call, and lasted until the return.
            if let Some(operation) = troubled.next_if(|operation| operation.call <= position) {
                from = from.max(return_time(operation) + SETTLE);
            }

            // A fault counts from the call that starts it until that call fails or the fault has been stopped.
            if event.process == Process::Nemesis {
                faults = match (event.f.starts_with("start"), event.kind) {
                    (true, Kind::Invoke) => faults + 1,
                    (true, Kind::Fail) | (false, Kind::Ok) => faults.saturating_sub(1),
                    _ => faults,
                };
                from = from.max(Duration::from_nanos(event.time) + SETTLE);
            }

            if faults > 0 { Duration::MAX } else { from }
        });

        Calm { since: since.collect() }
    }

    /// Returns the undisturbed time between the return of one operation and the call of another.
    pub(super) fn between(&self, first: &Operation<'_>, second: &Operation<'_>) -> Duration {
        // The calm must last until the second returns, since it may take effect as late as that.
        let calm_since = self.since[second.ret.unwrap_or(second.call)];
        let start = return_time(first).max(calm_since);
        call_time(second).saturating_sub(start)
    }
}
