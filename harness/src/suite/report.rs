//! The report of a suite. All exporters use the same [`SuiteReport`].

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use jiff::Timestamp;
use serde::Serialize;

use super::atlas::Atlas;
use super::coverage::Coverage;
use super::outcome::{Expect, TestOutcome, TestStatus};
use super::shard::Shard;
use super::{ExcludedTests, Suite, SuiteTest, junit, markdown};
use crate::exit::Exit;
use crate::report::Results;
use crate::store::{self, RunFolder};

/// The report of a suite, as `suite.json` holds it.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct SuiteReport {
    /// The suite's name.
    pub suite: String,
    /// Start time.
    pub started: Timestamp,
    /// Duration in seconds.
    pub seconds: f64,
    /// The seed from which the tests' seeds were drawn, unless the file set them.
    pub seed: u64,
    /// The share of the suite that was run, if not all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shard: Option<Shard>,
    /// One row per test.
    pub tests: Vec<TestRow>,
    /// The combinations that the file excludes.
    pub left_out: Vec<ExcludedTests>,
    /// The table that compares its systems, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub atlas: Option<Atlas>,
}

/// One test and its result.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub struct TestRow {
    /// Its name, which is also that of the folder of its run.
    pub name: String,
    /// The system.
    pub system: String,
    /// The workload.
    pub workload: String,
    /// The seed.
    pub seed: u64,
    /// The expected outcome.
    pub expect: Expect,
    /// The outcome.
    #[serde(flatten)]
    pub outcome: TestOutcome,
    /// Duration in seconds; absent if it was not run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub seconds: Option<f64>,
    /// The command that runs it by itself.
    pub again: String,
    /// The folder of its run, relative to that of the suite; absent if there is none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub run: Option<PathBuf>,
    /// The operations during its faults.
    #[serde(skip_serializing_if = "Coverage::is_empty")]
    pub faults: Coverage,
}

impl TestRow {
    /// The row of a test.
    #[must_use]
    pub fn new(test: &SuiteTest, outcome: TestOutcome, took: Option<Duration>) -> TestRow {
        TestRow {
            name: test.name.clone(),
            system: test.spec.system.name().to_owned(),
            workload: test.spec.workload.clone(),
            seed: test.spec.seed,
            expect: test.expect.clone(),
            outcome,
            seconds: took.map(|took| took.as_secs_f64()),
            again: test.again.clone(),
            run: None,
            faults: Coverage::default(),
        }
    }

    /// Adds the run folder, if there is one in the suite's folder, and the operations during its faults.
    #[must_use]
    pub fn with_run(self, suite: &Path, test: &SuiteTest) -> TestRow {
        let runs = Path::new(&test.name).join(test.spec.name());
        let newest = std::fs::read_link(suite.join(&runs).join("latest"));
        let run = newest.ok().map(|newest| runs.join(newest));
        // A run that failed has no results.
        let results = run.as_ref().and_then(|run| Results::read(&RunFolder::open(&suite.join(run)).ok()?).ok());
        TestRow { run, faults: results.as_ref().map(Coverage::of).unwrap_or_default(), ..self }
    }

    /// Compares its outcome with the expected one.
    #[must_use]
    pub fn status(&self) -> TestStatus {
        TestStatus::of(&self.outcome, &self.expect)
    }

    /// Its outcome, and how that relates to the expected one.
    #[must_use]
    pub fn verdict(&self) -> String {
        let name = self.outcome.name();
        match (&self.expect, self.status()) {
            (Expect::Invalid(_), TestStatus::AsExpected) => format!("{name}, as expected"),
            (expect @ Expect::Invalid(_), TestStatus::Unexpected) => {
                format!("{name}, expected {}", String::from(expect.clone()))
            }
            (Expect::Either(_), TestStatus::AsExpected) if self.outcome != TestOutcome::Valid => {
                format!("{name}, as known")
            }
            _ => name.to_owned(),
        }
    }

    /// The same, with the reason if there is one.
    #[must_use]
    pub fn verdict_with_reason(&self) -> String {
        match self.outcome.reason() {
            "" => self.verdict(),
            reason => format!("{}: {reason}", self.verdict()),
        }
    }
}

impl SuiteReport {
    /// The report of a suite of which these tests were run.
    #[must_use]
    pub fn new(
        suite: &Suite,
        shard: Option<Shard>,
        started: Timestamp,
        took: Duration,
        tests: Vec<TestRow>,
    ) -> SuiteReport {
        SuiteReport {
            atlas: None,
            suite: suite.name.clone(),
            started,
            seconds: took.as_secs_f64(),
            seed: suite.seed,
            shard,
            tests,
            left_out: suite.left_out.clone(),
        }
    }

    /// The suite's exit code.
    #[must_use]
    pub fn exit(&self) -> Exit {
        TestStatus::exit(&self.tests.iter().map(TestRow::status).collect::<Vec<_>>())
    }

