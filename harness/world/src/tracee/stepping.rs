//! Single steps of a thread, in such a way that its program does not notice them.

use nix::libc;

use super::{CallRegisters, Registers, Stop, Tracee, signal_bit};
use crate::arch::steps::{self, Code};
use crate::halt::Halt;

/// What a single step over an instruction would do.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Instruction {
    Ordinary,
    /// It raises SIGTRAP by itself.
    Breakpoint,
    /// It would work differently, or leave the thread changed.
    Delicate,
    /// It makes a system call, raises another trap, or cannot be read.
    EntersKernel,
}

/// A thread before its next instruction.
#[derive(Clone, Copy)]
pub(crate) struct Position {
    pub registers: Registers,
    pub code: Code,
}

impl Position {
    fn of(tracee: Tracee) -> Result<Position, Halt> {
        let registers = tracee.registers()?;
        Ok(Position { registers, code: tracee.read_mapped(registers.instruction()) })
    }

    pub(crate) fn address(&self) -> u64 {
        self.registers.instruction()
    }

    pub(crate) fn instruction(&self) -> Instruction {
        steps::instruction_of(&self.code)
    }
}

/// Returns true unless a look at a thread would change its signals: a SIGSTOP discards a pending SIGCONT, and a single
/// step delivers a pending SIGTRAP and forgets that it was ignored.
pub(crate) fn can_step(tracee: Tracee) -> Result<bool, Halt> {
    let status = tracee.status()?;
    let pending = status.bits("SigPnd") | status.bits("ShdPnd");
    let trap = signal_bit(libc::SIGTRAP);
    Ok(pending & (signal_bit(libc::SIGCONT) | trap) == 0 && status.bits("SigIgn") & trap == 0)
}

/// Returns true if the kernel has yet to make the call at which a thread stands, or may decide to make it again.
pub(crate) fn is_in_call(tracee: Tracee) -> Result<bool, Halt> {
    Ok(tracee.registers()?.call_number().cast_signed() >= 0)
}

/// Unblocks SIGTRAP meanwhile. The kernel would otherwise do so for good, and remove its handler.
pub(crate) fn with_traps<T>(tracee: Tracee, work: impl FnOnce() -> Result<T, Halt>) -> Result<T, Halt> {
    let mask = tracee.signal_mask()?;
    tracee.set_signal_mask(mask & !signal_bit(libc::SIGTRAP))?;

    let result = work()?;
    tracee.set_signal_mask(mask)?;
    Ok(result)
}

/// A series of steps of one thread, during which no other runs.
pub(crate) struct Stepper {
    pub tracee: Tracee,
    pub monitor: steps::Monitor,
    /// Where the thread stands, if that has been read since its last step.
    position: Option<Position>,
}

impl Stepper {
    pub(crate) fn new(tracee: Tracee) -> Stepper {
        Stepper { tracee, monitor: steps::Monitor::default(), position: None }
    }

    /// Returns where the thread stands. Nothing else may change it before its next step.
    pub(crate) fn position(&mut self) -> Result<Position, Halt> {
        let position = self.position.map_or_else(|| Position::of(self.tracee), Ok)?;
        Ok(*self.position.insert(position))
    }

    /// Executes one instruction. Returns the stop to which the thread has come instead, if any.
    pub(crate) fn step(&mut self) -> Result<Option<Stop>, Halt> {
        let tracee = self.tracee;
        let position = self.position()?;
        self.position = None;

        if self.monitor.execute(tracee, &position)? {
            return Ok(None);
        }

        // SAFETY: there is no data.
        unsafe { tracee.request(libc::PTRACE_SINGLESTEP as _, 0, 0) }?;
        let stop = tracee.wait()?;

        // A breakpoint or another thread may raise this signal, too.
        let has_stepped = stop == Stop::Signal(libc::SIGTRAP) && steps::is_end_of_step(&tracee.signal_info()?);
        Ok((!has_stepped).then_some(stop))
    }
}
