//! Runs in simulated time: the same replicas, faults, workloads and checkers as on real processes, hundreds of times
//! faster, and deterministic.
//!
//! # Determinism
//!
//! A run is a function of its [`TestSpec`]: same spec, same history, byte for byte, on any machine. Time, delays, timeouts,
//! faults and the effect of a crash on a disk depend on the spec's seed. No clock of this machine is read, and nothing
//! depends on the order of a hash map or on other threads.
//!
//! # Structure
//!
//! Three parts without I/O meet here: a [`World`](world::World) with its nodes and clients, the core of the runner, and
//! the [`FaultScheduler`](grudge_testbed::nemesis::FaultScheduler) of the nemesis. The module `run` lets them act in turn and
//! advances the time, and `inject` sums the active faults up to the state that the world is to have. Neither knows what
//! the nodes are: `replicas` is the world of state machines. A run has the phases of a real one: clients and faults,
//! heal, recovery, checks.
//!
//! # Limits
//!
//! The network between clients and nodes is not simulated: connections take time, but lose nothing and are never cut.
//! Receipts are not measured: the simulator applies each fault exactly.
//!
//! # Details of state machines
//!
//! A message of a client takes 0.1 to 2 ms each way, in order. A node's wall clock is read at its start, and by `zab`
//! at each tick. One crash in four also interrupts the next opening of the log or a change of its segments. A node that
//! is 2 ms behind queues its inputs. With one seed in 16, the idle nodes of `raft`, `zab` and `multi-paxos` must keep
//! their roles for 3 s at some time.

mod digest;
mod inject;
mod member;
mod memory_history;
mod replicas;
mod run;
#[cfg(test)]
mod tests;
mod world;

use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use grudge_checkers::history::{Event, History, Kind, Process, csv};
use grudge_checkers::paired::OperationPositions;
use grudge_checkers::verdict::Verdict;
use grudge_nodes::runtime::sim::{Activity, Violation};
use grudge_reports::{CheckRecord, overall};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::lanes::LaneEvent;
use replicas::ReplicaTest;
use serde::{Deserialize, Serialize};

/// The history of a simulated run and the results of its checks.
#[derive(Debug)]
pub struct SimulatedRun {
    /// Number of times that a node became leader during the main phase.
    pub leader_changes: u64,
    /// All events of clients and nemesis.
    pub history: History,
    /// The positions of its operations, which were paired for the checks.
    pub positions: OperationPositions,
    /// The results of the workload's checkers and the harness's own.
    pub judgements: Vec<CheckRecord>,
    /// The roles of the nodes, and the failpoints at which they were stopped.
    pub lanes: Vec<LaneEvent>,
    /// The faults, for a replay.
    pub schedule: Schedule,
    /// Violated invariants of the replicas.
    pub violations: Vec<Violation>,
    /// All that the nodes did, with the times of the run, if that was asked for.
    pub activity: Vec<Activity>,
    /// The time of its world at which its history begins.
    pub start: Duration,
    /// Duration in simulated time.
    pub simulated: Duration,
    /// Duration in real time, checks included.
    pub wall: Duration,
}

/// Additions to a run, for studying it.
#[derive(Clone, Copy, Debug, Default)]
pub struct Study {
    /// Keeps all that the nodes do.
    pub keeps_activity: bool,
    /// Checks the invariants of state machines after each step, so that a violation has the time of its step. It
    /// also keeps all that they do from their start on, on the clock of their world.
    pub audits_each_step: bool,
    /// Records the functions that simulated programs enter.
    pub records_functions: bool,
    /// The real time after which a run of programs is given up if its own time has hardly passed.
    pub patience: Option<Duration>,
    pub branch: Option<Branch>,
    /// The snapshots that a run of programs leaves for later ones. Unless there are none, it also uses those of others.
    pub snapshots: Snapshots,
    /// Set if a violation after a snapshot counts at once. It is confirmed from the beginning only if its run is kept.
    pub trusts_branch: bool,
    /// Set to repeat a run from a snapshot from its beginning in any case, and to warn if the two differ.
    pub audits_branch: bool,
}

