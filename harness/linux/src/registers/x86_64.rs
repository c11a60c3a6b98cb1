//! The registers of x86-64.

use std::mem::offset_of;

use nix::libc;
use nix::sys::ptrace;
use nix::unistd::Pid;
use syscalls::Sysno;

use super::{CallRegisters, NO_CALL};

/// The instruction `syscall`, as a word that begins with it.
pub const CALL_INSTRUCTION: usize = 0x05_0f;
const CALL_LENGTH: u64 = 2;

const CODE_SEGMENT_OF_64_BITS: u64 = 0x33;

/// The general registers of a thread.
pub type Registers = libc::user_regs_struct;

impl CallRegisters for Registers {
    fn call_number(&self) -> u64 {
        self.orig_rax
    }

    fn arguments(&self) -> [u64; 6] {
        [self.rdi, self.rsi, self.rdx, self.r10, self.r8, self.r9]
    }

    fn result(&self) -> i64 {
        self.rax.cast_signed()
    }

    fn instruction(&self) -> u64 {
        self.rip
    }

    fn breakpoint(&self) -> u64 {
        self.rip.wrapping_sub(1)
    }

    fn stack(&self) -> u64 {
        self.rsp
    }

    fn is_64_bit(&self) -> bool {
        self.cs == CODE_SEGMENT_OF_64_BITS
    }

    fn at_instruction(self, address: u64) -> Self {
        Registers { rip: address, ..self }
    }

    fn with_call(self, number: Sysno, arguments: [u64; 6]) -> Self {
        let [rdi, rsi, rdx, r10, r8, r9] = arguments;
        Registers { orig_rax: number.id() as u64, rdi, rsi, rdx, r10, r8, r9, ..self }
    }

    fn with_next_call(self, number: Sysno, arguments: [u64; 6]) -> Self {
        Registers { rax: number.id() as u64, ..self.with_call(number, arguments).without_call() }
    }

    fn with_result(self, result: i64) -> Self {
        Registers { rax: result.cast_unsigned(), ..self }
    }

    fn without_call(self) -> Self {
        Registers { orig_rax: NO_CALL, ..self }
    }

    fn before_call(self) -> Self {
        Registers { rip: self.rip - CALL_LENGTH, rax: self.orig_rax, ..self.without_call() }
    }

    fn with_hidden_of(self, _: &Self) -> Self {
        self
    }
}

/// Reads the registers of a thread that stands at a stop.
pub fn read(thread: Pid) -> nix::Result<Registers> {
    ptrace::getregs(thread)
}

/// Replaces them.
pub fn write(thread: Pid, registers: &Registers) -> nix::Result<()> {
    ptrace::setregs(thread, *registers)
}

/// Reads only the [result](CallRegisters::result), which is faster.
pub fn read_result(thread: Pid) -> nix::Result<i64> {
    ptrace::read_user(thread, offset_of!(Registers, rax) as _)
}
