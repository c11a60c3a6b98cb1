//! The outcome of one test of a suite, and its comparison with the expected one.

use std::collections::BTreeSet;

use grudge_reports::Results;
use grudge_testbed::console::exit::Exit;
use grudge_testbed::finding::{CheckId, Finding};
use serde::{Deserialize, Serialize};

/// The outcome of a test.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub enum TestOutcome {
    /// All checks passed.
    Valid,
    /// A check found a violation.
    Invalid {
        /// The name of the check.
        #[serde(default)]
        check: String,
        /// The name of the anomaly, with its detail if that is expected; absent in reports of earlier releases.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        anomaly: Option<String>,
        /// The name of the check and its explanation.
        reason: String,
    },
    /// The result is inconclusive.
    Unknown {
        /// The reason.
        reason: String,
    },
    /// The harness failed, which says nothing about the system.
    Broken {
        /// The error.
        reason: String,
    },
    /// Not run, because its system is not installed and the file allows to skip it.
    Skipped {
        /// The missing program or file.
        reason: String,
    },
    /// Not run, because the time budget was used up or the suite was interrupted.
    NotRun {
        /// The reason.
        reason: String,
    },
}

impl TestOutcome {
    /// Returns its name in a table.
    #[must_use]
    pub fn name(&self) -> &'static str {
        match self {
            TestOutcome::Valid => "valid",
            TestOutcome::Invalid { .. } => "invalid",
            TestOutcome::Unknown { .. } => "unknown",
            TestOutcome::Broken { .. } => "harness error",
            TestOutcome::Skipped { .. } => "skipped",
            TestOutcome::NotRun { .. } => "not run",
        }
    }

    /// Returns true unless the test was skipped or not run.
    pub(crate) fn was_run(&self) -> bool {
        !matches!(self, TestOutcome::Skipped { .. } | TestOutcome::NotRun { .. })
    }

    /// Returns the reason; empty if it is valid.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            TestOutcome::Valid => "",
            TestOutcome::Invalid { reason, .. }
            | TestOutcome::Unknown { reason }
            | TestOutcome::Broken { reason, .. }
            | TestOutcome::Skipped { reason }
            | TestOutcome::NotRun { reason } => reason,
        }
    }

    /// Returns the outcome of a run. If several checks failed, the expected one is reported, unless a node has crashed
    /// unexpectedly.
    #[must_use]
    pub fn of(results: &Results, expect: &Expect) -> TestOutcome {
        // The results of the checks that determine the verdict.
        let counted = results.judgements.iter().filter(|judged| !judged.finding);
        let mut worst = counted.filter(|judged| judged.verdict.name() == results.verdict.name());
        let found = worst.clone().flat_map(|judged| Finding::all_of(judged).into_iter().map(move |it| (judged, it)));
        let found: Vec<_> = found.collect();

        let crash = found.iter().find(|(_, it)| *it.check() == CheckId::Processes && !expect.expects(it));
        let chosen = crash.or_else(|| found.iter().find(|(_, it)| expect.expects(it))).or(found.first());

        let reported = chosen.map(|(judged, _)| *judged).or_else(|| worst.next());
        let anomaly = chosen.and_then(|(_, finding)| expect.anomaly_to_record(finding));

        let check = reported.map(|judged| judged.checker.clone()).unwrap_or_default();
        let reason = reported.and_then(|judged| judged.verdict.reason()).unwrap_or_default();
        let crash = results.crash_reason().filter(|_| check != CheckId::Processes.name());
        let crash = crash.map(|line| format!("\nbesides, {line}"));
        let reason = format!("{check}: {reason}{}", crash.unwrap_or_default());

        match Exit::from(&results.verdict) {
            Exit::Valid => TestOutcome::Valid,
            Exit::Invalid => TestOutcome::Invalid { check, anomaly, reason },
            _ => TestOutcome::Unknown { reason },
        }
    }
}

/// The expected outcome of a test.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(with = "String"))]
#[serde(try_from = "String", into = "String")]
pub enum Expect {
    /// All checks pass.
    #[default]
    Valid,
    /// A check finds a known violation, which shows that the test can find one. The check may be named, also
    /// with its anomaly.
    Invalid(Option<String>),
    /// All checks pass, or this one finds a known violation that depends on timing.
    Either(String),
}

