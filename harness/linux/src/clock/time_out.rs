//! Ends waits until a time of day as if their deadline had come.
//!
//! An interrupted wait stops with registers that make the kernel begin it again. The tracer replaces them by those of a
//! timeout. It does so in one request, so it may be killed at any moment.

use nix::unistd::Pid;

use super::arch::thread_state;
use super::protocol::TimedWait;
use super::stop_threads::StoppedProcess;
use super::timed_waits::WaitingCall;
use crate::registers;

/// Times a wait out. Does nothing if its thread has left it meanwhile, or cannot be stopped.
pub(super) fn time_out(wait: &TimedWait) {
    let thread = Pid::from_raw(wait.thread);
    let Some(_stopped) = StoppedProcess::only_thread(thread) else { return };
    let Ok(registers) = registers::read(thread) else { return };

    // A call that is over has been woken, and a timeout would lose that.
    let Some(call) = thread_state::unfinished_call(thread, &registers).and_then(WaitingCall::of) else { return };
    if call.deadline(wait.thread) == Some(wait.deadline) {
        // An error means that the thread has ended.
        let _ = registers::write(thread, &thread_state::finish_call(registers, call.result));
    }
}
