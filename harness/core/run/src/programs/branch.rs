//! The branch points of a run, as its harness passes them inside of a world.
//!
//! Every simulated run marks them, whether or not a snapshot is taken. So a test runs in the same way from its beginning
//! as from the snapshot of another test.

use anyhow::Context;
use grudge_linux::simulation::{self, BranchPoint, Request};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::nemesis::{FaultScheduler, Step};
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::RunFolder;

/// Marks the end of the start. Returns the test with which the run goes on, if that may be another one now.
pub(crate) fn after_start(spec: &TestSpec, folder: &RunFolder) -> Result<Option<TestSpec>, Failure> {
    if !simulation::is_inside() {
        return Ok(None);
    }

    let has_branched = simulation::reach(BranchPoint::Start).context("cannot reach the world")?;
    let other = has_branched.then(|| TestSpec::read(&folder.test())).transpose()?;

    let spec = other.as_ref().unwrap_or(spec);
    if spec.start().seed != spec.seed {
        simulation::tell(&Request::Reseed(spec.seed)).context("cannot reach the world")?;
    }
    Ok(other)
}

/// Lets a scheduler mark each step of its script.
pub(crate) fn before_steps(scheduler: FaultScheduler, folder: &RunFolder) -> FaultScheduler {
    if !simulation::is_inside() {
        return scheduler;
    }

    let test = folder.test();
    let on_step = move |step| -> Option<Vec<Step>> {
        let has_branched = simulation::reach(BranchPoint::Step(step)).expect("a world knows its own requests");
        has_branched.then(|| TestSpec::read(&test).expect("the test of a branch has been checked").script)
    };
    scheduler.with_branching(Box::new(on_step))
}

/// Returns the test that a run has followed in the end.
pub(crate) fn final_test(spec: TestSpec, folder: &RunFolder) -> Result<TestSpec, Failure> {
    if simulation::is_branch() { TestSpec::read(&folder.test()) } else { Ok(spec) }
}
