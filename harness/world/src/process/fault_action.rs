//! Keeps the action of a program for SIGSEGV, although instructions such as `rdtsc` raise that signal here.
//!
//! If a thread faults while it blocks or ignores the signal, the kernel unblocks that and resets its action, before any
//! tracer is told (`force_sig_info_to_task` in kernel/signal.c). Threads of libraries often block all signals, and the
//! next null pointer would then kill a JVM.

use nix::libc;

use super::{Processes, ThreadId};
use crate::abi::Sigaction;
use crate::halt::Halt;
use crate::tracee::signal_bit;

/// An action other than the default.
#[derive(Clone, Copy)]
pub(super) struct FaultAction(Sigaction);

impl FaultAction {
    pub(super) fn of(action: Sigaction) -> Option<FaultAction> {
        (action.handler != libc::SIG_DFL as u64).then_some(FaultAction(action))
    }

    pub(super) fn ignores(self) -> bool {
        self.0.handler == libc::SIG_IGN as u64
    }

    /// Returns true if its handler runs only once.
    pub(super) fn is_one_shot(self) -> bool {
        !self.ignores() && self.0.flags as i32 & libc::SA_RESETHAND != 0
    }
}

impl Processes {
    /// Undoes what the kernel has done about the fault of an instruction that the world has emulated.
    pub(crate) fn restore_fault_action(&mut self, id: ThreadId) -> Result<(), Halt> {
        let tracee = self.thread(id).tracee();
        let process = self.process_of(id);
        let Some(action) = process.fault_action else { return Ok(()) };

        let fault = signal_bit(libc::SIGSEGV);
        if tracee.status()?.bits("SigCgt") & fault != 0 {
            return Ok(());
        }

        process.image.set_signal_action(tracee, libc::SIGSEGV, action.0)?;
        self.thread_mut(id).take_interruption();

        // A handler is reset only if the signal was blocked.
        if action.ignores() { Ok(()) } else { tracee.set_signal_mask(tracee.signal_mask()? | fault) }
    }
}
