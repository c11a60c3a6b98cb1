//! What a stopped thread was interrupted in: a system call, by this tracer, or other code, by a signal.

use nix::unistd::Pid;

use crate::registers::{CallRegisters, Registers};
use crate::resting_thread::SystemCall;

/// The results of an interrupted sleep and of an interrupted futex: `ERESTARTNOHAND` and `ERESTART_RESTARTBLOCK`.
const INTERRUPTED: [i64; 2] = [-514, -516];
/// The code segment of a 64-bit program.
const USER_CODE: u64 = 0x33;

/// Returns the wait that it goes on with when it is resumed.
pub fn unfinished_call(_thread: Pid, registers: &Registers) -> Option<SystemCall> {
    let call = SystemCall { number: registers.call_number().cast_signed(), arguments: registers.arguments() };
    (call.number >= 0 && INTERRUPTED.contains(&registers.result())).then_some(call)
}

/// Returns the registers with which that call has ended with this result.
pub fn finish_call(registers: Registers, result: i64) -> Registers {
    registers.with_result(result).without_call()
}

/// Returns the instructions that signal handlers on this stack have interrupted.
///
/// The general registers that the kernel saves for a handler end with that instruction, flags of which the second is
/// always set and the upper ones never, and the segments.
pub fn interrupted_places(stack: &[u64]) -> impl Iterator<Item = u64> {
    stack.array_windows().filter_map(|&[place, flags, segments]| {
        (flags & 2 != 0 && flags >> 22 == 0 && segments & 0xffff == USER_CODE).then_some(place)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_signal_frame_is_distinguished_from_other_words() {
        let place = |stack: &[u64]| interrupted_places(stack).next();
        assert_eq!(place(&[0x7fff_0b00, 0x246, 0x2b_0000_0000_0033]), Some(0x7fff_0b00));
        assert_eq!(place(&[0x7fff_0b00, 0x7fff_0b00, 0x33]), None, "no flags");
        assert_eq!(place(&[0x7fff_0b00, 0x246, 0x1234]), None, "no segments");
    }
}
