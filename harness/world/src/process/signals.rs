//! Signals. The kernel queues and delivers them; they are sent only while their receiver stands still, so they arrive at
//! the end of one of its calls. Stops and kills are the world's own work, since the kernel would make them at any moment.

use nix::libc;
use syscalls::Sysno;

use super::{Death, ProcessId, Processes, Thread, ThreadId};
use crate::abi::{SignalInfo, SignalSet, TimerSignal};
use crate::arch::restart;
use crate::calls::Call;
use crate::halt::Halt;
use crate::scheduler::{Scheduler, ThreadState};
use crate::tracee::{CallRegisters, Status, signal_bit};
use crate::wait::{OnSignal, Source, Wait};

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
    let by_default = if is_init { 0 } else { !HARMLESS & !status.bits("SigIgn") };
    status.bits("SigCgt") | by_default
}

/// What becomes of a thread that is about to get a signal.
pub(crate) enum Delivery {
    /// It goes on with the signal.
    GoesOn,
    /// Its process has been stopped instead.
    Stops,
    /// Its process has to be ended.
    Ends(Death),
}

impl Thread {
    /// Returns the signals that it blocks, in its wait if it waits.
    fn mask(&self) -> Result<SignalSet, Halt> {
        match self.tracee().read_optional(self.wait_mask) {
            Ok(Some(mask)) => Ok(mask),
            _ => self.tracee().signal_mask(),
        }
    }

    /// Returns true if one of these signals waits for it.
    pub(crate) fn has_pending_signal(&self, wanted: SignalSet) -> bool {
        self.may_have_signal && self.tracee().pending_signals().is_ok_and(|pending| pending & wanted != 0)
    }

    /// Ends the wait of its call for a signal. The kernel decides at the delivery whether the call is made again.
    pub(crate) fn interrupt(&mut self, call: &Call, wait: Wait) -> Result<(), Halt> {
        if wait.mask.is_null() {
            call.answer(-i64::from(libc::EINTR))?;
        } else {
            // This call changes the mask until the handler returns, as the waiting one would have, and ends at once.
            let [_, _, c, d, e, f] = self.registers().arguments();
            let arguments = [wait.mask.address(), size_of::<SignalSet>() as u64, c, d, e, f];
            self.tracee().set_registers(&self.registers().with_call(Sysno::rt_sigsuspend, arguments))?;
        }

        let code = if wait.on_signal == OnSignal::Restart { ERESTARTSYS } else { ERESTARTNOHAND };
        self.interrupted = Some(restart::prepare(self.tracee(), self.registers(), code)?);
        Ok(())
    }

    /// Returns true if a signal has ended the wait of its last call, and is not delivered yet.
    pub(crate) fn was_interrupted(&self) -> bool {
        self.interrupted.is_some()
    }
}

impl Processes {
    /// Sends a signal to a process in the name of the kernel.
    pub(crate) fn send_signal(&mut self, scheduler: &mut Scheduler, id: ProcessId, signal: i32) {
        assert_ne!(signal, libc::SIGKILL, "all parts of the world take part in the end of a process");
        if signal == libc::SIGSTOP {
            return self.set_stopped(scheduler, id, signal);
        }

        // SAFETY: the call takes no pointer.
        unsafe { libc::kill(self.process(id).pid.as_raw(), signal) };
        self.note_signal(scheduler, id, None, signal);
    }

    /// Sends a signal to a thread in the name of the kernel.
    pub(crate) fn send_to_thread(&mut self, scheduler: &mut Scheduler, id: ThreadId, signal: i32) {
        let thread = self.thread(id);
        let process = thread.process();

        thread.tracee().signal(self.process(process).pid, signal);
        self.note_signal(scheduler, process, Some(id), signal);
    }

    /// Returns true if the last signal of a timer has not been taken yet by its process, or by the thread that it is for.
    pub(crate) fn is_queued(&self, process: ProcessId, thread: Option<ThreadId>, info: &TimerSignal) -> bool {
        let thread = thread.unwrap_or(self.process(process).threads[0]);
        let queued = self.threads.get(&thread).and_then(|thread| thread.tracee().queued_signals().ok());
        queued.into_iter().flatten().any(|other| other.timer() == Some(info.timer))
    }

    /// Sends the signal of a timer to a process, or to one thread of it unless that has ended.
    pub(crate) fn queue_signal(
        &mut self,
        scheduler: &mut Scheduler,
        process: ProcessId,
        thread: Option<ThreadId>,
        info: &TimerSignal,
    ) {
        let pid = self.process(process).pid.as_raw();
        let signal = info.signal;

        match thread.map(|thread| self.threads.get(&thread)) {
            // SAFETY: the description has the size of a `siginfo_t`.
            None => unsafe { libc::syscall(libc::SYS_rt_sigqueueinfo, pid, signal, info) },
            // SAFETY: as above.
            Some(Some(it)) => unsafe {
                libc::syscall(libc::SYS_rt_tgsigqueueinfo, pid, it.tracee().0.as_raw(), signal, info)
            },
            Some(None) => return,
        };
        self.note_signal(scheduler, process, thread, signal);
    }

