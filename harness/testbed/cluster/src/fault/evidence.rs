//! Measurements that prove faults, as receipts in the history carry them.

use std::collections::BTreeMap;
use std::fmt;

use grudge_linux::disk::{FileChange, Flip, Loss};
use grudge_linux::net::PacketCounters;
use serde::{Deserialize, Serialize};

use super::targets::party_name;

/// The measurement that proves a fault or its end.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Evidence {
    /// A datagram was sent over every directed link between nodes, and between each node and the clients. Exactly the
    /// links that should be cut were silent. No silent link: the partition is healed.
    Links {
        /// Links over which nothing arrived.
        silent: Vec<NamedLink>,
        /// Number of links over which the datagram arrived.
        passing: usize,
    },
    /// Every thread of these processes was in state T (stopped).
    Stopped(Vec<ProcessState>),
    /// Exactly these threads were in state t (tracing stop), and no others of their processes.
    Held(Vec<HeldThread>),
    /// No thread of these processes was stopped any more.
    Running(Vec<ProcessState>),
    /// These processes were reaped, and SIGKILL was the cause of death.
    Killed(Vec<ProcessState>),
    /// These processes are new. The client ports of nodes accept connections; clients have reported that they are ready.
    Restarted(Vec<ProcessState>),
    /// These processes were started, each after its predecessor was reaped with SIGKILL as the cause of death.
    Lives {
        /// In the order of their start. The last process of each node accepts clients.
        lives: Vec<RestartedProcess>,
        /// Number of restarts for which there was no time.
        left: usize,
    },
    /// The members of the cluster as another member lists them, with the numbers that the cluster gave them.
    Members(Vec<String>),
    /// These processes stayed stopped whenever their share was used up.
    Processor(Vec<CpuUsage>),
    /// The memory limits of these processes, read back after they were set.
    Memory(Vec<MemoryUsage>),
    /// Readings of the clocks of these processes, through the code by which the processes read them.
    Clocks(Vec<ClockReading>),
    /// These processes were reaped, and their unsynced writes are gone: a write of the harness without an fsync could be
    /// read before and not afterwards.
    PowerLost(Vec<PowerLoss>),
    /// System calls of the harness on these disks that met the fault, or no longer did.
    Disks(Vec<DiskCheck>),
    /// These bits were read back flipped. Nothing remains to be undone.
    Flipped(Vec<FlippedBit>),
    /// These connections were reset at both ends and are gone: `n1:40312→n2:2380`. Of a client at its own end:
    /// `client 3:40312→n2:2379`. None once the fault is over: new connections were possible all the time.
    Reset(Vec<String>),
    /// Numbered packets were sent over every link that is not cut. Those of affected links were treated as asked, and
    /// all others arrived once and undamaged.
    Packets {
        /// Samples of the affected links. At the end of the fault: that it had lasted.
        troubled: Vec<LinkSample>,
        /// Affected links that could not be sampled: a partition cut them.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        unmeasured: Vec<String>,
        /// Number of unaffected links.
        calm: usize,
        /// Totals of the userspace switch since the start of the cluster.
        switch: PacketCounters,
    },
    /// These processes have exited after a signal, and were reaped.
    Exited(Vec<NodeExit>),
    /// These disks were listed empty.
    Wiped(Vec<WipedDisk>),
    /// These files were read back as damaged, copied or restored.
    Files(Vec<ChangedFile>),
    /// The calls of an action have succeeded on these nodes.
    Action(Vec<ActionResult>),
    /// These nodes report another version than before.
    Versions(Vec<ChangedVersion>),
    /// The router has hit messages of this type: the first, or all until the end of the fault.
    Messages {
        /// Their type.
        #[serde(rename = "type")]
        kind: String,
        /// Their number.
        hit: u64,
    },
    /// The simulator did this; it needs no measurement.
    Simulated(SimulatedEffect),
}

