//! What a stopped thread was interrupted in: a system call, by this tracer, or other code, by a signal.

use nix::sys::ptrace;
use nix::unistd::Pid;

use super::{INSTRUCTION, SYSTEM_CALL};
use crate::registers::{CallRegisters, Registers};
use crate::resting_thread::SystemCall;

/// The head of the record with the floating-point registers in a signal's frame: `FPSIMD_MAGIC`, and its 528 bytes.
const FLOATING_POINT_RECORD: u64 = 528 << 32 | 0x4650_8001;
/// The bits of the processor's state that tell the mode. None is set in a 64-bit program.
const MODE: u64 = 0x1f;

/// Returns the wait that it goes on with when it is resumed.
///
/// Before the kernel stops an interrupted thread, it puts it back in front of the call, with the arguments as they
/// were. So this cannot be told from a call that is about to begin, and need not be.
pub fn unfinished_call(thread: Pid, registers: &Registers) -> Option<SystemCall> {
    // An aligned word never reaches into the next page, which may be a hole.
    let word = ptrace::read(thread, (registers.pc & !7) as ptrace::AddressType).ok()?;
    let next = (word >> (8 * (registers.pc & 7))) as u32;

    // The kernel has forgotten the number, but the program's register still has it.
    let call = SystemCall { number: registers.x[8].cast_signed(), arguments: registers.arguments() };
    (next == SYSTEM_CALL).then_some(call)
}

/// Returns the registers with which that call has ended with this result.
pub fn finish_call(registers: Registers, result: i64) -> Registers {
    // The kernel restarts nothing for a thread that a tracer has moved.
    registers.with_result(result).at_instruction(registers.pc + INSTRUCTION as u64)
}

/// Returns the instructions that signal handlers on this stack have interrupted.
///
/// The general registers that the kernel saves for a handler end with that instruction and the processor's state. A word
/// of padding follows, and then the floating-point registers (`struct sigcontext`).
pub fn interrupted_places(stack: &[u64]) -> impl Iterator<Item = u64> {
    stack.array_windows().filter_map(|&[place, state, _, record]| {
        (state & MODE == 0 && record == FLOATING_POINT_RECORD).then_some(place)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_frame_is_distinguished_from_other_words() {
        let place = |stack: &[u64]| interrupted_places(stack).next();
        assert_eq!(place(&[0xffff_0b00, 0x6000_1000, 7, 0x210_4650_8001]), Some(0xffff_0b00));
        assert_eq!(place(&[0xffff_0b00, 0xffff_0b04, 7, 0x210_4650_8001]), None, "no state");
        assert_eq!(place(&[0xffff_0b00, 0x6000_1000, 7, 0x1234]), None, "no record");
    }
}
