//! Processes and their threads.

mod cpu_clock;
mod family;
mod fault_action;
mod lookup;
mod monitor;
mod signals;
mod snapshots;
mod thread;

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use nix::unistd::Pid;
use rustc_hash::FxHashMap;

use crate::abi::Sigaction;
use crate::descriptor::Table;
use crate::machine::MachineId;
use crate::tracee::{Image, Tracee};
pub(crate) use cpu_clock::CpuClock;
pub(crate) use family::Death;
use fault_action::FaultAction;
pub(crate) use monitor::Monitor;
pub(crate) use signals::Delivery;
pub(crate) use thread::{Spin, Thread, Wishes};

/// The world's own numbers, which grow with each new thread, process or namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ThreadId(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ProcessId(u64);

/// A PID namespace, which is a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NamespaceId(u64);

/// All processes and threads. Each thread is listed by its process, and a process ends only after all its threads.
#[derive(Default)]
pub(crate) struct Processes {
    processes: BTreeMap<ProcessId, Process>,
    threads: FxHashMap<ThreadId, Thread>,
    /// Signals that are sent when the present step is over.
    late_signals: Vec<(ProcessId, i32)>,
    /// The starts of the processes that have ended, by their containers and their ids there. A zombie still shows its own.
    starts_of_ended: FxHashMap<(NamespaceId, i32), Duration>,
    last_number: u64,
}

pub(crate) struct Process {
    pid: Pid,
    machine: MachineId,
    /// Its namespaces, from that of the world to its own.
    namespaces: Vec<NamespaceId>,
    /// The inode by which the kernel names the last.
    namespace_inode: u64,
    /// Its threads, oldest first.
    threads: Vec<ThreadId>,
    descriptors: Rc<Table>,
    image: Rc<Image>,
    pub monitor: Monitor,
    /// Set if it has a shared mapping of a file on a disk that it could make writable.
    pub has_protected_mapping: bool,
    /// Its action for SIGSEGV.
    fault_action: Option<FaultAction>,
    /// Set from a SIGSTOP to a SIGCONT.
    is_stopped: bool,
    /// The signal that has last stopped or continued it, until its parent has asked for that.
    unreported_signal: Option<i32>,
    /// Set from its move to a node until it has executed its program. The harness waits for that.
    is_starting: bool,
    /// Set for the first process of a container that it has created.
    is_init: bool,
    /// Set if it has made another process, which may outlive it.
    has_forked: bool,
    /// The end of an init that has to wait until the harness has reaped the other processes of its container.
    postponed: Option<Death>,
    /// Those processes.
    zombies: Vec<Pid>,
    /// The thread that has made it.
    creator: Option<ThreadId>,
    /// The signal that it gets when that ends (`PR_SET_PDEATHSIG`).
    parent_death_signal: i32,
    /// The thread that waits until it has executed a program.
    vfork_parent: Option<ThreadId>,
    /// The uptime of its machine at its start. Programs add the time of the boot, to recognize a process by its PID file.
    started: Duration,
    cpu_time: Duration,
}

impl Process {
    pub(crate) fn pid(&self) -> Pid {
        self.pid
    }

    pub(crate) fn machine(&self) -> MachineId {
        self.machine
    }

    /// Returns its threads, oldest first.
    pub(crate) fn threads(&self) -> &[ThreadId] {
        &self.threads
    }

    pub(crate) fn descriptors(&self) -> &Rc<Table> {
        &self.descriptors
    }

    pub(crate) fn image(&self) -> &Image {
        &self.image
    }

    /// Returns true if it has forked or was forked, and both still run the same program.
    pub(crate) fn shares_program(&self) -> bool {
        Rc::strong_count(&self.image) > 1
    }

    pub(crate) fn started(&self) -> Duration {
        self.started
    }

    pub(crate) fn cpu_time(&self) -> Duration {
        self.cpu_time
    }

    pub(crate) fn container(&self) -> NamespaceId {
        *self.namespaces.last().expect("a process has a namespace")
    }

    /// Returns the number of PID namespaces between the world's and its own.
    pub(crate) fn depth(&self) -> usize {
        self.namespaces.len() - 1
    }

    pub(crate) fn is_init(&self) -> bool {
        self.is_init
    }

    /// Returns true if none of its threads may run.
    pub(crate) fn stands_still(&self) -> bool {
        self.is_stopped || self.postponed.is_some()
    }

    pub(crate) fn is_stopped(&self) -> bool {
        self.is_stopped
    }

    pub(crate) fn is_starting(&self) -> bool {
        self.is_starting
    }

    /// Notes that it has joined a node, and is about to execute the program of that.
    pub(crate) fn begin_start(&mut self) {
        self.is_starting = true;
    }

    /// Notes that it has executed a program. Of the actions for signals, only ignoring outlasts that (execve(2)).
    pub(crate) fn begin_program(&mut self, image: Image) {
        self.image = Rc::new(image);
        self.monitor = Monitor::Unknown;
        self.has_protected_mapping = false;
        self.is_starting = false;
        self.fault_action.take_if(|action| !action.ignores());
    }

    pub(crate) fn set_fault_action(&mut self, action: Sigaction) {
        self.fault_action = FaultAction::of(action);
    }

    pub(crate) fn unreported_signal(&self) -> Option<i32> {
        self.unreported_signal
    }

    pub(crate) fn note_reported(&mut self) {
        self.unreported_signal = None;
    }

    pub(crate) fn parent_death_signal(&self) -> i32 {
        self.parent_death_signal
    }

    pub(crate) fn set_parent_death_signal(&mut self, signal: i32) {
        self.parent_death_signal = signal;
    }
}

impl Processes {
    pub(crate) fn thread(&self, id: ThreadId) -> &Thread {
        &self.threads[&id]
    }

    pub(crate) fn thread_mut(&mut self, id: ThreadId) -> &mut Thread {
        self.threads.get_mut(&id).expect("the thread has not ended")
    }

    pub(crate) fn process(&self, id: ProcessId) -> &Process {
        &self.processes[&id]
    }

    pub(crate) fn process_mut(&mut self, id: ProcessId) -> &mut Process {
        self.processes.get_mut(&id).expect("the process has not ended")
    }

    pub(crate) fn has_thread(&self, id: ThreadId) -> bool {
        self.threads.contains_key(&id)
    }

    pub(crate) fn has_process(&self, id: ProcessId) -> bool {
        self.processes.contains_key(&id)
    }

    pub(crate) fn process_of(&self, thread: ThreadId) -> &Process {
        self.process(self.thread(thread).process())
    }

    pub(crate) fn machine_of(&self, thread: ThreadId) -> MachineId {
        self.process_of(thread).machine
    }

    /// Returns the oldest thread of a process.
    pub(crate) fn leader_of(&self, process: &Process) -> Tracee {
        self.thread(process.threads[0]).tracee()
    }

    /// Returns all processes, oldest first.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Process> {
        self.processes.values()
    }

    /// Returns those of one machine.
    pub(crate) fn on(&self, machine: MachineId) -> impl Iterator<Item = &Process> {
        self.all().filter(move |process| process.machine == machine)
    }

    /// Returns all threads, in any order.
    pub(crate) fn tracees(&self) -> impl Iterator<Item = Tracee> {
        self.threads.values().map(Thread::tracee)
    }
}
