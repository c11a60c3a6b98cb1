//! The result of a check, as a run stores it.

use std::fmt;

use grudge_checkers::diagnosis::{Diagnosis, Violation};
use grudge_checkers::verdict::Verdict;
use serde::{Deserialize, Serialize};

/// The reason why a check or a run is not valid, from the most to the least telling.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FailureClass {
    /// A check of safety has failed, or a node has crashed.
    Violation,
    /// The system did not recover.
    Liveness,
    /// The machine ran out of processor time or memory, and no violation was found.
    Overload,
    /// Too few operations have succeeded.
    TooLittle,
    /// A check could not decide, or a fault was not proven.
    Inconclusive,
    /// Grudge has failed.
    Harness,
}

impl fmt::Display for FailureClass {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The reason why a sign that a system has given up proves nothing against it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Doubt {
    /// Grudge has failed to undo a fault.
    Harness,
    /// A simulation has treated a program worse than Linux would have.
    Handicap,
    /// The client program has failed by itself.
    Client,
    /// The client or the system does not have an operation of the workload.
    Unsupported,
    /// The client could never read the system's answers.
    Unreadable,
    /// All nodes but one have refused requests from the beginning, as followers may.
    Followers,
    /// Operations still succeeded when the time was over.
    Unfinished,
    /// The client still reported a shrinking backlog when the time was over.
    Backlog,
    /// The system has answered single calls, but more slowly than the test's timeout allows.
    Slow,
    /// The system has answered single calls in time, so it was overloaded or has only just recovered.
    Late,
    /// Single calls got no answer, but a correct system may have needed longer than they have waited.
    Busy,
}

impl Doubt {
    /// Returns the class of a check that has this doubt.
    #[must_use]
    pub fn class(self) -> FailureClass {
        match self {
            Doubt::Unfinished | Doubt::Backlog | Doubt::Slow | Doubt::Late | Doubt::Busy => FailureClass::TooLittle,
            _ => FailureClass::Inconclusive,
        }
    }

    /// Returns true if calls have timed out, although the system may well work.
    #[must_use]
    pub fn is_about_timeouts(self) -> bool {
        matches!(self, Doubt::Slow | Doubt::Busy)
    }

    /// Returns true if a test with more time or less load may remove it.
    #[must_use]
    pub fn is_about_speed(self) -> bool {
        self.is_about_timeouts() || matches!(self, Doubt::Late | Doubt::Unfinished | Doubt::Backlog)
    }
}

/// A way in which a run has tested less than it seems to, and which has not decided its verdict.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Warning {
    /// A few words that are the same in every run.
    pub topic: String,
    /// The option of the test that it is about, if there is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub option: Option<String>,
    /// What was seen, and what to do.
    pub sentence: String,
}

impl Warning {
    /// Returns those of a run.
    #[must_use]
    pub fn all(records: &[CheckRecord]) -> Vec<Warning> {
        records.iter().flat_map(|record| record.warnings.iter().cloned()).collect()
    }
}

/// A node that has crashed, or has logged a fatal line.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedNode {
    /// Its name.
    pub node: String,
    /// Its exit status in words, if it has ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub status: Option<String>,
    /// The line in which it has said why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub logged: Option<String>,
    /// The end of its log at the time of its crash.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub last_lines: Vec<String>,
}

/// The result of one check, as `results.json` holds it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckRecord {
    /// The name of the check: `linearizable cas-register`.
    pub checker: String,
    /// Its verdict.
    #[serde(flatten)]
    pub verdict: Verdict,
    /// The class of the failure. It is absent if the verdict is valid, and in records of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub class: Option<FailureClass>,
    /// Why it is unknown whether the system has given up. It is absent if that is not what the check is in doubt about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub doubt: Option<Doubt>,
    /// The name of the anomaly. It is absent unless the verdict is invalid, and in records of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub anomaly: Option<String>,
    /// What tells it from other failures with that anomaly: the kind of a wrong read, the words of a fatal log line, or
    /// the error that persists. Like the anomaly, it is a part of the fingerprint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
    /// The second of the run at which a violation without a counterexample was seen, if that is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub moment: Option<f64>,
    /// The node whose crash or fatal line is the violation. It is absent in records of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub failed_node: Option<Box<FailedNode>>,
    /// An example of each other anomaly that it has found. It is absent if the check ends at its first violation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub further: Option<Vec<Violation>>,
    /// Set if the check is informational and does not affect the run's verdict.
    pub finding: bool,
    /// Measurements beside the verdict, such as the strongest level that held.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
    /// The warnings among those notes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<Warning>,
}

impl CheckRecord {
    /// Records a check of safety that counts for the run's verdict: it finds a violation or is inconclusive.
    #[must_use]
    pub fn new(checker: &str, diagnosis: Diagnosis) -> CheckRecord {
        let Diagnosis { verdict, anomaly, detail, further, notes, .. } = diagnosis;
        let class = match verdict {
            Verdict::Valid => None,
            Verdict::Unknown { .. } => Some(FailureClass::Inconclusive),
            Verdict::Invalid { .. } => Some(FailureClass::Violation),
        };
        CheckRecord {
            checker: checker.to_owned(),
            verdict,
            class,
            anomaly,
            detail,
            doubt: None,
            moment: None,
            failed_node: None,
            further,
            finding: false,
            notes,
            warnings: Vec::new(),
        }
    }

    /// Returns the names of all anomalies that it has found.
    pub fn anomalies(&self) -> impl Iterator<Item = &str> {
        let further = self.further.iter().flatten().map(|violation| violation.anomaly.as_str());
        self.anomaly.as_deref().into_iter().chain(further)
    }

    /// Records a required check that has no names for its anomalies.
    #[must_use]
    pub fn required(checker: &str, verdict: Verdict) -> CheckRecord {
        CheckRecord::new(checker, Diagnosis::unnamed(verdict))
    }
}

/// Returns the worst verdict of the checks that are not informational.
#[must_use]
pub fn overall(records: &[CheckRecord]) -> Verdict {
    let required = records.iter().filter(|record| !record.finding);
    required.fold(Verdict::Valid, |worst, record| worst.worst(record.verdict.clone()))
}
