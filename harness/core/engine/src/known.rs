//! Known findings, which a test lists so that they do not hide a new one.

use grudge_checkers::diagnosis::Violation;
use grudge_checkers::verdict::Verdict;
use grudge_testbed::finding::{CheckId, Finding};
use grudge_workloads::check::{Check, CheckRecord};

use super::runner::check_outcome::CheckOutcome;

const KNOWN: &str = "the test lists this as known";

const MAY_HIDE: &str = "this check ends at its first violation, so it may hide others of its own";

/// Keeps the checks with known findings from ending a run early, which would hide all that comes later.
pub fn unwatch(checks: &mut [Check], known: &[Finding]) {
    for check in checks.iter_mut().filter(|check| known.iter().any(|finding| finding.concerns(check.name()))) {
        check.take_watch();
    }
}

/// Makes the known violations informational. A check that has found new ones, too, gets a second record for those.
pub fn set_aside(records: Vec<CheckRecord>, known: &[Finding]) -> Vec<CheckRecord> {
    let mut judged = Vec::new();
    for record in records {
        if !known.iter().any(|finding| finding.is_in(&record)) {
            judged.push(record);
            continue;
        }

        let is_known = |(found, _): &(Finding, Violation)| known.iter().any(|finding| finding.names(found));
        let found = Finding::all_of(&record).into_iter().zip(violations(&record));
        let (old, new): (Vec<_>, Vec<_>) = found.partition(is_known);

        let mut notes = vec![KNOWN.to_owned()];
        if record.further.is_none() {
            notes.push(MAY_HIDE.to_owned());
        }

        let informational = CheckRecord { finding: true, notes, ..record.clone() };
        judged.extend(with_violations(informational, old));

        if CheckId::Processes.made(&record) {
            let reason = "a known crash ended the run early; the other checks cover the operations until then";
            judged.push(CheckOutcome::Inconclusive(reason.to_owned()).record(CheckId::Completeness));
        }
        judged.extend(with_violations(record, new));
    }
    judged
}

/// Returns an example of each anomaly that a check has found.
fn violations(record: &CheckRecord) -> Vec<Violation> {
    let Verdict::Invalid { witness } = &record.verdict else { return Vec::new() };
    let first = Violation { anomaly: record.anomaly.clone().unwrap_or_default(), witness: witness.clone() };
    [first].into_iter().chain(record.further.iter().flatten().cloned()).collect()
}

/// Returns a record with only these violations, unless there are none.
fn with_violations(record: CheckRecord, violations: Vec<(Finding, Violation)>) -> Option<CheckRecord> {
    let mut violations = violations.into_iter().map(|(_, violation)| violation);
    let Violation { anomaly, witness } = violations.next()?;
    let further = record.further.as_ref().map(|_| violations.collect());

    // The detail belongs to the first anomaly of the record.
    let detail = record.detail.filter(|_| record.anomaly.as_ref() == Some(&anomaly));
    Some(CheckRecord { verdict: Verdict::Invalid { witness }, anomaly: Some(anomaly), detail, further, ..record })
}

#[cfg(test)]
mod tests {
    use grudge_checkers::history;
    use grudge_checkers::paired::PairedHistory;
    use grudge_checkers::set::{self, LocalReads};
    use grudge_workloads::check::overall;

    use super::*;

    /// Checks a set that loses 1 and invents 9, with these known findings.
    fn judged(known: &[&str]) -> Vec<CheckRecord> {
        let text = "process,type,f,value\n0,invoke,add,1\n0,ok,add,1\n0,invoke,read,\n0,ok,read,[9]\n";
        let (history, _) = history::csv::read(text.as_bytes());
        let diagnosis = set::diagnose(&PairedHistory::new(&history).expect("it pairs"), LocalReads::MayBeStale);

        let known: Vec<Finding> = known.iter().map(|name| name.parse().expect(name)).collect();
        set_aside(vec![CheckRecord::new("set", diagnosis)], &known)
    }

    #[test]
    fn a_known_anomaly_does_not_hide_another_of_its_check() {
        let records = judged(&["set: lost"]);
        let shown: Vec<_> = records.iter().map(|record| (record.anomaly.as_deref(), record.finding)).collect();
        assert_eq!(shown, [(Some("lost"), true), (Some("phantom"), false)]);
    }

    #[test]
    fn a_run_with_only_known_findings_is_valid() {
        assert_eq!(overall(&judged(&["set: lost", "set: phantom"])), Verdict::Valid);
        assert_eq!(overall(&judged(&["set"])), Verdict::Valid);
    }

    #[test]
    fn a_finding_of_another_check_excuses_nothing() {
        assert_eq!(judged(&["se", "set-full: lost"]), judged(&[]));
    }

    #[test]
    fn a_run_that_a_known_crash_has_ended_is_unknown() {
        let crash = CheckOutcome::Violation { anomaly: "crashed: exit code".to_owned(), reason: String::new() };
        let records = set_aside(vec![crash.record("processes")], &["processes".parse().expect("it is a name")]);
        assert_eq!(overall(&records).name(), "unknown");
    }
}
