//! The harness's own checks of a run, beside the workload's checkers: faults without a receipt, crashes, agreement
//! between replicas, and recovery.

use std::path::PathBuf;
use std::time::Duration;

use grudge_checkers::history::History;
use grudge_checkers::paired::PairedHistory;
use grudge_linux::simulation::Handicaps;
use grudge_nodes::replica::NodeId;
use grudge_nodes::replica::agreement::ReplicaInvariants;
use grudge_nodes::runtime::events;
use grudge_reports::plot::seconds;
use grudge_reports::{CrashReason, first_line};
use grudge_testbed::cluster::Crash;
use grudge_testbed::cluster::log_text::readable;
use grudge_testbed::finding::CheckId;
use grudge_testbed::nemesis::NemesisReport;
use grudge_testbed::spec::require::{self, Require};
use grudge_workloads::check::{CheckRecord, FailedNode};
use grudge_workloads::operation::Declarations;
use nix::sys::signal::Signal;

use super::caveats::Caveat;
use super::check_outcome::CheckOutcome;
use super::monitor::DetectedViolation;
use super::outcome::RunOutcome;
use super::recovery::doubt::{self, Circumstances};
use super::recovery::liveness;
use super::{log_signature, silenced};

/// The requirements of a run.
#[derive(Clone, Debug)]
pub(crate) struct CheckOptions {
    /// Set if faults were to be injected.
    pub(crate) faults: bool,
    /// The time without progress, after the final heal, after which the system has not recovered.
    pub(crate) recovery: Duration,
    /// The minimum activity.
    pub(crate) require: Require,
    /// The number of nodes, if clients may contact any of them.
    pub(crate) any_of: Option<usize>,
    pub(crate) nodes: usize,
    pub(crate) workers: usize,
    /// The time after which a client gives a call up.
    pub(crate) timeout: Duration,
    /// What the operations of its workload do.
    pub(crate) declarations: Declarations,
    /// What a simulation of its programs has done to them.
    pub(crate) handicaps: Handicaps,
}

/// Returns the results of all checks, in the order in which they are reported.
pub(super) fn harness(history: &PairedHistory<'_>, outcome: &RunOutcome, options: &CheckOptions) -> Vec<CheckRecord> {
    let mut crashes =
        processes(&outcome.crashes, &options.handicaps).record_with(CheckId::Processes, crash_detail(&outcome.crashes));

    // A crash stops the workers, so their last call dates it.
    if crashes.anomaly.is_some() {
        crashes.moment = history.operations().last().map(|call| seconds(call.invoke.time));
        crashes.failed_node = outcome.crashes.iter().find(|crash| is_unexplained(crash)).map(failed_node);
    }

    let mut judgements = vec![crashes];
    if let Some(recovery) = &outcome.recovery {
        let circumstances = Circumstances {
            harness_failure: outcome.nemesis.failure.as_deref(),
            handicaps: &options.handicaps,
            workers: options.workers,
            recovery: options.recovery,
            timeout: options.timeout,
        };
        judgements.push(liveness::judge(history.history(), recovery, circumstances, options.faults));
    }

    if options.faults {
        // A run that ended early may not have reached its first fault.
        let interrupted = outcome.interrupted || outcome.violation.is_some();
        judgements.push(in_force(history, &outcome.nemesis, interrupted, options).record(CheckId::Faults));
    }

    if let Some(failure) = completeness(history.history(), outcome, options) {
        judgements.push(failure.record(CheckId::Completeness));
    }

    let no_failover = outcome.nemesis.outage_without_failover.filter(|_| options.nodes > 1).map(Caveat::no_failover);
    for caveat in outcome.answers.caveats(options.require).chain(no_failover) {
        caveat.add_to(&mut judgements);
    }
    judgements
}

/// Checks agreement between replicas of built-in protocols, from the events that each has written; none for other
/// systems.
///
/// The files are read one after the other: the order of events at different nodes is unknown, and no invariant needs
/// it.
pub(super) fn replicas(files: &[(NodeId, PathBuf)]) -> Option<CheckRecord> {
    if files.is_empty() {
        return None;
    }

    let mut agreement = ReplicaInvariants::default();
    let mut broken = Vec::new();
    for (node, path) in files {
        let events = match events::read(path) {
            Ok(events) => events,
            Err(error) => {
                let reason = format!("cannot check the replicas: {error}");
                return Some(CheckOutcome::Inconclusive(reason).record(CheckId::Replicas));
            }
        };

        let mut incarnation = 0;
        for (written_by, event) in events {
            // A restarted replica may apply its log again, which must not count as going backwards.
            if written_by != incarnation {
                agreement.new_incarnation(*node);
                incarnation = written_by;
            }
            broken.extend(agreement.check(*node, &event).err());
        }
    }

    let outcome = match broken.split_first() {
        None => CheckOutcome::Passed,
        Some((first, others)) => CheckOutcome::first_violation(first.invariant.name(), first.to_string(), others.len()),
    };
    Some(outcome.record(CheckId::Replicas))
}

