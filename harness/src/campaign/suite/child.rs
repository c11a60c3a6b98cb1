//! Runs one test of a suite.

use std::collections::BTreeSet;
use std::path::Path;

use super::outcome::TestOutcome;
use super::run::INTERRUPTED;
use super::{SuiteTest, WhenMissing};
#[doc(hidden)]
pub use crate::campaign::released::run_suite_test as run;
use crate::console::exit::Failure;
use crate::console::stop::Stop;
use crate::lab::{Budget, Campaign, Job, Lab, Trial};

/// A test, until it is started, and then its run.
struct SingleTest<'a> {
    job: Option<Job>,
    stop: &'a Stop,
    outcome: Option<Result<Trial, Failure>>,
}

impl<'a> Campaign for SingleTest<'a> {
    type Essence = Trial;

    fn next(&mut self) -> Option<Job> {
        self.job.take()
    }

    fn examiner(&self) -> impl FnOnce(Trial) -> Result<Trial, Failure> + Send + use<'a> {
        Ok
    }

    fn absorb(&mut self, _: Job, outcome: Result<Trial, Failure>) -> Result<(), Failure> {
        self.outcome = Some(outcome);
        Ok(())
    }

    fn is_over(&self) -> bool {
        self.stop.requested()
    }
}

/// Runs a test, and keeps its run in `store`. After `stop`, it ends early with a verdict on what has happened so far.
pub(crate) fn run_in(
    lab: &mut Lab,
    test: &SuiteTest,
    when_missing: WhenMissing,
    store: &Path,
    stop: &Stop,
) -> TestOutcome {
    if let Err(error) = test.spec.configured_system().and_then(|system| system.installed()) {
        let reason = error.to_string();
        return match when_missing {
            WhenMissing::Fail => TestOutcome::Broken { reason },
            WhenMissing::Skip => TestOutcome::Skipped { reason },
        };
    }

    let arguments = test.fault_set.iter().flat_map(|set| ["--faults".to_owned(), set.clone()]).collect();
    let mut single = SingleTest { job: Some(Job { arguments, ..Job::from(test.spec.clone()) }), stop, outcome: None };
    let trial = lab.run(&mut single, Budget::UNLIMITED).and_then(|()| single.outcome.transpose());

    match trial.and_then(|trial| trial.map(|trial| trial.keep(store)).transpose()) {
        Ok(Some(run)) => TestOutcome::of(&run.results, &test.expect),
        Ok(None) => TestOutcome::NotRun { reason: INTERRUPTED.to_owned() },
        Err(failure) => TestOutcome::Broken { reason: failure.to_string() },
    }
}

/// Installs the releases of these tests. One that cannot be installed is reported here, and by each of its tests.
pub(crate) fn install_releases(tests: &[SuiteTest]) {
    let mut tried = BTreeSet::new();
    for system in tests.iter().flat_map(|test| test.spec.configured_system()) {
        let releases: Vec<_> = system.used_releases().cloned().collect();
        if tried.insert((system.name.clone(), releases, system.used_images()))
            && let Err(error) = system.install()
        {
            tracing::warn!("{error}");
        }
    }
}