impl Expect {
    /// What stands between several findings, of which one is expected.
    pub(super) const OR: &str = " or ";

    /// The most parts of an expectation that are read as one name, which may itself contain ` or `.
    const MAX_JOINED: usize = 8;

    /// Returns whether this finding is expected. Unless it is named, a crash is not: a node that crashes by itself is
    /// another problem than the known one.
    fn expects(&self, found: &Finding) -> bool {
        match self {
            Expect::Invalid(None) => *found.check() != CheckId::Processes,
            _ => (0..self.parts().len()).flat_map(|start| self.names_from(start)).any(|name| name.names(found)),
        }
    }

    /// Returns the anomaly for the outcome of a test, which is compared with the expectation again when it is read.
    fn anomaly_to_record(&self, found: &Finding) -> Option<String> {
        let without_detail = Finding::of_anomaly(found.check().name(), found.anomaly());
        match self.expects(found) && !self.expects(&without_detail) {
            true => found.kind(),
            false => found.anomaly().map(str::to_owned),
        }
    }

    /// Checks that it consists of names which `check` accepts.
    pub(super) fn check_names(&self, check: &dyn Fn(&Finding) -> Result<(), String>) -> Result<(), String> {
        let parts = self.parts();
        if parts.is_empty() {
            return Ok(());
        }

        // Last words may contain ` or `, so every way to cut the text into names is tried, the shortest names first.
        let mut pending = BTreeSet::from([Cut { length: 1, start: 0 }]);
        let mut starts = BTreeSet::new();
        let mut refusal = String::new();

        while let Some(Cut { length, start }) = pending.pop_first() {
            let end = start + length;
            if end < parts.len() && length < Expect::MAX_JOINED {
                pending.insert(Cut { length: length + 1, start });
            }

            let name = parts[start..end].join(Expect::OR).parse::<Finding>().map_err(str::to_owned);
            match name.and_then(|name| check(&name)) {
                Ok(()) if end == parts.len() => return Ok(()),
                Ok(()) if starts.insert(end) => pending.extend([Cut { length: 1, start: end }]),
                Err(why) if length == 1 => refusal = why,
                _ => {}
            }
        }
        Err(refusal)
    }

    /// Returns the texts between its ` or `s.
    fn parts(&self) -> Vec<&str> {
        match self {
            Expect::Valid | Expect::Invalid(None) => Vec::new(),
            Expect::Invalid(Some(names)) | Expect::Either(names) => names.split(Expect::OR).collect(),
        }
    }

    /// Returns the names that may begin with that part.
    fn names_from(&self, start: usize) -> impl Iterator<Item = Finding> {
        let parts = self.parts();
        let ends = (start + 1..=parts.len()).take(Expect::MAX_JOINED);
        ends.filter_map(move |end| parts[start..end].join(Expect::OR).parse().ok())
    }
}

/// The parts of an expectation that may be one name. Shorter ones come first in their order.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Cut {
    length: usize,
    start: usize,
}

impl TryFrom<String> for Expect {
    type Error = String;

    fn try_from(text: String) -> Result<Expect, String> {
        if let Some(check) = text.strip_prefix("valid or invalid: ") {
            return Ok(Expect::Either(check.to_owned()));
        }

        match (text.as_str(), text.strip_prefix("invalid: ")) {
            ("valid", _) => Ok(Expect::Valid),
            ("invalid", _) => Ok(Expect::Invalid(None)),
            (_, Some(check)) => Ok(Expect::Invalid(Some(check.to_owned()))),
            _ => Err(format!(
                "`{text}`: expected `valid` or `invalid`, the latter with a check if one is known: \
                 \"invalid: set-full\""
            )),
        }
    }
}

impl From<Expect> for String {
    fn from(expect: Expect) -> String {
        match expect {
            Expect::Valid => "valid".to_owned(),
            Expect::Invalid(None) => "invalid".to_owned(),
            Expect::Invalid(Some(check)) => format!("invalid: {check}"),
            Expect::Either(check) => format!("valid or invalid: {check}"),
        }
    }
}

