//! Lets the kernel decide whether a call that a signal has interrupted fails, or is made again.
//!
//! It looks at the result of the call before the stop for the signal, and lets the thread step back. After that stop, it undoes
//! this if the handler's flags say so (`arch_do_signal_or_restart` in arch/arm64/kernel/signal.c).

use nix::errno::Errno;
use nix::libc;

use crate::halt::Halt;
use crate::tracee::{CallRegisters, Registers, Stop, Tracee};

/// Takes the registers of such a call, and one of the kernel's codes for a restart. Returns those for the stop for the signal,
/// which must come next.
pub(crate) fn prepare(tracee: Tracee, call: &Registers, code: i64) -> Result<Registers, Halt> {
    // At the filter, a call has either a number or a result. Only at its end can it have both.
    let is_at_filter = tracee.signal_info()?.head.code >> 8 == libc::PTRACE_EVENT_SECCOMP;
    if is_at_filter {
        tracee.resume_to_edge(0)?;
        if tracee.wait()? != Stop::Edge {
            return Err(Halt::at("interrupt a call")(Errno::ESRCH));
        }
    }

    tracee.set_registers(&call.with_result(-code))?;
    Ok(call.before_call())
}
