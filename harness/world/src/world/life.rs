//! The beginning and the end of threads, processes and programs.
//!
//! The kernel ends the threads of a process side by side, and closes their files in any order. So nothing else runs
//! until all of them are gone, and only then does the world look at what has changed.

use std::process::Command;

use nix::libc;
use rand::RngExt;
use syscalls::Sysno;

use super::World;
use crate::descriptor::Table;
use crate::halt::Halt;
use crate::machine::MachineId;
use crate::process::{Death, ProcessId, ThreadId};
use crate::scheduler::ThreadState;
use crate::time::ClockKind;
use crate::tracee::{self, CallRegisters, Image, Stop, Tracee};
use crate::wait::Source;

impl World {
    pub(super) fn spawn_harness(&mut self, command: &mut Command) -> Result<(), Halt> {
        let tracee = tracee::spawn(command)?;
        let machine = self.machines.harness();
        self.harness.program = tracee.program();

        let descriptors = Table::new(tracee.0, &self.descriptions)?;
        let random = self.machines.random(machine).random();
        let image = Image::install(tracee, descriptors.pidfd(), random, true, self.real.traps_cpuid)?;

        let process = self.processes.add_first(tracee.0, machine, descriptors, image)?;
        self.harness.process = Some(process);
        self.add_thread(process, tracee).map(drop)
    }

    fn add_thread(&mut self, process: ProcessId, tracee: Tracee) -> Result<ThreadId, Halt> {
        let machine = self.processes.process(process).machine();
        let id = self.processes.add_thread(process, tracee, self.machines.number_thread(machine))?;
        self.scheduler.add(id, machine);
        Ok(id)
    }

    /// Moves the process of the running thread to another machine.
    pub(super) fn move_to(&mut self, id: ThreadId, machine: MachineId) {
        let uptime = self.timeline.read(machine, ClockKind::Monotonic);
        self.processes.move_to(id, machine, self.machines.number_thread(machine), uptime);

        for thread in self.processes.process_of(id).threads() {
            self.scheduler.move_to(*thread, machine);
        }
    }

    /// Adds the thread or process that the running thread has just made.
    pub(super) fn adopt(&mut self, creator: ThreadId, is_vfork: bool) -> Result<(), Halt> {
        self.processes.thread_mut(creator).forget_last_call();
        let thread = self.processes.thread(creator);
        let parent = thread.process();
        let wishes = thread.wishes;

        let tracee = thread.tracee().other_thread()?;
        if tracee.wait()? != Stop::Signal(libc::SIGSTOP) {
            return Err(Halt::Killed(self.place(creator)));
        }

        if thread.makes_thread() {
            let new = self.add_thread(parent, tracee)?;
            self.processes.thread_mut(new).wishes = wishes;
            self.processes.share_signals(creator, new);
            return Ok(());
        }

        let uptime = self.timeline.read(self.processes.machine_of(creator), ClockKind::Monotonic);
        let child = self.processes.add_child(creator, tracee.0, is_vfork, uptime)?;
        self.coverage.inherit(parent, child);

        let first = self.add_thread(child, tracee)?;
        self.processes.thread_mut(first).wishes = wishes;

        if is_vfork {
            self.scheduler.hold(creator);
        }
        Ok(())
    }

    /// Waits for the stop after the execve of one of several threads. If that succeeds, the kernel ends the others, and
    /// gives this one the id of the process.
    pub(super) fn await_execution(&mut self, id: ThreadId) -> Result<Stop, Halt> {
        let tracee = self.processes.thread(id).tracee();
        let leader = loop {
            match tracee::next_stop(None)? {
                Some((leader, Stop::Executed)) => break leader,
                Some((stopped, stop)) if stopped == tracee => return Ok(stop),
                _ => {}
            }
        };

        let mut others = self.processes.process_of(id).threads().to_vec();
        others.retain(|other| *other != id);
        for other in others {
            self.remove_thread(other);
        }

        self.processes.thread_mut(id).become_leader(leader);
        Ok(Stop::Executed)
    }

    /// Prepares the program that the running thread has just executed.
    pub(super) fn begin_program(&mut self, id: ThreadId) -> Result<(), Halt> {
        let thread = self.processes.thread_mut(id);
        thread.forget_last_call();
        thread.known_loops = 0;
        let tracee = thread.tracee();
        let process = thread.process();

        tracee.resume_to_edge(0)?;
        tracee.wait()?;
        if !tracee.registers()?.is_64_bit() {
            return Err(Halt::Unsupported { place: self.place(id), what: "32-bit code".to_owned() });
        }

        // Any other program that the harness starts is a client.
        let program = tracee.program();
        if self.is_of_harness(id) && program != self.harness.program {
            self.move_to(id, self.machines.clients());
        }
        if let Ok(stat) = nix::sys::stat::stat(format!("/proc/{}/exe", tracee.0).as_str()) {
            self.recorder.note_input(&program, &stat);
        }

        let machine = self.processes.machine_of(id);
        let descriptors = self.processes.process(process).descriptors();
        descriptors.remove_closed();
        self.streams.touch();
        self.timers.end_program(&mut self.scheduler, process);
        self.coverage.end_program(process);

        let random = self.machines.random(machine).random();
        let image = Image::install(tracee, descriptors.pidfd(), random, false, self.real.traps_cpuid)?;
        self.processes.process_mut(process).begin_program(image);
        if self.machines.is_node(machine) {
            self.storage.begin_program(machine, self.processes.process(process).container(), tracee.0);
            self.coverage.begin_program(process, self.processes.process(process), self.timeline.history_time());
        }

        self.processes.release_vfork_parent(&mut self.scheduler, process);
        Ok(())
    }