/// The result of comparing an outcome with the expected one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TestStatus {
    /// As expected.
    AsExpected,
    /// Not run, as the file allows.
    Skipped,
    /// Inconclusive or not run.
    Inconclusive,
    /// The harness failed.
    HarnessError,
    /// An unexpected violation, or an expected one that was not found.
    Unexpected,
}

impl TestStatus {
    /// Compares an outcome with the expected one.
    #[must_use]
    pub fn of(outcome: &TestOutcome, expect: &Expect) -> TestStatus {
        match (outcome, expect) {
            (TestOutcome::Valid, Expect::Valid | Expect::Either(_)) => TestStatus::AsExpected,
            (TestOutcome::Invalid { check, anomaly, .. }, expect)
                if expect.expects(&Finding::of_anomaly(check, anomaly.as_deref())) =>
            {
                TestStatus::AsExpected
            }
            (TestOutcome::Valid | TestOutcome::Invalid { .. }, _) => TestStatus::Unexpected,
            (TestOutcome::Unknown { .. } | TestOutcome::NotRun { .. }, _) => TestStatus::Inconclusive,
            (TestOutcome::Broken { .. }, _) => TestStatus::HarnessError,
            (TestOutcome::Skipped { .. }, _) => TestStatus::Skipped,
        }
    }

    /// Returns the exit code of a suite with these tests. An unexpected result takes precedence over failures of the
    /// harness, and those over inconclusive tests. A suite that tested nothing is inconclusive.
    #[must_use]
    pub fn exit(all: &[TestStatus]) -> Exit {
        let any = |status| all.contains(&status);
        if any(TestStatus::Unexpected) {
            Exit::Invalid
        } else if any(TestStatus::HarnessError) {
            Exit::HarnessFailed
        } else if any(TestStatus::Inconclusive) || !all.is_empty() && !any(TestStatus::AsExpected) {
            Exit::Unknown
        } else {
            Exit::Valid
        }
    }
}

#[cfg(test)]
mod tests {
    use grudge_checkers::diagnosis::Diagnosis;
    use grudge_checkers::history::History;
    use grudge_checkers::verdict::Witness;
    use grudge_reports::CheckRecord;
    use jiff::Timestamp;

    use super::*;

    fn failed(check: &str) -> TestOutcome {
        TestOutcome::Invalid { check: check.to_owned(), anomaly: Some("lost".to_owned()), reason: String::new() }
    }

    /// Returns the status of a run with these violations, each a check, an anomaly and perhaps a detail.
    fn status_after(violations: &[(&str, &str, Option<&str>)], expect: &str) -> TestStatus {
        let record = |(check, anomaly, detail): &(&str, &str, Option<&str>)| {
            let diagnosis = Diagnosis::invalid(Some(anomaly), Witness::of(None, String::new(), []));
            CheckRecord { detail: detail.map(str::to_owned), ..CheckRecord::new(check, diagnosis) }
        };

        let spec = crate::example_test();
        let judgements = violations.iter().map(record).collect();
        let results = Results::new(spec, Timestamp::UNIX_EPOCH, &History::default(), judgements).expect("no events");

        let expect = Expect::try_from(expect.to_owned()).expect(expect);
        assert_eq!(expect.check_names(&|name| name.check_name(&[])), Ok(()));
        TestStatus::of(&TestOutcome::of(&results, &expect), &expect)
    }

    #[test]
    fn an_expectation_may_name_the_detail() {
        let found = [("unordered queue", "at `dequeue`", Some("phantom or duplicate element"))];
        for expect in ["invalid: liveness or unordered queue: phantom or duplicate element", "invalid: unordered queue"]
        {
            assert_eq!(status_after(&found, expect), TestStatus::AsExpected, "{expect}");
        }
    }

    #[test]
    fn an_expected_crash_may_have_or_in_its_last_words() {
        let found = [("processes", "crashed: exit code", Some("No such file or directory"))];
        let expect = "invalid: processes: crashed: exit code: No such file or directory or liveness";
        assert_eq!(status_after(&found, expect), TestStatus::AsExpected);
    }

