//! What a client program adds to the results of a run: its assertions that have failed, the options that it ignores, and
//! the answers that it may have lost.

use grudge_checkers::history::{Event, History, Kind, Process};
use grudge_testbed::cluster::client::ClientPool;
use grudge_testbed::cluster::client::slot::ReportedViolation;
use grudge_testbed::cluster::tail;
use grudge_testbed::console::names::{counted, shortened};
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::SecretMask;
use grudge_workloads::check::{CheckRecord, FailedAssertion};
use grudge_workloads::operation::of_program::{ASSERTION, DIED, EXCEPTION, GARBAGE};

use super::runner::caveats::{Caveat, Warning};
use super::runner::check_outcome::CheckOutcome;
use super::runner::disturbance::Disturbance;

/// The name of the check.
const CHECK: &str = grudge_testbed::finding::CheckId::CLIENTS;
/// The topic of a warning.
const IGNORED_OPTION: &str = "option without effect";
/// The number of characters to which a quoted line of a log is shortened.
const MAX_LINE_CHARS: usize = 300;

/// Returns a warning for each option of the test on which the program does not say that it acts.
pub(super) fn ignored_options(spec: &TestSpec, pool: &ClientPool) -> Vec<Caveat> {
    let honoured = pool.honours();
    let is_honoured = |option: &&str| honoured.iter().flatten().any(|named| named == option);

    let warning = |option| Caveat::warning(IGNORED_OPTION, ignored(option, spec, honoured.is_some())).about(option);
    chosen_options(spec).filter(|option| !is_honoured(option)).map(warning).collect()
}

/// Returns true for the warning about this option.
pub fn is_about_ignored(option: &str, warning: &Warning) -> bool {
    warning.topic == IGNORED_OPTION && warning.option.as_deref() == Some(option)
}

/// Returns the options that the test sets, among those that only the program can put into effect.
fn chosen_options(spec: &TestSpec) -> impl Iterator<Item = &'static str> {
    let usual = TestSpec::new(spec.system.clone(), spec.workload.clone(), spec.nodes, spec.seed);
    let options = [
        ("isolation", spec.isolation.is_some()),
        ("misuse", spec.misuse),
        ("value-size", spec.value_size.is_some()),
        ("local-reads", spec.local_reads),
        ("resume", spec.resume),
        ("ttl", spec.ttl != usual.ttl),
    ];
    options.into_iter().filter_map(|(option, is_chosen)| is_chosen.then_some(option))
}

/// Says that an option has no effect, or may have none, and what follows from that for the checks.
fn ignored(option: &str, spec: &TestSpec, is_certain: bool) -> String {
    let fact = match is_certain {
        true => format!("`{option}` has no effect on the client program of `{}` in `{}`", spec.system, spec.workload),
        false => format!(
            "`{option}` may have no effect, since the client program does not list it under `honours` in its answer \
             to `start`"
        ),
    };

    match (option, spec.isolation) {
        ("isolation", Some(level)) if spec.consistency.is_none() => {
            format!("{fact}; the history is still held to {level}, which the system may not have promised")
        }
        ("local-reads", _) => format!("{fact}; the checks still allow stale reads"),
        _ => fact,
    }
}

/// Adds the failed assertions and the failures of the programs to the results of a run's checks.
///
/// A program that fails in an operation may have had a wrong answer in its hands, so the run is unknown. Only a fault
/// that can break its connection is taken as a reason.
pub(super) fn judge(history: &History, pool: &ClientPool, mask: &SecretMask, judgements: &mut Vec<CheckRecord>) {
    judgements.extend(pool.violation().map(|violation| failed_assertion(history, violation, pool.workers(), mask)));

    let failures = pool.failures();
    if failures == 0 {
        return;
    }

    let unexplained = unexplained_failures(history, pool.workers());
    let Some(&LostAnswer { worker, event }) = unexplained.first() else {
        let sentence = format!(
            "the program has failed {}, under faults or between operations; its logs are in clients/",
            counted(failures, "time")
        );
        return Caveat::warning("client failed", sentence).add_to(judgements);
    };

    let last_line = tail::last_lines(&pool.log(worker), mask).into_iter().rfind(|line| !line.trim().is_empty());
    let log = match last_line {
        _ if event.error.as_deref() == Some(GARBAGE) => "grudge.log has the line that it wrote".to_owned(),
        Some(line) => format!("clients/{worker}.log ends with: {}", shortened(line.trim(), MAX_LINE_CHARS)),
        None => format!("clients/{worker}.log is empty"),
    };

    let reason = format!(
        "the client program has failed in {} that no fault explains, so wrong answers may be missing from the history; \
         the first is the `{}` of event {} ({}), and {log}",
        counted(unexplained.len(), "operation"),
        event.f,
        event.index,
        event.error.as_deref().unwrap_or_default(),
    );
    judgements.push(CheckOutcome::Inconclusive(reason).record(CHECK));
}