/// Checks that no node crashed. If another program has killed one, or damage or a refused call
/// explains its exit, the verdict is unknown.
fn processes(crashes: &[Crash], handicaps: &Handicaps) -> CheckOutcome {
    let unexplained: Vec<&Crash> = crashes.iter().filter(|crash| is_unexplained(crash)).collect();
    if let Some(first) = unexplained.first() {
        let sentence = |crash: &&Crash| {
            let words = crash.last_words.as_ref().map(ToString::to_string);
            let reason = CrashReason { node: &crash.node, status: &crash.status, logged: words.as_deref() };
            format!("{reason}{}", log(crash))
        };
        let reason = unexplained.iter().map(sentence).collect::<Vec<_>>().join("\n");
        return match &handicaps.refusal {
            Some(refusal) => doubt::of_handicap(refusal, first_line(&reason)),
            None => CheckOutcome::Violation { anomaly: crash_anomaly(first), reason },
        };
    }

    let Some(crash @ Crash { node, status, .. }) = crashes.first() else { return CheckOutcome::Passed };
    match &crash.after {
        Some(damage) => CheckOutcome::Inconclusive(format!(
            "{node} ended ({status}) after {damage}, which may be the reason, so recovery was not checked{}",
            log(crash)
        )),
        None => {
            let ended = if crash.signal.is_some() {
                format!("was {status}")
            } else {
                format!("ended as by a signal ({status})")
            };
            // The kernel ends a process for want of memory by SIGKILL only.
            if crash.signal.is_some_and(|signal| signal != Signal::SIGKILL as i32) {
                let sender = "another program sent it, or the node itself";
                return CheckOutcome::Inconclusive(format!(
                    "{node} {ended}, which grudge did not send: {sender}{}",
                    log(crash)
                ));
            }
            CheckOutcome::Overload(format!(
                "{node} {ended}, which grudge did not send: the kernel may have run out of memory (`dmesg` tells), or \
                 another program sent it{}",
                log(crash)
            ))
        }
    }
}

fn is_unexplained(crash: &Crash) -> bool {
    !crash.killed && crash.after.is_none()
}

fn failed_node(crash: &Crash) -> Box<FailedNode> {
    let logged = crash.last_words.as_ref().map(ToString::to_string);
    let last_lines = crash.log.iter().map(|line| readable(line).into_owned()).collect();
    Box::new(FailedNode { node: crash.node.clone(), status: Some(crash.status.clone()), logged, last_lines })
}

/// Tells the first crash from others: by the line in which its node has said why, or else by its exit code.
fn crash_detail(crashes: &[Crash]) -> Option<String> {
    let Crash { last_words, code, .. } = crashes.iter().find(|crash| is_unexplained(crash))?;
    last_words.as_ref().and_then(log_signature::of_last_words).or(code.map(|code| code.to_string()))
}

/// Returns the end of a sentence that shows a node's last log lines.
fn log(crash: &Crash) -> String {
    if crash.log.is_empty() {
        return "; its log is empty".to_owned();
    }

    let lines = crash.log.iter().map(|line| format!("\n    {}", readable(line))).collect::<String>();
    format!("; its last log lines:{lines}")
}

/// Names a crash by its signal. All exit codes have one name.
fn crash_anomaly(crash: &Crash) -> String {
    match crash.signal.map(Signal::try_from) {
        None => "crashed: exit code".to_owned(),
        Some(Ok(signal)) => format!("crashed: killed by {signal}"),
        Some(Err(_)) => "crashed: killed by signal".to_owned(),
    }
}