    /// The number of tests by result, in one sentence.
    #[must_use]
    pub fn sentence(&self) -> String {
        let count = |status| self.tests.iter().filter(|row| row.status() == status).count();
        let counts = [
            (TestStatus::AsExpected, "as expected"),
            (TestStatus::Unexpected, "not as expected"),
            (TestStatus::HarnessError, "with a harness error"),
            (TestStatus::Inconclusive, "inconclusive"),
            (TestStatus::Skipped, "skipped"),
        ];
        let counts = counts.into_iter().map(|(status, words)| (count(status), words));
        let counts: Vec<String> =
            counts.filter(|(count, _)| *count > 0).map(|(n, words)| format!("{n} {words}")).collect();
        let tests = self.tests.len();
        let counts = if counts.is_empty() { "none to run".to_owned() } else { counts.join(", ") };
        format!("{tests} test{}: {counts}", if tests == 1 { "" } else { "s" })
    }

    /// The operations during all faults.
    #[must_use]
    pub fn faults(&self) -> Coverage {
        let mut sum = Coverage::default();
        self.tests.iter().for_each(|row| sum += row.faults.clone());
        sum
    }

    /// The suite's name with its share.
    #[must_use]
    pub fn title(&self) -> String {
        match self.shard {
            None => self.suite.clone(),
            Some(shard) => format!("{} {shard}", self.suite),
        }
    }

    /// The report as JSON.
    ///
    /// # Errors
    /// None that a suite can cause.
    pub fn to_json(&self) -> Result<String> {
        Ok(serde_json::to_string_pretty(self).context("cannot write the results as JSON")? + "\n")
    }

    /// Writes `suite.json`, `suite.md` and `junit.xml` into the suite's folder.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn write(&self, folder: &Path) -> Result<()> {
        store::write(&folder.join("suite.json"), self.to_json()?.as_bytes())?;
        store::write(&folder.join("suite.md"), markdown::page(self).as_bytes())?;
        store::write(&folder.join("junit.xml"), junit::render(self)?.as_bytes())
    }
}

/// Creates the folder for a suite's report and its tests' runs.
///
/// # Errors
/// It cannot be created.
pub fn folder(store: &Path, suite: &str, started: Timestamp) -> Result<PathBuf> {
    store::create_timestamped(&store.join(format!("suite-{suite}")), started)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use crate::suite::coverage;

    /// A report with one row of each kind.
    pub(in crate::suite) fn example() -> SuiteReport {
        let row = |name: &str, expect, outcome, seconds| TestRow {
            name: name.to_owned(),
            system: "zab".to_owned(),
            workload: "lock".to_owned(),
            seed: 7,
            expect,
            outcome,
            seconds,
            again: format!("grudge test zab --workload lock --seed {}", name.len()),
            run: seconds.map(|_| Path::new(name).join("zab-lock/20261218T054403Z")),
            faults: if seconds > Some(80.0) { coverage::tests::example("kill", 3) } else { Coverage::default() },
        };
        let because = |reason: &str| reason.to_owned();
        let broken =
            |check: &str, reason: &str| TestOutcome::Invalid { check: because(check), reason: because(reason) };
        let witness = "linearizable mutex: process 3 acquired at n1 | (events 315 and 318)\n  although <it> is held";
        SuiteReport {
            atlas: None,
            suite: "nightly".to_owned(),
            started: Timestamp::UNIX_EPOCH,
            seconds: 754.2,
            seed: 99,
            shard: "2/8".parse().ok(),
            tests: vec![
                row("zab-lock-7", Expect::Valid, TestOutcome::Valid, Some(81.4)),
                row("bug-7", Expect::Invalid(None), broken("set", "set: lost"), Some(12.0)),
                row("etcd-lock-7", Expect::Valid, broken("linearizable mutex", witness), Some(80.0)),
                row("missed-7", Expect::Invalid(None), TestOutcome::Valid, Some(33.3)),
                row(
                    "doubt-7",
                    Expect::Valid,
                    TestOutcome::Unknown { reason: because("faults: no receipt") },
                    Some(9.9),
                ),
                row("broken-7", Expect::Valid, TestOutcome::Broken { reason: because("the disk is full") }, Some(0.4)),
                row(
                    "absent-7",
                    Expect::Valid,
                    TestOutcome::Skipped { reason: because("needs etcd: install it") },
                    None,
                ),
                row("late-7", Expect::Valid, TestOutcome::NotRun { reason: because("no time") }, None),
            ],
            left_out: vec![ExcludedTests { what: "etcd × session × usual".to_owned(), because: because("has none") }],
        }
    }

    #[test]
    fn a_report_counts_and_ends_with_the_worst() {
        let report = example();
        let counts = "8 tests: 2 as expected, 2 not as expected, 1 with a harness error, 2 inconclusive, 1 skipped";
        assert_eq!(report.sentence(), counts);
        assert_eq!(report.exit(), Exit::Invalid);
        let json: serde_json::Value = serde_json::from_str(&report.to_json().expect("JSON")).expect("JSON");
        assert_eq!(json["tests"][2]["outcome"], "invalid");
        assert_eq!(json["shard"], "2/8");
    }
}
