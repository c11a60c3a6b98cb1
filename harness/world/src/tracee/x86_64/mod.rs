//! What belongs to x86-64: its registers, its instructions, and the code that the world puts into programs.

mod counter;
mod instructions;
mod operand;
pub(crate) mod quick_poll;
mod registers;
pub(crate) mod spin;
pub(super) mod vdso;

pub(crate) use counter::DeniedCounter;
pub(super) use instructions::ARCH_SET_CPUID;
pub use instructions::can_trap_cpuid;
pub(crate) use instructions::emulate;
pub(crate) use registers::{CallRegisters, Registers};

/// The instruction `int3`.
pub(crate) const BREAKPOINT: u8 = 0xcc;

/// The instruction `syscall`.
pub(super) const CALL: usize = 0x05_0f;

/// `AUDIT_ARCH_X86_64` of linux/audit.h.
pub(super) const ARCHITECTURE: u32 = 0xc000_003e;
