//! The registers of a traced thread, and their roles in a system call (syscall(2), ptrace(2)).

#[cfg(target_arch = "aarch64")]
mod aarch64;
#[cfg(target_arch = "x86_64")]
mod x86_64;

#[cfg(target_arch = "aarch64")]
pub use aarch64::{CALL_INSTRUCTION, Registers, read, read_result, write};
use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;
use syscalls::Sysno;
#[cfg(target_arch = "x86_64")]
pub use x86_64::{CALL_INSTRUCTION, Registers, read, read_result, write};

/// The call number of a thread that is in no call.
pub const NO_CALL: u64 = u64::MAX;

/// The registers by their roles. Code for all processors uses only these methods.
pub trait CallRegisters: Sized {
    /// Returns the number of the call at which the thread has stopped. It is [`NO_CALL`] outside of a call.
    fn call_number(&self) -> u64;

    /// Returns the arguments of that call.
    fn arguments(&self) -> [u64; 6];

    /// Returns the result of the call that it has just made.
    fn result(&self) -> i64;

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

    /// Takes from `other` what the kernel hides at the beginning and at the end of a call (`PTRACE_SYSCALL`). Such a register
    /// can be read and written only at another stop.
    fn with_hidden_of(self, other: &Self) -> Self;
}

/// A set of registers, by its `NT_*` of linux/elf.h.
#[derive(Clone, Copy, Debug)]
pub struct RegisterSet(pub usize);

impl RegisterSet {
    /// The registers for floating-point numbers that every processor of an architecture has.
    pub const FLOATING_POINT: RegisterSet = RegisterSet(2);

    /// Reads as much of it as there is room for, and returns the number of bytes.
    pub fn read(self, thread: Pid, bytes: &mut [u8]) -> nix::Result<usize> {
        // SAFETY: the request writes at most so many bytes.
        unsafe { self.transfer(libc::PTRACE_GETREGSET as _, thread, bytes.as_mut_ptr(), bytes.len()) }
    }

    /// Replaces it, or its beginning.
    pub fn write(self, thread: Pid, bytes: &[u8]) -> nix::Result<()> {
        // SAFETY: the request only reads the bytes.
        unsafe { self.transfer(libc::PTRACE_SETREGSET as _, thread, bytes.as_ptr().cast_mut(), bytes.len()) }.map(drop)
    }

    /// # Safety
    /// The memory must be valid for the direction of the request.
    unsafe fn transfer(self, request: u32, thread: Pid, start: *mut u8, length: usize) -> nix::Result<usize> {
        let mut buffer = libc::iovec { iov_base: start.cast(), iov_len: length };

        // SAFETY: the caller vouches for the memory.
        Errno::result(unsafe { libc::syscall(libc::SYS_ptrace, request, thread.as_raw(), self.0, &raw mut buffer) })?;
        Ok(buffer.iov_len)
    }
}
