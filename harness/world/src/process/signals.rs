//! Signals. The kernel queues and delivers them; they are sent only while their receiver stands still, so they arrive at
//! the end of one of its calls. Stops and kills are the world's own work, since the kernel would make them at any moment.

use nix::libc;
use syscalls::Sysno;

use super::{Death, ProcessId, Thread, ThreadId, ThreadState};
use crate::arch::CallRegisters;
use crate::descriptor::Kind;
use crate::halt::Halt;
use crate::tracee::{Status, signal_bit};
use crate::wait::{OnSignal, Source, Wait};
use crate::world::World;

/// The signals that do nothing without a handler.
const HARMLESS: u64 =
    signal_bit(libc::SIGCHLD) | signal_bit(libc::SIGURG) | signal_bit(libc::SIGWINCH) | signal_bit(libc::SIGCONT);

/// The signals that stop a process without one.
const STOPPING: u64 =
    signal_bit(libc::SIGSTOP) | signal_bit(libc::SIGTSTP) | signal_bit(libc::SIGTTIN) | signal_bit(libc::SIGTTOU);

/// The results by which the kernel knows that a signal has interrupted a call (linux/errno.h).
const ERESTARTSYS: i64 = 512;
const ERESTARTNOHAND: i64 = 514;

/// Returns the signals that have an effect on a process. An init gets only those that it has a handler for.
fn effective(status: &Status, is_init: bool) -> u64 {
    let by_default = if is_init { 0 } else { !HARMLESS & !status.signals("SigIgn") };
    status.signals("SigCgt") | by_default
}

impl World {
    /// Sends a signal to a process in the name of the kernel.
    pub(crate) fn send_signal(&mut self, id: ProcessId, signal: i32) -> Result<(), Halt> {
        let Some(process) = self.processes.get(&id) else { return Ok(()) };
        match signal {
            libc::SIGKILL => return self.end_process(id, Death::Killed),
            libc::SIGSTOP => self.set_stopped(id, signal),
            _ => {
                // SAFETY: the call takes no pointer.
                unsafe { libc::kill(process.pid.as_raw(), signal) };
                self.note_signal(id, None, signal);
            }
        }
        Ok(())
    }

    /// Sends a signal to a thread in the name of the kernel.
    pub(crate) fn send_to_thread(&mut self, id: ThreadId, signal: i32) {
        let Thread { tracee, process, .. } = *self.thread(id);
        tracee.signal(self.process(process).pid, signal);
        self.note_signal(process, Some(id), signal);
    }

    /// Notes that the kernel may have queued a signal for a process, or for one thread of it, and wakes who is to take it.
    pub(crate) fn note_signal(&mut self, id: ProcessId, only: Option<ThreadId>, signal: i32) {
        if signal == libc::SIGCONT {
            self.continue_process(id);
        }

        let mut threads = self.process(id).threads.clone();
        threads.retain(|thread| only.is_none_or(|only| only == *thread));
        for thread in &threads {
            self.thread_mut(*thread).may_have_signal = true;
        }

        // As on Linux, the first thread is preferred. It runs next, since any other that did would take the signal.
        if let Some(taker) = threads.into_iter().find(|thread| self.can_take(*thread, signal)) {
            self.wake(taker);
            if only.is_none() {
                self.scheduler.prefer(taker);
            }
        }

        let descriptions = self.process(id).descriptors.values();
        let readers =
            descriptions.filter(|it| matches!(&it.kind, Kind::Signals(mask) if mask.get() & signal_bit(signal) != 0));
        for source in readers.map(|reader| reader.source()).chain([Source::Signals(id)]).collect::<Vec<_>>() {
            self.notify(source);
        }
    }

    fn can_take(&self, id: ThreadId, signal: i32) -> bool {
        let can_run = !matches!(self.thread(id).state, ThreadState::Held | ThreadState::Exited);
        can_run && self.mask_of(id).is_ok_and(|mask| mask & signal_bit(signal) == 0)
    }

    /// Returns the signals that a thread blocks, in its wait if it waits.
    fn mask_of(&self, id: ThreadId) -> Result<u64, Halt> {
        let Thread { tracee, wait_mask, .. } = self.thread(id);
        match tracee.read_optional(*wait_mask) {
            Ok(Some(mask)) => Ok(mask),
            _ => tracee.signal_mask(),
        }
    }

