//! What the simulation needs of a replica beyond its state machine: clients, and changes of members.

use grudge_nodes::replica::{NodeId, Replica};
use grudge_nodes::runtime::sim::World;
use grudge_nodes::service::HttpReplica;
use grudge_testbed::fault::Standing;
use grudge_testbed::spec::TestSpec;
use grudge_workloads::client::rest::RestOperations;
use grudge_workloads::client::{ClientOptions, Program};
use grudge_workloads::workload::Workload;

use super::client_io::{ClientIo, Task};
use super::clients::{self, TimeLimits};
use super::session::RequestSession;
use crate::sim::world::NO_BACKUPS;

/// A replica that can be simulated with its clients.
pub(super) trait SimReplica: Replica<Request: Send, Reply: Send> {
    /// The main task of a client of that workload, in a protocol that the replica speaks.
    fn client(workload: &SimWorkload, io: ClientIo<Self>, limits: TimeLimits) -> Task;

    /// The last request of a front end when a client's connection ends, if it makes one.
    fn goodbye() -> Option<Self::Request> {
        None
    }

    /// Performs the fault `restore`, or returns the reason for which it cannot.
    fn restore(_world: &mut World<Self>) -> Result<(), &'static str> {
        Err(NO_BACKUPS)
    }

    /// Returns the means to change the members, if the replica has any.
    fn administrator() -> Option<Box<dyn Administrator<Self>>> {
        None
    }
}

/// The knowledge of one protocol about changes of members.
pub(super) trait Administrator<P: SimReplica>: Send {
    /// Notes the latest committed members that a running replica knows.
    fn observe(&mut self, world: &World<P>);

    /// Returns true if a committed change has given the node that standing.
    fn has(&self, world: &World<P>, node: NodeId, standing: Standing) -> bool;

    /// Returns the requests of a new connection that bring the node closer to that standing. They must have no effect
    /// if the members have changed meanwhile.
    fn requests(&mut self, node: NodeId, standing: Standing) -> Vec<P::Request>;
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

impl SimWorkload {
    pub(super) fn new(spec: &TestSpec, workload: &Workload) -> SimWorkload {
        SimWorkload {
            name: spec.workload_info().map_or(workload.name, |info| info.operations()),
            program: workload.program,
            options: spec.options().clients,
            rest: workload.connect.rest(),
        }
    }
}

pub(super) const SUPPORTED: &str = "a workload that the protocol supports has operations in it";

impl SimReplica for HttpReplica {
    fn client(workload: &SimWorkload, io: ClientIo<Self>, limits: TimeLimits) -> Task {
        clients::run::<_, RequestSession<Self>>(io, limits, workload.options, Box::new(workload.rest.expect(SUPPORTED)))
    }
}
