//! Verdicts with the name of the anomaly, by which programs tell violations apart.
//!
//! The reason of a verdict is for people, and its words may change. The name of an anomaly is an identifier: users
//! recognise their known defects by fingerprints that are made of it. Neither change the name of an anomaly, nor give
//! one to a violation that was released without: such a violation gets a detail instead.

mod read_anomaly;

use serde::{Deserialize, Serialize};

pub use self::read_anomaly::ReadAnomaly;
use crate::history::{History, Kind};
use crate::paired::PairedHistory;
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

/// The name of a violation, and the field of a [`Diagnosis`] that holds it.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum ViolationName {
    Anomaly(&'static str),
    Detail(&'static str),
}

impl ViolationName {
    /// Reports a violation with this name.
    pub(crate) fn diagnosis(self, witness: Witness) -> Diagnosis {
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

    /// Reports the first of these violations, and keeps the first of each other anomaly. It is valid if there are none.
    pub(crate) fn of_all(violations: impl IntoIterator<Item = Diagnosis>) -> Diagnosis {
        let mut violations = violations.into_iter();
        let Some(first) = violations.next() else { return Diagnosis::valid() };

        let further = violations.filter_map(|diagnosis| match diagnosis.verdict {
            Verdict::Invalid { witness } => Some(Violation { anomaly: diagnosis.anomaly?, witness }),
            _ => None,
        });
        first.with_further(further)
    }

    /// Keeps the first violation of each anomaly other than its own, if it is invalid.
    pub(crate) fn with_further(self, violations: impl IntoIterator<Item = Violation>) -> Diagnosis {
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
    pub(crate) fn name(&self) -> Option<AnomalyName> {
        Some(AnomalyName { anomaly: self.anomaly.clone()?, detail: self.detail.clone() })
    }

    /// Sets the measurements.
    #[must_use]
    pub fn with_notes(self, notes: Vec<String>) -> Diagnosis {
        Diagnosis { notes, ..self }
    }

    /// Pairs a history and checks it. The verdict is `unknown` if its events do not pair.
    pub(crate) fn of<'h>(history: &'h History, check: impl FnOnce(&PairedHistory<'h>) -> Diagnosis) -> Diagnosis {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::Checker;
    use crate::history::csv;
    use crate::linearizability::Limits;

    /// Checks operations that one process makes in turn, each given as `f`, argument and result.
    fn diagnose(checker: &str, operations: &[[&str; 3]]) -> Diagnosis {
        let mut file = "process,type,f,value\n".to_owned();
        for [f, argument, result] in operations {
            let argument = argument.replace('"', "\"\"");
            let result = result.replace('"', "\"\"");
            file.push_str(&format!("0,invoke,{f},\"{argument}\"\n0,ok,{f},\"{result}\"\n"));
        }

        let (history, damage) = csv::read(file.as_bytes());
        assert!(damage.is_none(), "{damage:?}");

        let checker: Checker = checker.parse().expect("there is such a checker");
        checker.diagnose(&PairedHistory::new(&history).expect("it pairs"), &Limits::default())
    }

    #[test]
    fn checks_name_their_anomalies() {
        let table: [(&str, &[[&str; 3]], &str); 7] = [
            ("register", &[["write", "1", "1"], ["read", "null", "2"]], "at `read`"),
            ("set", &[["add", "1", "1"], ["read", "null", "[]"]], "lost"),
            ("set", &[["add", "1", "1"], ["read", "null", "[1,2]"]], "phantom"),
            ("set", &[["add", "1", "1"], ["read", "null", "[]"], ["read", "null", "[1]"]], "stale"),
            ("pairs", &[["write", "1", "1"], ["read", "null", "[[1],[]]"]], "fractured read"),
            ("monotonic", &[["increment", "3", r#"{"3":1}"#], ["increment", "3", r#"{"3":1}"#]], "lost update"),
            ("list-append", &[["txn", r#"[["r",1,null]]"#, r#"[["r",1,[7]]]"#]], "garbage-read"),
        ];

        for (checker, operations, anomaly) in table {
            let diagnosis = diagnose(checker, operations);
            assert_eq!(diagnosis.anomaly.as_deref(), Some(anomaly), "{checker}: {}", diagnosis.verdict);
        }
    }

    #[test]
    fn a_detail_tells_anomalies_without_a_name_apart() {
        let detail = |found| diagnose("counter", &[["add", "1", "1"], ["read", "null", found]]).detail;
        assert_eq!(detail("0").as_deref(), Some("missing update"));
        assert_eq!(detail("2").as_deref(), Some("extra update"));
    }

    #[test]
    fn an_element_that_was_read_but_never_acknowledged_is_no_lost_write() {
        let detail = |additions: &str| {
            let reads = "1,invoke,read,\n1,ok,read,\"[1,2]\"\n1,invoke,read,\n1,ok,read,[]\n";
            let (history, _) = csv::read(format!("process,type,f,value\n{additions}{reads}").as_bytes());
            let checker: Checker = "set".parse().expect("there is such a checker");
            checker.diagnose(&PairedHistory::new(&history).expect("it pairs"), &Limits::default()).detail
        };

        assert_eq!(detail("2,invoke,add,1\n3,invoke,add,2\n").as_deref(), Some(ReadAnomaly::Undone.name()));
        assert_eq!(detail("2,invoke,add,1\n3,invoke,add,2\n3,ok,add,2\n"), None);
    }

    #[test]
    fn only_a_violation_has_an_anomaly() {
        assert_eq!(diagnose("set", &[["add", "1", "1"], ["read", "null", "[1]"]]).anomaly, None);
        assert_eq!(diagnose("set", &[["add", "1", "1"]]).anomaly, None);

        let without_events = Witness::of(None, "lost: everything".to_owned(), []);
        assert_eq!(Diagnosis::invalid(None, without_events).anomaly.as_deref(), Some("contradiction"));
    }
}
