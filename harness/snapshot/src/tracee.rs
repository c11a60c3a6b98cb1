//! A thread that the caller traces (ptrace(2)).

use std::fmt;

use anyhow::{Result, bail};
use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use syscalls::Sysno;

/// The general registers of a thread.
pub(crate) type Registers = libc::user_regs_struct;

/// The bytes of a `siginfo_t`.
pub(crate) type SignalInfo = [u8; 128];

/// The instruction `syscall`, and its length.
const CALL_INSTRUCTION: libc::c_long = 0x05_0f;
pub(crate) const CALL_LENGTH: u64 = 2;

/// The call number of a thread that is in no call.
pub(crate) const NO_CALL: u64 = u64::MAX;

/// The set of registers for vectors and floating point (linux/elf.h), and more room than any processor needs for it.
const NT_X86_XSTATE: usize = 0x202;
const MAX_XSTATE_BYTES: usize = 16 << 10;

// linux/ptrace.h; not every C library has them.
const PTRACE_PEEKSIGINFO: u32 = 0x4209;
const PTRACE_GETSIGMASK: u32 = 0x420a;
const PTRACE_SETSIGMASK: u32 = 0x420b;

/// A thread, by its id for the caller. It stands at a stop unless one of these methods lets it run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tracee(pub Pid);

/// A queue of signals that are not delivered yet.
#[derive(Clone, Copy)]
pub(crate) enum Queue {
    OfThread = 0,
    OfProcess = 1,
}

/// A `struct ptrace_peeksiginfo_args`.
#[repr(C)]
struct Peek {
    first: u64,
    queue: u32,
    count: u32,
}

impl Tracee {
    /// # Safety
    /// `address` and `data` must be what the request expects.
    unsafe fn request(self, request: u32, address: usize, data: usize) -> Result<i64> {
        // SAFETY: the caller vouches for the arguments.
        Ok(Errno::result(unsafe { libc::syscall(libc::SYS_ptrace, request, self.0.as_raw(), address, data) })?)
    }

    pub(crate) fn registers(self) -> Result<Registers> {
        Ok(ptrace::getregs(self.0)?)
    }

    pub(crate) fn set_registers(self, registers: Registers) -> Result<()> {
        Ok(ptrace::setregs(self.0, registers)?)
    }

    /// Returns all other registers, in the format of the instruction `xsave`.
    pub(crate) fn extended_registers(self) -> Result<Vec<u8>> {
        let mut bytes = vec![0_u8; MAX_XSTATE_BYTES];
        let mut buffer = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };

        // SAFETY: the request writes within the buffer, and sets its length.
        unsafe { self.request(libc::PTRACE_GETREGSET as _, NT_X86_XSTATE, &raw mut buffer as usize) }?;
        Ok(bytes[..buffer.iov_len].to_vec())
    }

    pub(crate) fn set_extended_registers(self, bytes: &[u8]) -> Result<()> {
        let mut buffer = libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };

        // SAFETY: the request only reads the bytes.
        unsafe { self.request(libc::PTRACE_SETREGSET as _, NT_X86_XSTATE, &raw mut buffer as usize) }.map(drop)
    }

    pub(crate) fn signal_mask(self) -> Result<u64> {
        let mut mask = 0_u64;

        // SAFETY: the request writes as many bytes as its address says.
        unsafe { self.request(PTRACE_GETSIGMASK, size_of_val(&mask), &raw mut mask as usize) }?;
        Ok(mask)
    }

    pub(crate) fn set_signal_mask(self, mask: u64) -> Result<()> {
        // SAFETY: the request reads as many bytes as its address says.
        unsafe { self.request(PTRACE_SETSIGMASK, size_of_val(&mask), &raw const mask as usize) }.map(drop)
    }

    /// Returns the signals in one of its queues, oldest first.
    pub(crate) fn pending_signals(self, queue: Queue) -> Result<Vec<SignalInfo>> {
        let mut pending = Vec::new();
        loop {
            let wanted = Peek { first: pending.len() as u64, queue: queue as u32, count: 1 };
            let mut info: SignalInfo = [0; _];

            // SAFETY: there is room for the one signal that is asked for.
            match unsafe { self.request(PTRACE_PEEKSIGINFO, &raw const wanted as usize, &raw mut info as usize) }? {
                0 => return Ok(pending),
                _ => pending.push(info),
            }
        }
    }

    /// Returns the `PTRACE_EVENT_*` at which it has stopped, or 0 at any other stop.
    pub(crate) fn event(self) -> Result<i32> {
        let info = ptrace::getsiginfo(self.0)?;
        Ok(if info.si_signo == libc::SIGTRAP && info.si_code > 0 { info.si_code >> 8 } else { 0 })
    }

    /// Waits for its next stop.
    pub(crate) fn wait(self) -> Result<WaitStatus> {
        loop {
            match waitpid(self.0, Some(WaitPidFlag::__WALL)) {
                Err(Errno::EINTR) => {}
                Ok(WaitStatus::Exited(..) | WaitStatus::Signaled(..)) => bail!("{self} has ended"),
                status => return Ok(status?),
            }
        }
    }

    /// Lets it run to its next stop.
    pub(crate) fn run(self) -> Result<WaitStatus> {
        ptrace::cont(self.0, None)?;
        self.wait()
    }

    /// Lets it run to the beginning or the end of a call, whichever comes first.
    pub(crate) fn run_to_edge(self) -> Result<()> {
        loop {
            ptrace::syscall(self.0, None)?;
            match self.wait()? {
                WaitStatus::PtraceSyscall(_) => return Ok(()),
                WaitStatus::PtraceEvent(..) => {}
                other => bail!("{self} has stopped unexpectedly: {other:?}"),
            }
        }
    }

    /// Lets it make one call. That overwrites its code at `address` and its registers, so its program cannot go on.
    pub(crate) fn call_from(self, address: u64, call: Sysno, arguments: [u64; 6]) -> Result<u64> {
        self.set_signal_mask(u64::MAX)?;
        ptrace::write(self.0, address as _, CALL_INSTRUCTION)?;

        let registers = with_arguments(self.registers()?, arguments);
        self.set_registers(Registers { rip: address, rax: call.id() as u64, orig_rax: NO_CALL, ..registers })?;

        // A call at which it has stood is skipped, and has an end, too.
        while self.registers()?.rip == address {
            self.run_to_edge()?;
        }
        self.run_to_edge()?;
        Ok(result_of(self.registers()?.rax)?)
    }
}

impl fmt::Display for Tracee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "thread {}", self.0)
    }
}

/// Puts the arguments of a call into their registers (syscall(2)).
pub(crate) fn with_arguments(registers: Registers, [rdi, rsi, rdx, r10, r8, r9]: [u64; 6]) -> Registers {
    Registers { rdi, rsi, rdx, r10, r8, r9, ..registers }
}

/// Decodes what a call has returned.
pub(crate) fn result_of(value: u64) -> Result<u64, Errno> {
    match value.cast_signed() {
        error @ -4095..0 => Err(Errno::from_raw(-error as i32)),
        _ => Ok(value),
    }
}
