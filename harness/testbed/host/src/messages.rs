//! Messages between the harness and an agent: one line of JSON each. The agent begins, with its handshake.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;

use grudge_cluster::cluster::Crash;
use grudge_cluster::cluster::start::NodeStart;
use grudge_cluster::fault::{Fault, FaultError, FaultKind, Preparation, Receipt};
use grudge_system::Need;
use serde::{Deserialize, Serialize};

use super::Interface;

/// Version of the messages. Both sides must have the same.
pub(super) const VERSION: u32 = 2;

/// The first message of an agent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Handshake {
    /// Version of the messages.
    pub version: u32,
    /// The path of the running program.
    pub program: PathBuf,
    /// The folder for all files there, which is removed with the agent.
    pub folder: PathBuf,
    /// The release of its kernel.
    pub kernel: String,
    /// Its addresses, except those of the loopback.
    pub addresses: Vec<Interface>,
    /// All addresses from which it may send to other hosts, of any family.
    pub sources: Vec<IpAddr>,
}

/// A command with a number that its response repeats.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct AgentRequest {
    pub id: u64,
    pub order: AgentCommand,
}

/// A command for an agent.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AgentCommand {
    /// Heartbeat.
    Ping,
    /// Reports what the host lacks for a run.
    Examine { faults: BTreeSet<FaultKind>, needs: Vec<Need> },
    /// Starts the node.
    Start(Box<StartNode>),
    /// Reports if the node runs and is not paused.
    Runs,
    /// Injects a fault; the seed determines its random choices.
    Fault { fault: Fault, seed: u64 },
    /// Ends the fault with that number.
    Stop { id: u64 },
    /// Waits for the proof with that number.
    Prove { proof: u64 },
    /// Tells whether faults are active anywhere but on this host's node.
    OtherFaults { are_active: bool },
    /// Ends all active faults.
    HealAll,
    /// Opens the socket for probes of links, at that address.
    Listen { at: Ipv4Addr },
    /// Drops packets from `deaf_to` and to `mute_to`, and no others.
    Shut { deaf_to: Vec<IpAddr>, mute_to: Vec<IpAddr> },
    /// Sends datagrams of a round over these links repeatedly, and reports those that arrive.
    Probe { round: u64, to: Vec<((usize, usize), SocketAddr)> },
    /// Ends the node, and reports the rest of its output.
    Down,
}

/// Parameters of a node's start.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct StartNode {
    pub start: NodeStart,
    pub prepare: BTreeSet<Preparation>,
    pub patience: Duration,
}

/// The response to a command.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AgentResponse {
    Done,
    /// Kinds of faults that cannot be injected, with the reasons, and needs that are not met.
    Examined {
        unable: BTreeMap<FaultKind, String>,
        missing: Vec<Need>,
    },
    Runs(bool),
    /// The fault with that number has begun or ended. The number of its proof is for [`AgentCommand::Prove`].
    Acted {
        id: u64,
        proof: u64,
    },
    /// The receipts of a proof, or of all faults that have ended.
    Receipts(Vec<Receipt>),
    /// The fault was not injected, or not proven.
    NoFault(FaultError),
    /// The port of the requested socket.
    Listens(u16),
    /// The command failed.
    Failed(String),
}

/// A message of an agent that is not a response.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Notification {
    /// New text in the node's log.
    Log(String),
    /// New text in the node's events.
    Events(String),
    /// The node has ended unexpectedly.
    Crash(Crash),
    /// A datagram of that round has arrived.
    Heard { round: u64, link: (usize, usize) },
}

/// A message from an agent.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AgentMessage {
    Hello(Handshake),
    Answer { id: u64, answer: AgentResponse },
    News(Notification),
}
