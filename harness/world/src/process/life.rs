//! The beginning and the end of threads, processes and programs.
//!
//! The kernel ends the threads of a process side by side, and closes their files in any order. So nothing else runs
//! until all of them are gone, and only then does the world look at what has changed.

use std::fs;
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::process::Command;
use std::rc::Rc;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use rand::RngExt;
use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use syscalls::Sysno;

use super::{NamespaceId, Process, ProcessId, Thread, ThreadId, ThreadState};
use crate::arch::CallRegisters;
use crate::descriptor::Table;
use crate::halt::Halt;
use crate::machine::MachineId;
use crate::tracee::{self, Image, Stop, Tracee};
use crate::wait::Source;
use crate::world::World;

/// The ticks of real time for which a world that ends waits for its processes.
const TICKS_TO_DIE: u32 = 5;

/// The way in which a process ends.
#[derive(Clone, Copy)]
pub(crate) enum Death {
    Killed,
    /// This thread goes on, to its exit or with a deadly signal unless that is 0.
    Resumed(Tracee, i32),
}

fn open_pidfd(pid: Pid) -> Result<OwnedFd, Halt> {
    let pid = rustix::process::Pid::from_raw(pid.as_raw()).expect("no process has the id 0");
    pidfd_open(pid, PidfdFlags::empty()).map_err(Halt::at("open a process (Linux 5.6 is needed)"))
}

fn namespace_inode(pid: Pid) -> Result<u64, Halt> {
    Ok(fs::metadata(format!("/proc/{pid}/ns/pid")).map_err(Halt::at("find the namespace of a process"))?.ino())
}

impl World {
    /// Starts the harness.
    pub(crate) fn spawn_first(&mut self, command: &mut Command) -> Result<ProcessId, Halt> {
        let tracee = tracee::spawn(command)?;
        let machine = self.harness();
        self.own_program = fs::read_link(format!("/proc/{}/exe", tracee.0)).unwrap_or_default();

        let pidfd = open_pidfd(tracee.0)?;
        let random = self.machines[machine.0].random.random();
        let image = Rc::new(Image::install(tracee, &pidfd, random, true, self.traps_cpuid)?);

        let namespaces = vec![NamespaceId(self.next_number())];
        let process = Process::new(tracee.0, pidfd, machine, namespaces, image, self.now)?;
        self.add_process(process, tracee).map(|(process, _)| process)
    }

    fn add_process(&mut self, process: Process, tracee: Tracee) -> Result<(ProcessId, ThreadId), Halt> {
        let id = ProcessId(self.next_number());
        self.processes.insert(id, process);
        Ok((id, self.add_thread(id, tracee)?))
    }

    fn add_thread(&mut self, process: ProcessId, tracee: Tracee) -> Result<ThreadId, Halt> {
        let id = ThreadId(self.next_number());
        let thread = Thread {
            tracee,
            process,
            number: self.number_thread(self.process(process).machine),
            ids: Vec::new(),
            state: ThreadState::Waiting,
            registers: tracee.registers()?.without_call(),
            call: None,
            alarm: None,
            may_have_signal: false,
            wait_mask: 0,
            interrupted: None,
            clear_on_exit: 0,
            spin: None,
            is_to_be_stopped: false,
            busy_calls: 0,
            idle_calls: 0,
            cpu_time: Duration::ZERO,
        };

        self.threads.insert(id, thread);
        self.process_mut(process).threads.push(id);
        self.make_ready(id);
        Ok(id)
    }

    fn number_thread(&mut self, machine: MachineId) -> u64 {
        let count = &mut self.machines[machine.0].threads;
        *count += 1;
        *count
    }

    /// Moves a process whose only thread is running to another machine.
    pub(crate) fn move_to(&mut self, thread: ThreadId, machine: MachineId) {
        let now = self.now;
        let number = self.number_thread(machine);

        // What the harness has done on this thread must leave no trace in what the program sees.
        let moved = self.thread_mut(thread);
        (moved.number, moved.busy_calls, moved.idle_calls, moved.cpu_time) = (number, 0, 0, Duration::ZERO);

        let process = moved.process;
        let process = self.process_mut(process);
        (process.machine, process.started, process.cpu_time) = (machine, now, Duration::ZERO);
    }

