//! How processes and threads come and go, and who is told of it.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::rc::Rc;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{Monitor, NamespaceId, Process, ProcessId, Processes, Thread, ThreadId};
use crate::descriptor::Table;
use crate::halt::Halt;
use crate::machine::MachineId;
use crate::scheduler::Scheduler;
use crate::tracee::{self, CallRegisters, Image, Stop, Tracee};
use crate::wait::Source;

/// The ticks of real time for which a world that ends waits for its processes.
const TICKS_TO_DIE: u32 = 5;

/// The way in which a process ends.
#[derive(Clone, Copy)]
pub(crate) enum Death {
    Killed,
    /// This thread goes on, to its exit or with a deadly signal unless that is 0.
    Resumed(Tracee, i32),
}

pub(super) fn namespace_inode_of(pid: Pid) -> Result<u64, Halt> {
    let namespace = fs::metadata(format!("/proc/{pid}/ns/pid")).map_err(Halt::at("find the namespace of a process"))?;
    Ok(namespace.ino())
}

impl Process {
    /// Returns a process without threads and without namespaces.
    fn new(
        pid: Pid,
        machine: MachineId,
        descriptors: Table,
        image: Rc<Image>,
        uptime: Duration,
    ) -> Result<Process, Halt> {
        Ok(Process {
            pid,
            machine,
            namespaces: Vec::new(),
            namespace_inode: namespace_inode_of(pid)?,
            threads: Vec::new(),
            descriptors: Rc::new(descriptors),
            image,
            monitor: Monitor::Unknown,
            has_protected_mapping: false,
            fault_action: None,
            is_stopped: false,
            unreported_signal: None,
            is_starting: false,
            is_init: false,
            has_forked: false,
            postponed: None,
            zombies: Vec::new(),
            creator: None,
            parent_death_signal: 0,
            vfork_parent: None,
            started: uptime,
            cpu_time: Duration::ZERO,
        })
    }

    /// Lets an init stand still until its container is empty. Returns false if it does already.
    pub(crate) fn postpone(&mut self, death: Death) -> bool {
        assert!(self.is_init, "any other process ends at once");
        if self.postponed.is_some() {
            return false;
        }

        self.postponed = Some(death);
        true
    }

    /// Lets the kernel end it. Its threads remain to be reaped.
    pub(crate) fn die(&self, death: Death) -> Result<(), Halt> {
        self.descriptors.clear();
        match death {
            Death::Killed => kill(self.pid, Signal::SIGKILL).map_err(Halt::at("kill a process")),
            Death::Resumed(tracee, signal) => tracee.resume(signal),
        }
    }
}

impl Processes {
    fn next_number(&mut self) -> u64 {
        self.last_number += 1;
        self.last_number
    }

    fn add(&mut self, process: Process) -> ProcessId {
        let id = ProcessId(self.next_number());
        self.processes.insert(id, process);
        id
    }

    /// Adds the process from which all others descend, without its thread.
    pub(crate) fn add_first(
        &mut self,
        pid: Pid,
        machine: MachineId,
        descriptors: Table,
        image: Image,
    ) -> Result<ProcessId, Halt> {
        assert!(self.processes.is_empty(), "there is one first process");

        let mut process = Process::new(pid, machine, descriptors, Rc::new(image), Duration::ZERO)?;
        process.namespaces.push(NamespaceId(self.next_number()));
        Ok(self.add(process))
    }

    /// Adds the process that a thread has just made, without its thread.
    pub(crate) fn add_child(
        &mut self,
        creator: ThreadId,
        pid: Pid,
        is_vfork: bool,
        uptime: Duration,
    ) -> Result<ProcessId, Halt> {
        let parent = self.process_mut(self.thread(creator).process());
        parent.has_forked = true;

        let mut child =
            Process::new(pid, parent.machine, parent.descriptors.fork(pid)?, Rc::clone(&parent.image), uptime)?;
        child.namespaces = parent.namespaces.clone();
        child.fault_action = parent.fault_action;
        child.has_protected_mapping = parent.has_protected_mapping;
        child.creator = Some(creator);
        child.vfork_parent = is_vfork.then_some(creator);

        // Its parent may have entered another container, or asked for a new one.
        match self.processes.values().find(|other| other.namespace_inode == child.namespace_inode) {
            Some(neighbour) => child.namespaces = neighbour.namespaces.clone(),
            None => {
                child.namespaces.push(NamespaceId(self.next_number()));
                child.is_init = true;
            }
        }
        Ok(self.add(child))
    }

    /// Adds a thread with this number on its machine.
    pub(crate) fn add_thread(&mut self, process: ProcessId, tracee: Tracee, number: u64) -> Result<ThreadId, Halt> {
        let id = ThreadId(self.next_number());
        self.threads.insert(id, Thread::new(tracee, process, number)?);
        self.process_mut(process).threads.push(id);
        Ok(id)
    }

