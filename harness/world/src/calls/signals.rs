//! The calls that send signals and wait for them.

use std::cell::Cell;

use nix::libc;
use nix::unistd::getpgid;
use syscalls::Sysno;

use super::{Call, CallResult, Outcome};
use crate::descriptor::Kind;
use crate::process::{FaultAction, ProcessId, ThreadId};
use crate::time;
use crate::tracee::Tracee;
use crate::wait::{OnSignal, Source, Wait};
use crate::world::World;

impl World {
    /// Handles the one rt_sigaction(2) that the filter shows, that for SIGSEGV.
    pub(super) fn set_fault_action(&mut self, call: &Call) -> CallResult {
        if let Some(action) = call.tracee.read_optional(call.arguments[1])? {
            self.process_mut(call.process).fault_action = FaultAction::of(action);
        }
        Ok(Outcome::Pass)
    }

    pub(super) fn kill(&mut self, call: &Call) -> CallResult {
        let signal = call.int(1);
        if signal == 0 {
            return Ok(Outcome::Pass);
        }

        let receivers = self.receivers(call, call.int(0));
        self.signal_each(call, &receivers, None, signal)
    }

    pub(super) fn kill_thread(&mut self, call: &Call) -> CallResult {
        let first = usize::from(call.number != Sysno::tkill);
        let (id, signal) = (call.int(first), call.int(first + 1));
        if signal == 0 {
            return Ok(Outcome::Pass);
        }

        let thread = self.find_thread(call.process, id);
        let receivers = Vec::from_iter(thread.map(|thread| self.thread(thread).process));
        self.signal_each(call, &receivers, thread, signal)
    }

    /// Returns the processes that the first argument of kill(2) names.
    pub(super) fn receivers(&mut self, call: &Call, id: i32) -> Vec<ProcessId> {
        if id > 0 {
            return Vec::from_iter(self.find_thread(call.process, id).map(|thread| self.thread(thread).process));
        }

        let caller = self.process(call.process);
        let depth = caller.depth();
        let is_named = |other: &ProcessId| {
            let process = self.process(*other);
            match id {
                0 => getpgid(Some(process.pid)) == getpgid(Some(caller.pid)),
                -1 => *other != call.process && !(process.is_init() && process.container() == caller.container()),
                _ => {
                    Tracee(process.pid).status().is_ok_and(|it| it.ids("NSpgid").get(depth) == Some(&id.wrapping_neg()))
                }
            }
        };
        self.visible_from(call.process).into_iter().filter(is_named).collect()
    }

    fn signal_each(
        &mut self,
        call: &Call,
        receivers: &[ProcessId],
        thread: Option<ThreadId>,
        signal: i32,
    ) -> CallResult {
        // It may be a zombie, or there may be no such process. None outside the world is given a signal.
        if receivers.is_empty() {
            let mut arguments = call.arguments;
            arguments[if matches!(call.number, Sysno::tgkill | Sysno::rt_tgsigqueueinfo) { 2 } else { 1 }] = 0;
            return self.execute_instead(call, call.number, arguments).map(Outcome::Return);
        }

        if !matches!(signal, libc::SIGKILL | libc::SIGSTOP) {
            self.execute_call(call)?;
            for receiver in receivers {
                self.note_signal(*receiver, thread, signal);
            }
            return Ok(Outcome::DONE);
        }

        // An init takes neither from within its container.
        let container = self.process(call.process).container();
        for receiver in receivers.iter().rev() {
            if self.processes.get(receiver).is_some_and(|it| !it.is_init() || it.container() != container) {
                self.send_signal(*receiver, signal)?;
            }
        }
        Ok(Outcome::DONE)
    }

    pub(super) fn await_signal(call: &Call) -> CallResult {
        let mask = if call.number == Sysno::rt_sigsuspend { call.arguments[0] } else { 0 };
        Ok(Outcome::Wait(Wait { deadline: None, on_signal: OnSignal::Fail, mask }))
    }

    /// Handles sigtimedwait(2).
    pub(super) fn take_signal(&mut self, call: &Call) -> CallResult {
        let wanted: u64 = call.tracee.read(call.arguments[0])?;
        if self.has_pending_signal(call.thread, wanted) {
            return Ok(Outcome::Pass);
        }

        let limit = call.tracee.read_optional(call.arguments[2])?.map(time::of_timespec).transpose()?;
        let deadline = self.deadline(call, limit);
        if self.has_passed(call, deadline) {
            return Ok(Outcome::Idle(-i64::from(libc::EAGAIN)));
        }

        self.watch(call.thread, Source::Signals(call.process));
        Ok(Outcome::Wait(Wait::until(deadline, OnSignal::Fail)))
    }

    /// The kernel's signalfd is read as it is. But it is ready only for the process that has the signal, so the world
    /// cannot ask a copy.
    pub(super) fn signalfd(&mut self, call: &Call) -> CallResult {
        let mask: u64 = call.tracee.read(call.arguments[1])?;
        let descriptor = self.execute_call(call)?;

        if call.int(0) == -1 {
            let flags = if call.number == Sysno::signalfd4 { call.int(3) } else { 0 };
            self.add_descriptor(call, descriptor, Kind::Signals(Cell::new(mask)), flags);
        } else if let Kind::Signals(known) = &self.description(call, call.int(0))?.kind {
            known.set(mask);
        }
        Ok(Outcome::Return(descriptor))
    }
}
