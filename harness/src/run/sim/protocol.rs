//! The replicas that can be simulated, and their clients.

use std::net::Ipv4Addr;
use std::path::Path;

use clap::error::ErrorKind;
use clap::{Args, Command, FromArgMatches};
use grudge_nodes::command::NodeArgs;
use grudge_nodes::replica::Replica;
use grudge_nodes::replica::replicated_log::ReplicatedLog;
use grudge_nodes::service::HttpReplica;
use grudge_nodes::stores::kv;
use grudge_nodes::stores::znode;
use grudge_workloads::client::rest::RestOperations;
use grudge_workloads::client::{ClientOptions, Program, etcd, zookeeper};

use super::client_io::{ClientIo, Task};
use super::clients::{self, TimeLimits};
use super::etcd_members::EtcdAdministrator;
use super::member::Administrator;
use super::roaming::RoamingSession;
use super::session::RequestSession;
use super::zookeeper::ZooKeeperSession;
use super::zookeeper_members::ZooKeeperAdministrator;
use crate::console::exit::Failure;
use crate::fault::BackendKind;
use crate::nemesis::LeaderDiscovery;
use crate::spec::TestSpec;
use crate::system::{NodeContext, System};

/// A replica that can be simulated with its clients.
pub(super) trait SimReplica: Replica<Request: Send, Reply: Send> {
    /// The main task of a client of that workload, in a protocol that the replica speaks.
    fn client(workload: &SimWorkload, io: ClientIo<Self>, limits: TimeLimits) -> Task;

    /// The last request of a front end when a client's connection ends, if it makes one.
    fn goodbye() -> Option<Self::Request> {
        None
    }

    /// Returns the means to change the members, if the replica has any.
    fn administrator() -> Option<Box<dyn Administrator<Self>>> {
        None
    }
}

/// The operations that clients perform.
#[derive(Clone, Copy)]
pub(super) struct SimWorkload {
    pub name: &'static str,
    pub program: Program,
    pub options: ClientOptions,
    /// The operations themselves, if the protocol consists of HTTP requests.
    pub rest: Option<&'static dyn RestOperations>,
}

const SUPPORTED: &str = "a workload that the protocol supports has operations in it";

impl<L: ReplicatedLog> SimReplica for kv::KvReplica<L> {
    fn client(workload: &SimWorkload, io: ClientIo<Self>, limits: TimeLimits) -> Task {
        clients::run::<_, RequestSession<Self>>(
            io,
            limits,
            workload.options,
            etcd::operations(workload.name, workload.program).expect(SUPPORTED),
        )
    }

    fn administrator() -> Option<Box<dyn Administrator<Self>>> {
        Some(Box::<EtcdAdministrator>::default())
    }
}

impl SimReplica for HttpReplica {
    fn client(workload: &SimWorkload, io: ClientIo<Self>, limits: TimeLimits) -> Task {
        clients::run::<_, RequestSession<Self>>(io, limits, workload.options, Box::new(workload.rest.expect(SUPPORTED)))
    }
}

impl SimReplica for znode::ZkReplica {
    fn client(workload: &SimWorkload, io: ClientIo<Self>, limits: TimeLimits) -> Task {
        match zookeeper::operations(workload.name, workload.program) {
            Some(operations) => clients::run::<_, ZooKeeperSession>(io, limits, workload.options, operations),
            None => {
                let operations = zookeeper::roaming_operations(workload.name).expect(SUPPORTED);
                clients::run::<_, RoamingSession>(io, limits, workload.options, operations)
            }
        }
    }

    fn goodbye() -> Option<Self::Request> {
        Some(znode::ZkRequest::Disconnected)
    }

    fn administrator() -> Option<Box<dyn Administrator<Self>>> {
        Some(Box::<ZooKeeperAdministrator>::default())
    }
}

/// The arguments with which the spec's system starts node 1.
///
/// # Errors
/// The system is not a built-in replica, or does not support the test.
pub(super) fn node(spec: &TestSpec, system: &System) -> Result<NodeArgs, Failure> {
    system.check_nodes(spec.nodes)?;
    system.accept(&spec.bugs)?;
    spec.check_faults(BackendKind::Simulation, system.replica)?;

    if !system.client.is_empty() {
        return Err(Failure::BadArguments(format!(
            "a client program (--client, or `client` in the system's file) is not supported in simulation: {}; use \
             `grudge test`",
            system.client.join(" ")
        )));
    }

    let addresses: Vec<Ipv4Addr> =
        (1..=spec.nodes).map(|id| Ipv4Addr::new(10, 0, 0, u8::try_from(id).unwrap_or(u8::MAX))).collect();
    let line = system.command_line(&NodeContext {
        grudge: Path::new("grudge"),
        id: 1,
        addresses: &addresses,
        home: Path::new("home"),
        data: Path::new("data"),
        events: Path::new("events"),
        seed: spec.seed,
        bugs: &spec.bugs,
    });

    let foreign = || {
        Failure::BadArguments(format!(
            "system `{}` cannot be simulated, since it is a separate program; use `grudge test`. Simulation runs the \
             built-in replicas, and a protocol that you add in Rust (docs/own-protocol.md)",
            spec.system
        ))
    };

    let [program, command, arguments @ ..] = line.as_slice() else { return Err(foreign()) };
    if (program.as_str(), command.as_str()) != ("grudge", "node") {
        return Err(foreign());
    }

    let command = NodeArgs::augment_args(Command::new("node").no_binary_name(true));
    let matches = command.try_get_matches_from(arguments).map_err(|error| match error.kind() {
        // Such a value comes from a parameter, so the system is a built-in one.
        ErrorKind::ValueValidation => {
            let message = error.to_string();
            let first_line = message.lines().next().unwrap_or_default().trim_start_matches("error: ");
            Failure::BadArguments(format!("system `{}` cannot start: {first_line}", spec.system))
        }
        _ => foreign(),
    })?;
    let node = NodeArgs::from_arg_matches(&matches).map_err(|_| foreign())?;
    node.check().map_err(|error| Failure::BadArguments(error.to_string()))?;

    if !node.protocol.info().has_leader {
        spec.check_leaders(LeaderDiscovery::Unknown)?;
    }
    Ok(node)
}