    /// Ends the running thread, which stands at its `exit`.
    pub(crate) fn end_thread(&mut self, id: ThreadId) -> Result<(), Halt> {
        let thread = self.processes.thread(id);
        let process = self.processes.process(thread.process());
        let tracee = thread.tracee();
        let machine = process.machine();

        if process.threads().iter().all(|other| *other == id || self.scheduler.is(*other, ThreadState::Exited)) {
            let registers = thread.registers();
            tracee.set_registers(&registers.with_call(Sysno::exit_group, registers.arguments()))?;
            return self.end_process(thread.process(), Death::Resumed(tracee, 0));
        }

        if tracee.0 == process.pid() {
            let _ = tracee.write_optional(thread.clear_on_exit(), &0);
            self.scheduler.retire(id);
        } else {
            tracee.resume(0)?;
            tracee.reap()?;
            self.remove_thread(id);
        }

        self.futexes.wake_changed(&mut self.scheduler, machine);
        Ok(())
    }

    /// Forgets a thread that is gone.
    fn remove_thread(&mut self, id: ThreadId) {
        self.futexes.leave(id);
        self.streams.end_opening(id);
        self.scheduler.remove(id);
        self.processes.remove_thread(id);
    }

    /// Sends a signal to a process in the name of the kernel, unless it has ended.
    pub(crate) fn send_signal(&mut self, id: ProcessId, signal: i32) -> Result<(), Halt> {
        if signal == libc::SIGKILL {
            return self.end_process(id, Death::Killed);
        }

        if self.processes.has_process(id) {
            self.processes.send_signal(&mut self.scheduler, id, signal);
        }
        Ok(())
    }

    /// Ends a process unless it has ended, and with an init its whole container.
    pub(crate) fn end_process(&mut self, id: ProcessId, death: Death) -> Result<(), Halt> {
        if !self.processes.has_process(id) {
            return Ok(());
        }
        if !self.processes.process(id).is_init() {
            return self.bury(id, death);
        }

        if self.processes.process_mut(id).postpone(death) {
            for member in self.processes.visible_from(id).into_iter().rev().filter(|member| *member != id) {
                self.end_process(member, Death::Killed)?;
            }
        }
        self.bury_postponed()
    }

    /// Ends the inits whose containers are empty.
    pub(crate) fn bury_postponed(&mut self) -> Result<(), Halt> {
        while let Some((init, death)) = self.processes.due_init() {
            let container = self.processes.process(init).container();
            self.bury(init, death)?;
            self.storage.forget_container(container);
        }
        Ok(())
    }

    fn bury(&mut self, id: ProcessId, death: Death) -> Result<(), Halt> {
        let status = Tracee(self.processes.process(id).pid()).status()?;
        let parent = self.processes.parent_in(&status);
        self.processes.remember_start(id, &status);
        self.processes.process(id).die(death)?;

        let is_own_end = matches!(death, Death::Resumed(..));
        let mut has_failed = false;

        // The first thread is reported only after all others.
        while let Some(&thread) = self.processes.process(id).threads().last() {
            let status = self.processes.thread(thread).tracee().reap()?;
            has_failed = is_own_end && !status.success();

            if self.harness.process == Some(id) {
                self.harness.status = Some(status);
            }
            self.remove_thread(thread);
        }

        self.processes.release_vfork_parent(&mut self.scheduler, id);
        let dead = self.processes.remove(id);
        self.recorder.limitations.note_end(id, has_failed, self.timeline.now());
        if is_own_end && self.machines.is_node(dead.machine()) {
            self.recorder.note_exit(self.timeline.history_time());
        }

        self.timers.end_process(&mut self.scheduler, id);
        self.coverage.end_program(id);
        for source in [Source::Signals(id), Source::Children(id), Source::StopsOfChildren(id)] {
            self.scheduler.forget(source);
        }

        self.streams.touch();
        self.futexes.wake_changed(&mut self.scheduler, dead.machine());
        self.processes.tell_parents(&mut self.scheduler, &dead, parent);
        Ok(())
    }
}
