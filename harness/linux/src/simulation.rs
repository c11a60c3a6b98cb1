//! The requests of a harness that runs inside a simulated world, as one of its programs.
//!
//! Processes, signals and containers work there as anywhere. But the network, the clocks and the disks belong to the
//! world (the crate `grudge-world`), so the harness asks it for their faults. A request is a `prctl` with an option
//! that Linux does not have, and takes no time.

cfg_select! {
    target_os = "linux" => {
        mod calls;
    }
    _ => {
        use crate::elsewhere::simulation as calls;
    }
}

use std::io;
use std::net::SocketAddr;
use std::os::fd::RawFd;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use calls::exchange;
pub use calls::{Subscription, sleep_exactly};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::clock::ClockSettings;
use crate::disk::DiskCommand;
use crate::net::{Link, LinkConditions, Links};

/// The option of prctl(2) that carries a request: "GRDG". Its arguments are the address and the length of the request,
/// and those of a buffer for the answer. Both are JSON, and the answer is a `Result` with a sentence as its error.
pub const PRCTL_OPTION: i32 = 0x4752_4447;

/// The environment variable that keeps OpenSSL and its forks from the processor's own random numbers (OPENSSL_ia32cap(3)).
pub const WITHOUT_RDRAND: (&str, &str) = ("OPENSSL_ia32cap", "~0x4000000000000000:~0x40000");

/// The one that keeps the sanitizers from looking for leaks. They would do so by ptrace(2), which the world uses itself.
pub const WITHOUT_LEAK_CHECK: (&str, &str) = ("LSAN_OPTIONS", "detect_leaks=0");

static IS_INSIDE: AtomicBool = AtomicBool::new(false);
static IS_BRANCH: AtomicBool = AtomicBool::new(false);

/// A request to the world. Nodes are given by their indices.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Moves the calling process, and all that it starts, to the machine of a node.
    Join(usize),
    /// Marks the beginning of the history, from which the world counts the times that it reports.
    Begin,
    /// Ends the part of the run that repeats. From now on, time passes as it does on the real machine. The answer has
    /// the [`Handicaps`] of that part.
    Finish,
    /// Marks a point at which the world may take a snapshot, before the next request.
    Reach(BranchPoint),
    /// Asks whether the world has gone on from a snapshot at the last such point.
    HasBranched,
    /// Draws all further random choices from this seed.
    Reseed(u64),

    /// Cuts exactly these links.
    Cut(Links),
    /// Asks for the [`Links`] that are cut.
    CutLinks,
    /// Gives exactly these links packet faults.
    Treat(Vec<(Link, LinkConditions)>),
    /// Resets the connections of these nodes with other nodes. The answer describes each in a `String`.
    ResetNodes(Vec<usize>),
    /// Does the same for the connections of the processes with these ids.
    ResetProcesses(Vec<i32>),
    /// Ends all connections of a node without a word to its peers, as a loss of power does.
    Unplug(usize),
    /// Asks whether a connection to this address would be accepted.
    Listens(SocketAddr),

    /// Makes the clocks of a node wrong, or right again.
    SetClocks(usize, ClockSettings),

    /// Holds the next thread of a node that gets to this point, until [`Request::Release`].
    Stall(usize, StallPoint),
    /// Asks for the [`StalledThread`] of a node, if it has one.
    Stalled(usize),
    /// Lets the stalled thread of a node go on.
    Release(usize),

    /// Schedules the threads of a node by priorities that are drawn from this seed, or as usual again.
    Preempt(usize, Option<u64>),
    /// Asks how often a thread of a node has been preempted since.
    Preemptions(usize),

    /// Puts the model of a disk under a node's folder.
    AttachDisk {
        /// The node.
        node: usize,
        /// Its folder.
        home: PathBuf,
        /// A second mount of that.
        place: PathBuf,
    },
    /// Passes a command to the disk at this place.
    Disk(PathBuf, DiskCommand),

    /// Counts events in an eventfd of the caller, for as long as that is open.
    Subscribe(Topic, RawFd),
}