/// The points at which a run of programs takes snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Snapshots {
    #[default]
    None,
    /// When its cluster is ready, and at its [`Branch`] if it has one.
    AtStart,
    /// Then, and before the fault of the step with this index.
    AtStep(usize),
}

impl Snapshots {
    /// Returns those of a test from which another one can go on, if there is one, and others with the same start.
    #[must_use]
    pub fn for_sibling(test: &TestSpec, other: Option<&TestSpec>) -> Snapshots {
        other.and_then(|other| test.last_shared_step(other)).map_or(Snapshots::AtStart, Snapshots::AtStep)
    }
}

/// A departure from the run that a test and its seed define. All faults end there, and no further one begins.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Branch {
    /// The last time of the run up to which all is the same, with the faults that are due then.
    pub at: Duration,
    /// The seed of all later delays, losses and effects of crashes.
    pub seed: u64,
    /// Set if all nodes crash then, and start again. They lose their power if their world lets them.
    pub restarts: bool,
}

impl Branch {
    /// Returns the first time at which the runs differ.
    #[must_use]
    pub fn departure(self) -> Duration {
        self.at + Duration::from_nanos(1)
    }
}

impl SimulatedRun {
    /// Returns the worst verdict, without informational results.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        overall(&self.judgements)
    }

    /// Returns the number of invocations by clients.
    #[must_use]
    pub fn operations(&self) -> u64 {
        let is_invocation = |event: &&Event| event.kind == Kind::Invoke && event.process != Process::Nemesis;
        self.history.events.iter().filter(is_invocation).count() as u64
    }

    /// Returns the history in the format of the file that a run keeps.
    ///
    /// # Errors
    /// None that a run can cause.
    pub fn csv(&self) -> std::io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        csv::write(&mut bytes, &self.history)?;
        Ok(bytes)
    }

    /// Returns a digest of the history and the schedule, which is equal for equal runs.
    ///
    /// # Errors
    /// None that a run can cause.
    pub fn digest(&self) -> anyhow::Result<u32> {
        digest::of(&self.history, &self.schedule)
    }
}

/// Returns true if the system of a test and its clients exist in simulation.
pub fn can_simulate(spec: &TestSpec) -> bool {
    has_state_machines(spec) == Some(true)
}

/// Returns whether the clients of a test are built in, if its nodes exist as state machines.
fn has_state_machines(spec: &TestSpec) -> Option<bool> {
    let calm = TestSpec { faults: Vec::new(), script: Vec::new(), first_leader: None, ..spec.clone() };
    ReplicaTest::new(&calm).ok().map(|test| test.has_builtin_clients())
}

/// Returns the simulation that a test gets unless its user chooses: that of state machines if its system is written for
/// it, and otherwise that of programs.
pub fn backend_for(spec: &TestSpec) -> BackendKind {
    let is_replica =
        spec.system.known().is_some_and(|system| system.replica.is_some() && !system.clients().has_program());
    if is_replica || has_state_machines(spec).is_some() { BackendKind::Simulation } else { BackendKind::Programs }
}

/// Checks that the nodes of a test exist in simulation, and its faults.
pub fn check(spec: &TestSpec) -> Result<(), Failure> {
    ReplicaTest::new(spec)?;
    Ok(())
}

/// Runs a test in simulated time.
///
/// # Errors
/// The test is not supported in simulation, or the harness failed.
pub fn run(spec: &TestSpec) -> Result<SimulatedRun, Failure> {
    study(spec, Study::default())
}

/// Runs a test as [`run()`] does, with these additions.
pub fn study(spec: &TestSpec, study: Study) -> Result<SimulatedRun, Failure> {
    watch(spec, study, &|_| ControlFlow::Continue(()))
}

/// Is told the time of a run about once in each of its seconds, and may interrupt it.
pub type Watcher<'w> = &'w dyn Fn(Duration) -> ControlFlow<()>;

/// Runs a test as [`study`] does, for a user who waits for it.
pub fn watch(spec: &TestSpec, study: Study, watcher: Watcher<'_>) -> Result<SimulatedRun, Failure> {
    let begun = Instant::now();
    let setup = ReplicaTest::new(spec)?.start()?;
    let simulated = run::play(spec, setup, study, watcher)?;
    Ok(SimulatedRun { wall: begun.elapsed(), ..simulated })
}
