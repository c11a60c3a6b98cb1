//! The world of a lab, as campaigns see it.

use std::time::Duration;

use grudge_run::{programs, sim};
use grudge_testbed::cluster::Observation;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::fault::{BackendKind, Fault, KillFault, Targets};
use grudge_testbed::nemesis::{FaultSelector, FaultSet, NodeCondition, Step, Trigger};
use grudge_testbed::spec::TestSpec;
use grudge_testbed::system::{System, SystemRef};
use grudge_workloads::workload::Workload;

use super::Cost;

const COST_OF_STATE_MACHINES: Cost =
    Cost { start: Duration::ZERO, second: Duration::ZERO, operation: Duration::from_micros(100) };
const COST_OF_SIMULATED_PROGRAMS: Cost =
    Cost { start: Duration::from_secs(1), second: Duration::ZERO, operation: Duration::from_millis(5) };
/// Their operations take place while the test lasts anyway.
const COST_OF_REAL_PROCESSES: Cost =
    Cost { start: Duration::from_secs(5), second: Duration::from_secs(1), operation: Duration::ZERO };

/// The world in which a lab runs tests. It can be asked before there is a lab, but not which one it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct World(BackendKind);

impl From<BackendKind> for World {
    fn from(backend: BackendKind) -> World {
        World(backend)
    }
}

impl World {
    /// Returns the one in which `grudge sim` runs a test, with or without `--programs`.
    pub fn simulating(spec: &TestSpec, as_programs: bool) -> World {
        World(if as_programs { BackendKind::Programs } else { sim::backend_for(spec) })
    }
}

/// What campaigns derive their lengths, rates, seeds and tries from.
impl World {
    /// Returns true if a test with its seed always gives the same run.
    pub fn repeats_exactly(self) -> bool {
        match self.0 {
            BackendKind::Simulation | BackendKind::Programs => true,
            BackendKind::Processes | BackendKind::Hosts => false,
        }
    }

    pub fn cost(self) -> Cost {
        match self.0 {
            BackendKind::Simulation => COST_OF_STATE_MACHINES,
            BackendKind::Programs => COST_OF_SIMULATED_PROGRAMS,
            BackendKind::Processes | BackendKind::Hosts => COST_OF_REAL_PROCESSES,
        }
    }
}

/// What a test may have. The answers come from the rules by which a test is refused.
impl World {
    /// Returns the argument for those rules. A campaign only hands it on.
    pub fn backend(self) -> BackendKind {
        self.0
    }

    /// Returns the test that a system gets unless its user chooses.
    pub fn usual_test(self, system: SystemRef, nodes: Option<usize>, seed: u64) -> TestSpec {
        TestSpec::usual(system, nodes, seed, self.0)
    }

    /// Returns the faults that a set stands for.
    pub fn faults(self, set: &FaultSet, system: &SystemRef) -> Vec<FaultSelector> {
        set.choices_of(self.0, system)
    }

    /// Builds the workload of a test, unless the test has something that is not supported.
    pub fn workload(self, spec: &TestSpec) -> Result<Workload, Failure> {
        spec.resolved()?.workload_for(self.0)
    }

    /// Checks what is demanded of a test beyond that, so that it is refused before any other is run.
    pub fn check(self, spec: &TestSpec) -> Result<(), Failure> {
        match self.0 {
            BackendKind::Simulation => sim::check(spec),
            BackendKind::Programs => programs::check_built(),
            BackendKind::Processes | BackendKind::Hosts => Ok(()),
        }
    }

    /// Checks that the fault of a step can be injected, and the events that it waits for can be seen.
    pub fn check_step(self, step: &Step, system: &SystemRef) -> Result<(), String> {
        step.fault.check_backend(self.0)?;
        step.check_observations(self.0, system.known().is_some_and(|system| system.is_maelstrom()))
    }

    pub fn can_inject(self, fault: &Fault) -> bool {
        fault.check_backend(self.0).is_ok()
    }

    /// Returns true if a step may wait for such an event of a system.
    pub fn can_observe(self, what: Observation, system: &SystemRef) -> bool {
        let when = Trigger::Observed(NodeCondition { what, node: None, nth: 1 });
        let step = Step::new(when, KillFault(Targets::One).into(), Duration::ZERO);
        self.check_step(&step, system).is_ok()
    }

    /// Returns true if a test may record the calls of its nodes on files, and wait for them.
    pub fn can_record_files(self) -> bool {
        self.0.has_local_processes()
    }
}

/// How its runs behave.
impl World {
    /// Installs what the nodes of a system need here, and fails if anything is missing then.
    pub fn install(self, system: &System) -> Result<(), Failure> {
        self.0.check_machine()?;

        if self.0.has_local_processes() {
            system.installation().install()?;
            system.installation().check()?;
        }
        Ok(())
    }

    /// Returns the least `time` with which a run gets through a script that has this estimated length.
    pub fn time_for_script(self, script: &[Step], estimate: Duration) -> Duration {
        match self.0 {
            BackendKind::Simulation => estimate,
            // The script prolongs the run, but not for a hold that is as long as the whole `time`.
            BackendKind::Programs | BackendKind::Processes | BackendKind::Hosts => {
                let timed = script.iter().filter(|step| !step.ends_with_later_step());
                timed.filter_map(|step| step.hold).max().unwrap_or_default()
            }
        }
    }

    /// Returns true if a test that could not be run for this reason may well be run with another seed.
    pub fn is_transient(self, failure: &Failure) -> bool {
        match self.0 {
            // State machines need nothing of the machine that could fail now and then.
            BackendKind::Simulation => false,
            BackendKind::Programs | BackendKind::Processes | BackendKind::Hosts => {
                !matches!(failure, Failure::BadArguments(_))
            }
        }
    }

    /// Returns true if its runs can go on from the [snapshots](super::Snapshots) of others that have begun alike.
    pub fn has_snapshots(self) -> bool {
        self.0 == BackendKind::Programs
    }

    /// Returns true if its runs have the check `replicas`, which looks into the nodes.
    pub fn checks_replicas(self) -> bool {
        self.0 == BackendKind::Simulation
    }
}

/// Its words in output.
impl World {
    /// Returns the command that runs one test here.
    pub fn command(self) -> &'static str {
        self.0.command()
    }

    /// Returns what stands before the name of a test or a suite in a store.
    pub fn folder_prefix(self) -> &'static str {
        self.0.folder_prefix()
    }

    /// Returns the same for the name of a system. Worlds that run the same nodes share what was learned about them.
    pub fn system_prefix(self) -> &'static str {
        if self.0.has_local_processes() { "" } else { self.folder_prefix() }
    }

    /// Returns the reason why runs have shown no [function](super::Trial::functions); none if its nodes have none.
    pub fn why_no_functions(self) -> Option<&'static str> {
        match self.0 {
            BackendKind::Simulation => None,
            BackendKind::Programs => Some(
                "the server is interpreted, started by `ld.so`, or both static and stripped, or its runs with \
                 breakpoints have failed",
            ),
            BackendKind::Processes | BackendKind::Hosts => Some("they are seen only in simulation"),
        }
    }
}
