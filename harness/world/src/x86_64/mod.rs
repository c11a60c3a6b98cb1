//! What belongs to x86-64: its registers and instructions, the code that the world puts into programs, the calls that
//! newer architectures lack, and the structures that they lay out differently.
//!
//! The rest of the crate knows this folder as `arch`.

pub(crate) mod calls;
pub(crate) mod debug_registers;
mod denial;
mod instructions;
mod layouts;
mod operand;
pub(crate) mod quick_poll;
mod registers;
pub(crate) mod spin;
pub(crate) mod stepping;
pub(crate) mod vdso;

pub(crate) use denial::{DeniedInstructions, deny_counter};
pub use instructions::can_trap_cpuid;
pub(crate) use instructions::{Emulated, TRAP_CPUID, emulate};
pub(crate) use layouts::{EpollEvent, processor_info};
pub(crate) use registers::{CallRegisters, Registers};

pub(crate) const PAGE_BYTES: u64 = 4_096;

/// The instruction `int3`.
pub(crate) const BREAKPOINT: u8 = 0xcc;

/// The instruction `syscall`.
pub(crate) const CALL: usize = 0x05_0f;

/// `AUDIT_ARCH_X86_64` of linux/audit.h.
pub(crate) const ARCHITECTURE: u32 = 0xc000_003e;