impl Evidence {
    /// Joins the measurements of two parts of a cluster. Returns `None` if they are of different kinds, or of a kind
    /// that only a whole cluster has.
    pub fn and(self, more: Evidence) -> Option<Evidence> {
        // Each kind has an arm of its own, so that a new one does not compile until it says how it is joined.
        macro_rules! join {
            ($kind:path, $some:expr) => {{
                let $kind(more) = more else { return None };
                Some($kind($some.into_iter().chain(more).collect()))
            }};
        }

        match self {
            Evidence::Stopped(some) => join!(Evidence::Stopped, some),
            Evidence::Held(some) => join!(Evidence::Held, some),
            Evidence::Running(some) => join!(Evidence::Running, some),
            Evidence::Killed(some) => join!(Evidence::Killed, some),
            Evidence::Restarted(some) => join!(Evidence::Restarted, some),
            Evidence::Processor(some) => join!(Evidence::Processor, some),
            Evidence::Memory(some) => join!(Evidence::Memory, some),
            Evidence::Clocks(some) => join!(Evidence::Clocks, some),
            Evidence::PowerLost(some) => join!(Evidence::PowerLost, some),
            Evidence::Disks(some) => join!(Evidence::Disks, some),
            Evidence::Flipped(some) => join!(Evidence::Flipped, some),
            Evidence::Exited(some) => join!(Evidence::Exited, some),
            Evidence::Wiped(some) => join!(Evidence::Wiped, some),
            Evidence::Files(some) => join!(Evidence::Files, some),
            Evidence::Action(some) => join!(Evidence::Action, some),
            Evidence::Versions(some) => join!(Evidence::Versions, some),

            Evidence::Lives { mut lives, left } => {
                let Evidence::Lives { lives: more_lives, left: more_left } = more else { return None };
                lives.extend(more_lives);
                Some(Evidence::Lives { lives, left: left + more_left })
            }

            // These describe a whole cluster.
            Evidence::Links { .. }
            | Evidence::Members(_)
            | Evidence::Reset(_)
            | Evidence::Packets { .. }
            | Evidence::Messages { .. }
            | Evidence::Simulated(_) => None,
        }
    }

    /// Returns the links that a partition has cut, or that a simulated fault of the network has hit.
    pub fn links(&self) -> &[NamedLink] {
        match self {
            Evidence::Links { silent, .. } => silent,
            Evidence::Simulated(effect) => effect.links.as_deref().unwrap_or_default(),
            _ => &[],
        }
    }

    /// Returns the verb for a list of nodes or links: `killed`, `dropped`.
    pub(super) fn verb(&self) -> &str {
        match self {
            Evidence::Links { .. } => "dropped",
            Evidence::Stopped(_) => "stopped",
            Evidence::Held(_) => "threads stopped on",
            Evidence::Running(_) => "running",
            Evidence::Killed(_) => "killed",
            Evidence::Restarted(_) | Evidence::Lives { .. } => "restarted",
            Evidence::Members(_) => "removed",
            Evidence::Processor(_) => "CPU limited on",
            Evidence::Memory(_) => "memory limited on",
            Evidence::Clocks(_) => "clock changed on",
            Evidence::PowerLost(_) => "power lost on",
            Evidence::Disks(_) => "disk fault on",
            Evidence::Flipped(_) => "bit flipped on",
            Evidence::Reset(_) => "connections reset on",
            Evidence::Packets { .. } => "packet faults on",
            Evidence::Exited(exits) if exits.iter().any(|exit| exit.killed) => "killed after its grace period:",
            Evidence::Exited(_) => "shut down",
            Evidence::Messages { .. } => "hit messages of",
            Evidence::Wiped(_) => "disk wiped on",
            Evidence::Files(_) => "files changed on",
            Evidence::Action(_) => "done on",
            Evidence::Versions(_) => "version changed on",
            Evidence::Simulated(effect) => &effect.verb,
        }
    }
}

/// A directed link between nodes, or between a node and the clients. Files have it as `n1→n2`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct NamedLink {
    /// The name of the sender.
    pub from: String,
    /// The name of the receiver.
    pub to: String,
}

