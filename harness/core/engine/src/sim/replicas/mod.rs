//! The world of simulated replicas: state machines in Rust, with clients that call them directly.
//!
//! Only this folder is generic over the replica. `builtin` has all that names the replicas with the APIs of etcd and
//! ZooKeeper, and is reached only from the [`ReplicaVisitor`] below.

mod adapter;
mod arguments;
mod builtin;
mod client_io;
mod clients;
mod faults;
mod protocol;
mod replica_check;
mod session;
mod workers;

use adapter::ReplicaWorld;
use grudge_nodes::command::NodeArgs;
use grudge_nodes::kind::ReplicaVisitor;
use grudge_nodes::replica::Time;
use grudge_nodes::replica::replicated_log::ReplicatedLog;
use grudge_nodes::service::{HttpReplica, Launcher};
use grudge_testbed::client_binding;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::nemesis::LeaderDiscovery;
use grudge_testbed::spec::{ResolvedTest, TestSpec};
use grudge_testbed::system::ClientKind;
use grudge_workloads::workload::Workload;
use protocol::SimReplica;

use super::run::Setup;

/// A test whose nodes are replicas that can be simulated.
pub(super) struct ReplicaTest<'a> {
    spec: &'a TestSpec,
    resolved: ResolvedTest<'a>,
    /// The arguments of node 1. Those of the others differ only in the number.
    node: NodeArgs,
}

impl<'a> ReplicaTest<'a> {
    /// Checks that the nodes of a test exist in simulation, and its faults.
    ///
    /// # Errors
    /// The system is no replica, or does not support the test.
    pub(super) fn new(spec: &'a TestSpec) -> Result<ReplicaTest<'a>, Failure> {
        let resolved = spec.resolved()?;
        let system = resolved.system();
        system.check_nodes(spec.nodes)?;
        system.accept(&spec.bugs)?;
        resolved.check_faults(BackendKind::Simulation, system.replica)?;

        if system.clients().has_program() {
            return Err(Failure::BadArguments(format!(
                "a client program (--client, or `client` in the system file) is not supported in simulation: {}; use \
                 `grudge test`",
                system.client.join(" ")
            )));
        }

        let node = arguments::of_first_node(spec, system)?;
        let test = ReplicaTest { spec, resolved, node };
        test.resolved.check_leaders(test.leaders())?;
        Ok(test)
    }

    /// Returns true if the system file describes no requests of its own.
    pub(super) fn has_builtin_clients(&self) -> bool {
        self.resolved.system().clients().kind() != ClientKind::Http
    }

    /// Starts the replicas.
    ///
    /// # Errors
    /// The workload or the settings do not fit the replica.
    pub(super) fn start(&self) -> Result<Setup, Failure> {
        self.node.protocol.visit(self)
    }

    fn leaders(&self) -> LeaderDiscovery {
        if self.node.protocol.info().has_leader { LeaderDiscovery::Known } else { LeaderDiscovery::Unknown }
    }

    /// Starts replicas of one type. `config` gets the arguments of a process, and its machine's wall clock at its
    /// start.
    fn setup<P: SimReplica>(
        &self,
        workload: Workload,
        config: impl Fn(NodeArgs, Time) -> P::Config + Send + 'static,
    ) -> Setup {
        let world = Box::new(ReplicaWorld::<P>::new(self.spec, self.node.clone(), &workload, config));
        let scheduler = self.resolved.scheduler(Some(self.node.protocol), self.leaders());
        Setup { world, workload, scheduler, leaders: self.leaders() }
    }
}

impl ReplicaVisitor for &ReplicaTest<'_> {
    type Output = Result<Setup, Failure>;

    #[cfg(feature = "replicas")]
    fn etcd<L: ReplicatedLog>(self) -> Self::Output {
        builtin::etcd::start::<L>(self)
    }

    #[cfg(feature = "zab")]
    fn zookeeper(self) -> Self::Output {
        builtin::zookeeper::start(self)
    }

    // Another crate of the program may have asked `grudge-nodes` for replicas whose clients are left out here.
    #[cfg(not(feature = "replicas"))]
    fn etcd<L: ReplicatedLog>(self) -> Self::Output {
        Err(Failure::left_out("the simulated clients of etcd", "replicas"))
    }

    #[cfg(not(feature = "zab"))]
    fn zookeeper(self) -> Self::Output {
        Err(Failure::left_out("the simulated clients of ZooKeeper", "zab"))
    }

    fn http(self, launcher: Launcher) -> Self::Output {
        launcher.check(&self.node.service_config(Time::ZERO)).map_err(Failure::BadArguments)?;
        let workload = self.spec.workload_to_run(client_binding(self.resolved.system()))?;
        if workload.connect.rest().is_none() {
            return Err(Failure::BadArguments(format!(
                "the clients of `{}` cannot be simulated; use `grudge test`",
                self.resolved.system().name
            )));
        }

        Ok(self.setup::<HttpReplica>(workload, move |node, wall| (launcher, node.service_config(wall))))
    }
}
