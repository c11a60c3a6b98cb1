//! What a search learns from the checks of a run: its findings with their reasons, or why it has none.

use std::fmt;

use grudge_checkers::verdict::Verdict;
use grudge_lab::Trial;
use grudge_reports::{CheckRecord, FailureClass, Triage, first_line};
use grudge_testbed::console::names::shortened;
use grudge_testbed::finding::{CheckId, Finding};
use serde::Serialize;

/// The most characters of a reason in a summary, where each has one line.
const MAX_REASON: usize = 300;

/// A finding with the first line of its reason.
#[derive(Clone, Debug, Serialize)]
#[serde(into = "SymptomRecord")]
pub struct Symptom {
    pub(crate) finding: Finding,
    pub(crate) reason: String,
}

/// A symptom in JSON.
#[derive(Serialize)]
struct SymptomRecord {
    name: Finding,
    check: String,
    /// The part of the name that follows the check.
    anomaly: Option<String>,
    reason: String,
}

impl Symptom {
    /// Returns the symptoms of a run, the most telling first. `longest_stall` is that of its machine, in seconds.
    pub fn all(judgements: &[CheckRecord], longest_stall: f64) -> Vec<Symptom> {
        // A cluster does not recover from most violations, so that counts only alone, and not on a stalled machine.
        let class = Triage::of("", judgements, longest_stall).map(|triage| triage.class);
        let Some(FailureClass::Violation | FailureClass::Liveness) = class else { return Vec::new() };

        let failed = judgements.iter().filter(|record| !record.finding && record.class == class);
        let mut symptoms: Vec<Symptom> = failed.filter_map(Symptom::of).collect();
        symptoms.sort_by_key(|symptom| !symptom.finding.check().is_cause());
        symptoms
    }

    /// Returns the symptoms of a run of a lab.
    pub(crate) fn of_trial(trial: &Trial) -> Vec<Symptom> {
        Symptom::all(trial.judgements(), trial.longest_stall())
    }

    fn of(record: &CheckRecord) -> Option<Symptom> {
        let Verdict::Invalid { witness } = &record.verdict else { return None };
        Some(Symptom { finding: Finding::of(record), reason: brief(&witness.reason) })
    }

    /// Returns true if a run with these symptoms shows the same defect, as far as their names tell.
    pub(crate) fn is_among(&self, symptoms: &[Symptom]) -> bool {
        symptoms.iter().any(|other| other.finding.is_same_defect(&self.finding))
    }
}

/// Shortens a reason to one line of a summary.
pub(super) fn brief(reason: &str) -> String {
    shortened(first_line(reason), MAX_REASON)
}

/// Returns the reason why the operations of a run were not checked, if they were not and it has no symptoms.
pub(crate) fn doubt(judgements: &[CheckRecord], symptoms: &[Symptom]) -> Option<String> {
    if !symptoms.is_empty() {
        return None;
    }

    // Steps of a drawn script wait for cues that may not come, which is no flaw of the run.
    let mut counted = judgements.iter().filter(|record| !record.finding && !CheckId::Faults.made(record));
    counted.find_map(|record| Some(format!("{}: {}", record.checker, record.verdict.reason()?)))
}

/// Returns the first symptom of a run, or else the reason why it was not checked; none if it is valid.
pub(crate) fn why_not_valid(trial: &Trial) -> Option<String> {
    let symptoms = Symptom::of_trial(trial);
    let unchecked = || doubt(trial.judgements(), &symptoms).map(|doubt| brief(&doubt));
    symptoms.first().map(Symptom::to_string).or_else(unchecked)
}

impl From<Symptom> for SymptomRecord {
    fn from(Symptom { finding, reason }: Symptom) -> SymptomRecord {
        let anomaly = finding.kind().or_else(|| finding.anomaly().map(str::to_owned));
        SymptomRecord { check: finding.check().to_string(), anomaly, name: finding, reason }
    }
}

impl fmt::Display for Symptom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.finding.fmt(f)
    }
}
