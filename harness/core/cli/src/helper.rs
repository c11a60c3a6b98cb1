//! The commands by which Grudge starts itself, several times for each node of a test.

use clap::Subcommand;
use grudge_testbed::console::exit::{Exit, Failure};

#[cfg(feature = "hosts")]
use super::agent;
use super::{client, clock, container, disk, hold, node, world};

#[derive(Debug, Subcommand)]
pub(super) enum Helper {
    /// Run one node of a built-in replica, such as `raft` or `zab`
    Node(Box<grudge_nodes::command::NodeLine>),
    /// Run the node of a remote host; reads requests from standard input
    #[command(hide = true)]
    #[cfg(feature = "hosts")]
    Agent(agent::AgentArgs),
    /// Run one client; reads operations from standard input
    #[command(hide = true)]
    Client(client::ClientArgs),
    /// Change the clocks of processes; reads a request from standard input
    #[command(hide = true)]
    Clock,
    /// Stop one thread of another process until standard input ends
    #[command(hide = true)]
    Hold(hold::HoldArgs),
    /// Be the first process of a node's container, and start the node's commands in it
    #[command(hide = true)]
    Container(Box<container::ContainerArgs>),
    /// Serve the filesystem under a node's data folder that injects disk faults; reads requests from standard input
    #[command(hide = true)]
    Disk(disk::DiskArgs),
    /// Be the world of a simulated run of programs
    #[command(hide = true)]
    World(Box<world::WorldArgs>),
    /// Be the harness inside such a world
    #[command(hide = true)]
    Guest(world::GuestArgs),
    /// Remove a temporary folder of a store if its owner is killed
    #[command(hide = true)]
    SweepScratch(world::SweepArgs),
}

impl Helper {
    pub(super) fn writes_own_log(&self) -> bool {
        matches!(self, Helper::Node(_) | Helper::Disk(_) | Helper::Container(_))
    }

    pub(super) fn run(self) -> Result<Exit, Failure> {
        match self {
            #[cfg(feature = "hosts")]
            Helper::Agent(args) => agent::run(&args),
            Helper::Client(args) => client::run(&args),
            Helper::Clock => clock::run(),
            Helper::Node(args) => node::run(&args),
            Helper::Hold(args) => hold::run(&args),
            Helper::Disk(args) => disk::run(&args),
            Helper::Container(args) => container::run(&args),
            Helper::World(args) => world::run(&args),
            Helper::Guest(args) => world::guest(&args),
            Helper::SweepScratch(args) => Ok(world::sweep(&args)),
        }
    }
}
