//! A suite: many tests, listed in one file, run with one time budget and summarised in one result.
//!
//! [`mod@file`] reads the file and resolves every test with its seed before anything is run; [`shard`] selects this
//! machine's share; [`run`] runs the tests, each in a lab of its own. The results are a [`report`], for the
//! [terminal](table), as a [page](markdown) for CI, and as [JUnit XML](junit).
//!
//! No test is omitted silently: the report also lists tests that did not fit into the budget, that lack a program on
//! this machine, or that the file excludes.

pub mod atlas;
pub mod changes;
pub mod checksum;
pub mod child;
pub mod coverage;
pub mod failure_record;
pub mod file;
pub mod junit;
pub mod markdown;
pub mod merge;
pub mod museum;
pub mod outcome;
pub mod report;
mod reproduce;
pub mod row;
pub mod run;
pub mod seeds;
pub mod shard;
pub mod table;
#[cfg(test)]
mod tests;

/// Earlier releases exported this module, though nothing in it.
#[doc(hidden)]
pub mod settings {}

use std::path::PathBuf;
use std::time::Duration;

use grudge_lab::Cost;
use grudge_testbed::spec::{self, TestSpec};
use outcome::Expect;

/// Estimated duration of a test without its main phase: starting the cluster, recovery and checking.
const OVERHEAD: Duration = Duration::from_secs(20);

/// One test of a suite, with its seed.
#[derive(Clone, Debug, PartialEq)]
pub struct SuiteTest {
    /// Its name, which no other test of the suite has.
    pub name: String,
    /// The specification of the test.
    pub spec: TestSpec,
    /// Where it runs.
    pub world: grudge_lab::World,
    /// The expected result.
    pub expect: Expect,
    /// The command that runs it by itself.
    pub again: String,
    /// Set if it is a row of the atlas.
    pub in_atlas: bool,
    /// The set from which its faults come, such as `all`. Those that a machine cannot inject are left out of it.
    pub fault_set: Option<String>,
    /// Its place in the museum, if it has one.
    pub museum: Option<museum::MuseumRun>,
}

impl SuiteTest {
    /// Returns its estimated duration.
    #[must_use]
    pub fn length(&self) -> Duration {
        spec::to_std(self.spec.time) + OVERHEAD
    }

    /// Returns the time that has to be left of a budget for it to start. That errs on the safe side, since a system may
    /// cost far more than is usual.
    pub fn time_needed(&self, cost: Cost) -> Duration {
        if cost.is_low() { Duration::ZERO } else { self.length() }
    }
}

/// A suite with all its tests resolved.
#[derive(Clone, Debug, PartialEq)]
pub struct Suite {
    /// The name of its file, after `sim-` if it is simulated.
    pub name: String,
    /// A checksum of its file.
    pub checksum: u32,
    /// The seed from which the tests' seeds are drawn, unless the file sets them.
    pub seed: u64,
    /// The time limit for the whole suite.
    pub budget: Option<Duration>,
    /// The result of a test if its system is not installed.
    pub when_missing: WhenMissing,
    /// The tests, in the order of the file.
    pub tests: Vec<SuiteTest>,
    /// The combinations that the file excludes.
    pub left_out: Vec<ExcludedTests>,
    /// The table that compares its systems, if it has one.
    pub atlas: Option<atlas::AtlasSettings>,
    /// The rows of its museum, if it has one.
    pub museum: Option<museum::Museum>,
    /// A further place for the page of that museum.
    pub museum_page: Option<PathBuf>,
}

/// The result of a test if its system is not installed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum WhenMissing {
    /// An error of the harness, since a required test was not run.
    #[default]
    Fail,
    /// Skipped, and reported as such.
    Skip,
}

/// A combination that the file excludes.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct ExcludedTests {
    /// The combination.
    pub what: String,
    /// The reason from the file.
    pub because: String,
}