    /// Adds the thread or process that the running thread has just made.
    pub(crate) fn adopt(&mut self, creator: ThreadId, is_vfork: bool) -> Result<(), Halt> {
        let Thread { tracee, process: parent, registers, .. } = *self.thread(creator);
        let flags =
            if registers.call_number() == Sysno::clone.id() as u64 { registers.arguments()[0] as i32 } else { 0 };
        self.thread_mut(creator).registers = registers.without_call();

        let child = tracee.other_thread()?;
        if child.wait()? != Stop::Signal(libc::SIGSTOP) {
            return Err(Halt::Killed(self.place(creator)));
        }

        if flags & libc::CLONE_THREAD != 0 {
            let thread = self.add_thread(parent, child)?;
            self.thread_mut(thread).may_have_signal = self.thread(creator).may_have_signal;
            return Ok(());
        }

        self.process_mut(parent).has_forked = true;
        let Process { machine, namespaces, descriptors, epolls, image, code, fault_action, .. } = self.process(parent);
        let mut process =
            Process::new(child.0, open_pidfd(child.0)?, *machine, namespaces.clone(), Rc::clone(image), self.now)?;
        process.descriptors = descriptors.clone();
        process.epolls = epolls.clone();
        process.code = *code;
        process.fault_action = *fault_action;
        process.creator = Some(creator);
        process.vfork_parent = is_vfork.then_some(creator);

        match self.processes.values().find(|other| other.namespace_inode == process.namespace_inode) {
            Some(neighbour) => process.namespaces = neighbour.namespaces.clone(),
            None => {
                process.namespaces.push(NamespaceId(self.next_number()));
                process.is_init = true;
            }
        }

        self.add_process(process, child)?;
        if is_vfork {
            self.thread_mut(creator).state = ThreadState::Held;
        }
        Ok(())
    }

    /// Waits for the stop after the execve of one of several threads. If that succeeds, the kernel ends the others, and
    /// gives this one the id of the process.
    pub(crate) fn await_execution(&mut self, id: ThreadId) -> Result<Stop, Halt> {
        let Thread { tracee, process, .. } = *self.thread(id);
        loop {
            match tracee::next_stop(None)? {
                Some((leader, Stop::Executed)) => {
                    for other in self.process(process).threads.clone().into_iter().filter(|other| *other != id) {
                        self.remove_thread(other)?;
                    }

                    let thread = self.thread_mut(id);
                    thread.tracee = leader;
                    thread.ids.clear();
                    return Ok(Stop::Executed);
                }
                Some((stopped, stop)) if stopped == tracee => return Ok(stop),
                _ => {}
            }
        }
    }

    /// Prepares the program that the running thread has just executed.
    pub(crate) fn begin_program(&mut self, id: ThreadId) -> Result<(), Halt> {
        let Thread { tracee, process, registers, .. } = *self.thread(id);
        self.thread_mut(id).registers = registers.without_call();
        tracee.resume_to_edge(0)?;
        tracee.wait()?;
        if !tracee.registers()?.is_64_bit() {
            return Err(Halt::Unsupported { place: self.place(id), what: "32-bit code".to_owned() });
        }

        let link = format!("/proc/{}/exe", tracee.0);
        let program = fs::read_link(&link).unwrap_or_default();
        if self.is_harness(self.process(process).machine) && program != self.own_program {
            self.move_to(id, self.clients());
        }
        if let Ok(stat) = nix::sys::stat::stat(link.as_str()) {
            self.recorder.note_input(&program, &stat);
        }

        // The kernel has closed those with `FD_CLOEXEC`.
        let Process { descriptors, pidfd, timers, machine, .. } = self.process_mut(process);
        descriptors.retain(|descriptor, _| pidfd_getfd(&*pidfd, *descriptor, PidfdGetfdFlags::empty()).is_ok());
        let machine = *machine;
        for timer in std::mem::take(timers).into_iter().flatten() {
            self.remove_timer(timer);
        }

        let random = self.machines[machine.0].random.random();
        let image = Image::install(tracee, &self.process(process).pidfd, random, false, self.traps_cpuid)?;
        self.process_mut(process).image = Rc::new(image);
        self.process_mut(process).code = self.set_breakpoints(process);
        self.process_mut(process).is_starting = false;
        self.process_mut(process).fault_action.take_if(|action| !action.ignores());

        self.streams.is_touched = true;
        self.release_vfork_parent(process);
        Ok(())
    }

    fn release_vfork_parent(&mut self, process: ProcessId) {
        if let Some(parent) = self.process_mut(process).vfork_parent.take().filter(|it| self.threads.contains_key(it)) {
            self.make_ready(parent);
        }
    }

    /// Ends the running thread, which stands at its `exit`.
    pub(crate) fn end_thread(&mut self, id: ThreadId) -> Result<(), Halt> {
        let Thread { tracee, process, clear_on_exit, registers, .. } = *self.thread(id);
        let Process { threads, machine, pid, .. } = self.process(process);
        let (machine, pid) = (*machine, *pid);

        if threads.iter().all(|other| *other == id || self.thread(*other).state == ThreadState::Exited) {
            tracee.set_registers(&registers.with_call(Sysno::exit_group, registers.arguments()))?;
            return self.end_process(process, Death::Resumed(tracee, 0));
        }

        if tracee.0 == pid {
            let _ = tracee.write_optional(clear_on_exit, &0_u32);
            self.thread_mut(id).state = ThreadState::Exited;
        } else {
            tracee.resume(0)?;
            tracee.reap()?;
            self.remove_thread(id)?;
        }

        self.wake_changed_futexes(machine);
        Ok(())
    }

