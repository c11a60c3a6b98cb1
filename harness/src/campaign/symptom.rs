//! Symptoms: the ways in which a run fails, told apart more finely than by the names of checks.

use std::fmt;

use grudge_checkers::verdict::Verdict;
use serde::Serialize;

use crate::console::names::shortened;
use crate::report::{CheckRecord, FailureClass, Triage, first_line};

/// Checks whose violations are causes of what clients see, and so say more.
const CAUSES: [&str; 3] = ["replicas", "processes", "logs"];
/// Checks whose reasons quote the log of a node.
const QUOTING: [&str; 2] = ["processes", "logs"];
/// The most characters of a reason.
const MAX_REASON: usize = 300;

const CROWDED: &str = "no recovery in time, while other runs kept all processors busy; try fewer --jobs";

/// A failed check with its anomaly. Two are equal whatever their reasons.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Symptom {
    pub(crate) check: String,
    /// The anomaly, for a crash with what the node has logged.
    pub(crate) anomaly: Option<String>,
    /// The first line of the reason.
    pub(crate) reason: String,
}

impl Symptom {
    /// Returns the symptoms of a run, the most telling first. `longest_stall` is that of its machine, in seconds.
    pub(crate) fn all(judgements: &[CheckRecord], longest_stall: f64) -> Vec<Symptom> {
        // A cluster does not recover from most violations, so that counts only alone, and not on a stalled machine.
        let class = Triage::of("", judgements, longest_stall).map(|triage| triage.class);
        let Some(FailureClass::Violation | FailureClass::Liveness) = class else { return Vec::new() };

        let failed = judgements.iter().filter(|record| !record.finding && record.class == class);
        let mut symptoms: Vec<Symptom> = failed.filter_map(Symptom::of).collect();
        symptoms.sort_by_key(|symptom| !CAUSES.contains(&symptom.check.as_str()));
        symptoms
    }

    fn of(record: &CheckRecord) -> Option<Symptom> {
        let Verdict::Invalid { witness } = &record.verdict else { return None };

        let quotes_log = QUOTING.contains(&record.checker.as_str());
        let logged = record.detail.as_ref().filter(|_| quotes_log);

        let anomaly = match (&record.anomaly, logged) {
            (Some(anomaly), Some(logged)) => Some(format!("{anomaly}: {logged}")),
            (anomaly, _) => anomaly.clone(),
        };

        let reason = shortened(first_line(&witness.reason), MAX_REASON);
        Some(Symptom { check: record.checker.clone(), anomaly, reason })
    }

    /// Returns true if a run with these symptoms shows the same defect, as far as symptoms tell.
    pub(crate) fn is_among(&self, symptoms: &[Symptom]) -> bool {
        // One defect may give a check several anomalies, but a crash with another message has another cause.
        match QUOTING.contains(&self.check.as_str()) {
            true => symptoms.contains(self),
            false => symptoms.iter().any(|other| other.check == self.check),
        }
    }
}

/// Returns the reason why the operations of a run were not checked, if they were not and it has no symptoms.
pub(crate) fn doubt(judgements: &[CheckRecord], symptoms: &[Symptom]) -> Option<String> {
    if !symptoms.is_empty() {
        return None;
    }

    // Steps of a drawn script wait for cues that may not come, which is no flaw of the run.
    let mut counted = judgements.iter().filter(|record| !record.finding && record.checker != "faults");
    counted.find_map(|record| Some(format!("{}: {}", record.checker, record.verdict.reason()?)))
}

/// Makes a failure to recover inconclusive if its only errors are timeouts, for a run that shared saturated processors.
pub(crate) fn blame_crowding(judgements: &mut [CheckRecord]) {
    for record in judgements.iter_mut().filter(|record| record.checker == "liveness") {
        let Verdict::Invalid { witness } = &record.verdict else { continue };

        let mut errors = witness.events.iter().filter_map(|event| event.error.as_deref());
        if errors.all(|error| error.to_lowercase().contains("timeout")) {
            record.verdict = Verdict::Unknown { reason: CROWDED.to_owned() };
            record.class = Some(FailureClass::Overload);
            record.anomaly = None;
        }
    }
}

impl PartialEq for Symptom {
    fn eq(&self, other: &Symptom) -> bool {
        self.check == other.check && self.anomaly == other.anomaly
    }
}

impl fmt::Display for Symptom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.check)?;
        self.anomaly.iter().filter(|anomaly| **anomaly != self.check).try_for_each(|anomaly| write!(f, ": {anomaly}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn symptom(check: &str, anomaly: &str) -> Symptom {
        Symptom { check: check.to_owned(), anomaly: Some(anomaly.to_owned()), reason: String::new() }
    }

    #[test]
    fn a_crash_with_another_message_is_another_defect() {
        let closed = symptom("processes", "exited: tx closed");
        assert!(closed.is_among(&[symptom("processes", "exited: tx closed")]));
        assert!(!closed.is_among(&[symptom("processes", "exited: out of range")]));
    }

    #[test]
    fn a_crowded_run_is_inconclusive_unless_the_server_answers_with_an_error() {
        let doubt_after = |error: &str| {
            let event = serde_json::json!({
                "index": 0, "time": 0, "process": 0, "type": "fail", "f": "add", "value": 1, "error": error,
            });
            let record = serde_json::json!({
                "checker": "liveness", "verdict": "invalid", "finding": false, "class": "liveness",
                "witness": { "key": null, "reason": "no recovery", "events": [event] },
            });

            let mut judgements = [serde_json::from_value(record).expect("a judgement")];
            blame_crowding(&mut judgements);
            doubt(&judgements, &Symptom::all(&judgements, 0.0))
        };
        assert_eq!(["timeout", "BucketNotFoundError"].map(doubt_after), [Some(format!("liveness: {CROWDED}")), None]);
    }

    #[test]
    fn another_anomaly_of_a_history_is_the_same_defect() {
        assert!(symptom("set-full", "lost").is_among(&[symptom("set-full", "stale")]));
    }
}
