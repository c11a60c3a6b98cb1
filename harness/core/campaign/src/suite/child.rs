//! Runs one test of a suite.

use std::path::Path;

use grudge_lab::{Installations, Job, Lab};
use grudge_testbed::console::stop::Stop;
use grudge_testbed::store::{self, RunFolder};

use super::museum::RunRole;
use super::outcome::{TestOutcome, TestStatus};
use super::run::INTERRUPTED;
use super::{SuiteTest, WhenMissing};
#[doc(hidden)]
pub use crate::released::run_suite_test as run;

/// Runs a test, and keeps its run in `store`. After `stop`, it ends early with a verdict on what has happened so far.
pub fn run_in(lab: &mut Lab, test: &SuiteTest, when_missing: WhenMissing, store: &Path, stop: &Stop) -> TestOutcome {
    match test.spec.resolved().and_then(|test| test.system().installation().check().map(|()| test)) {
        Ok(test) => lab.note_installed(test.system()),
        Err(error) if when_missing == WhenMissing::Skip => return TestOutcome::Skipped { reason: error.to_string() },
        Err(error) => return TestOutcome::Broken { reason: error.to_string() },
    }

    let arguments = test.fault_set.iter().flat_map(|set| ["--faults".to_owned(), set.clone()]).collect();
    let trial = lab.run_one_until(stop, Job { arguments, ..Job::from(test.spec.clone()) });

    let is_control = test.museum.as_ref().is_some_and(|run| run.role == RunRole::Control);
    match trial.and_then(|trial| trial.map(|trial| trial.keep(store)).transpose()) {
        Ok(Some(run)) => match TestOutcome::of(&run.results, &test.expect) {
            // A control that was cut short must not be excused as too small for a verdict.
            TestOutcome::Unknown { .. } if is_control && stop.requested() => {
                TestOutcome::NotRun { reason: INTERRUPTED.to_owned() }
            }
            outcome => outcome,
        },
        Ok(None) => TestOutcome::NotRun { reason: INTERRUPTED.to_owned() },
        Err(failure) => TestOutcome::Broken { reason: failure.to_string() },
    }
}

/// Removes the nodes' data of a test that has ended as expected, whose store is `folder`. Three nodes of etcd take over
/// 300 MB, so the runs of one night would fill the disk of a CI machine.
pub fn remove_data(test: &SuiteTest, outcome: &TestOutcome, folder: &Path) {
    if TestStatus::of(outcome, &test.expect) != TestStatus::AsExpected {
        return;
    }

    let runs = store::find(folder).runs.into_iter().flat_map(|run| RunFolder::open(&folder.join(run)));
    for data in runs.flat_map(|run| run.data_folders()) {
        if let Err(error) = std::fs::remove_dir_all(&data) {
            tracing::warn!("cannot remove {}: {error}", data.display());
        }
    }
}

/// Installs the releases of these tests. One that cannot be installed is reported here, and by each of its tests.
pub fn install_releases(tests: &[SuiteTest]) {
    let mut tried = Installations::default();
    for test in tests.iter().flat_map(|test| test.spec.resolved()) {
        if tried.note(test.system())
            && let Err(error) = test.system().installation().install()
        {
            tracing::warn!("{error}");
        }
    }
}
