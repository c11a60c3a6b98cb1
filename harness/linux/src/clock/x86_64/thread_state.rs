//! Reads and changes the registers of a stopped thread, and finds those that its stack holds.

use nix::libc::user_regs_struct;
use nix::unistd::Pid;

use crate::resting_thread::SystemCall;

/// The results of an interrupted sleep and of an interrupted futex: `ERESTARTNOHAND` and `ERESTART_RESTARTBLOCK`.
const INTERRUPTED: [i64; 2] = [-514, -516];
/// The code segment of a 64-bit program.
const USER_CODE: u64 = 0x33;

/// Returns the addresses of its next instruction and of its stack.
pub fn position(registers: &user_regs_struct) -> (u64, u64) {
    (registers.rip, registers.rsp)
}

/// Returns the wait that it goes on with when it is resumed.
pub fn unfinished_call(_thread: Pid, registers: &user_regs_struct) -> Option<SystemCall> {
    let user_regs_struct { orig_rax, rax, rdi, rsi, rdx, r10, r8, r9, .. } = *registers;
    let call = SystemCall { number: orig_rax.cast_signed(), arguments: [rdi, rsi, rdx, r10, r8, r9] };
    (call.number >= 0 && INTERRUPTED.contains(&rax.cast_signed())).then_some(call)
}

/// Returns the registers with which that call has ended with this result.
pub fn finish_call(registers: user_regs_struct, result: i64) -> user_regs_struct {
    // Without the number of a call, the kernel restarts none.
    user_regs_struct { rax: result.cast_unsigned(), orig_rax: u64::MAX, ..registers }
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