impl NamedLink {
    /// Creates the link over which `from` sends to `to`.
    #[must_use]
    pub fn new(from: &str, to: &str) -> NamedLink {
        NamedLink { from: from.to_owned(), to: to.to_owned() }
    }

    /// Names a link that is given by the indexes of its ends.
    pub fn of((from, to): (usize, usize), names: &[String]) -> NamedLink {
        NamedLink::new(party_name(from, names), party_name(to, names))
    }

    /// Lists links with spaces between them.
    pub(super) fn list(links: &[NamedLink]) -> String {
        links.iter().map(NamedLink::to_string).collect::<Vec<_>>().join(" ")
    }

    fn decode(text: &str) -> Option<NamedLink> {
        text.split_once('→').map(|(from, to)| NamedLink::new(from, to))
    }
}

impl fmt::Display for NamedLink {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}→{}", self.from, self.to)
    }
}

impl From<NamedLink> for String {
    fn from(link: NamedLink) -> String {
        link.to_string()
    }
}

impl TryFrom<String> for NamedLink {
    type Error = String;

    fn try_from(text: String) -> Result<NamedLink, String> {
        NamedLink::decode(&text).ok_or_else(|| format!("`{text}`: expected a link such as `n1→n2`"))
    }
}

/// The effect of a simulated fault. Files have it as one text, in which the links follow the verb: `dropped n1→n2`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub struct SimulatedEffect {
    /// The action of the simulator: `stopped`, `dropped`.
    pub verb: String,
    /// The links that were hit, if it is a fault of the network.
    pub links: Option<Vec<NamedLink>>,
}

impl fmt::Display for SimulatedEffect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.links {
            Some(links) => write!(f, "{} {}", self.verb, NamedLink::list(links)),
            None => f.write_str(&self.verb),
        }
    }
}

impl From<SimulatedEffect> for String {
    fn from(effect: SimulatedEffect) -> String {
        effect.to_string()
    }
}

impl From<String> for SimulatedEffect {
    fn from(text: String) -> SimulatedEffect {
        // A verb may have several words, so the links are taken from the end.
        let mut verb = text.as_str();
        let mut links = Vec::new();
        while let Some((rest, last)) = verb.rsplit_once(' ')
            && let Some(link) = NamedLink::decode(last)
        {
            links.push(link);
            verb = rest;
        }

        links.reverse();
        SimulatedEffect { verb: verb.to_owned(), links: (!links.is_empty()).then_some(links) }
    }
}

/// The process of a node or a client, and its threads.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ProcessState {
    /// The node's name, or `client 3`.
    pub node: String,
    /// The process number inside the sandbox.
    pub pid: i32,
    /// Number of threads that were examined; 0 for a process that is gone.
    pub threads: usize,
}

/// A thread that is held while the others of its process run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeldThread {
    /// The node's name.
    pub node: String,
    /// Its process.
    pub pid: i32,
    /// The thread's number inside the sandbox.
    pub thread: i32,
    /// The thread's name.
    pub name: String,
    /// Number of threads of the process that run.
    pub others: usize,
}

/// A process that replaced a killed one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RestartedProcess {
    /// The node's name.
    pub node: String,
    /// The process that was killed.
    pub killed: i32,
    /// The new process.
    pub pid: i32,
    /// Set if its client port accepted a connection before anything else happened to it.
    pub accepted: bool,
}

/// The CPU time of a throttled process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CpuUsage {
    /// The node's name.
    pub node: String,
    /// Its process.
    pub pid: i32,
    /// Share of the time for which it was stopped, in percent.
    pub stopped_percent: u32,
    /// CPU time that it used, in percent of one CPU.
    pub used_percent: u32,
}

/// The memory of a limited process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemoryUsage {
    /// The node's name.
    pub node: String,
    /// Its process.
    pub pid: i32,
    /// The limit of its data in KiB; no limit if absent.
    pub limit_kib: Option<u64>,
    /// The size of its data in KiB.
    pub used_kib: u64,
    /// Set if it is new, because its predecessor died of the limit.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restarted: bool,
}

