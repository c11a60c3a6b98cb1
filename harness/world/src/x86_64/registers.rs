//! The registers of a thread, and their roles in a system call (syscall(2)).

use nix::libc;
use syscalls::Sysno;

use crate::halt::Halt;
use crate::tracee::Tracee;

/// The length of the instruction `syscall`.
const SYSCALL_LENGTH: u64 = 2;

const CODE_SEGMENT_OF_64_BITS: u64 = 0x33;

/// The general registers of a thread.
pub(crate) type Registers = libc::user_regs_struct;

/// The registers by their roles. Code outside this folder uses only these methods.
pub(crate) trait CallRegisters {
    /// Returns the number of the call at which the thread has stopped. It is `u64::MAX` outside of a call.
    fn call_number(&self) -> u64;

    /// Returns the arguments of that call.
    fn arguments(&self) -> [u64; 6];

    /// Returns the address of the next instruction.
    fn instruction(&self) -> u64;

    /// Returns the address of the breakpoint that has just stopped the thread.
    fn breakpoint(&self) -> u64;

    /// Returns the address of the top of the stack.
    fn stack(&self) -> u64;

    /// Returns false for a 32-bit program.
    fn is_64_bit(&self) -> bool;

    /// Lets the thread go on at this address.
    fn at_instruction(self, address: u64) -> Self;

    /// Replaces the call at which it has stopped.
    fn with_call(self, number: Sysno, arguments: [u64; 6]) -> Self;

    /// Prepares the call that its next instruction makes.
    fn with_next_call(self, number: Sysno, arguments: [u64; 6]) -> Self;

    /// Sets the result of its call.
    fn with_result(self, result: i64) -> Self;

    /// Keeps the kernel from making or restarting its call.
    fn without_call(self) -> Self;

    /// Lets it make the call again at which it has stopped.
    fn before_call(self) -> Self;
}

impl CallRegisters for Registers {
    fn call_number(&self) -> u64 {
        self.orig_rax
    }

    fn arguments(&self) -> [u64; 6] {
        [self.rdi, self.rsi, self.rdx, self.r10, self.r8, self.r9]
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
        Registers { orig_rax: u64::MAX, ..self }
    }

    fn before_call(self) -> Self {
        Registers { rip: self.rip - SYSCALL_LENGTH, rax: self.orig_rax, ..self.without_call() }
    }
}

impl Tracee {
    pub(crate) fn registers(self) -> Result<Registers, Halt> {
        // SAFETY: this request writes that structure.
        unsafe { self.fetch(libc::PTRACE_GETREGS as _, 0) }
    }

    pub(crate) fn set_registers(self, registers: &Registers) -> Result<(), Halt> {
        // SAFETY: this request reads that structure.
        unsafe { self.request(libc::PTRACE_SETREGS as _, 0, std::ptr::from_ref(registers) as usize) }.map(drop)
    }

    /// Returns the result of the call that it has just made.
    pub(crate) fn result(self) -> Result<i64, Halt> {
        // SAFETY: this request writes one word.
        unsafe { self.fetch(libc::PTRACE_PEEKUSER as _, std::mem::offset_of!(Registers, rax)) }
    }
}
