//! The branch points of a run, as its harness passes them inside of a world.
//!
//! Every simulated run marks them, and reads its test again there, whether or not a snapshot is taken. So the harness makes
//! the same calls in a branch as in the plain run of that test, and its threads take their turns in the same order.

use std::fs;

use anyhow::Context;
use grudge_linux::simulation::{self, BranchPoint, Request};
use grudge_testbed::cluster::platform;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::nemesis::{FaultScheduler, Step};
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::RunFolder;
use serde::Deserialize;

/// The part of a test that may change at a step.
#[derive(Deserialize)]
struct Sequel {
    script: Vec<Step>,
}

/// Marks the end of the start. Returns the test with which a simulated run goes on.
pub(crate) fn after_start(folder: &RunFolder) -> Result<Option<TestSpec>, Failure> {
    if !platform::current().has_branch_points() {
        return Ok(None);
    }

    simulation::reach(BranchPoint::Start).context("cannot reach the world")?;
    let spec = TestSpec::read(&folder.test())?;

    if spec.start().seed != spec.seed {
        simulation::tell(&Request::Reseed(spec.seed)).context("cannot reach the world")?;
    }
    Ok(Some(spec))
}

/// Lets a scheduler mark each step of its script.
pub(crate) fn before_steps(scheduler: FaultScheduler, folder: &RunFolder) -> FaultScheduler {
    if !platform::current().has_branch_points() {
        return scheduler;
    }

    let test = folder.test();
    let on_step = move |step| {
        let has_branched = simulation::reach(BranchPoint::Step(step)).expect("a world knows its own requests");
        let text = fs::read_to_string(&test).unwrap_or_default();
        has_branched.then(|| toml::from_str::<Sequel>(&text).expect("the supervisor has written the test").script)
    };
    scheduler.with_branching(Box::new(on_step))
}

/// Returns the test that a run has followed in the end.
pub(crate) fn final_test(spec: TestSpec, folder: &RunFolder) -> Result<TestSpec, Failure> {
    if simulation::is_branch() { TestSpec::read(&folder.test()) } else { Ok(spec) }
}