    #[test]
    fn a_crash_beside_the_expected_violation_is_unexpected() {
        let found = [("set-full", "lost", None), ("processes", "crashed: exit code", Some("1"))];
        for (expect, status) in [
            ("invalid", TestStatus::Unexpected),
            ("invalid: set-full", TestStatus::Unexpected),
            ("invalid: set-full or processes", TestStatus::AsExpected),
        ] {
            assert_eq!(status_after(&found, expect), status, "{expect}");
        }
    }

    #[test]
    fn a_violation_that_depends_on_timing_may_be_absent() {
        let either = Expect::try_from("valid or invalid: bank".to_owned()).expect("it is an expectation");

        let statuses =
            [TestOutcome::Valid, failed("bank"), failed("liveness")].map(|outcome| TestStatus::of(&outcome, &either));
        assert_eq!(statuses, [TestStatus::AsExpected, TestStatus::AsExpected, TestStatus::Unexpected]);
    }

    #[test]
    fn the_worst_status_decides_the_exit_code() {
        use TestStatus::{AsExpected, HarnessError, Inconclusive, Skipped, Unexpected};
        let table: [(&[TestStatus], Exit); 9] = [
            (&[], Exit::Valid),
            (&[AsExpected, AsExpected], Exit::Valid),
            (&[AsExpected, Skipped], Exit::Valid),
            (&[Skipped, Skipped], Exit::Unknown),
            (&[AsExpected, Inconclusive], Exit::Unknown),
            (&[Inconclusive, HarnessError], Exit::HarnessFailed),
            (&[Unexpected, HarnessError], Exit::Invalid),
            (&[HarnessError, Unexpected, Inconclusive, AsExpected], Exit::Invalid),
            (&[AsExpected, Unexpected], Exit::Invalid),
        ];

        for (all, exit) in table {
            assert_eq!(TestStatus::exit(all), exit, "{all:?}");
        }
    }

    #[test]
    fn a_violation_other_than_the_known_one_is_unexpected() {
        let expect = |text: &str| Expect::try_from(text.to_owned()).expect(text);
        let table = [
            ("invalid", "set-full", TestStatus::AsExpected),
            ("invalid", "processes", TestStatus::Unexpected),
            ("invalid: processes", "processes", TestStatus::AsExpected),
            ("invalid: set-full", "set-full", TestStatus::AsExpected),
            ("invalid: set-full", "liveness", TestStatus::Unexpected),
            ("invalid: set-full: lost", "set-full", TestStatus::AsExpected),
            ("invalid: set-full: stale", "set-full", TestStatus::Unexpected),
            ("invalid: liveness or set-full: lost", "set-full", TestStatus::AsExpected),
        ];

        for (text, check, status) in table {
            assert_eq!(TestStatus::of(&failed(check), &expect(text)), status, "{text}, {check}");
            assert_eq!(String::from(expect(text)), text);
        }

        assert!(Expect::try_from("broken".to_owned()).is_err());
    }

    #[test]
    fn a_missed_bug_fails_the_suite() {
        let reason = String::new;
        let table = [
            (TestOutcome::Valid, TestStatus::AsExpected, TestStatus::Unexpected),
            (failed("set"), TestStatus::Unexpected, TestStatus::AsExpected),
            (TestOutcome::Unknown { reason: reason() }, TestStatus::Inconclusive, TestStatus::Inconclusive),
            (TestOutcome::NotRun { reason: reason() }, TestStatus::Inconclusive, TestStatus::Inconclusive),
            (TestOutcome::Broken { reason: reason() }, TestStatus::HarnessError, TestStatus::HarnessError),
            (TestOutcome::Skipped { reason: reason() }, TestStatus::Skipped, TestStatus::Skipped),
        ];

        for (outcome, valid, invalid) in table {
            assert_eq!(TestStatus::of(&outcome, &Expect::Valid), valid, "{outcome:?}");
            assert_eq!(TestStatus::of(&outcome, &Expect::Invalid(None)), invalid, "{outcome:?}");
        }
    }
}
