//! The look for events by which Go's scheduler begins each search for work. It is a sixth of the calls of a Go server,
//! and seldom finds any.
//!
//! So the filter answers it with "no event", without a stop. Events arise only while a thread stands still, so the world
//! knows beforehand when that answer could be wrong. It then lets the thread stop before the filter, and turns the call
//! into one that the filter passes on.

use syscalls::Sysno;

use super::{CallRegisters, Registers, Tracee};
use crate::arch;
use crate::halt::Halt;

/// Such a call is an `epoll_pwait` for so many events, without a time to wait and without a mask of signals
/// (`runtime/netpoll_epoll.go`).
pub(crate) const EVENTS: u32 = 128;

/// The C libraries pass this size of a mask even without one, and Go does not. A program in C may poll in a loop that has
/// no other call, so the filter must not answer it.
pub(crate) const MASK_BYTES: u32 = 8;

/// Returns true if the instruction of a call lies in a program with a fixed address, as most in Go are. The filter
/// answers no others, so programs that poll through a shared C library never pay for this.
pub(crate) fn can_come_from(registers: &Registers) -> bool {
    registers.instruction() >> 32 == 0
}

/// Makes sure that the filter does not answer the call before which a thread stands.
pub(crate) fn reveal(tracee: Tracee) -> Result<(), Halt> {
    let registers = tracee.registers()?;
    let [_, _, _, time, mask, _] = registers.arguments();

    if registers.call_number() == Sysno::epoll_pwait.id() as u64 && time as u32 == 0 && mask == 0 {
        tracee.set_registers(&arch::calls::as_visible_poll(registers))?;
    }
    Ok(())
}
