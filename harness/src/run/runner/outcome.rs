//! The end of a run, before its history is checked.

use super::monitor::DetectedViolation;
use super::recovery::Recovery;
use crate::cluster::Crash;
use crate::nemesis::NemesisReport;

/// The end of a run, before its history is checked.
pub(crate) struct RunOutcome {
    pub(crate) nemesis: NemesisReport,
    pub(crate) crashes: Vec<Crash>,
    /// The end of the recovery phase; none if recovery was not checked.
    pub(crate) recovery: Option<Recovery>,
    pub(crate) interrupted: bool,
    /// The violation that ended the run early.
    pub(crate) violation: Option<DetectedViolation>,
}
