//! The monitor: checks each event as it is written, and detects violations that no later event can undo.

use std::time::Duration;

use grudge_checkers::history::Event;
use grudge_checkers::judgement::Checking;
use grudge_checkers::mentions;
use grudge_checkers::online::Watch;
use grudge_workloads::check::Check;

/// A violation that was detected during the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DetectedViolation {
    /// The checker of the violated property.
    pub(crate) checker: String,
    /// The reason in words.
    pub(crate) reason: String,
    /// The index of the event that completed the violation.
    pub(crate) index: u64,
    /// The time of that event.
    pub(crate) time: Duration,
}

/// Streaming checkers of a run.
pub(crate) struct ViolationMonitor {
    watched: Vec<(String, Watch)>,
    violation: Option<DetectedViolation>,
}

impl ViolationMonitor {
    /// Creates a monitor of the checks that can run online. Without `fail_fast` it watches nothing.
    pub(crate) fn new(checks: &mut [Check], fail_fast: bool) -> ViolationMonitor {
        let watched = checks.iter_mut().filter(|_| fail_fast).filter_map(Check::take_watch).collect();
        ViolationMonitor { watched, violation: None }
    }

    /// Checks the next event.
    pub(crate) fn check(&mut self, event: &Event) {
        for (checker, check) in &mut self.watched {
            if let Some(witness) = check.push(event) {
                let key = witness.key.map(|key| format!("key `{key}`: ")).unwrap_or_default();
                self.violation.get_or_insert_with(|| DetectedViolation {
                    checker: checker.clone(),
                    reason: key + &mentions::as_clients(&witness.reason),
                    index: event.index,
                    time: Duration::from_nanos(event.time),
                });
            }
        }
    }

    /// Returns the first violation.
    pub(crate) fn violation(&self) -> Option<&DetectedViolation> {
        self.violation.as_ref()
    }
}
