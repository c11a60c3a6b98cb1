//! Processes and their threads.

mod fault_action;
mod life;
pub(crate) mod signals;
pub(crate) mod timers;

use std::os::fd::OwnedFd;
use std::rc::{Rc, Weak};
use std::time::Duration;

use nix::unistd::Pid;

use crate::arch::Registers;
use crate::calls::CallState;
use crate::coverage::LoadedCode;
use crate::descriptor::{Description, Table};
use crate::halt::Halt;
use crate::machine::MachineId;
use crate::running::Spin;
use crate::time::Entry;
use crate::tracee::{Image, Tracee};
use crate::world::World;
pub(crate) use fault_action::FaultAction;
pub(crate) use life::Death;
use timers::TimerId;

/// The world's own numbers, which grow with each new thread, process or namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ThreadId(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct ProcessId(u64);

/// A PID namespace, which is a container.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct NamespaceId(u64);

pub(crate) struct Process {
    pub pid: Pid,
    pub pidfd: OwnedFd,
    pub machine: MachineId,
    /// Its namespaces, from that of the world to its own.
    pub namespaces: Vec<NamespaceId>,
    /// The inode by which the kernel names the last.
    namespace_inode: u64,
    /// Its threads, oldest first.
    pub threads: Vec<ThreadId>,
    pub descriptors: Table,
    /// The instances of epoll that it or an ancestor has created.
    pub epolls: Vec<Weak<Description>>,
    pub image: Rc<Image>,
    /// Present if the functions of its program have breakpoints.
    pub code: Option<LoadedCode>,
    /// Its action for SIGSEGV.
    pub fault_action: Option<FaultAction>,
    /// Set from a SIGSTOP to a SIGCONT.
    pub is_stopped: bool,
    /// The signal that has last stopped or continued it, until its parent has asked for that.
    pub unreported_signal: Option<i32>,
    /// Set from its move to a node until it has executed its program. The harness waits for that.
    pub is_starting: bool,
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
    pub parent_death_signal: i32,
    /// The thread that waits until it has executed a program.
    vfork_parent: Option<ThreadId>,
    /// The timer of alarm(2) and setitimer(2).
    pub alarm: Option<TimerId>,
    /// Those of timer_create(2), by their ids.
    pub timers: Vec<Option<TimerId>>,
    pub started: Duration,
    pub cpu_time: Duration,
}

pub(crate) struct Thread {
    pub tracee: Tracee,
    pub process: ProcessId,
    /// Its number among the threads of its machine.
    pub number: u64,
    /// Its id in each namespace of its process; empty until it is needed.
    ids: Vec<i32>,
    pub state: ThreadState,
    /// Its registers at its last call. They lose the number of one that has made a thread or a program.
    pub registers: Registers,
    /// The call at which it stands, unless that was answered.
    pub call: Option<CallState>,
    /// The end of its wait.
    pub alarm: Option<Entry>,
    /// Set until it was seen without a pending signal.
    pub may_have_signal: bool,
    /// The address of the mask of signals that its wait has; 0 for its own.
    pub wait_mask: u64,
    /// The registers with which the kernel restarts or fails the call that a signal has interrupted.
    pub interrupted: Option<Registers>,
    /// The address that is cleared when it ends (set_tid_address(2)).
    pub clear_on_exit: u64,
    /// The cycle in which it has been put to sleep.
    pub spin: Option<Spin>,
    /// Set while a SIGSTOP is pending that was only meant to interrupt it.
    pub is_to_be_stopped: bool,
    /// Its calls since it has last waited, and the last of them in a row that have found nothing to do.
    pub busy_calls: u32,
    pub idle_calls: u32,
    pub cpu_time: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ThreadState {
    /// It is in the queue of the scheduler.
    Ready,
    Running,
    Waiting,
    /// It could run if its process were not stopped.
    Stopped,
    /// Only what has put it there lets it go on: a vfork, or a fault.
    Held,
    /// It is the first of its process, and has asked to end before the others. The kernel is not told, since the
    /// descriptors of a process cannot be copied without that thread.
    Exited,
}

impl Process {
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
}

impl World {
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

    pub(crate) fn machine_of(&self, thread: ThreadId) -> MachineId {
        self.process(self.thread(thread).process).machine
    }

    /// Returns the parent of a process, unless that is the world itself.
    pub(crate) fn parent_of(&self, id: ProcessId) -> Result<Option<ProcessId>, Halt> {
        let parent = Tracee(self.process(id).pid).status()?.ids("PPid").first().copied().map(Pid::from_raw);
        Ok(self.processes.iter().find(|(_, other)| Some(other.pid) == parent).map(|(parent, _)| *parent))
    }

    /// Returns the processes that one of them can see, oldest first.
    pub(crate) fn visible_from(&self, viewer: ProcessId) -> Vec<ProcessId> {
        let container = self.process(viewer).container();
        let visible = self.processes.iter().filter(|(_, process)| process.namespaces.contains(&container));
        visible.map(|(id, _)| *id).collect()
    }

    /// Finds the thread that a process knows by this id.
    pub(crate) fn find_thread(&mut self, viewer: ProcessId, id: i32) -> Option<ThreadId> {
        let depth = self.process(viewer).depth();

        // Mostly it is a process, or a thread of the viewer.
        let visible = self.visible_from(viewer);
        let leaders = visible.iter().map(|process| self.process(*process).threads[0]);
        let all = std::iter::once(&viewer).chain(&visible).flat_map(|process| &self.process(*process).threads);

        let candidates: Vec<ThreadId> = leaders.chain(all.copied()).collect();
        candidates.into_iter().find(|thread| self.id_at(*thread, depth) == Some(id))
    }

    /// Returns the id of a thread in the namespace of this depth.
    pub(crate) fn id_at(&mut self, id: ThreadId, depth: usize) -> Option<i32> {
        let thread = self.thread_mut(id);
        if depth == 0 {
            return Some(thread.tracee.0.as_raw());
        }

        if thread.ids.is_empty() {
            thread.ids = thread.tracee.status().ok()?.ids("NSpid");
        }
        thread.ids.get(depth).copied()
    }
}
