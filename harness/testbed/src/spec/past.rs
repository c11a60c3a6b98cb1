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
    run: Run,
}

/// What has happened since the start.
#[derive(Clone, Debug, PartialEq)]
enum Run {
    NotBegun,
    ToStep(Box<RunSoFar>),
    /// Any part of this test may have had an effect.
    ToDeparture(Box<TestSpec>),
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

    /// Returns what a simulation of its programs depends on until a point; none if no other test can share that.
    #[must_use]
    pub fn past(&self, point: BranchPoint) -> Option<Past> {
        // A world has its own network, and clients start later.
        let mut start = self.start();
        start.preparations.retain(|preparation| *preparation == Preparation::DiskLayer);

        let step = match point {
            BranchPoint::Start => return Some(Past { start, run: Run::NotBegun }),
            BranchPoint::Departure(_) => return Some(Past { start, run: Run::ToDeparture(Box::new(self.clone())) }),
            BranchPoint::Step(step) => step,
        };

        let run = RunSoFar {
            without_script: TestSpec { script: Vec::new(), ..self.clone() },
            script: Prefix::of(&self.script, step)?,
            time_to_recover: self.time_to_recover(),
            has_first_start: self.has_first_start(),
        };

        start.preparations.extend(self.preparations().take(&Preparation::ClientProcesses));
        Some(Past { start, run: Run::ToStep(Box::new(run)) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::tests::example;

    const KILL: &str = "when.calm = '1s'\nfault = 'kill:one'\nhold = '1s'";
    const PAUSE: &str = "when.calm = '1s'\nfault = 'pause:one'\nhold = '2s'";
    const LATER_KILL: &str = "when.calm = '2s'\nfault = 'kill:one'\nhold = '1s'";

    fn with_script(steps: &[&str]) -> TestSpec {
        let script = steps.iter().map(|step| toml::from_str(step).expect(step)).collect();
        TestSpec { faults: Vec::new(), script, ..example() }
    }

    fn last_shared_step(one: &[&str], other: &[&str]) -> Option<usize> {
        with_script(one).last_shared_step(&with_script(other))
    }

    #[test]
    fn tests_share_their_start_whatever_they_do_afterwards() {
        let first = TestSpec { start_seed: Some(1), ..example() };
        let other = TestSpec { seed: 99, workload: "lock".to_owned(), start_seed: Some(1), ..with_script(&[KILL]) };
        let start = |spec: &TestSpec| spec.past(BranchPoint::Start);

        assert_eq!(start(&first), start(&other));
        assert_ne!(start(&first), start(&TestSpec { start_seed: Some(2), ..first.clone() }));
        assert_ne!(start(&first), start(&TestSpec { record_files: true, ..first.clone() }));
    }

    #[test]
    fn a_step_is_shared_if_only_its_fault_differs_and_not_its_trigger() {
        assert_eq!(last_shared_step(&[KILL, KILL, KILL], &[KILL, PAUSE]), Some(1));
        assert_eq!(last_shared_step(&[KILL, KILL], &[KILL, LATER_KILL]), Some(0));
        assert_eq!(last_shared_step(&[KILL], &[LATER_KILL]), None);
    }

    #[test]
    fn no_step_is_shared_before_one_that_may_overtake_it() {
        assert_eq!(last_shared_step(&[KILL, "when.at = '500ms'\nfault = 'pause:one'"], &[KILL]), None);
    }

    #[test]
    fn no_step_is_shared_with_another_load() {
        let test = with_script(&[KILL]);
        assert_eq!(test.last_shared_step(&TestSpec { rate: Some(1.0), ..test.clone() }), None);
    }
}
