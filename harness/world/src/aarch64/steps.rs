//! What [single steps](crate::tracee::stepping) and the search for [cycles](crate::tracee::spin) have to know of arm64.

use grudge_linux::registers::RegisterSet;
use nix::libc;

use crate::abi::SignalInfo;
use crate::halt::Halt;
use crate::tracee::stepping::Instruction;
use crate::tracee::{CONTROL, Registers, Tracee};

/// The flags that comparisons set. The other bits of the state may tell of an interruption.
const CONDITIONS: u64 = 0xf << 28;

/// The bytes of an instruction.
pub(crate) type Code = [u8; 4];

/// The flags, the stack pointer and the general registers.
pub(crate) type GeneralRegisters = [u64; 33];

/// The instructions that have these values in these bits.
struct Class {
    mask: u32,
    value: u32,
}

const BREAKPOINT: Class = Class { mask: 0xffe0_001f, value: 0xd420_0000 };
const EXCEPTION: Class = Class { mask: 0xff00_0000, value: 0xd400_0000 };
const UNDEFINED: Class = Class { mask: 0xffff_0000, value: 0 };

/// `stxr`, `stxp` and their relatives. They fail if there was any trap since their load, so a thread that is stepped would
/// try them for ever, and seem to spin.
const EXCLUSIVE_STORE: Class = Class { mask: 0x3fe0_0000, value: 0x0800_0000 };
const EXCLUSIVE_STORE_OF_PAIR: Class = Class { mask: 0xbfe0_0000, value: 0x8820_0000 };

/// `ldadd`, `stadd` and the other operations on memory.
const ATOMIC: Class = Class { mask: 0x3b20_0c00, value: 0x3820_0000 };

impl Class {
    fn has(&self, code: &Code) -> bool {
        u32::from_le_bytes(*code) & self.mask == self.value
    }
}

pub(crate) fn instruction_of(code: &Code) -> Instruction {
    if BREAKPOINT.has(code) {
        Instruction::Breakpoint
    } else if EXCEPTION.has(code) || UNDEFINED.has(code) {
        Instruction::EntersKernel
    } else if EXCLUSIVE_STORE.has(code) || EXCLUSIVE_STORE_OF_PAIR.has(code) {
        Instruction::Delicate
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
    let base = u32::from_le_bytes(*code) >> 5 & 0x1f;

    // The last number stands for the stack pointer.
    ATOMIC.has(code).then(|| registers.x.get(base as usize).copied().unwrap_or(registers.sp))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_exclusive_stores_are_delicate() {
        let cases = [
            ("stlxr w2, w1, [x0]", 0x8802_fc01_u32, Instruction::Delicate),
            ("stxrb w2, w1, [x0]", 0x0802_7c01, Instruction::Delicate),
            ("stxp w4, x2, x3, [x0]", 0xc824_0c02, Instruction::Delicate),
            ("ldaxr w1, [x0]", 0x885f_fc01, Instruction::Ordinary),
            ("stlr w1, [x0]", 0x889f_fc01, Instruction::Ordinary),
            ("casp x2, x3, x4, x5, [x0]", 0x4822_7c04, Instruction::Ordinary),
            ("cas w1, w2, [x0]", 0x88a1_7c02, Instruction::Ordinary),
            ("svc #0", 0xd400_0001, Instruction::EntersKernel),
            ("brk #1000", 0xd420_7d00, Instruction::Breakpoint),
        ];
        for (name, code, kind) in cases {
            assert!(instruction_of(&code.to_le_bytes()) == kind, "{name}");
        }
    }
}
