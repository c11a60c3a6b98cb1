//! Runs in simulated time: the same replicas, faults, workloads and checkers as on real processes, some thousand times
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
//! Three parts without I/O meet here: the replicas in a [`World`](grudge_nodes::sim::World), the core of the runner,
//! and the [`FaultScheduler`](crate::nemesis::FaultScheduler) of the nemesis. Between them are simulated clients.
//! The module `run` lets them act in turn and advances the time. A run has the phases of a real one: clients and
//! faults, heal, recovery, checks.
//!
//! # Limits
//!
//! The network between clients and nodes is not simulated: connections take time, but lose nothing and are never cut.
//! Receipts are not measured: the simulator applies each fault exactly.

mod client_io;
mod clients;
mod digest;
mod etcd;
mod inject;
mod memory_history;
mod panics;
mod protocol;
mod replica_check;
mod roaming;
mod run;
#[cfg(test)]
mod tests;
mod workers;
mod zookeeper;

use std::time::{Duration, Instant};

use grudge_checkers::history::{History, Kind, Process, csv};
use grudge_checkers::verdict::Verdict;
use grudge_nodes::kind::ReplicaKind as Replicas;
use grudge_nodes::sim::Violation;
use grudge_nodes::{kv, znode};
use tracing::Level;
use tracing::subscriber::{NoSubscriber, with_default};

pub(crate) use panics::panic_is_contained;

use crate::exit::Failure;
use crate::nemesis::Schedule;
use crate::report::{CheckRecord, overall};
use crate::spec::TestSpec;

/// The history of a simulated run and the results of its checks.
#[derive(Debug)]
pub struct SimulatedRun {
    /// All events of clients and nemesis.
    pub history: History,
    /// The results of the workload's checkers and the harness's own.
    pub judgements: Vec<CheckRecord>,
    /// The faults, for a replay.
    pub schedule: Schedule,
    /// Violated invariants of the replicas.
    pub violations: Vec<Violation>,
    /// Duration in simulated time.
    pub simulated: Duration,
    /// Duration in real time, checks included.
    pub wall: Duration,
}

impl SimulatedRun {
    /// The worst verdict, without informational results.
    #[must_use]
    pub fn verdict(&self) -> Verdict {
        overall(&self.judgements)
    }

    /// Number of invocations by clients.
    #[must_use]
    pub fn operations(&self) -> u64 {
        let calls =
            |event: &&grudge_checkers::history::Event| event.kind == Kind::Invoke && event.process != Process::Nemesis;
        self.history.events.iter().filter(calls).count() as u64
    }

    /// The history in the format of the file that a run keeps.
    ///
    /// # Errors
    /// None that a run can cause.
    pub fn csv(&self) -> std::io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        csv::write(&mut bytes, &self.history)?;
        Ok(bytes)
    }

    /// A digest of the history and the schedule: equal for equal runs.
    ///
    /// # Errors
    /// None that a run can cause.
    pub fn digest(&self) -> anyhow::Result<u32> {
        digest::of(&self.history, &self.schedule)
    }
}

/// Runs a test in simulated time.
///
/// # Errors
/// The test is not supported in simulation, or the harness failed.
pub fn run(spec: &TestSpec) -> Result<SimulatedRun, Failure> {
    let begun = Instant::now();
    let node = protocol::node(spec)?;
    let play = || match node.protocol {
        Replicas::Raft => run::play::<kv::KvReplica>(spec, &node),
        Replicas::Zab => run::play::<znode::ZkReplica>(spec, &node),
    };
    // Warnings of replicas are a consequence of the faults.
    let mut simulated = match tracing::enabled!(target: "grudge_nodes", Level::INFO) {
        true => play()?,
        false => with_default(NoSubscriber::new(), play)?,
    };
    simulated.wall = begun.elapsed();
    Ok(simulated)
}