    /// Moves the process of a thread to another machine, where that has this number.
    pub(crate) fn move_to(&mut self, thread: ThreadId, machine: MachineId, number: u64, uptime: Duration) {
        self.thread_mut(thread).begin_anew(number);

        let process = self.process_mut(self.thread(thread).process());
        process.machine = machine;
        process.started = uptime;
        process.cpu_time = Duration::ZERO;
    }

    /// Lets the thread go on that has made a process by vfork(2), if it still waits for that.
    pub(crate) fn release_vfork_parent(&mut self, scheduler: &mut Scheduler, child: ProcessId) {
        if let Some(parent) = self.process_mut(child).vfork_parent.take()
            && self.has_thread(parent)
        {
            scheduler.make_ready(parent);
        }
    }

    /// Forgets a thread that is gone.
    pub(crate) fn remove_thread(&mut self, id: ThreadId) {
        let thread = self.threads.remove(&id).expect("a thread ends once");
        self.process_mut(thread.process()).threads.retain(|other| *other != id);

        for (orphan, process) in &self.processes {
            if process.creator == Some(id) && process.parent_death_signal != 0 {
                self.late_signals.push((*orphan, process.parent_death_signal));
            }
        }
    }

    /// Takes a signal that the end of a thread has caused, with its receiver.
    pub(crate) fn take_late_signal(&mut self) -> Option<(ProcessId, i32)> {
        self.late_signals.pop()
    }

    /// Returns an init that can end now. The kernel lets none end while a zombie is left (pid_namespaces(7)).
    pub(crate) fn due_init(&self) -> Option<(ProcessId, Death)> {
        for (id, process) in &self.processes {
            if let Some(death) = process.postponed
                && process.zombies.iter().all(|zombie| kill(*zombie, None) == Err(Errno::ESRCH))
                && self.visible_from(*id).len() == 1
            {
                return Some((*id, death));
            }
        }
        None
    }

    /// Forgets a process that is gone.
    pub(crate) fn remove(&mut self, id: ProcessId) -> Process {
        let process = self.processes.remove(&id).expect("a process ends once");
        assert!(process.threads.is_empty(), "a process ends after its threads");
        process
    }

    /// Wakes those whom the kernel has told of the end of a process.
    pub(crate) fn tell_parents(&mut self, scheduler: &mut Scheduler, dead: &Process, parent: Option<ProcessId>) {
        let container = dead.container();
        let is_from_outside = parent.is_some_and(|parent| self.process(parent).container() != container);

        // Its own zombies pass to an init, or to an ancestor that has asked for them.
        let mut told = Vec::from_iter(parent);
        for (id, other) in self.processes.iter_mut().filter(|(_, other)| other.container() == container) {
            if other.is_init && is_from_outside {
                other.zombies.retain(|zombie| kill(*zombie, None).is_ok());
                other.zombies.push(dead.pid);
            }
            if dead.has_forked && other.has_forked && Some(*id) != parent {
                told.push(*id);
            }
        }

        for process in told {
            self.note_signal(scheduler, process, None, libc::SIGCHLD);
            scheduler.notify(Source::Children(process));
        }
    }

    /// Stops tracing a process and leaves it stopped. Nothing but [`Processes::kill_all`] may follow.
    pub(crate) fn hand_over(&mut self, pid: Pid) -> Result<(), Halt> {
        let Some(process) = self.processes.values().find(|process| process.pid == pid) else { return Ok(()) };
        for id in &process.threads {
            let thread = self.threads.remove(id).expect("a process lists its own threads");
            let tracee = thread.tracee();

            // A thread that stands at a call is to stand before it, since the kernel would let the call fail.
            if thread.call().is_some() {
                tracee.set_registers(&thread.registers().before_call())?;
            }

            tracee.signal(pid, libc::SIGSTOP);
            tracee.detach(0)?;
        }
        Ok(())
    }

    /// Kills all processes, and waits for their threads in any order.
    pub(crate) fn kill_all(&mut self) {
        for process in self.processes.values() {
            let _ = kill(process.pid, Signal::SIGKILL);
        }

        // What is slow to die ends with this process at the latest.
        let mut ticks = 0;
        while !self.threads.is_empty() && ticks < TICKS_TO_DIE {
            match tracee::next_stop(None) {
                Ok(Some((gone, Stop::Ended(_)))) => self.threads.retain(|_, thread| thread.tracee() != gone),
                Ok(Some(_)) => {}
                Ok(None) => ticks += 1,
                Err(_) => break,
            }
        }
        self.processes.clear();
    }
}
