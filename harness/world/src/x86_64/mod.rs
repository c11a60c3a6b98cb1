//! What belongs to x86-64: its instructions, the code that the world puts into programs, the calls that
//! newer architectures lack, and the structures that they lay out differently.

pub(crate) mod calls;
pub(crate) mod debug_registers;
mod denial;
mod instructions;
mod layouts;
mod operand;
pub(crate) mod restart;
pub(crate) mod steps;
pub(crate) mod vdso;

pub(crate) use denial::{DeniedInstructions, deny_counter};
pub use instructions::can_trap_cpuid;
pub(crate) use instructions::{emulate, hidden_features, prepare_program};
pub(crate) use layouts::{EpollEvent, processor_info};

/// The instruction `int3`.
pub(crate) const BREAKPOINT: [u8; 1] = [0xcc];

/// `AUDIT_ARCH_X86_64` of linux/audit.h.
pub(crate) const ARCHITECTURE: u32 = 0xc000_003e;
