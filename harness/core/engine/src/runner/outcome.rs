//! The end of a run in any world, and the checks of its history.

use std::time::Duration;

use anyhow::Result;
use grudge_checkers::history::History;
use grudge_checkers::paired::PairedHistory;
use grudge_testbed::cluster::Crash;
use grudge_testbed::nemesis::NemesisReport;
use grudge_workloads::check::{Check, CheckRecord, check_paired};

use super::RunResult;
use super::caveats::AnswerTally;
use super::checks::{self, CheckOptions};
use super::monitor::DetectedViolation;
use super::recovery::Recovery;

/// The end of a run, before its history is checked.
pub(crate) struct RunOutcome {
    pub(crate) nemesis: NemesisReport,
    pub(crate) crashes: Vec<Crash>,
    /// The end of the recovery phase; none if recovery was not checked.
    pub(crate) recovery: Option<Recovery>,
    pub(crate) interrupted: bool,
    /// The violation that ended the run early.
    pub(crate) violation: Option<DetectedViolation>,
    /// The outcomes of its operations.
    pub(crate) answers: AnswerTally,
}

impl RunOutcome {
    /// Checks the history with the workload's checkers and the harness's own. `of_nodes` are the results of the checks
    /// that only the run's world can make, which are reported between those.
    ///
    /// # Errors
    /// The operations of the history do not pair, which is a failure of the harness.
    pub(crate) fn judge(
        &self,
        history: History,
        checks: Vec<Check>,
        of_nodes: Vec<CheckRecord>,
        options: &CheckOptions,
    ) -> Result<RunResult> {
        let paired = PairedHistory::new(&history)?;
        let mut judgements = check_paired(checks, &paired);
        judgements.extend(of_nodes);
        judgements.extend(checks::harness(&paired, self, options));

        let positions = paired.into_positions();
        let leader_changes = self.nemesis.leader_changes;
        Ok(RunResult { history, positions, judgements, longest_stall: Duration::ZERO, leader_changes })
    }
}
