//! The ways in which a correct system may be too slow for its first trial. It then gets another one that allows for it.

use std::time::Duration;

use grudge_checkers::history::{Event, Kind};
use grudge_checkers::verdict::Verdict;
use grudge_reports::Results;
use grudge_run::runner::history_file;
use grudge_testbed::finding::{CheckId, Findings};
use grudge_testbed::spec::require::Require;
use grudge_testbed::spec::{TestSpec, to_std};
use grudge_testbed::store::RunFolder;
use grudge_workloads::check::Doubt;
use grudge_workloads::operation::ErrorKind;
use grudge_workloads::planned;
use jiff::SignedDuration;

const LONG_TIMEOUT: SignedDuration = SignedDuration::from_secs(15);
/// The time in which one worker makes enough of such calls for a verdict.
const LONG_TEST: SignedDuration = SignedDuration::from_mins(5);
/// Operations a second.
const LOW_RATE: f64 = 20.0;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slowness {
    /// Calls time out.
    Calls,
    /// Calls time out even with a long timeout, since they wait for each other. Each of so many nodes gets one worker.
    Queue { nodes: usize },
    /// The last phase of a plan waits for the application to work off a backlog.
    Backlog,
    /// It refuses calls for a while, as one with a limit on their rate does, and a trial waits less than a test.
    Refusals,
    /// The last phase of a plan takes longer than a trial waits, as one that begins with a sleep does.
    LastPhase,
}

impl Slowness {
    /// Returns what may explain the trouble of a trial. Slowness does not explain a wrong answer.
    pub(super) fn of(results: &Results, folder: &RunFolder) -> anyhow::Result<Option<Slowness>> {
        if Findings::of(&results.judgements).iter().any(|found| *found.check() != CheckId::Liveness) {
            return Ok(None);
        }

        // The probe of the recovery phase has tried whether the system is slow. A call that timed out before that phase
        // may belong to an operation that it does not have.
        let history = history_file::read(&folder.history())?;
        let timeout = to_std(results.spec.timeout);
        let is_slow = results.judgements.iter().any(|record| record.doubt.is_some_and(Doubt::is_about_timeouts));

        if is_slow
            || history
                .operations()?
                .iter()
                .any(|call| ErrorKind::of_recorded(call, timeout) == Some(ErrorKind::Timeout))
        {
            return Ok(Some(Slowness::Calls));
        }

        let mut liveness = results.judgements.iter().filter(|record| CheckId::Liveness.made(record));
        let has_not_recovered = liveness.any(|record| record.verdict != Verdict::Valid);

        if results.spec.workload != planned::NAME || results.total().ok == 0 {
            let has_served_all = results.operations.values().all(|calls| calls.ok > 0);
            return Ok((has_not_recovered && has_served_all).then_some(Slowness::Refusals));
        }

        // A backlog that is worked off in the end would be too long after a whole test.
        let expected_end = to_std(results.spec.time) * 2;
        let is_late = |event: &Event| event.kind == Kind::Fail && Duration::from_nanos(event.time) > expected_end;

        let has_waited = has_not_recovered || history.events.iter().any(is_late);
        if has_waited {
            return Ok(Some(Slowness::Backlog));
        }

        // A last phase that is cut off leaves the checks without its operations.
        Ok(matches!(results.verdict, Verdict::Unknown { .. }).then_some(Slowness::LastPhase))
    }

    /// Changes a trial so that it allows for this. `usual` is the test that `grudge test` would run.
    pub(super) fn allow(self, trial: TestSpec, usual: &TestSpec) -> TestSpec {
        match self {
            Slowness::Calls => TestSpec { timeout: LONG_TIMEOUT, ..trial },
            Slowness::Queue { nodes } => {
                // Such a server completes only a few calls even in the time of a whole test.
                let require = Require { ok: 1, ..trial.require };
                let TestSpec { time, recovery, .. } = *usual;
                TestSpec { timeout: LONG_TIMEOUT, concurrency: nodes, time, recovery, require, ..trial }
            }
            Slowness::Backlog => TestSpec { rate: Some(LOW_RATE), recovery: usual.recovery, ..trial },
            Slowness::Refusals | Slowness::LastPhase => TestSpec { recovery: usual.recovery, ..trial },
        }
    }