    /// Notes that the kernel may have queued a signal for a process, or for one thread of it, and wakes who is to take it.
    pub(crate) fn note_signal(
        &mut self,
        scheduler: &mut Scheduler,
        id: ProcessId,
        only: Option<ThreadId>,
        signal: i32,
    ) {
        if signal == libc::SIGCONT {
            self.continue_process(scheduler, id);
        }

        let mut threads = self.process(id).threads.clone();
        threads.retain(|thread| only.is_none_or(|only| only == *thread));
        for thread in &threads {
            self.thread_mut(*thread).may_have_signal = true;
        }

        // As on Linux, the first thread is preferred. It runs next, since any other that did would take the signal.
        if let Some(taker) = threads.into_iter().find(|thread| self.can_take(scheduler, *thread, signal)) {
            scheduler.wake(taker);
            if only.is_none() {
                scheduler.prefer(taker);
            }
        }

        for reader in self.process(id).descriptors.readers_of_signal(signal) {
            scheduler.notify(reader);
        }
        scheduler.notify(Source::Signals(id));
    }

    /// Notes that a new thread may take the signals that wait for the process of its creator.
    pub(crate) fn share_signals(&mut self, creator: ThreadId, new: ThreadId) {
        self.thread_mut(new).may_have_signal = self.thread(creator).may_have_signal;
    }

    /// Returns true if a thread could handle a signal now.
    pub(crate) fn can_take(&self, scheduler: &Scheduler, id: ThreadId, signal: i32) -> bool {
        let can_run = !scheduler.is(id, ThreadState::Held) && !scheduler.is(id, ThreadState::Exited);
        can_run && self.thread(id).mask().is_ok_and(|mask| mask & signal_bit(signal) == 0)
    }

    /// Marks a process as stopped by this signal, or as continued if it is SIGCONT.
    fn set_stopped(&mut self, scheduler: &mut Scheduler, id: ProcessId, signal: i32) {
        let process = self.process_mut(id);
        let is_stopped = signal != libc::SIGCONT;
        if std::mem::replace(&mut process.is_stopped, is_stopped) == is_stopped {
            return;
        }

        process.unreported_signal = Some(signal);
        if let Ok(Some(parent)) = self.parent_of(id) {
            scheduler.notify(Source::StopsOfChildren(parent));
        }
    }

    fn continue_process(&mut self, scheduler: &mut Scheduler, id: ProcessId) {
        let was_stopped = self.process(id).is_stopped;
        self.set_stopped(scheduler, id, libc::SIGCONT);

        for id in self.process(id).threads.clone() {
            let thread = self.thread_mut(id);
            if was_stopped && thread.wait_ends_at_stop {
                thread.was_continued = true;
                scheduler.wake(id);
            }

            if scheduler.is(id, ThreadState::Stopped) {
                scheduler.make_ready(id);
            }
        }
    }

    /// Returns true if a signal keeps the running thread from this wait.
    pub(crate) fn is_interrupted(&mut self, id: ThreadId, wait: Wait) -> Result<bool, Halt> {
        let thread = self.thread_mut(id);
        thread.wait_mask = wait.mask;
        if !thread.may_have_signal || wait.on_signal == OnSignal::Defer {
            return Ok(false);
        }

        let tracee = thread.tracee();
        let pending = tracee.pending_signals()?;
        thread.may_have_signal = pending != 0;

        let unblocked = if pending == 0 { 0 } else { pending & !thread.mask()? };
        Ok(unblocked != 0 && unblocked & effective(&tracee.status()?, self.process_of(id).is_init) != 0)
    }

    /// Handles a signal that the running thread is about to get.
    pub(crate) fn deliver(&mut self, scheduler: &mut Scheduler, id: ThreadId, signal: i32) -> Result<Delivery, Halt> {
        let thread = self.thread_mut(id);
        let tracee = thread.tracee();
        let process = thread.process();
        if let Some(registers) = thread.interrupted.take() {
            tracee.set_registers(&registers)?;
        }

        // The description of SIGCHLD has the CPU time of the child.
        if signal == libc::SIGCHLD {
            tracee.edit_signal(|info| {
                info.user_time = 0;
                info.system_time = 0;
            })?;
        }
        if signal == libc::SIGPROF || signal == libc::SIGVTALRM {
            tracee.edit_signal(SignalInfo::unmask_interval_timer)?;
        }
        if signal == libc::SIGSEGV {
            self.process_mut(process).fault_action.take_if(|action| action.is_one_shot());
        }
        if signal_bit(signal) & HARMLESS != 0 {
            return Ok(Delivery::GoesOn);
        }

        let status = tracee.status()?;
        if signal_bit(signal) & (status.bits("SigCgt") | status.bits("SigIgn")) != 0 {
            return Ok(Delivery::GoesOn);
        }

        if self.process(process).is_init {
            // The kernel lets a traced init live on even after a fault, which it would make again for ever.
            let has_crashed = grudge_linux::container::is_crash_signal(signal);
            return Ok(if has_crashed { Delivery::Ends(Death::Killed) } else { Delivery::GoesOn });
        }
        if signal_bit(signal) & STOPPING != 0 {
            self.set_stopped(scheduler, process, signal);
            return Ok(Delivery::Stops);
        }

        tracee.forbid_core_file();
        Ok(Delivery::Ends(Death::Resumed(tracee, signal)))
    }
}
