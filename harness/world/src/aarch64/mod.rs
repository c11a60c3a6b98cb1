//! What belongs to arm64: its instructions, the code that the world puts into programs, and the structures that it lays out in
//! its own way. Encodings are those of the *Arm Architecture Reference Manual for A-profile architecture*, part C.

pub(crate) mod calls;
pub(crate) mod debug_registers;
mod exclusive;
mod instructions;
mod layouts;
pub(crate) mod restart;
pub(crate) mod steps;
pub(crate) mod vdso;

pub use instructions::can_trap_cpuid;
pub(crate) use instructions::{DeniedInstructions, deny_counter, emulate, hidden_features, prepare_program};
pub(crate) use layouts::{EpollEvent, processor_info};

/// The instruction `brk #0`.
pub(crate) const BREAKPOINT: [u8; 4] = 0xd420_0000_u32.to_le_bytes();

/// `AUDIT_ARCH_AARCH64` of linux/audit.h.
pub(crate) const ARCHITECTURE: u32 = 0xc000_00b7;