    /// Forgets a thread that is gone.
    fn remove_thread(&mut self, id: ThreadId) -> Result<(), Halt> {
        self.leave_futex(id);
        self.scheduler.remove(id);

        let thread = self.threads.remove(&id).expect("a thread ends once");
        self.agenda.cancel(thread.alarm);
        self.process_mut(thread.process).threads.retain(|other| *other != id);

        let orphans = self.processes.iter().filter(|(_, it)| it.creator == Some(id) && it.parent_death_signal != 0);
        let orphans: Vec<(ProcessId, i32)> = orphans.map(|(orphan, it)| (*orphan, it.parent_death_signal)).collect();
        self.late_signals.extend(orphans);
        Ok(())
    }

    /// Ends a process, and with an init its whole container.
    pub(crate) fn end_process(&mut self, id: ProcessId, death: Death) -> Result<(), Halt> {
        let Some(process) = self.processes.get_mut(&id) else { return Ok(()) };
        if !process.is_init {
            return self.bury(id, death);
        }

        if process.postponed.is_none() {
            process.postponed = Some(death);
            for member in self.visible_from(id).into_iter().rev().filter(|member| *member != id) {
                self.end_process(member, Death::Killed)?;
            }
        }
        self.bury_postponed()
    }

    /// Ends the inits whose containers are empty. The kernel lets none end while a zombie is left (pid_namespaces(7)).
    pub(crate) fn bury_postponed(&mut self) -> Result<(), Halt> {
        loop {
            let is_due = |(id, process): &(&ProcessId, &Process)| {
                process.postponed.is_some()
                    && process.zombies.iter().all(|zombie| kill(*zombie, None) == Err(Errno::ESRCH))
                    && self.visible_from(**id).len() == 1
            };
            let Some((id, process)) = self.processes.iter().find(is_due) else { return Ok(()) };

            let (id, container) = (*id, process.container());
            self.bury(id, process.postponed.expect("it is due"))?;
            self.inodes.forget_container(container);
        }
    }

    fn bury(&mut self, id: ProcessId, death: Death) -> Result<(), Halt> {
        let pid = self.process(id).pid;
        let parent = self.parent_of(id)?;

        self.process_mut(id).descriptors = Table::new();
        match death {
            Death::Killed => kill(pid, Signal::SIGKILL).map_err(Halt::at("kill a process"))?,
            Death::Resumed(tracee, signal) => tracee.resume(signal)?,
        }

        // The first thread is reported only after all others.
        for thread in self.process(id).threads.clone().into_iter().rev() {
            let status = self.thread(thread).tracee.reap()?;
            if self.first == Some(id) {
                self.status = Some(status);
            }
            self.remove_thread(thread)?;
        }

        self.release_vfork_parent(id);
        let process = self.processes.remove(&id).expect("a process ends once");
        for timer in process.timers.iter().chain([&process.alarm]).flatten() {
            self.remove_timer(*timer);
        }
        for source in [Source::Signals(id), Source::Children(id), Source::StopsOfChildren(id)] {
            self.watchers.remove(&source);
        }

        self.streams.is_touched = true;
        self.wake_changed_futexes(process.machine);
        self.tell_parents(&process, parent);
        Ok(())
    }

    /// Wakes those whom the kernel has told of the end of a process.
    fn tell_parents(&mut self, dead: &Process, parent: Option<ProcessId>) {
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
            self.note_signal(process, None, libc::SIGCHLD);
            self.notify(Source::Children(process));
        }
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
                Ok(Some((gone, Stop::Ended(_)))) => self.threads.retain(|_, thread| thread.tracee != gone),
                Ok(Some(_)) => {}
                Ok(None) => ticks += 1,
                Err(_) => break,
            }
        }
        self.processes.clear();
    }
}

impl Process {
    fn new(
        pid: Pid,
        pidfd: OwnedFd,
        machine: MachineId,
        namespaces: Vec<NamespaceId>,
        image: Rc<Image>,
        now: Duration,
    ) -> Result<Process, Halt> {
        Ok(Process {
            pid,
            pidfd,
            machine,
            namespaces,
            namespace_inode: namespace_inode(pid)?,
            threads: Vec::new(),
            descriptors: Table::new(),
            epolls: Vec::new(),
            image,
            code: None,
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
            alarm: None,
            timers: Vec::new(),
            started: now,
            cpu_time: Duration::ZERO,
        })
    }
}
