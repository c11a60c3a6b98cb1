//! A workload: what clients do, how, and what is promised of it.

use std::sync::Arc;
use std::time::Duration;

use grudge_checkers::integrity::VersionScope;
use grudge_checkers::transactions::Isolation;

use crate::check::Check;
use crate::client::{ClientOptions, Connect, Program, Protocol, Reads};
use crate::generator::{Boxed, Build, Bursts, Fading, Generator, Length, Overtime, Rhythm, SharedReads, TimeLimit};
pub use crate::integrity::MaxLoss;
use crate::operation::{Declaration, Declarations, Invocation};
use crate::{churn, etcd_api, lock, maelstrom, members, register, register_eventual, zookeeper_api};

/// Choices of a user about a workload.
#[derive(Clone, Debug, Default)]
pub struct Options {
    /// Everything that is drawn is drawn from this.
    pub seed: u64,
    /// Number of workers.
    pub workers: usize,
    /// Number of objects (locks, registers or sets open at a time, leases of a worker); none for the workload's own
    /// choice.
    pub keys: Option<usize>,
    /// Operations a second over all workers; none for as fast as they come.
    pub rate: Option<f64>,
    /// Length of the main phase.
    pub time: Duration,
    /// The time that the runner adds to it.
    pub overtime: Overtime,
    /// The behaviour of clients.
    pub clients: ClientOptions,
    /// The level that transactions have to satisfy; none for the one that their isolation promises.
    pub consistency: Option<Isolation>,
    /// The level that the system gives to transactions if the test chooses none; none for that of their isolation.
    pub usual_consistency: Option<Isolation>,
    /// Number of nodes, over which the workers are spread in turn; none for one.
    pub nodes: Option<usize>,
    /// Number of nodes of the cluster, with those that serve no clients; none if it is not known.
    pub cluster_size: Option<usize>,
    /// The time for which the liveness phase may make no progress; none for [`DEFAULT_RECOVERY`].
    pub recovery: Option<Duration>,
    /// The acknowledged writes that a fault may take away; none if all must be kept.
    pub max_loss: Option<MaxLoss>,
    /// The promise about versions that the system's description makes.
    pub versions: Option<VersionScope>,
    /// Times of load and of quiet; none for a steady load.
    pub rhythm: Option<Rhythm>,
    /// The time of a fault after which only one operation a second begins; none for a load that ignores faults.
    pub fade: Option<Duration>,
    /// Set if clients leave compaction to the system.
    pub no_compaction: bool,
    /// The choices that only the workloads of Maelstrom have.
    pub maelstrom: maelstrom::LoadOptions,
}

/// The default time for which the liveness phase may make no progress.
pub const DEFAULT_RECOVERY: Duration = Duration::from_secs(30);

/// A workload, ready to run against one kind of client protocol.
pub struct Workload {
    /// Its name on the command line.
    pub name: &'static str,
    /// The clients of a node.
    pub connect: Arc<dyn Connect>,
    /// Its own client code.
    pub program: Program,
    /// The process that has its generators and checks, if it is the plan of a client program.
    pub planner: Option<Arc<dyn crate::planned::Planner>>,
    /// What its operations do.
    pub declarations: Declarations,
    /// The main phase.
    pub main: Box<dyn Generator<Invocation>>,
    /// The means to extend the main phase.
    pub overtime: Overtime,
    /// The liveness phase, after everything was healed: the same operations until each worker has succeeded once;
    /// it answers [`crate::generator::Next::Done`] to a worker that has.
    pub liveness: Box<dyn Generator<Invocation>>,
    /// The checks of its history.
    pub checks: Vec<Check>,
}

