//! A thread that the caller traces (ptrace(2)).

use std::fmt;

use anyhow::{Result, bail};
use grudge_linux::registers::{self, CALL_INSTRUCTION, CallRegisters, RegisterSet, Registers};
use nix::errno::Errno;
use nix::libc;
use nix::sys::ptrace;
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::Pid;
use syscalls::Sysno;

use crate::arch;

/// The bytes of a `siginfo_t`.
pub(crate) type SignalInfo = [u8; 128];

/// More room than any processor needs for a set of registers.
const MAX_SET_BYTES: usize = 16 << 10;

// linux/ptrace.h; not every C library has them.
const PTRACE_PEEKSIGINFO: u32 = 0x4209;
const PTRACE_GETSIGMASK: u32 = 0x420a;
const PTRACE_SETSIGMASK: u32 = 0x420b;

/// A thread, by its id for the caller. It stands at a stop unless one of these methods lets it run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tracee(pub Pid);

/// The registers of a thread beside the general ones.
pub(crate) struct ExtendedRegisters(Vec<SavedSet>);

struct SavedSet {
    set: RegisterSet,
    bytes: Vec<u8>,
}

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
        Ok(registers::read(self.0)?)
    }

    pub(crate) fn set_registers(self, registers: Registers) -> Result<()> {
        Ok(registers::write(self.0, &registers)?)
    }

    pub(crate) fn extended_registers(self) -> Result<ExtendedRegisters> {
        let mut saved = vec![self.read_set(arch::VECTORS)?];
        saved.extend(arch::FURTHER_SETS.iter().flat_map(|set| self.read_set(*set)));
        Ok(ExtendedRegisters(saved))
    }

    fn read_set(self, set: RegisterSet) -> Result<SavedSet> {
        let mut bytes = vec![0; MAX_SET_BYTES];
        let length = set.read(self.0, &mut bytes)?;
        Ok(SavedSet { set, bytes: bytes[..length].to_vec() })
    }

    pub(crate) fn set_extended_registers(self, registers: &ExtendedRegisters) -> Result<()> {
        Ok(registers.0.iter().try_for_each(|SavedSet { set, bytes }| set.write(self.0, bytes))?)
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
        ptrace::write(self.0, address as _, CALL_INSTRUCTION as _)?;

        self.set_registers(self.registers()?.at_instruction(address).with_next_call(call, arguments))?;

        // A call at which it has stood is skipped, and has an end, too.
        while self.registers()?.instruction() == address {
            self.run_to_edge()?;
        }
        self.run_to_edge()?;
        self.result()
    }

    /// Returns the result of the call that it has just made.
    pub(crate) fn result(self) -> Result<u64> {
        Ok(result_of(registers::read_result(self.0)?.cast_unsigned())?)
    }
}

impl fmt::Display for Tracee {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "thread {}", self.0)
    }
}

/// Decodes what a call has returned.
pub(crate) fn result_of(value: u64) -> Result<u64, Errno> {
    match value.cast_signed() {
        error @ -4095..0 => Err(Errno::from_raw(-error as i32)),
        _ => Ok(value),
    }
}
