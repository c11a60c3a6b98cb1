//! Verdicts with the name of the anomaly, by which programs tell violations apart.
//!
//! The reason of a verdict is for people, and its words may change. The name of an anomaly is an identifier: users
//! recognise their known defects by fingerprints that are made of it. Neither change the name of an anomaly, nor give
//! one to a violation that was released without: such a violation gets a detail instead.

mod read_anomaly;

use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{History, Kind};
use serde::{Deserialize, Serialize};

pub use self::read_anomaly::ReadAnomaly;
use crate::mentions;
use crate::verdict::{Verdict, Witness};

/// A verdict with the anomaly that the check has found, and with its measurements.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Diagnosis {
    /// The answer.
    pub verdict: Verdict,
    /// The name of the anomaly, such as `lost` or `G-single`. Every invalid verdict has one, and no other.
    pub anomaly: Option<String>,
    /// The rule that is broken, such as `wrong total`, if the anomaly is only called after an operation.
    pub detail: Option<String>,
    /// Other results, one line each.
    pub notes: Vec<String>,
    /// An example of each other anomaly that the check has found. None if it ends at its first violation.
    pub further: Option<Vec<Violation>>,
}

/// An anomaly with its counterexample.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Violation {
    /// The name of the anomaly.
    pub anomaly: String,
    /// The counterexample.
    pub witness: Witness,
}

/// What a violation is called: the fields of a [`Diagnosis`] with these names.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct AnomalyName {
    /// The name of the anomaly.
    pub anomaly: String,
    /// The rule that is broken, if the anomaly is only called after an operation.
    pub detail: Option<String>,
}

impl AnomalyName {
    /// Names an anomaly that needs no detail.
    #[doc(hidden)]
    pub fn new(anomaly: String) -> AnomalyName {
        AnomalyName { anomaly, detail: None }
    }
}

/// The name of a violation, and the field of a [`Diagnosis`] that holds it.
#[derive(Clone, Copy, PartialEq, Eq)]
#[doc(hidden)]
pub enum ViolationName {
    Anomaly(&'static str),
    Detail(&'static str),
}

impl ViolationName {
    /// Reports a violation with this name.
    pub fn diagnosis(self, witness: Witness) -> Diagnosis {
        match self {
            ViolationName::Anomaly(anomaly) => Diagnosis::invalid(Some(anomaly), witness),
            ViolationName::Detail(detail) => Diagnosis::detailed(detail, witness),
        }
    }
}

impl Diagnosis {
    /// Reports that the history has the property.
    #[must_use]
    pub fn valid() -> Diagnosis {
        Diagnosis { verdict: Verdict::Valid, anomaly: None, detail: None, notes: Vec::new(), further: None }
    }

    /// Reports that the check could not decide.
    #[must_use]
    pub fn unknown(reason: impl Into<String>) -> Diagnosis {
        Diagnosis { verdict: Verdict::Unknown { reason: reason.into() }, ..Diagnosis::valid() }
    }

    /// Reports a violation. An anomaly without a name is called after the last successful operation of its
    /// counterexample: ``at `read` ``.
    #[must_use]
    pub fn invalid(anomaly: Option<&str>, witness: Witness) -> Diagnosis {
        let anomaly = anomaly.map_or_else(|| name_by_operation(&witness), str::to_owned);
        Diagnosis { verdict: Verdict::Invalid { witness }, anomaly: Some(anomaly), ..Diagnosis::valid() }
    }

    /// Reports a violation whose anomaly has no name, with the rule that it breaks.
    #[must_use]
    pub fn detailed(detail: &str, witness: Witness) -> Diagnosis {
        Diagnosis { detail: Some(detail.to_owned()), ..Diagnosis::invalid(None, witness) }
    }

    /// Rewords all its sentences as [`mentions::as_clients`] does.
    #[doc(hidden)]
    pub fn speak_of_clients(&mut self) {
        self.verdict.speak_of_clients();

        let further = self.further.iter_mut().flatten().map(|violation| &mut violation.witness.reason);
        for sentence in self.notes.iter_mut().chain(further) {
            *sentence = mentions::as_clients(sentence);
        }
    }

    /// Reports the first of these violations, and keeps the first of each other anomaly. It is valid if there are none.
    #[doc(hidden)]
    pub fn of_all(violations: impl IntoIterator<Item = Diagnosis>) -> Diagnosis {
        let mut violations = violations.into_iter();
        let Some(first) = violations.next() else { return Diagnosis::valid() };

        let further = violations.filter_map(|diagnosis| match diagnosis.verdict {
            Verdict::Invalid { witness } => Some(Violation { anomaly: diagnosis.anomaly?, witness }),
            _ => None,
        });
        first.with_further(further)
    }

    /// Sets the rule that is broken.
    #[must_use]
    #[doc(hidden)]
    pub fn with_detail(self, detail: Option<&str>) -> Diagnosis {
        Diagnosis { detail: detail.map(str::to_owned), ..self }
    }

    /// Keeps the first violation of each anomaly other than its own, if it is invalid.
    #[doc(hidden)]
    pub fn with_further(self, violations: impl IntoIterator<Item = Violation>) -> Diagnosis {
        let Some(own) = &self.anomaly else { return self };

        let mut further: Vec<Violation> = Vec::new();
        for violation in violations {
            if violation.anomaly != *own && further.iter().all(|kept| kept.anomaly != violation.anomaly) {
                further.push(violation);
            }
        }
        Diagnosis { further: Some(further), ..self }
    }

    /// Wraps the verdict of a check that has no names for its anomalies.
    #[must_use]
    pub fn unnamed(verdict: Verdict) -> Diagnosis {
        match verdict {
            Verdict::Valid => Diagnosis::valid(),
            Verdict::Unknown { reason } => Diagnosis::unknown(reason),
            Verdict::Invalid { witness } => Diagnosis::invalid(None, witness),
        }
    }

    /// Returns the name of its violation, if it has one.
    #[doc(hidden)]
    pub fn name(&self) -> Option<AnomalyName> {
        Some(AnomalyName { anomaly: self.anomaly.clone()?, detail: self.detail.clone() })
    }

    /// Sets the measurements.
    #[must_use]
    pub fn with_notes(self, notes: Vec<String>) -> Diagnosis {
        Diagnosis { notes, ..self }
    }

    /// Pairs a history and checks it. The verdict is `unknown` if its events do not pair.
    #[doc(hidden)]
    pub fn of<'h>(history: &'h History, check: impl FnOnce(&PairedHistory<'h>) -> Diagnosis) -> Diagnosis {
        match PairedHistory::new(history) {
            Ok(paired) => check(&paired),
            Err(error) => Diagnosis::unknown(error.to_string()),
        }
    }
}

fn name_by_operation(witness: &Witness) -> String {
    let succeeded = witness.events.iter().rfind(|event| event.kind == Kind::Ok);
    match succeeded.or(witness.events.last()) {
        Some(last) => format!("at `{}`", last.f),
        None => "contradiction".to_owned(),
    }
}