/// A kind of workload: its name, and the function that makes its generators and checks for a run.
#[derive(Clone, Copy)]
pub struct WorkloadInfo {
    /// Its name on the command line.
    pub name: &'static str,
    /// One line about it.
    pub summary: &'static str,
    /// Another workload with the same operations: clients that support it support this one.
    pub like: Option<&'static str>,
    /// What its operations do.
    pub(crate) declared: &'static [Declaration],
    /// Set if its clients acquire locks, so that a fault can hit the holder of one.
    pub takes_locks: bool,
    /// Its own client code.
    pub program: Program,
    /// Its generators and checks.
    pub(crate) build: fn(&Setup<'_>) -> Behaviour,
}

/// The consistency that a system must have to pass a workload under faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Demand {
    /// All nodes agree in the end.
    Eventual,
    /// Updates are linearizable.
    Strong,
    /// More than any system can promise: the workload shows a mistake of its clients.
    Impossible,
}

impl WorkloadInfo {
    /// Describes a workload by its name for `--workload`, one line about it, and a function that builds a
    /// [`Plan`](crate::plan::Plan).
    #[must_use]
    pub const fn new(name: &'static str, summary: &'static str, build: fn(&Setup<'_>) -> Behaviour) -> WorkloadInfo {
        WorkloadInfo {
            name,
            summary,
            like: None,
            declared: &[],
            takes_locks: false,
            program: Program::PerProtocol,
            build,
        }
    }

    /// Declares what its operations do. Those that are not named here are as the workload of
    /// [`with_operations_of`](WorkloadInfo::with_operations_of) or the client's `READS` say, or else may read and write.
    #[must_use]
    pub const fn declaring(self, operations: &'static [Declaration]) -> WorkloadInfo {
        WorkloadInfo { declared: operations, ..self }
    }

    /// Declares that it has the operations of another workload, so that all clients of that one can run it.
    #[must_use]
    pub const fn with_operations_of(self, workload: &'static str) -> WorkloadInfo {
        WorkloadInfo { like: Some(workload), ..self }
    }

    /// Returns the name under which protocols know its operations. They know each built-in workload by its own.
    #[doc(hidden)]
    #[must_use]
    pub fn operations(&self) -> &'static str {
        self.like.filter(|_| !crate::registry::is_built_in(self.name)).unwrap_or(self.name)
    }

    /// Returns the consistency that a system must have to pass it.
    #[doc(hidden)]
    #[must_use]
    pub fn demand(&self) -> Demand {
        let is_one_of = |workloads: &[WorkloadInfo]| workloads.iter().any(|workload| workload.name == self.name);
        match self {
            _ if is_one_of(&[register::UNSYNCED, lock::UNFENCED]) => Demand::Impossible,
            _ if is_one_of(&[register_eventual::EVENTUAL, members::MEMBERS, churn::CHURN]) => Demand::Eventual,
            _ => Demand::Strong,
        }
    }

    /// Returns true if it tests an optional feature, which a system of a supported protocol may well lack.
    #[doc(hidden)]
    #[must_use]
    pub fn is_extension(&self) -> bool {
        grudge_workloads_catalog::EXTENSIONS.contains(&self.name)
    }

    /// Returns all requests of a protocol, if the workload draws from its whole API. It may not send all of them.
    #[doc(hidden)]
    #[must_use]
    pub fn whole_api(&self) -> Option<Vec<&'static str>> {
        match self.name {
            name if name == etcd_api::ETCD_API.name => Some(etcd_api::requests()),
            name if name == zookeeper_api::ZOOKEEPER_API.name => Some(zookeeper_api::requests()),
            _ => None,
        }
    }

    /// Returns the time for which a kill must last to be checked, if the workload checks what nodes know of each other.
    #[doc(hidden)]
    #[must_use]
    pub fn detection_time(&self, nodes: usize) -> Option<Duration> {
        (self.name == members::MEMBERS.name).then(|| members::detection_time(nodes))
    }

    /// Returns the protocols that support it.
    #[doc(hidden)]
    pub fn protocols(&self) -> impl Iterator<Item = Protocol> {
        Protocol::every().filter(|protocol| protocol.clients(self.operations(), self.program).is_some())
    }
}

