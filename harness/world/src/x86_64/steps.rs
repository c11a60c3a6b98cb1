//! What [single steps](crate::tracee::stepping) and the search for [cycles](crate::tracee::spin) have to know of x86-64.

use grudge_linux::registers::RegisterSet;
use nix::libc;

pub(crate) use super::operand::changed_by;
use super::operand::{self, MAX_INSTRUCTION_BYTES};
use crate::abi::SignalInfo;
use crate::halt::Halt;
use crate::tracee::stepping::{Instruction, Position};
use crate::tracee::{CONTROL, Registers, Tracee};

/// The flags of the processor that tell of an interruption: trap and resume.
const FLAGS_OF_TRACING: u64 = 1 << 8 | 1 << 16;

/// The most instructions of a cycle. It decides how a loop is run, so it must not depend on real time.
pub(crate) const MAX_CYCLE_LENGTH: usize = 200;

/// Bytes that begin with a whole instruction.
pub(crate) type Code = [u8; MAX_INSTRUCTION_BYTES];

/// The flags and the general registers.
pub(crate) type GeneralRegisters = [u64; 17];

/// What a series of steps has to remember for instructions that the world executes itself. There are none.
#[derive(Default)]
pub(crate) struct Monitor(());

impl Monitor {
    /// Returns true if it has executed the next instruction of a thread, so that no step is needed.
    pub(crate) fn execute(&mut self, _: Tracee, _: &Position) -> Result<bool, Halt> {
        Ok(false)
    }
}

pub(crate) fn instruction_of(code: &Code) -> Instruction {
    match operand::without_prefixes(code) {
        rest if rest.starts_with(&super::BREAKPOINT) => Instruction::Breakpoint,
        // These save or restore the flags. After a step over `popf`, Linux takes the flag for single steps to be the program's
        // own, and leaves it set.
        [0x9c | 0x9d | 0xcf, ..] => Instruction::Delicate,
        [0x0f, 0x05, ..] | [0xcd | 0xf1, ..] | [0, 0, ..] => Instruction::EntersKernel,
        _ => Instruction::Ordinary,
    }
}

/// Returns true if a SIGTRAP marks the end of a step. Linux uses the second code for a step out of a call.
pub(crate) fn is_end_of_step(trap: &SignalInfo) -> bool {
    matches!(trap.head.code, libc::TRAP_TRACE | libc::TRAP_BRKPT)
}

pub(crate) fn general_registers(all: &Registers) -> GeneralRegisters {
    let Registers { rax, rbx, rcx, rdx, rsi, rdi, rbp, rsp, r8, r9, r10, r11, r12, r13, r14, r15, .. } = *all;
    let flags = all.eflags & !FLAGS_OF_TRACING;
    [flags, rax, rbx, rcx, rdx, rsi, rdi, rbp, rsp, r8, r9, r10, r11, r12, r13, r14, r15]
}

/// Returns a hash of the registers for vectors and floating-point numbers.
pub(crate) fn hash_of_vectors(tracee: Tracee) -> Result<u32, Halt> {
    // The set of `xsave`. A processor without that instruction has only its first part.
    const EXTENDED: RegisterSet = RegisterSet(0x202);
    // These bytes tell how the registers were last saved, and not what they hold.
    const HEADER: std::ops::Range<usize> = 464..576;

    let mut bytes = [0_u8; 4_096];
    let mut read = |set: RegisterSet| set.read(tracee.0, &mut bytes);
    read(EXTENDED).or_else(|_| read(RegisterSet::FLOATING_POINT)).map_err(Halt::at(CONTROL))?;

    bytes[HEADER].fill(0);
    Ok(crc32fast::hash(&bytes))
}
