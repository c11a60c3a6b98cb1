//! One test of a suite with its result.

use std::path::{Path, PathBuf};
use std::time::Duration;

use grudge_reports::{Results, Triage};
use grudge_testbed::store::RunFolder;
use serde::{Deserialize, Serialize};

use super::SuiteTest;
use super::checksum::Checksums;
use super::coverage::Coverage;
use super::failure_record::FailureRecord;
use super::museum::MuseumRun;
use super::outcome::{Expect, TestOutcome, TestStatus};

/// One test and its result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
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
    #[serde(default, skip_serializing_if = "Coverage::is_empty")]
    pub faults: Coverage,
    /// The kind of failure, unless it is valid or was not run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub triage: Option<Triage>,
    /// Its recent failures, if it has any and the night was compared with an earlier one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failures: Option<FailureRecord>,
    /// A checksum of the test and of the files that the command of its system names.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub checksum: Option<u32>,
    /// Its place in the museum, if it has one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub museum: Option<MuseumRun>,
}

impl TestRow {
    /// Creates the row of a test.
    #[must_use]
    pub fn new(test: &SuiteTest, outcome: TestOutcome, took: Option<Duration>) -> TestRow {
        TestRow {
            triage: match &outcome {
                TestOutcome::Broken { reason } => Some(Triage::of_harness(&test.spec.name(), reason)),
                _ => None,
            },
            name: test.name.clone(),
            system: test.spec.system.name().to_owned(),
            workload: test.spec.workload.clone(),
            seed: test.spec.seed,
            expect: test.expect.clone(),
            outcome,
            seconds: took.map(|took| took.as_secs_f64()),
            again: test.again.clone(),
            run: None,
            failures: None,
            checksum: None,
            museum: test.museum.clone(),
            faults: Coverage::default(),
        }
    }

    /// Adds the run folder, if there is one in the suite's folder, and the operations during its faults.
    #[must_use]
    pub fn with_run(self, suite: &Path, test: &SuiteTest) -> TestRow {
        // The store of a test has one folder of runs, whose name depends on the world.
        let mut entries = std::fs::read_dir(suite.join(&test.name)).into_iter().flatten().flatten();
        let run = entries.find_map(|runs| {
            let newest = std::fs::read_link(runs.path().join("latest")).ok()?;
            Some(Path::new(&test.name).join(runs.file_name()).join(newest))
        });

        // A run that failed has no results.
        let results = run.as_ref().and_then(|run| Results::read(&RunFolder::open(&suite.join(run)).ok()?).ok());
        TestRow {
            run,
            faults: results.as_ref().map(Coverage::of).unwrap_or_default(),
            triage: self.triage.or(results.and_then(|results| results.triage)),
            ..self
        }
    }

    /// Adds the checksum of its test, if that has run.
    pub fn with_checksum(self, test: &SuiteTest, checksums: &mut Checksums) -> TestRow {
        TestRow { checksum: self.run.as_ref().map(|_| checksums.of(&test.spec)), ..self }
    }

    /// Compares its outcome with the expected one.
    #[must_use]
    pub fn status(&self) -> TestStatus {
        let by_outcome = TestStatus::of(&self.outcome, &self.expect);
        self.museum.as_ref().map_or(by_outcome, |run| run.status(by_outcome))
    }

    /// Describes its outcome, and how that relates to the expected one.
    #[must_use]
    pub fn verdict(&self) -> String {
        let name = self.outcome.name();
        if let Some(remark) = self.museum.as_ref().and_then(MuseumRun::remark) {
            return format!("{name}, {remark}");
        }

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

    /// Returns [`TestRow::verdict`], with the reason if there is one.
    #[must_use]
    pub fn verdict_with_reason(&self) -> String {
        match self.outcome.reason() {
            "" => self.verdict(),
            reason => format!("{}: {reason}", self.verdict()),
        }
    }
}