/// A point of a run from which other tests can go on, if they are the same until then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum BranchPoint {
    /// The cluster is ready, and no client has come yet.
    Start,
    /// The trigger of the step with this index in the script has fired, and its fault is about to be injected.
    Step(usize),
    /// The history has this time, and the run is about to leave its test.
    Departure(Duration),
}

/// The ways in which a world has treated programs worse than Linux would have, each as a sentence. Most programs cope
/// with them. If one gives up instead, the fault may be the world's.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Handicaps {
    /// The first call that it has refused, and that may have made a program give up.
    pub refusal: Option<String>,
    /// All calls and options that it has refused or ignored.
    pub limitations: Option<String>,
    /// The first thread that it has slowed down by seconds. It cannot tell a loop that never ends from long work.
    pub slowdown: Option<String>,
}

/// A computation that has halted a world, since it took no time and had no end. Another world can let time pass in it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Computation {
    /// It waits for a clock.
    Calibration(Calibration),
    /// It may wait for another thread, or never end at all.
    Loop(BusyLoop),
}

/// A loop without a system call, in which a thread has to give way to the others from time to time.
///
/// It holds for each process of its program, since addresses are not randomized.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BusyLoop {
    /// The name of the thread that was found in it.
    pub thread: String,
    /// The path of the program.
    pub program: String,
    /// The address of one of its instructions.
    pub address: u64,
    /// The time of the world from which on it holds.
    pub since: Duration,
}

/// The stretch between two waits of a thread in which it enlarges a loop until the loop takes some time.
///
/// It holds for each thread of that name, so a server that calibrates when it starts has one for all its nodes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Calibration {
    /// The name of the thread.
    pub thread: String,
    /// The number of its waits before the stretch.
    pub waits: u64,
    /// Set if the loop makes other calls between its rounds, beside reading clocks.
    pub makes_calls: bool,
}

/// A call before which a thread can be stalled.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum StallPoint {
    /// It waits for a lock or a condition, or wakes another thread that does.
    Lock,
    /// It makes a file durable.
    Fsync,
    /// It sends to the network.
    Send,
    /// It makes any call.
    Any,
}

/// A thread that the world holds.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StalledThread {
    /// Its id, as the harness sees it.
    pub id: i32,
    /// The name that its program has given it.
    pub name: String,
    /// The system call that it was about to make.
    pub call: String,
}

/// A kind of event that the world can report at once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Topic {
    /// A write to one of these files.
    Writes(Vec<PathBuf>),
    /// A new TCP connection between this node and another.
    Connections(usize),
    /// A file operation that the disk of any node begins to hold.
    HeldCalls,
}

/// Notes that this process was started by a world.
pub fn enter() {
    IS_INSIDE.store(true, Ordering::SeqCst);
    crate::sandbox::inherit();
}

/// Returns true if this process runs in a world.
pub fn is_inside() -> bool {
    IS_INSIDE.load(Ordering::SeqCst)
}

/// Tells the world that the run has come to a branch point. Returns true if it goes on from a snapshot here: its folder
/// may then have another test, which the caller has to follow.
pub fn reach(point: BranchPoint) -> io::Result<bool> {
    tell(&Request::Reach(point))?;

    let has_branched = ask(&Request::HasBranched)?;
    IS_BRANCH.fetch_or(has_branched, Ordering::SeqCst);
    Ok(has_branched)
}

/// Returns true if this run has gone on from any snapshot.
pub fn is_branch() -> bool {
    IS_BRANCH.load(Ordering::SeqCst)
}

/// Makes a request that has no answer.
pub fn tell(request: &Request) -> io::Result<()> {
    ask(request)
}

/// Makes a request, and returns its answer.
pub fn ask<T: DeserializeOwned>(request: &Request) -> io::Result<T> {
    let answer: Result<T, String> = serde_json::from_slice(&exchange(request)?)?;
    answer.map_err(io::Error::other)
}