    pub(super) fn sentence(self) -> &'static str {
        match self {
            Slowness::Calls => "Its calls can take longer than the usual timeout.",
            Slowness::Queue { .. } => {
                "Its calls can take longer than the usual timeout, and even longer if there are several at once."
            }
            Slowness::Backlog => "At the usual rate, it leaves a backlog for the last phase to wait for.",
            Slowness::LastPhase => "Its last phase takes some seconds.",
            Slowness::Refusals => {
                "It has refused calls for some seconds. If it limits their rate, a lower --rate avoids that."
            }
        }
    }

    /// Returns the options of `grudge test` that allow for this.
    pub(super) fn options(self) -> String {
        match self {
            Slowness::Calls => format!("--timeout {LONG_TIMEOUT:#}"),
            Slowness::Queue { nodes } => {
                format!("--timeout {LONG_TIMEOUT:#} --concurrency {nodes} --time {LONG_TEST:#}")
            }
            Slowness::Backlog => format!("--rate {LOW_RATE}"),
            Slowness::Refusals | Slowness::LastPhase => String::new(),
        }
    }
}

/// What a trial has shown of the speed of a system.
#[derive(Clone, Copy)]
pub(super) struct TrialSummary {
    /// What the trial has allowed for.
    pub(super) allowed: Option<Slowness>,
    /// What may explain the trouble that it has had all the same.
    pub(super) seen: Option<Slowness>,
    pub(super) has_successes: bool,
    pub(super) nodes: usize,
}

impl TrialSummary {
    /// Returns what the next trial allows for, unless this was the last.
    pub(super) fn next_allowance(self) -> Option<Slowness> {
        match (self.allowed, self.seen) {
            (None, seen) => seen,
            // A server that answers some calls may only be unable to do several at once.
            (Some(Slowness::Calls), Some(Slowness::Calls)) if self.has_successes => {
                Some(Slowness::Queue { nodes: self.nodes })
            }
            _ => None,
        }
    }

    /// Returns what tests should allow for. Nothing is advised if calls have timed out in spite of it.
    pub(super) fn advice(self) -> Option<Slowness> {
        if self.seen == Some(Slowness::Calls) { None } else { self.allowed }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CALLS: Option<Slowness> = Some(Slowness::Calls);
    const QUEUE: Option<Slowness> = Some(Slowness::Queue { nodes: 3 });
    const BACKLOG: Option<Slowness> = Some(Slowness::Backlog);

    fn trial(allowed: Option<Slowness>, seen: Option<Slowness>) -> TrialSummary {
        TrialSummary { allowed, seen, has_successes: true, nodes: 3 }
    }

    #[test]
    fn calls_that_time_out_get_a_long_timeout_and_then_fewer_workers() {
        assert_eq!([None, CALLS, QUEUE].map(|allowed| trial(allowed, CALLS).next_allowance()), [CALLS, QUEUE, None]);
    }

    #[test]
    fn a_server_that_answers_nothing_is_not_tried_with_fewer_workers() {
        assert_eq!(TrialSummary { has_successes: false, ..trial(CALLS, CALLS) }.next_allowance(), None);
    }

    #[test]
    fn a_backlog_gets_one_more_trial() {
        assert_eq!([None, BACKLOG].map(|allowed| trial(allowed, BACKLOG).next_allowance()), [BACKLOG, None]);
    }

    #[test]
    fn only_what_has_ended_the_timeouts_is_advised() {
        assert_eq!([None, CALLS].map(|seen| trial(QUEUE, seen).advice()), [QUEUE, None]);
    }
}
