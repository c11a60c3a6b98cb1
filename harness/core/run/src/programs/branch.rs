//! The branch points of a run, as its harness passes them inside of a world.
//!
//! Every simulated run marks them, and reads its test again there, whether or not a snapshot is taken. So the harness makes
//! the same calls in a branch as in the plain run of that test, and its threads take their turns in the same order.

use std::path::Path;
use std::{fs, io};

use anyhow::Context;
use futures::FutureExt;
use grudge_linux::simulation::{self, BranchPoint, Request};
use grudge_testbed::cluster::platform;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::fault::{Fault, KillFault, PowerFault, Preparation, Targets};
use grudge_testbed::nemesis::{Departure, FaultScheduler, LastCrash, Step};
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::{RunFolder, WORLD};
use serde::Deserialize;
use tokio::time::Instant;

use crate::sim::Branch;

/// The file in the folder of a world that has the [`Branch`] of its run.
const DEPARTURE: &str = "departure.json";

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

/// Tells the harness of the run in a folder where it has to leave its test, if anywhere.
#[cfg(all(feature = "programs", target_os = "linux"))]
pub(crate) fn announce(folder: &Path, branch: Option<Branch>) -> anyhow::Result<()> {
    let file = folder.join(WORLD).join(DEPARTURE);
    if branch.is_some() || file.exists() {
        fs::write(file, serde_json::to_vec(&branch)?).context("cannot write the departure of a run")?;
    }
    Ok(())
}

fn announced(folder: &Path) -> Option<Branch> {
    serde_json::from_slice(&fs::read(folder.join(WORLD).join(DEPARTURE)).ok()?).ok()?
}

/// Returns the departure of a run, if it has one. Another branch may take over there, with its own seed and remedy.
pub(crate) fn departure(spec: &TestSpec, folder: &RunFolder) -> Option<Departure> {
    let folder = folder.path().to_owned();
    let first = platform::current().has_branch_points().then(|| announced(&folder))??;

    let has_disks = spec.preparations().contains(&Preparation::DiskLayer);
    let crash: Fault = if has_disks { PowerFault(Targets::All).into() } else { KillFault(Targets::All).into() };

    let depart = async move |start: Instant| {
        simulation::sleep_exactly(first.departure().saturating_sub(start.elapsed())).await?;
        simulation::reach(BranchPoint::Departure(first.at))?;

        let branch = announced(&folder).unwrap_or(first);
        simulation::tell(&Request::Reseed(branch.seed))?;
        io::Result::Ok(branch.restarts.then_some(LastCrash { fault: crash, seed: branch.seed }))
    };
    Some(Box::new(|start| depart(start).map(|crash| crash.expect("a world knows its own requests")).boxed()))
}

/// Returns the test that a run has followed in the end.
pub(crate) fn final_test(spec: TestSpec, folder: &RunFolder) -> Result<TestSpec, Failure> {
    if simulation::is_branch() { TestSpec::read(&folder.test()) } else { Ok(spec) }
}
