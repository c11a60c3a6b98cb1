//! What [single steps](crate::tracee::stepping) and the search for [cycles](crate::tracee::spin) have to know of arm64.

use grudge_linux::registers::RegisterSet;
use nix::libc;

pub(crate) use super::exclusive::Monitor;
use crate::abi::SignalInfo;
use crate::halt::Halt;
use crate::tracee::stepping::Instruction;
use crate::tracee::{CONTROL, Registers, Tracee};

/// The flags that comparisons set. The other bits of the state may tell of an interruption.
const CONDITIONS: u64 = 0xf << 28;

/// The most instructions of a cycle. The same loop takes more of them than on x86-64.
pub(crate) const MAX_CYCLE_LENGTH: usize = 500;

/// The bytes of an instruction.
pub(crate) type Code = [u8; 4];

/// The flags, the stack pointer and the general registers.
pub(crate) type GeneralRegisters = [u64; 33];

/// The instructions that have these values in these bits.
pub(super) struct Class {
    pub mask: u32,
    pub value: u32,
}

const BREAKPOINT: Class = Class { mask: 0xffe0_001f, value: 0xd420_0000 };
const EXCEPTION: Class = Class { mask: 0xff00_0000, value: 0xd400_0000 };
const UNDEFINED: Class = Class { mask: 0xffff_0000, value: 0 };

/// `ldadd`, `stadd` and the other operations on memory.
const ATOMIC: Class = Class { mask: 0x3b20_0c00, value: 0x3820_0000 };

impl Class {
    pub(super) fn has(&self, code: &Code) -> bool {
        u32::from_le_bytes(*code) & self.mask == self.value
    }
}

pub(crate) fn instruction_of(code: &Code) -> Instruction {
    if BREAKPOINT.has(code) {
        Instruction::Breakpoint
    } else if EXCEPTION.has(code) || UNDEFINED.has(code) {
        Instruction::EntersKernel
    } else {
        Instruction::Ordinary
    }
}

/// Returns true if a SIGTRAP marks the end of a step. That of a step out of a call seems to be sent by nobody
/// (`user_single_step_report` in include/linux/ptrace.h).
pub(crate) fn is_end_of_step(trap: &SignalInfo) -> bool {
    let sender = trap.head.child;
    trap.head.code == libc::TRAP_TRACE || trap.head.code == libc::SI_USER && sender == 0
}

/// Returns the address of the memory that an instruction both reads and changes. Whatever else a thread writes comes from its
/// registers.
pub(crate) fn changed_by(code: &Code, registers: &Registers) -> Option<u64> {
    ATOMIC.has(code).then(|| address_in(code, registers))
}

/// Returns the number of the register that an instruction names from this bit on.
pub(super) fn register_at(code: &Code, bit: u32) -> usize {
    (u32::from_le_bytes(*code) >> bit & 0x1f) as usize
}

/// Returns the address of an operation on memory that has no offset, without the tag in its highest byte.
pub(super) fn address_in(code: &Code, registers: &Registers) -> u64 {
    // The last number stands for the stack pointer.
    let pointer = registers.x.get(register_at(code, 5)).copied().unwrap_or(registers.sp);
    pointer & u64::MAX >> 8
}

pub(crate) fn general_registers(all: &Registers) -> GeneralRegisters {
    let mut registers: GeneralRegisters = [0; _];
    let [flags, stack, x @ ..] = &mut registers;

    *flags = all.pstate & CONDITIONS;
    *stack = all.sp;
    *x = all.x;
    registers
}

/// Returns a hash of the registers for vectors and floating-point numbers.
pub(crate) fn hash_of_vectors(tracee: Tracee) -> Result<u32, Halt> {
    // `NT_ARM_SVE`, with room for the longest vectors. While those are not in use, it has the common registers.
    const SCALABLE: RegisterSet = RegisterSet(0x405);

    let mut bytes = [0_u8; 9 << 10];
    let mut read = |set: RegisterSet| set.read(tracee.0, &mut bytes);
    read(SCALABLE).or_else(|_| read(RegisterSet::FLOATING_POINT)).map_err(Halt::at(CONTROL))?;
    Ok(crc32fast::hash(&bytes))
}
