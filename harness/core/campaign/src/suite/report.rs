//! The report of a suite. All exporters use the same [`SuiteReport`].

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result};
use grudge_testbed::console::exit::Exit;
use grudge_testbed::console::names::{counted, quoted};
use grudge_testbed::store;
use grudge_testbed::store::json;
use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::atlas::Atlas;
use super::changes::Changes;
use super::coverage::Coverage;
use super::museum::{self, Museum};
use super::outcome::TestStatus;
pub use super::row::TestRow;
use super::shard::Shard;
use super::{ExcludedTests, Suite, junit, markdown};

/// The report of a suite, as `suite.json` holds it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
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
    #[serde(skip_serializing_if = "Option::is_none", skip_deserializing)]
    pub atlas: Option<Atlas>,
    /// The rows of its museum, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub museum: Option<Museum>,
    /// The suite's file as the command line has named it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub file: Option<String>,
    /// A checksum of that file, which tells two suites of one name apart.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checksum: Option<u32>,
    /// Set if it was merged from shards.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub merged: bool,
    /// The shards that a merged report lacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub missing: Vec<Shard>,
    /// The differences from an earlier night, if one was given.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub changes: Option<Changes>,
}

impl SuiteReport {
    /// Creates the report of a suite of which these tests were run.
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
            file: None,
            checksum: Some(suite.checksum),
            merged: false,
            missing: Vec::new(),
            changes: None,
            museum: suite.museum.clone(),
            suite: suite.name.clone(),
            started,
            seconds: took.as_secs_f64(),
            seed: suite.seed,
            shard,
            tests,
            left_out: suite.left_out.clone(),
        }
    }

    /// Allows the misses of each row of its museum that has enough hits.
    pub fn allow_misses(&mut self) {
        if let Some(museum) = &self.museum {
            museum.allow_misses(&mut self.tests);
        }
    }

    /// Returns the suite's exit code.
    #[must_use]
    pub fn exit(&self) -> Exit {
        TestStatus::exit(&self.statuses())
    }

    /// Returns the status of each test and each missing shard, about whose tests nothing is known.
    pub fn statuses(&self) -> Vec<TestStatus> {
        let missing = self.missing.iter().map(|_| TestStatus::Inconclusive);
        self.tests.iter().map(TestRow::status).chain(missing).collect()
    }

    /// Returns the commands that run the missing shards.
    #[must_use]
    pub fn reruns(&self) -> Vec<String> {
        let suite = quoted(self.file.as_ref().unwrap_or(&self.suite));
        self.missing.iter().map(|shard| format!("grudge suite {suite} --seed {} --shard {shard}", self.seed)).collect()
    }

    /// Reads a `suite.json`, given by itself or by its folder.
    ///
    /// # Errors
    /// It is missing or malformed.
    pub fn read(path: &Path) -> Result<SuiteReport> {
        let file = if path.is_dir() { &path.join("suite.json") } else { path };
        let text = std::fs::read(file).with_context(|| format!("cannot read {}", file.display()))?;
        serde_json::from_slice(&text).with_context(|| format!("{} is no report of a suite", file.display()))
    }

    /// Returns the number of tests by result, in one sentence.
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

        let counts = if counts.is_empty() { "none to run".to_owned() } else { counts.join(", ") };
        format!("{}: {counts}", counted(self.tests.len(), "test"))
    }

    /// Returns the operations during all faults.
    #[must_use]
    pub fn faults(&self) -> Coverage {
        let mut sum = Coverage::default();
        for row in &self.tests {
            sum += row.faults.clone();
        }
        sum
    }

    /// Returns the suite's name with its share.
    #[must_use]
    pub fn title(&self) -> String {
        match self.shard {
            None => self.suite.clone(),
            Some(shard) => format!("{} {shard}", self.suite),
        }
    }

    /// Formats the report as JSON.
    ///
    /// # Errors
    /// None that a suite can cause.
    pub fn to_json(&self) -> Result<String> {
        Ok(json::pretty(self).context("cannot write the results as JSON")? + "\n")
    }

    /// Writes `suite.json`, `suite.md` and `junit.xml` into the suite's folder, and `museum.md` if it has a museum.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn write(&self, folder: &Path) -> Result<()> {
        store::write(&folder.join("suite.json"), self.to_json()?.as_bytes())?;
        store::write(&folder.join("suite.md"), markdown::page(self).as_bytes())?;
        museum::write_page(self, &folder.join("museum.md"))?;
        store::write(&folder.join("junit.xml"), junit::render(self)?.as_bytes())?;
        store::point_latest(folder).with_context(|| format!("cannot link {}: {}", folder.display(), store::ADVICE))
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
    use crate::suite::outcome::{Expect, TestOutcome};

    /// Returns a report with one row of each kind.
    pub(in crate::suite) fn example() -> SuiteReport {
        let row = |name: &str, expect, outcome, seconds| TestRow {
            name: name.to_owned(),
            system: "zab".to_owned(),
            workload: "lock".to_owned(),
            seed: 7,
            triage: None,
            failures: None,
            checksum: None,
            museum: None,
            expect,
            outcome,
            seconds,
            again: format!("grudge test zab --workload lock --seed {}", name.len()),
            run: seconds.map(|_| Path::new(name).join("zab-lock/20261218T054403Z")),
            faults: if seconds > Some(80.0) { coverage::tests::example("kill", 3) } else { Coverage::default() },
        };

        let because = |reason: &str| reason.to_owned();
        let broken = |check: &str, reason: &str| TestOutcome::Invalid {
            check: because(check),
            anomaly: None,
            reason: because(reason),
        };
        let witness = "linearizable mutex: client 3 acquired at n1 | (events 315 and 318)\n  although <it> is held";
        SuiteReport {
            atlas: None,
            checksum: None,
            file: None,
            merged: false,
            missing: Vec::new(),
            changes: None,
            museum: None,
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
