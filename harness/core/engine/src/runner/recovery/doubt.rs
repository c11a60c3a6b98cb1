//! The reasons why a system that has not recovered in time may still be correct. There are no others.

use std::time::Duration;

use grudge_checkers::history::{Event, Process};
use grudge_linux::simulation::Handicaps;
use grudge_workloads::check::Doubt;
use grudge_workloads::operation::ErrorKind;

use super::countdown::Backlog;
use super::liveness::describe_workers;
use super::{Ending, Recovery, UnrecoveredWorker, followers, limit, refusal};
use crate::runner::check_outcome::CheckOutcome;

/// What is known of a run beside its history and the end of its recovery.
#[derive(Clone, Copy)]
pub(crate) struct Circumstances<'a> {
    /// The failure of the harness that may have left a fault in force.
    pub(crate) harness_failure: Option<&'a str>,
    pub(crate) handicaps: &'a Handicaps,
    pub(crate) workers: usize,
    pub(crate) recovery: Duration,
    pub(crate) timeout: Duration,
}

/// Returns the doubt with its reason, if the end of a recovery phase proves neither that the system has recovered nor
/// that it has not.
pub(crate) fn find(events: &[Event], recovery: &Recovery, run: Circumstances<'_>) -> Option<CheckOutcome> {
    let Recovery { unrecovered, ending } = recovery;
    let doubt = |doubt, reason| Some(CheckOutcome::Doubtful(doubt, reason));

    let unfinished = |sign: &str, load: &str| {
        format!(
            "{sign}, but {} of {} clients had not finished their last operations after {} s: raise --recovery, or lower {load}",
            unrecovered.len(),
            run.workers,
            limit(run.recovery).as_secs_f64()
        )
    };

    let (waited, needed) = match *ending {
        Ending::Recovered => return None,
        Ending::Stalled { waited, needed } => (waited, needed),
        Ending::StillSucceeding => {
            return doubt(Doubt::Unfinished, unfinished("operations still succeeded", "--concurrency"));
        }
        Ending::StillCountingDown(Backlog { from, to }) => {
            let sign = format!("the client's backlog was still falling (from {from} to {to})");
            return doubt(Doubt::Backlog, unfinished(&sign, "--rate"));
        }
        Ending::Revived { slowest } => return Some(revival(slowest, run)),
    };

    if let Some(failure) = run.harness_failure {
        let reason = format!("the system did not recover, but a failure of grudge may be the cause: {failure}");
        return doubt(Doubt::Harness, reason);
    }

    let workers = describe_workers(unrecovered);
    let obstacles: Vec<Option<ErrorKind>> = unrecovered.iter().map(obstacle).collect();

    if obstacles.iter().all(|kind| *kind == Some(ErrorKind::Unsupported)) {
        let reason = format!(
            "the system or its client does not implement a request of this workload, so recovery was not checked: {workers}"
        );
        return doubt(Doubt::Unsupported, reason);
    }

    if obstacles.iter().all(|kind| matches!(kind, Some(ErrorKind::OfClient | ErrorKind::Unsupported))) {
        let reason = format!(
            "the client program failed, so recovery was not checked: {workers}; the run's folder has its log: \
             clients/{}.log",
            unrecovered[0].worker.0
        );
        return doubt(Doubt::Client, reason);
    }

    if let Some(error) = habitually_unreadable(events, unrecovered) {
        let reason = format!("the client cannot read the system's answers ({error}), so recovery was not checked");
        return doubt(Doubt::Unreadable, reason);
    }

    if let Some(reason) = followers::excuse(events, unrecovered, run.workers) {
        return doubt(Doubt::Followers, reason);
    }

    if let Some(waited) = waited.filter(|waited| *waited < needed) {
        return doubt(Doubt::Busy, too_short_a_wait(waited, needed));
    }

    let handicap = run.handicaps.refusal.as_ref().or(run.handicaps.slowdown.as_ref())?;
    Some(of_handicap(handicap, &format!("these clients have not recovered: {workers}")))
}

/// Returns the doubt about a sign that a node has given up, in a world that has treated it worse than Linux would have.
pub(crate) fn of_handicap(handicap: &str, sign: &str) -> CheckOutcome {
    let reason =
        format!("{handicap}, which may be the reason for this: {sign}; `grudge test` runs it on real processes");
    CheckOutcome::Doubtful(Doubt::Handicap, reason)
}

fn revival(slowest: Duration, run: Circumstances<'_>) -> CheckOutcome {
    let fact = format!(
        "the system made no progress for {:.0} s, but then answered single calls within {:.1} s",
        run.recovery.as_secs_f64(),
        slowest.as_secs_f64()
    );

    if slowest >= run.timeout {
        let reason = format!("{fact}, so it is slower than --timeout: raise that, or lower --concurrency");
        return CheckOutcome::Doubtful(Doubt::Slow, reason);
    }

    let reason = format!("{fact}, so it was overloaded or late: lower --concurrency, or raise --recovery");
    CheckOutcome::Doubtful(Doubt::Late, reason)
}

fn too_short_a_wait(waited: Duration, needed: Duration) -> String {
    let fact = format!("a single call got no answer within {:.1} s", waited.as_secs_f64());
    if needed == Duration::MAX {
        return format!("{fact}, but no call ever did, so the system may only be slower than --timeout: raise that");
    }

    format!(
        "{fact}, but at the speed that it has shown, the system may still be busy for {:.1} s: lower --concurrency, or \
         raise --timeout, and let the client wait for that long",
        needed.as_secs_f64()
    )
}

/// Returns the kind of error that holds a worker up. A workload may try another operation when one keeps failing, so
/// one that is not supported counts only if there is no other.
fn obstacle(worker: &UnrecoveredWorker) -> Option<ErrorKind> {
    let mut kinds = worker.errors.iter().rev().map(|call| call.kind);
    kinds.clone().find(|kind| *kind != ErrorKind::Unsupported).or(kinds.next())
}

/// Returns the error of an answer that was already unreadable before the first fault. That is a habit of the server, and
/// no damage.
fn habitually_unreadable<'w>(events: &[Event], unrecovered: &'w [UnrecoveredWorker]) -> Option<&'w str> {
    let call = refusal::persisting_error(unrecovered).filter(|call| call.kind == ErrorKind::Unreadable)?;
    let mut undisturbed = events.iter().take_while(|event| event.process != Process::Nemesis);
    undisturbed.any(|event| event.error.as_ref() == Some(&call.error)).then_some(call.error.as_str())
}
