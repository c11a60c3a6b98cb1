//! What the nodes of a cluster run on: the kernel itself, or a simulated world of which the harness is one program.
//!
//! Processes, signals and containers work alike on both. All that differs for a running cluster is a method of
//! [`Platform`], so no other code asks which of the two it has. The layer of faults adds its own methods to the same two
//! types.

mod kernel;
mod world;

use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;
use grudge_linux::disk::Disk;
use grudge_linux::net::{Net, NetError};
use grudge_linux::simulation::{self, Handicaps, Subscription, Topic};
pub(crate) use kernel::Kernel;
use nix::unistd::Pid;
pub(crate) use world::World;

use super::ClusterError;
use super::start::NodeStart;

/// Returns the platform of this process.
pub fn current() -> &'static dyn Platform {
    if simulation::is_inside() { &World } else { &Kernel }
}

/// The network, the disks and the supervision of the processes of a cluster.
#[async_trait]
pub trait Platform: Sync {
    /// Builds the network between so many nodes, unless the platform is a network itself. With a seed, packets pass a
    /// switch that can damage them.
    async fn network(&self, nodes: usize, switch_seed: Option<u64>) -> Result<Option<Net>, NetError>;

    /// Puts a disk that can have faults under the folder of a node, and shows it at `place`.
    async fn disk(&self, start: &NodeStart, place: &Path) -> Result<Disk, ClusterError>;

    /// Returns how the programs of the node with this index are started and watched.
    fn supervision(&self, node: usize) -> Supervision;

    /// Returns the variables that every program of a node needs here.
    fn environment(&self) -> &'static [(&'static str, &'static str)];

    /// Returns true if a program outside the test, or the kernel itself, may kill a node.
    fn has_outsiders(&self) -> bool;

    /// Returns true if the node with this process would accept a connection, even if it is cut off from the harness.
    async fn accepts(&self, process: Pid, address: SocketAddr) -> bool;

    /// Returns true if it is known within this time that nothing listens at an address.
    async fn refuses(&self, address: SocketAddr, limit: Duration) -> bool;

    /// Subscribes to events. Returns none if they are not reported, so that the caller has to poll.
    fn subscribe(&self, topic: Topic) -> Option<Subscription>;

    /// Returns true if waiting costs nothing, so that it is cheaper to ask the nodes rarely.
    fn skips_waits(&self) -> bool;

    /// Returns true if a run has to mark the points from which others may go on.
    fn has_branch_points(&self) -> bool;

    /// Marks the beginning of the history.
    fn begin_history(&self) -> io::Result<()>;

    /// Marks its end, and returns the ways in which programs were treated worse than by Linux.
    fn end_history(&self) -> io::Result<Handicaps>;
}

/// Who sees the system calls of a node.
#[derive(Clone, Copy)]
pub enum Supervision {
    /// The harness intercepts those that it must know of.
    ByHarness,
    /// The platform sees all of them, once a container has joined the machine with this number.
    OnMachine(usize),
}

impl Supervision {
    pub(super) fn machine(self) -> Option<usize> {
        match self {
            Supervision::ByHarness => None,
            Supervision::OnMachine(machine) => Some(machine),
        }
    }
}
