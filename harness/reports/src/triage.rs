//! The class and the fingerprint of a run that is not valid, by which runs with the same defect are grouped.
//!
//! Both are made of the class and the anomaly that a check has recorded, so the words of its reason may change freely.
//!
//! The detail of a crash is the fatal line of the log without its numbers, dates and folders, with the innermost
//! function of a stack trace of Java, Go, Python or JavaScript. That of `liveness` includes the words of an HTTP
//! answer. A stored run whose `results.json` has no `detail` may have another fingerprint than a new run with the same
//! defect.
//!
//! Most defects keep one fingerprint. `make bench-triage` measures that for the planted bugs, and with `MODE=museum`
//! for the museum.

use std::fmt;

use grudge_checkers::verdict::Verdict;
use grudge_testbed::finding::legacy::class;
use grudge_testbed::finding::{CheckId, Finding, first_words};
use grudge_workloads::check::{CheckRecord, FailureClass};
use serde::{Deserialize, Serialize};

/// A harness that got no processor for so many seconds cannot hold a system to its time limits.
const OVERLOAD_STALL_SECONDS: f64 = 2.0;

/// The kind of a failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Triage {
    /// Its class.
    pub class: FailureClass,
    /// The name of the finding, without anything that depends on the seed.
    pub shape: String,
    /// A hash of the test's name, the class and the shape.
    pub fingerprint: String,
}

impl Triage {
    /// Triages a test with these results. Returns `None` if it is valid.
    #[must_use]
    pub fn of(test: &str, judgements: &[CheckRecord], longest_stall: f64) -> Option<Triage> {
        let record = cause(judgements).or_else(|| decisive(judgements))?;
        let class = class(record)?;
        let shape = Finding::of(record).to_string();

        // A stalled machine can explain any failure but a violation of safety.
        let overloaded = class != FailureClass::Violation && longest_stall >= OVERLOAD_STALL_SECONDS;
        Some(Triage::new(test, if overloaded { FailureClass::Overload } else { class }, shape))
    }

    /// Triages a test that has no results, by the first words of its error.
    ///
    /// The error comes from another process and may be that of any library or system call, so it has no type. Naming
    /// only a few kinds would let one error hide behind the fingerprint of another.
    #[must_use]
    pub fn of_harness(test: &str, message: &str) -> Triage {
        Triage::new(test, FailureClass::Harness, first_words(message))
    }

    fn new(test: &str, class: FailureClass, shape: String) -> Triage {
        let hash = crc32fast::hash(format!("{test}\n{class}\n{shape}").as_bytes());
        Triage { class, shape, fingerprint: format!("{hash:08x}") }
    }
}

impl fmt::Display for Triage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {} ({})", self.class, self.fingerprint, self.shape)
    }
}

/// Returns the check that has found a broken invariant or a crash. That names a failure best, since what clients see of
/// it differs from run to run, and a new crash must not hide behind a violation that is known.
pub(super) fn cause(judgements: &[CheckRecord]) -> Option<&CheckRecord> {
    let is_cause = |record: &&CheckRecord| CheckId::named(&record.checker).is_cause() && record.anomaly.is_some();
    judgements.iter().filter(|record| !record.finding).find(is_cause)
}

/// Returns the check that says the most about a run that is not valid.
pub(super) fn decisive(judgements: &[CheckRecord]) -> Option<&CheckRecord> {
    let failed = judgements.iter().filter(|record| !record.finding && record.verdict != Verdict::Valid);

    // The classes are ordered from the most informative to the least.
    failed.min_by_key(|record| class(record))
}

#[cfg(test)]
mod old_records;

#[cfg(test)]
mod tests {
    use grudge_checkers::diagnosis::Diagnosis;
    use grudge_checkers::verdict::Witness;

    use super::*;

    fn violation(check: &str, anomaly: &str, reason: &str) -> CheckRecord {
        CheckRecord::new(check, Diagnosis::invalid(Some(anomaly), Witness::of(None, reason.to_owned(), [])))
    }

    fn unknown(check: &str, class: FailureClass, reason: &str) -> CheckRecord {
        CheckRecord { class: Some(class), ..CheckRecord::new(check, Diagnosis::unknown(reason)) }
    }

    /// Triages a record that has been through `results.json`.
    fn triage(record: CheckRecord) -> Triage {
        let json = serde_json::to_string(&record).expect("a record is plain data");
        let record = serde_json::from_str(&json).expect("it can be read again");
        Triage::of("t", &[record], 0.0).expect("it is not valid")
    }

    #[test]
    fn the_most_informative_class_decides() {
        let liveness = || CheckRecord { class: Some(FailureClass::Liveness), ..violation("liveness", "", "") };
        let undecided = || unknown("bank", FailureClass::Inconclusive, "");
        let too_little = unknown("completeness", FailureClass::TooLittle, "");

        for (judgements, stall, class) in [
            (vec![liveness(), violation("bank", "", "")], 9.0, Some(FailureClass::Violation)),
            (vec![liveness()], 0.1, Some(FailureClass::Liveness)),
            (vec![liveness()], 9.0, Some(FailureClass::Overload)),
            (vec![undecided(), too_little], 0.0, Some(FailureClass::TooLittle)),
            (vec![undecided()], 0.0, Some(FailureClass::Inconclusive)),
            (vec![CheckRecord { finding: true, ..violation("holders", "", "") }], 9.0, None),
        ] {
            assert_eq!(Triage::of("t", &judgements, stall).map(|triage| triage.class), class, "{judgements:?}");
        }
    }

    #[test]
    fn a_reworded_reason_keeps_class_and_fingerprint() {
        let lost = triage(violation("set-full", "lost", "lost: 7 was added"));
        assert_eq!(lost.shape, "set-full: lost");
        assert_eq!(lost, triage(violation("set-full", "lost", "gone: the element 9 was acknowledged")));

        let too_little = |reason| triage(unknown("completeness", FailureClass::TooLittle, reason));
        assert_eq!(too_little("no operation succeeded"), too_little("the run has no successful operation"));
    }

    #[test]
    fn a_detail_tells_failures_with_one_anomaly_apart() {
        let shape = |check, anomaly, detail: &str| {
            triage(CheckRecord { detail: Some(detail.to_owned()), ..violation(check, anomaly, "") }).shape
        };
        assert_eq!(shape("processes", "crashed", "bad checksum"), "processes: crashed: bad checksum");
        assert_eq!(shape("linearizable register", "at `read`", "stale read"), "linearizable register: stale read");
    }

    #[test]
    fn a_crash_does_not_hide_behind_another_violation() {
        let judgements = [violation("set-full", "lost", ""), violation("processes", "crashed", "")];
        assert_eq!(Triage::of("t", &judgements, 0.0).map(|it| it.shape).as_deref(), Some("processes: crashed"));
    }

    #[test]
    fn another_anomaly_has_another_fingerprint() {
        let fingerprint = |anomaly| triage(violation("set-full", anomaly, "the same words")).fingerprint;
        assert_ne!(fingerprint("lost"), fingerprint("stale"));
    }
}
