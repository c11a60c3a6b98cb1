//! The processor's own breakpoints, which belong to one thread and change no code.
//!
//! See the chapter on debug registers in volume 3 of Intel's *Software Developer's Manual*.

use std::mem::offset_of;

use nix::libc;

use crate::halt::Halt;
use crate::tracee::{Stop, Tracee};

/// The registers for addresses, and the one that has two bits to enable each of them.
const ADDRESSES: usize = 4;
const CONTROL: usize = 7;

/// Lets a thread stop before the instructions at these addresses, as far as there are registers. Linux passes the breakpoints on
/// to no new thread and no new program.
pub(crate) fn set_breakpoints(tracee: Tracee, addresses: impl Iterator<Item = u64>) -> Result<(), Halt> {
    let mut enabled = 0;
    for (register, address) in (0..ADDRESSES).zip(addresses) {
        write(tracee, register, address)?;
        enabled |= 1 << (2 * register);
    }
    write(tracee, CONTROL, enabled)
}

/// Lets a thread that one of them has stopped get past it. Returns another stop to which it comes instead. Here the kernel
/// does all that is needed.
pub(crate) fn leave_breakpoint(_: Tracee) -> Result<Option<Stop>, Halt> {
    Ok(None)
}

fn write(tracee: Tracee, register: usize, value: u64) -> Result<(), Halt> {
    let offset = offset_of!(libc::user, u_debugreg) + register * size_of::<u64>();

    // SAFETY: the data of this request is the value itself.
    unsafe { tracee.request(libc::PTRACE_POKEUSER as _, offset, value as usize) }.map(drop)
}