/// The clocks of one process.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockReading {
    /// The node's name.
    pub node: String,
    /// The process number inside the sandbox.
    pub pid: i32,
    /// The time of day.
    pub wall: ClockOffset,
    /// The monotonic clock.
    pub monotonic: ClockOffset,
    /// Number of jumps of the wall clock while it was watched. Only strobing clocks are watched.
    #[serde(default, skip_serializing_if = "is_zero")]
    pub flips: u64,
}

/// The lead of a clock over real time, in nanoseconds; in JSON in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClockOffset {
    /// As measured.
    #[serde(rename = "ahead_ms", with = "in_milliseconds")]
    pub ahead: i64,
    /// As the fault asks.
    #[serde(rename = "expected_ms", with = "in_milliseconds")]
    pub expected: i64,
}

/// The losses of a node in a power failure.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PowerLoss {
    /// The process that died.
    #[serde(flatten)]
    pub process: ProcessState,
    /// Data that its disk lost, without the harness's own write.
    #[serde(flatten)]
    pub loss: Loss,
    /// The result of the harness's own write, which was not fsynced.
    pub seen: String,
}

/// A system call on a disk, and its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiskCheck {
    /// The node's name.
    pub node: String,
    /// The call and its result.
    pub seen: String,
    /// Set if the node's process had died of the disk fault, and was started again.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restarted: bool,
}

/// A bit that is read back flipped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlippedBit {
    /// The node's name.
    pub node: String,
    /// Its place and its former value.
    #[serde(flatten)]
    pub flip: Flip,
    /// The byte as read afterwards.
    pub now: u8,
}

/// The end of a node that was asked to shut down.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeExit {
    /// The node's name.
    pub node: String,
    /// The process of its command.
    pub pid: i32,
    /// Its exit status: `exit code 0`, `killed by SIGTERM`.
    pub status: String,
    /// Set if it did not exit in time, and was killed.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub killed: bool,
}

/// A disk that was emptied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WipedDisk {
    /// The node's name.
    pub node: String,
    /// The number of files and folders that were directly in its data folder.
    pub removed: usize,
}

/// A file of a node that a fault has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedFile {
    /// The node's name.
    pub node: String,
    /// The file and its change.
    #[serde(flatten)]
    pub change: FileChange,
}

/// The answers to the calls of an action on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActionResult {
    /// The node's name.
    pub node: String,
    /// The output or response of each call, by its key in the system file.
    pub answers: BTreeMap<String, String>,
    /// Set if the node has exited, as the action allows it to.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exited: bool,
}

/// The versions that a node has reported before and after it was started in another release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChangedVersion {
    /// The node's name.
    pub node: String,
    /// The answer of its old process.
    pub before: String,
    /// The answer of its new process.
    pub after: String,
}

/// The packets of a burst over one link.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct LinkSample {
    /// `n1→n2`.
    pub link: String,
    /// Packets sent.
    pub sent: u32,
    /// Packets that did not arrive.
    pub lost: u32,
    /// Packets that were still held up, or lost, when the fault ended.
    #[serde(default)]
    pub held: u32,
    /// Packets that arrived more than once.
    pub twice: u32,
    /// Packets that arrived after a later one.
    pub overtaken: u32,
    /// Packets that arrived with a wrong bit.
    pub damaged: u32,
    /// The shortest and longest latency of undamaged packets, in milliseconds.
    pub took_ms: Option<(f64, f64)>,
}

fn is_zero(count: &u64) -> bool {
    *count == 0
}

/// Serialises a signed number of nanoseconds as milliseconds with three decimals.
mod in_milliseconds {
    use serde::{Deserialize, Deserializer, Serializer};

    pub(super) fn serialize<S: Serializer>(nanoseconds: &i64, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64((*nanoseconds as f64 / 1e3).round() / 1e3)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<i64, D::Error> {
        Ok((f64::deserialize(deserializer)? * 1e6).round() as i64)
    }
}
