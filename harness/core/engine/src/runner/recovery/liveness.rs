//! The check `liveness`: every worker completes its operations after the final heal.

use grudge_checkers::history::{Event, History, Process};
use grudge_testbed::finding::CheckId;
use grudge_workloads::check::CheckRecord;

use super::doubt::{self, Circumstances};
use super::refusal::{self, Refusal};
use super::{Ending, Recovery, UnrecoveredWorker, held_locks};
use crate::runner::check_outcome::CheckOutcome;

/// Number of a worker's last events in a counterexample.
const MAX_EVENTS_PER_WORKER: usize = 4;

/// Judges the end of a recovery phase. `has_faults` is set if faults were to be injected before it.
pub(crate) fn judge(history: &History, recovery: &Recovery, run: Circumstances<'_>, has_faults: bool) -> CheckRecord {
    let unrecovered = &recovery.unrecovered;
    let outcome = match doubt::find(&history.events, recovery, run) {
        Some(doubt) => doubt,
        None if unrecovered.is_empty() => CheckOutcome::Passed,
        None => failure(history, recovery, run, has_faults),
    };

    let error = refusal::persisting_error(unrecovered).map(|call| refusal::signature(unrecovered, &call.error));
    outcome.record_with(CheckId::Liveness, error)
}

/// Describes a failure to recover, with the events that show it.
fn failure(history: &History, recovery: &Recovery, run: Circumstances<'_>, has_faults: bool) -> CheckOutcome {
    let unrecovered = &recovery.unrecovered;

    // If workers were waiting for a lock, its holder is the likely cause.
    let mut errors = unrecovered.iter().flat_map(|worker| &worker.errors);
    let holder = errors.any(held_locks::is_kept_out).then(|| held_locks::first(history)).flatten();

    let call = refusal::persisting_error(unrecovered);
    let refusal = call.and_then(|call| Refusal::of(history, call));
    let said = call.and_then(|call| refusal::words(unrecovered, &call.error));

    let cause = holder.or_else(|| Some(refusal.as_ref()?.sentence(history, said.as_deref())));
    let end = if has_faults { "the last fault was healed" } else { "the end of the main phase, without any fault" };
    let reason = format!(
        "{}{} s after {end}, these clients had not completed their operations: {}{}",
        cause.map(|cause| format!("{cause}\n  ")).unwrap_or_default(),
        run.recovery.as_secs_f64(),
        describe_workers(unrecovered),
        describe_wait(recovery.ending)
    );

    let mut events: Vec<Event> = match refusal {
        Some(refusal) => refusal.events(history),
        None => unrecovered.iter().take(2).flat_map(|worker| last_events(history, worker)).collect(),
    };
    events.sort_by_key(|event| event.index);

    // Two workers of one node share their last events, and the first refusal may be the last.
    events.dedup_by_key(|event| event.index);
    CheckOutcome::Liveness { reason, events }
}

/// Returns a further line on a probe that got no answer. No wait can prove that none will ever come, so its length matters.
pub(crate) fn describe_wait(ending: Ending) -> String {
    let Ending::Stalled { waited: Some(waited), .. } = ending else { return String::new() };
    format!("\n  without any load, a single call then got no answer within {:.0} s", waited.as_secs_f64())
}

/// Lists workers with their last errors. Most have the same errors, so they are grouped by them.
pub(crate) fn describe_workers(unrecovered: &[UnrecoveredWorker]) -> String {
    let mut groups: Vec<(String, Vec<String>)> = Vec::new();
    for worker in unrecovered {
        let mut errors: Vec<String> = worker.errors.iter().map(ToString::to_string).collect();
        errors.dedup();
        let errors = if errors.is_empty() { "none".to_owned() } else { errors.join(", ") };
        let name = format!("client {} at {}", worker.worker.0, worker.node);

        match groups.iter_mut().find(|(others, _)| *others == errors) {
            Some((_, workers)) => workers.push(name),
            None => groups.push((errors, vec![name])),
        }
    }

    let sentence = |(errors, workers): (String, Vec<String>)| format!("{} (last errors: {errors})", workers.join(", "));
    groups.into_iter().map(sentence).collect::<Vec<_>>().join("; ")
}

/// Returns the last events of a worker's process or node, oldest first.
fn last_events(history: &History, worker: &UnrecoveredWorker) -> Vec<Event> {
    let process = Process::Client(worker.process);
    let mut events: Vec<Event> = history
        .events
        .iter()
        .rev()
        .filter(|event| event.process == process || event.node.as_deref() == Some(&worker.node))
        .take(MAX_EVENTS_PER_WORKER)
        .cloned()
        .collect();

    events.reverse();
    events
}
