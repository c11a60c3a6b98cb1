//! The outcomes of the harness's own checks, which can fail in more ways than a check of safety.

use grudge_checkers::diagnosis::Diagnosis;
use grudge_checkers::history::Event;
use grudge_checkers::verdict::Witness;
use grudge_testbed::console::names::counted;
use grudge_testbed::finding::{CheckId, NO_RECOVERY};
use grudge_workloads::check::{CheckRecord, Doubt, FailureClass};

/// The outcome of a check. Each way to fail is a [`FailureClass`], so a check cannot fail without choosing one.
#[derive(Debug, PartialEq)]
pub enum CheckOutcome {
    Passed,
    /// A node has crashed or broken an invariant. The anomaly is a part of the fingerprint, and must not be reworded.
    Violation {
        anomaly: String,
        reason: String,
    },
    /// The system did not recover. The events are the last ones of the workers that show it.
    Liveness {
        reason: String,
        events: Vec<Event>,
    },
    /// The system seems to have given up, but that proves nothing against it.
    Doubtful(Doubt, String),
    /// The machine has run out of resources.
    Overload(String),
    /// Too few operations have succeeded.
    TooLittle(String),
    /// The check could not decide.
    Inconclusive(String),
}

impl CheckOutcome {
    /// Reports the first of several violations, with the number of the others.
    pub fn first_violation(anomaly: &str, reason: String, others: usize) -> CheckOutcome {
        let reason = if others == 0 { reason } else { format!("{reason} (and {})", counted(others, "more violation")) };
        CheckOutcome::Violation { anomaly: anomaly.to_owned(), reason }
    }

    /// Records it like [`CheckOutcome::record`]. If the check has failed, `detail` tells that from its other failures.
    pub fn record_with(self, check: impl Into<CheckId>, detail: Option<String>) -> CheckRecord {
        let is_invalid = matches!(self, CheckOutcome::Violation { .. } | CheckOutcome::Liveness { .. });
        CheckRecord { detail: detail.filter(|_| is_invalid), ..self.record(check) }
    }

    /// Records it as the result of the required check with this name.
    pub fn record(self, check: impl Into<CheckId>) -> CheckRecord {
        let check = check.into();
        let invalid =
            |anomaly: &str, reason, events| Diagnosis::invalid(Some(anomaly), Witness { key: None, reason, events });

        let (class, diagnosis) = match self {
            CheckOutcome::Passed => return CheckRecord::new(check.name(), Diagnosis::valid()),
            CheckOutcome::Violation { anomaly, reason } => {
                (FailureClass::Violation, invalid(&anomaly, reason, Vec::new()))
            }
            CheckOutcome::Liveness { reason, events } => (FailureClass::Liveness, invalid(NO_RECOVERY, reason, events)),
            CheckOutcome::Doubtful(doubt, reason) => {
                let record = CheckRecord::new(check.name(), Diagnosis::unknown(reason));
                return CheckRecord { class: Some(doubt.class()), doubt: Some(doubt), ..record };
            }
            CheckOutcome::Overload(reason) => (FailureClass::Overload, Diagnosis::unknown(reason)),
            CheckOutcome::TooLittle(reason) => (FailureClass::TooLittle, Diagnosis::unknown(reason)),
            CheckOutcome::Inconclusive(reason) => (FailureClass::Inconclusive, Diagnosis::unknown(reason)),
        };
        CheckRecord { class: Some(class), ..CheckRecord::new(check.name(), diagnosis) }
    }
}