    /// Marks a process as stopped by this signal, or as continued if it is SIGCONT.
    fn set_stopped(&mut self, id: ProcessId, signal: i32) {
        let is_stopped = signal != libc::SIGCONT;
        if std::mem::replace(&mut self.process_mut(id).is_stopped, is_stopped) == is_stopped {
            return;
        }

        self.process_mut(id).unreported_signal = Some(signal);
        if let Ok(Some(parent)) = self.parent_of(id) {
            self.notify(Source::StopsOfChildren(parent));
        }
    }

    fn continue_process(&mut self, id: ProcessId) {
        self.set_stopped(id, libc::SIGCONT);
        for thread in self.process(id).threads.clone() {
            if self.thread(thread).state == ThreadState::Stopped {
                self.make_ready(thread);
            }
        }
    }

    /// Returns true if one of these signals waits for a thread.
    pub(crate) fn has_pending_signal(&self, id: ThreadId, wanted: u64) -> bool {
        let thread = self.thread(id);
        thread.may_have_signal && thread.tracee.pending_signals().is_ok_and(|pending| pending & wanted != 0)
    }

    /// Returns true if a signal keeps the running thread from this wait.
    pub(crate) fn is_interrupted(&mut self, id: ThreadId, wait: Wait) -> Result<bool, Halt> {
        let thread = self.thread_mut(id);
        thread.wait_mask = wait.mask;
        if !thread.may_have_signal || wait.on_signal == OnSignal::Defer {
            return Ok(false);
        }

        let Thread { tracee, process, .. } = *thread;
        let pending = tracee.pending_signals()?;
        thread.may_have_signal = pending != 0;

        let unblocked = if pending == 0 { 0 } else { pending & !self.mask_of(id)? };
        Ok(unblocked != 0 && unblocked & effective(&tracee.status()?, self.process(process).is_init) != 0)
    }

    /// Ends the wait of the running thread for a signal. The kernel decides at its delivery whether the call is made again.
    pub(crate) fn interrupt(&mut self, id: ThreadId, wait: Wait) -> Result<(), Halt> {
        let thread = self.thread_mut(id);
        let code = if wait.on_signal == OnSignal::Restart { ERESTARTSYS } else { ERESTARTNOHAND };
        thread.interrupted = Some(thread.registers.with_result(-code));

        if wait.mask == 0 {
            return self.answer(id, -i64::from(libc::EINTR));
        }

        // This call changes the mask until the handler returns, as the waiting one would have, and ends at once.
        let mut arguments = thread.registers.arguments();
        arguments[..2].copy_from_slice(&[wait.mask, size_of::<u64>() as u64]);
        thread.tracee.set_registers(&thread.registers.with_call(Sysno::rt_sigsuspend, arguments))
    }

    /// Handles a signal that the running thread is about to get. Returns false if the thread does not go on with it.
    pub(crate) fn deliver(&mut self, id: ThreadId, signal: i32) -> Result<bool, Halt> {
        let Thread { tracee, process, .. } = *self.thread(id);
        if let Some(registers) = self.thread_mut(id).interrupted.take() {
            tracee.set_registers(&registers)?;
        }

        // The description of SIGCHLD has the CPU time of the child.
        if signal == libc::SIGCHLD {
            tracee.edit_signal(|info| {
                info.user_time = 0;
                info.system_time = 0;
            })?;
        }
        if signal == libc::SIGSEGV {
            self.process_mut(process).fault_action.take_if(|action| action.is_one_shot());
        }
        if signal_bit(signal) & HARMLESS != 0 {
            return Ok(true);
        }

        let status = tracee.status()?;
        if signal_bit(signal) & (status.signals("SigCgt") | status.signals("SigIgn")) != 0 {
            return Ok(true);
        }

        match self.process(process).is_init {
            // The kernel lets a traced init live on even after a fault, which it would make again for ever.
            true if grudge_linux::container::is_crash_signal(signal) => self.end_process(process, Death::Killed)?,
            true => return Ok(true),
            false if signal_bit(signal) & STOPPING != 0 => self.set_stopped(process, signal),
            false => self.end_process(process, Death::Resumed(tracee, signal))?,
        }
        Ok(false)
    }
}