/// Checks that all faults have a receipt.
fn in_force(
    history: &PairedHistory<'_>,
    report: &NemesisReport,
    interrupted: bool,
    options: &CheckOptions,
) -> CheckOutcome {
    if let Some(unhealed) = &report.unhealed {
        return CheckOutcome::Inconclusive(format!(
            "the faults could not be healed, so recovery was not checked: {unhealed}"
        ));
    }

    match report.unproven.first() {
        None if report.in_force == 0 && !interrupted => CheckOutcome::Inconclusive(
            "no fault was injected: the reasons are in the fault table; a longer --time may help".to_owned(),
        ),
        None => silenced::impossible(history.operations(), &report.periods, options.any_of, &options.declarations)
            .map_or(CheckOutcome::Passed, CheckOutcome::Inconclusive),
        Some(first) => CheckOutcome::Inconclusive(format!(
            "{} not injected, or not proven to be in force until the end; the first: {first}",
            if report.unproven.len() == 1 {
                "a fault was".to_owned()
            } else {
                format!("{} faults were", report.unproven.len())
            }
        )),
    }
}

/// Checks that the run was not cut short and meets the minimum activity. Returns `None` if it passes.
fn completeness(history: &History, outcome: &RunOutcome, options: &CheckOptions) -> Option<CheckOutcome> {
    if let Some(DetectedViolation { checker, reason, index, time }) = &outcome.violation {
        return Some(CheckOutcome::Inconclusive(format!(
            "the run ended early (--fail-fast) at {:.1} s, after event {index} violated `{checker}`: {reason}; the other \
             checks cover the operations until then",
            time.as_secs_f64()
        )));
    }

    if outcome.interrupted {
        return Some(CheckOutcome::Inconclusive(
            "the run was interrupted; the other checks cover the operations until then".to_owned(),
        ));
    }

    let require = options.require;
    let missing = require::unmet(history, &outcome.nemesis.periods, require, &options.declarations);
    missing.or_else(|| require::missing_elections(outcome.nemesis.leader_changes, require)).map(CheckOutcome::TooLittle)
}

#[cfg(test)]
mod tests {
    use grudge_checkers::verdict::Verdict;
    use grudge_nodes::replica::ReplicaEvent as Reported;
    use grudge_testbed::fault::FaultError;
    use grudge_workloads::check::FailureClass;
    use grudge_workloads::generator::Worker;
    use grudge_workloads::operation::ErrorKind;

    use super::*;
    use crate::runner::caveats::AnswerTally;
    use crate::runner::failed_call::FailedCall;
    use crate::runner::recovery::{Ending, Recovery, UnrecoveredWorker};

    fn processes(crashes: &[Crash]) -> CheckOutcome {
        super::processes(crashes, &Handicaps::default())
    }

    fn options() -> CheckOptions {
        CheckOptions {
            faults: true,
            recovery: Duration::ZERO,
            require: Require::default(),
            any_of: None,
            nodes: 1,
            workers: 1,
            timeout: Duration::ZERO,
            declarations: Declarations::default(),
            handicaps: Handicaps::default(),
        }
    }

    fn uneventful() -> RunOutcome {
        RunOutcome {
            nemesis: NemesisReport::default(),
            crashes: Vec::new(),
            recovery: None,
            interrupted: false,
            violation: None,
            answers: AnswerTally::new(1),
        }
    }