/// The circumstances for which a workload is built.
pub struct Setup<'a> {
    /// The choices of the test.
    pub options: &'a Options,
    pub(crate) clients: &'a dyn Connect,
    /// What the operations of the workload do.
    pub(crate) declarations: &'a Declarations,
    /// The consistency of reads, as far as the system's description says it.
    pub(crate) reads: Reads,
    /// Set if the system holds soft state, and does not promise to keep writes.
    pub(crate) is_ephemeral: bool,
}

/// The generators of one run, and the checks of its history.
pub struct Behaviour {
    pub(crate) main: Boxed<Invocation>,
    pub(crate) liveness: Boxed<Invocation>,
    pub(crate) checks: Vec<Check>,
}

impl Behaviour {
    /// Declares that the operations of that name change nothing that its checks look at.
    pub(crate) fn passing_over(self, name: &'static str) -> Behaviour {
        Behaviour { checks: self.checks.into_iter().map(|check| check.passing_over(name)).collect(), ..self }
    }
}

/// Pause before a worker tries again in the liveness phase.
pub(crate) const RETRY_PAUSE: Duration = Duration::from_millis(50);

impl Options {
    /// Returns the number of nodes.
    pub(crate) fn nodes(&self) -> usize {
        self.nodes.unwrap_or(1).max(1)
    }

    /// Returns the number of nodes that have a worker, and so can be read.
    pub(crate) fn nodes_with_workers(&self) -> usize {
        self.nodes().min(self.workers)
    }

    /// Returns the level that transactions have to satisfy.
    pub(crate) fn level(&self) -> Isolation {
        self.consistency.or(self.usual_consistency).unwrap_or(self.clients.isolation.unwrap_or_default().promise())
    }

    /// Returns the length of the main phase.
    pub(crate) fn length(&self) -> Length {
        Length { planned: self.time, overtime: self.overtime.clone() }
    }

    /// Returns the number of workers that every node has at least, if it has any.
    pub(crate) fn workers_per_node(&self) -> usize {
        (self.workers / self.nodes()).max(1)
    }

    /// Creates the last reads, which the workers of each node share.
    pub(crate) fn shared_reads<T>(&self) -> SharedReads<T> {
        SharedReads::new(self.nodes(), self.settling_time())
    }

    /// Returns the time for which the liveness phase may make no progress.
    pub(crate) fn recovery(&self) -> Duration {
        self.recovery.unwrap_or(DEFAULT_RECOVERY)
    }

    /// Returns the time that nodes get to agree in the end.
    pub(crate) fn settling_time(&self) -> Duration {
        self.recovery() / 2
    }

    /// Limits operations to the chosen rate and rhythm.
    pub(crate) fn paced(&self, operations: Boxed<Invocation>) -> Boxed<Invocation> {
        self.in_volleys(1, operations)
    }

    /// Does the same, but lets so many operations begin together.
    pub(crate) fn in_volleys(&self, volley: usize, operations: Boxed<Invocation>) -> Boxed<Invocation> {
        let paced = match self.rate {
            Some(rate) => operations.paced(rate, self.seed).in_volleys(volley).boxed(),
            None => operations,
        };

        let paced = match self.fade {
            Some(after) => Fading::new(after, paced).boxed(),
            None => paced,
        };

        match self.rhythm {
            Some(rhythm) => Bursts::of(rhythm, self.length(), paced).boxed(),
            None => paced,
        }
    }

    /// Limits operations to the chosen rate, and to the length of the main phase.
    pub(crate) fn timed(&self, operations: Boxed<Invocation>) -> Boxed<Invocation> {
        self.until_the_end(self.paced(operations))
    }

    /// Limits operations to the length of the main phase.
    pub(crate) fn until_the_end(&self, operations: Boxed<Invocation>) -> Boxed<Invocation> {
        TimeLimit::of(self.length(), operations).boxed()
    }
}
