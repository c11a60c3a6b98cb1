//! Ends waits until a time of day as if their deadline had come.
//!
//! An interrupted wait stops with a result that asks the kernel to begin it again. The tracer replaces that result by
//! that of a timeout. It does so in one request, so it may be killed at any moment.

use nix::libc::user_regs_struct;
use nix::sys::ptrace;
use nix::unistd::Pid;

use super::protocol::TimedWait;
use super::stop_threads::StoppedProcess;
use super::timed_waits::WaitingCall;
use crate::resting_thread::SystemCall;

/// The results of an interrupted sleep and of an interrupted futex: `ERESTARTNOHAND` and `ERESTART_RESTARTBLOCK`.
const INTERRUPTED: [i64; 2] = [-514, -516];

/// Times a wait out. Does nothing if its thread has left it meanwhile, or cannot be stopped.
pub(super) fn time_out(wait: &TimedWait) {
    let thread = Pid::from_raw(wait.thread);
    let Some(_stopped) = StoppedProcess::only_thread(thread) else { return };
    let Ok(registers) = ptrace::getregs(thread) else { return };
    let Some(call) = WaitingCall::of(system_call(&registers)) else { return };

    // With any other result it has been woken, and a timeout would lose that.
    if INTERRUPTED.contains(&registers.rax.cast_signed()) && call.deadline(wait.thread) == Some(wait.deadline) {
        // Without the number of a call, the kernel restarts none. An error means that the thread has ended.
        let timed_out = user_regs_struct { rax: call.result.cast_unsigned(), orig_rax: u64::MAX, ..registers };
        let _ = ptrace::setregs(thread, timed_out);
    }
}

fn system_call(registers: &user_regs_struct) -> SystemCall {
    let user_regs_struct { orig_rax, rdi, rsi, rdx, r10, r8, r9, .. } = *registers;
    SystemCall { number: orig_rax.cast_signed(), arguments: [rdi, rsi, rdx, r10, r8, r9] }
}
