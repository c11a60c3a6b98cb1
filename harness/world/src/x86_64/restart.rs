//! Lets the kernel decide whether a call that a signal has interrupted fails, or is made again.
//!
//! It does so after the stop for the signal, by the registers that the tracer leaves there.

use crate::halt::Halt;
use crate::tracee::{CallRegisters, Registers, Tracee};

/// Takes the registers of such a call, and one of the kernel's codes for a restart. Returns those for the stop for the signal.
pub(crate) fn prepare(_: Tracee, call: &Registers, code: i64) -> Result<Registers, Halt> {
    Ok(call.with_result(-code))
}