/// Reports the first assertion that has failed. No fault excuses it, since the client has had an answer.
fn failed_assertion(
    history: &History,
    violation: &ReportedViolation,
    workers: usize,
    mask: &SecretMask,
) -> CheckRecord {
    let ReportedViolation { worker, assertion } = violation;
    let calls = history.operations().unwrap_or_default();

    let failed = calls.iter().filter(|call| call.completion.is_some_and(|end| end.error.as_deref() == Some(ASSERTION)));
    let is_of_worker = |process| matches!(process, Process::Client(number) if number as usize % workers == *worker);
    let first = failed.clone().find(|call| is_of_worker(call.process()));
    let events = first.iter().flat_map(|call| [Some(call.invoke), call.completion]).flatten().cloned().collect();

    let reason = format!(
        "{}.\n  Assertions have failed in {}. If the system may give this answer, for example during a fault, let the \
         client raise `Fail` if the operation has certainly not happened, and `Info` if it may have.",
        mask.apply(&assertion.reason).trim_end_matches('.'),
        counted(failed.count(), "operation")
    );
    let assertion = FailedAssertion { reason, name: assertion.name.as_deref().map(|name| mask.apply(name)) };
    CheckRecord::new(FailedAssertion::CHECK, assertion.diagnosis("the client", events))
}

/// An operation in which a program has failed.
#[derive(Clone, Copy)]
struct LostAnswer<'a> {
    worker: usize,
    /// The completion of the operation.
    event: &'a Event,
}

/// Finds the operations in which a program has failed although no fault can have broken its connection.
fn unexplained_failures(history: &History, workers: usize) -> Vec<LostAnswer<'_>> {
    let mut disturbance = Disturbance::new(workers);
    let mut failures = Vec::new();

    for event in &history.events {
        disturbance.follow(event);

        // After these errors, the program may have had an answer, and not have passed it on.
        let may_hide_answer =
            event.kind == Kind::Info && matches!(event.error.as_deref(), Some(DIED | GARBAGE | EXCEPTION));
        if may_hide_answer && let Some(worker) = disturbance.undisturbed_worker(event) {
            failures.push(LostAnswer { worker, event });
        }
    }

    failures
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Counts the unexplained failures in a history of one worker: `ok`, `died`, or the start or stop of a fault.
    fn unexplained(steps: &str) -> usize {
        let event = |step: &str| {
            let (process, kind) = match step {
                "ok" => (Process::Client(0), Kind::Ok),
                "died" => (Process::Client(0), Kind::Info),
                _ if step.starts_with("start-") => (Process::Nemesis, Kind::Invoke),
                _ => (Process::Nemesis, Kind::Ok),
            };
            let error = (step == "died").then(|| "client-died".to_owned());
            Event { process, kind, f: step.to_owned(), error, ..Event::empty() }
        };

        let mut history = History::default();
        history.events.extend(steps.split(' ').map(event));
        unexplained_failures(&history, 1).len()
    }

    #[test]
    fn only_a_fault_that_can_break_a_connection_explains_a_failure() {
        let table = [
            ("ok died died", 2),
            ("start-kill ok died stop-kill", 0),
            ("start-kill stop-kill died", 0),
            ("start-kill stop-kill ok died", 1),
            ("start-kill start-pause stop-kill ok died", 0),
            ("start-action died stop-action", 1),
            ("start-file died stop-file", 1),
        ];

        for (steps, count) in table {
            assert_eq!(unexplained(steps), count, "{steps}");
        }
    }
}
