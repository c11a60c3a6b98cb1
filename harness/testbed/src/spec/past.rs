//! The parts of a test on which its run depends up to a branch point. Tests that agree in them share a snapshot there.

use std::collections::BTreeSet;
use std::time::Duration;

use grudge_cluster::fault::Preparation;
use grudge_linux::simulation::BranchPoint;
use grudge_nemesis::Prefix;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_system::{ParameterValues, SystemRef, Version};

use super::TestSpec;

/// All that the start of a cluster depends on. The code that starts one gets nothing else of the test.
#[derive(Clone, Debug, PartialEq)]
pub struct Start {
    system: SystemRef,
    upgrade_to: Option<Version>,
    parameters: ParameterValues,
    processors: Option<u32>,
    pub nodes: usize,
    pub bugs: Vec<Bug>,
    pub first_leader: Option<String>,
    pub seed: u64,
    pub preparations: BTreeSet<Preparation>,
}

/// All that a run depends on until a branch point.
#[derive(Clone, Debug, PartialEq)]
pub struct Past {
    start: Start,
    /// Absent at the start.
    run: Option<RunSoFar>,
}

#[derive(Clone, Debug, PartialEq)]
struct RunSoFar {
    /// The whole test, so that no option can be forgotten.
    without_script: TestSpec,
    script: Prefix,
    // These follow from the whole script, and are needed from the beginning.
    time_to_recover: Duration,
    has_first_start: bool,
}

impl TestSpec {
    /// Returns what the start of its cluster depends on.
    #[must_use]
    pub fn start(&self) -> Start {
        Start {
            system: self.system.clone(),
            upgrade_to: self.upgrade_to.clone(),
            parameters: self.parameters.clone(),
            processors: self.processors,
            nodes: self.nodes,
            bugs: self.bugs.clone(),
            first_leader: self.first_leader.clone(),
            seed: self.start_seed.unwrap_or(self.seed),
            preparations: self.preparations(),
        }
    }

    /// Returns the index of the last step up to whose fault its run is the same as that of another test.
    #[must_use]
    pub fn last_shared_step(&self, other: &TestSpec) -> Option<usize> {
        let is_shared = |step: &usize| {
            Prefix::of(&self.script, *step).is_some_and(|own| Prefix::of(&other.script, *step) == Some(own))
        };
        let step = (0..self.script.len()).rev().find(is_shared)?;

        let point = BranchPoint::Step(step);
        (self.past(point) == other.past(point)).then_some(step)
    }

    /// Returns what a simulation of its programs depends on until a point; none if that is the whole test.
    #[must_use]
    pub fn past(&self, point: BranchPoint) -> Option<Past> {
        // A world has its own network, and clients start later.
        let mut start = self.start();
        start.preparations.retain(|preparation| *preparation == Preparation::DiskLayer);

        let BranchPoint::Step(step) = point else { return Some(Past { start, run: None }) };
        let run = RunSoFar {
            without_script: TestSpec { script: Vec::new(), ..self.clone() },
            script: Prefix::of(&self.script, step)?,
            time_to_recover: self.time_to_recover(),
            has_first_start: self.has_first_start(),
        };

        start.preparations.extend(self.preparations().take(&Preparation::ClientProcesses));
        Some(Past { start, run: Some(run) })
    }
}