    /// The events of one node, for each of its processes.
    type Incarnations<'a> = &'a [&'a [Reported]];

    fn judged(nodes: &[Incarnations<'_>]) -> Option<Verdict> {
        let folder = tempfile::tempdir().expect("a temporary folder");
        let mut files = Vec::new();
        for (id, incarnations) in (1..).map(NodeId).zip(nodes) {
            let path = folder.path().join(id.to_string());
            for incarnation in *incarnations {
                let mut writer = events::EventWriter::begin(&path).expect("the folder is there");
                incarnation.iter().for_each(|event| writer.note(event));
                writer.flush().expect("a few bytes");
            }

            files.push((id, path));
        }

        replicas(&files).map(|judgement| judgement.verdict)
    }

    fn applied(position: u64, digest: u64) -> Reported {
        Reported::Applied { position, digest }
    }

    #[test]
    fn replicas_that_agree_are_valid_despite_restarts_and_lag() {
        let all = [applied(1, 7), applied(2, 8), applied(3, 9)];
        let again = [Reported::Restored { position: 2 }, applied(3, 9)];
        assert_eq!(judged(&[&[&all], &[&all[..2], &all], &[&all[..1], &again]]), Some(Verdict::Valid));
        assert_eq!(judged(&[]), None, "a system without event files gets no verdict");
    }

    #[test]
    fn each_broken_invariant_names_node_position_and_digests() {
        let leads = [Reported::Leading { epoch: 4 }];
        let table: [(&[Incarnations<'_>], &[&str]); 4] = [
            (&[&[&leads], &[&[]], &[&leads]], &["leader uniqueness", "n3", "epoch 4", "n1"]),
            (&[&[&[applied(1, 7)]], &[&[applied(1, 8)]]], &["agreement", "n2", "0x1", "0x8", "n1", "0x7"]),
            (&[&[&[applied(2, 7), applied(1, 8)]]], &["order", "n1"]),
            (&[&[&[applied(1, 7), applied(2, 8)]], &[&[applied(2, 8)]]], &["prefix", "n2", "without 0x1"]),
        ];

        for (nodes, words) in table {
            match judged(nodes) {
                Some(Verdict::Invalid { witness }) => {
                    assert!(words.iter().all(|word| witness.reason.contains(word)), "{words:?}: {}", witness.reason);
                }
                other => panic!("{words:?}: {other:?}"),
            }
        }
    }

    #[test]
    fn a_node_killed_by_another_program_is_no_crash() {
        let killed = || Crash { killed: true, ..crash(Some(Signal::SIGKILL)) };
        assert_eq!(processes(&[]), CheckOutcome::Passed);
        assert!(matches!(processes(&[killed()]), CheckOutcome::Overload(reason) if reason.contains("did not send")));
        assert!(matches!(processes(&[killed(), crash(None)]), CheckOutcome::Violation { .. }));
    }

    fn crash(signal: Option<Signal>) -> Crash {
        let signal = signal.map(|signal| signal as i32);
        Crash {
            node: "n1".to_owned(),
            status: "in any words".to_owned(),
            code: None,
            signal,
            killed: false,
            after: None,
            log: vec![],
            last_words: None,
        }
    }

    #[test]
    fn a_crash_is_named_by_its_signal() {
        let anomaly = |signal| processes(&[crash(signal)]).record("processes").anomaly;
        assert_eq!(anomaly(None).as_deref(), Some("crashed: exit code"));
        assert_eq!(anomaly(Some(Signal::SIGSEGV)).as_deref(), Some("crashed: killed by SIGSEGV"));
    }

    #[test]
    fn crashes_are_told_apart_by_their_fatal_line_or_their_exit_code() {
        let detail = |line: &str| {
            crash_detail(&[Crash {
                code: Some(3),
                last_words: grudge_testbed::cluster::LastWords::find(line, false),
                ..crash(None)
            }])
        };
        assert_eq!(detail("FATAL: bad checksum in segment 7").as_deref(), Some("FATAL: bad checksum in segment"));
        assert_eq!(detail("listening").as_deref(), Some("3"));
    }

    #[test]
    fn an_idle_run_has_another_class_than_an_interrupted_one() {
        let class = |interrupted| {
            let outcome = RunOutcome { interrupted, ..uneventful() };
            completeness(&History::default(), &outcome, &options())?.record("completeness").class
        };

        assert_eq!(class(false), Some(FailureClass::TooLittle));
        assert_eq!(class(true), Some(FailureClass::Inconclusive));
    }

    #[test]
    fn a_node_that_grudge_could_not_restart_is_no_violation() {
        let liveness_after = |error: FaultError| {
            let mut nemesis = NemesisReport::default();
            nemesis.add_unproven(&error);
            let worker = UnrecoveredWorker {
                worker: Worker(0),
                process: 0,
                node: "n1".to_owned(),
                errors: vec![FailedCall {
                    f: "read",
                    error: "connection-refused".to_owned(),
                    kind: ErrorKind::Unreachable,
                }],
                said: None,
            };

            let ending = Ending::Stalled { waited: None, needed: Duration::ZERO };
            let recovery = Some(Recovery { unrecovered: vec![worker], ending });
            let outcome = RunOutcome { nemesis, recovery, ..uneventful() };

            let history = History::default();
            let record =
                harness(&PairedHistory::new(&history).expect("it is empty"), &outcome, &options()).swap_remove(1);
            (record.verdict.name(), record.class)
        };

        let not_restarted = liveness_after(FaultError::failed("restart", "cannot fork"));
        assert_eq!(not_restarted, ("unknown", Some(FailureClass::Inconclusive)));

        let hanging = liveness_after(FaultError::no_receipt("restart", "it hangs"));
        assert_eq!(hanging, ("invalid", Some(FailureClass::Liveness)));
    }

    #[test]
    fn unreadable_events_give_an_unknown_verdict() {
        let lost = replicas(&[(NodeId(1), "/no/such/file".into())]).expect("it is judged");
        assert!(matches!(lost.verdict, Verdict::Unknown { reason } if reason.contains("/no/such/file")));
    }
}
