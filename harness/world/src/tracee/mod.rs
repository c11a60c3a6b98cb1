//! The mechanisms by which a thread is stopped, looked at and changed (ptrace(2)). They know nothing of the world.

pub(crate) mod filter;
mod mappings;
mod memory;
mod processor;
mod program;
pub(crate) mod quick_poll;
pub(crate) mod spin;
pub(crate) mod stepping;
pub(crate) mod vdso;
mod watchdog;

use std::fs;
use std::io;
use std::mem::MaybeUninit;
use std::os::unix::process::ExitStatusExt;
use std::path::PathBuf;
use std::process::ExitStatus;

use grudge_linux::registers;
pub(crate) use grudge_linux::registers::{CallRegisters, Registers};
use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;

use crate::abi::{PeekSignals, SignalInfo};
use crate::halt::Halt;
pub(crate) use mappings::{Mapping, addresses_of};
pub(crate) use memory::{SMALLEST_PAGE_BYTES, page_bytes};
pub(crate) use processor::Processor;
pub(crate) use program::{Image, Injector, spawn};
pub(crate) use watchdog::{Stuck, Ticker, Watchdog};

/// The options of all tracees. With the last, the kernel kills them when the world ends in whichever way.
const OPTIONS: i32 = libc::PTRACE_O_TRACESECCOMP
    | libc::PTRACE_O_TRACECLONE
    | libc::PTRACE_O_TRACEFORK
    | libc::PTRACE_O_TRACEVFORK
    | libc::PTRACE_O_TRACEEXEC
    | libc::PTRACE_O_TRACESYSGOOD
    | libc::PTRACE_O_EXITKILL;

/// What the world does when a request of ptrace(2) fails.
pub(crate) const CONTROL: &str = "control a thread (ptrace)";

/// A traced thread, by its id for the world's own process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Tracee(pub Pid);

/// The reason why a thread has stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Stop {
    /// It is about to make a system call.
    Call,
    /// It is behind a call, or before the filter of one, after [`Tracee::resume_to_edge`].
    Edge,
    /// It has made a thread or process. After a vfork it must not go on before that has executed a program or ended.
    Spawned { is_vfork: bool },
    /// It has replaced its program.
    Executed,
    /// It is about to get this signal.
    Signal(i32),
    /// It is gone.
    Ended(ExitStatus),
}

impl Stop {
    fn of(status: i32) -> Stop {
        if !libc::WIFSTOPPED(status) {
            return Stop::Ended(ExitStatus::from_raw(status));
        }

        match (status >> 16, libc::WSTOPSIG(status)) {
            (libc::PTRACE_EVENT_SECCOMP, _) => Stop::Call,
            (libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK, _) => Stop::Spawned { is_vfork: false },
            (libc::PTRACE_EVENT_VFORK, _) => Stop::Spawned { is_vfork: true },
            (libc::PTRACE_EVENT_EXEC, _) => Stop::Executed,
            (_, signal) if signal == libc::SIGTRAP | 0x80 => Stop::Edge,
            (_, signal) => Stop::Signal(signal),
        }
    }
}

/// What an instruction that the world executes for a thread has asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Emulated {
    /// The kind of the processor, or the rate of its counter.
    Identity,
    Counter,
}

/// Waits for the next stop of one tracee, or of any. Returns none if a tick of the [`Ticker`] has come first.
pub(crate) fn next_stop(of: Option<Tracee>) -> Result<Option<(Tracee, Stop)>, Halt> {
    let mut status = 0;
    let wanted = of.map_or(-1, |tracee| tracee.0.as_raw());

    // SAFETY: the status is written to a local variable.
    match Errno::result(unsafe { libc::waitpid(wanted, &raw mut status, libc::__WALL | libc::__WNOTHREAD) }) {
        Ok(id) => Ok(Some((Tracee(Pid::from_raw(id)), Stop::of(status)))),
        Err(Errno::EINTR) => Ok(None),
        Err(error) => Err(Halt::at("wait for a thread")(error)),
    }
}

impl Tracee {
    /// Makes a request of ptrace(2).
    ///
    /// # Safety
    /// `address` and `data` must be what the request expects.
    pub(crate) unsafe fn request(self, request: u32, address: usize, data: usize) -> Result<i64, Halt> {
        // SAFETY: the caller vouches for the arguments. The C library's wrapper treats some requests differently.
        let result = unsafe { libc::syscall(libc::SYS_ptrace, request, self.0.as_raw(), address, data) };
        Errno::result(result).map_err(Halt::at(CONTROL))
    }

    /// Makes a request that fills a value.
    ///
    /// # Safety
    /// The request must write a whole `T` to its data.
    pub(crate) unsafe fn fetch<T>(self, request: u32, address: usize) -> Result<T, Halt> {
        let mut value = MaybeUninit::<T>::uninit();

        // SAFETY: the caller vouches that the value is written.
        unsafe {
            self.request(request, address, value.as_mut_ptr() as usize)?;
            Ok(value.assume_init())
        }
    }

    pub(crate) fn registers(self) -> Result<Registers, Halt> {
        registers::read(self.0).map_err(Halt::at(CONTROL))
    }

    pub(crate) fn set_registers(self, registers: &Registers) -> Result<(), Halt> {
        registers::write(self.0, registers).map_err(Halt::at(CONTROL))
    }

    /// Returns the result of the call that it has just made.
    pub(crate) fn result(self) -> Result<i64, Halt> {
        registers::read_result(self.0).map_err(Halt::at(CONTROL))
    }

    /// Lets it run until its next stop, with a signal unless that is 0.
    pub(crate) fn resume(self, signal: i32) -> Result<(), Halt> {
        // SAFETY: the data is a number.
        unsafe { self.request(libc::PTRACE_CONT as _, 0, signal as usize) }.map(drop)
    }

    /// Does the same, but stops it also behind the call at which it stands, or else before the filter of its next one.
    pub(crate) fn resume_to_edge(self, signal: i32) -> Result<(), Halt> {
        // SAFETY: the data is a number.
        unsafe { self.request(libc::PTRACE_SYSCALL as _, 0, signal as usize) }.map(drop)
    }

    /// Sends it a signal. `process` is the one that it belongs to.
    pub(crate) fn signal(self, process: Pid, signal: i32) {
        // SAFETY: the call takes no pointer.
        unsafe { libc::syscall(libc::SYS_tgkill, process.as_raw(), self.0.as_raw(), signal) };
    }

    /// Stops tracing it. It gets a signal unless that is 0.
    pub(crate) fn detach(self, signal: i32) -> Result<(), Halt> {
        // SAFETY: the data is a number.
        unsafe { self.request(libc::PTRACE_DETACH as _, 0, signal as usize) }.map(drop)
    }

    /// Waits for a stop that needs no other thread to come.
    pub(crate) fn wait(self) -> Result<Stop, Halt> {
        loop {
            if let Some((_, stop)) = next_stop(Some(self))? {
                return Ok(stop);
            }
        }
    }

    /// Waits until a thread that is dying is gone.
    pub(crate) fn reap(self) -> Result<ExitStatus, Halt> {
        loop {
            if let Stop::Ended(status) = self.wait()? {
                return Ok(status);
            }
        }
    }

    /// Reads a word, also where the thread may not read itself.
    pub(crate) fn read_code(self, address: u64) -> Result<usize, Halt> {
        // SAFETY: the request writes one word.
        unsafe { self.fetch(libc::PTRACE_PEEKTEXT as _, address as usize) }
    }

    /// Writes a word, also where the thread may not write itself.
    pub(crate) fn write_code(self, address: u64, word: usize) -> Result<(), Halt> {
        // SAFETY: the data of this request is the word itself.
        unsafe { self.request(libc::PTRACE_POKETEXT as _, address as usize, word) }.map(drop)
    }

    /// Returns the thread that it has just made, or the one that it was before it executed a program.
    pub(crate) fn other_thread(self) -> Result<Tracee, Halt> {
        // SAFETY: this request writes one word.
        let id: u64 = unsafe { self.fetch(libc::PTRACE_GETEVENTMSG as _, 0) }?;
        Ok(Tracee(Pid::from_raw(id as i32)))
    }

    fn set_options(self) -> Result<(), Halt> {
        // SAFETY: the data is a number.
        unsafe { self.request(libc::PTRACE_SETOPTIONS as _, 0, OPTIONS as usize) }.map(drop)
    }

    /// Returns the signals that it blocks. Signal n is bit n - 1, here and below.
    pub(crate) fn signal_mask(self) -> Result<u64, Halt> {
        // SAFETY: this request writes as many bytes as its address says.
        unsafe { self.fetch(PTRACE_GETSIGMASK, size_of::<u64>()) }
    }

    pub(crate) fn set_signal_mask(self, mask: u64) -> Result<(), Halt> {
        // SAFETY: this request reads as many bytes as its address says.
        unsafe { self.request(PTRACE_SETSIGMASK, size_of::<u64>(), &raw const mask as usize) }.map(drop)
    }

    /// Returns the signals that wait for it or its process.
    pub(crate) fn pending_signals(self) -> Result<u64, Halt> {
        Ok(self.queued_signals()?.iter().fold(0, |pending, info| pending | signal_bit(info.head.signal)))
    }

    /// Returns their descriptions.
    pub(crate) fn queued_signals(self) -> Result<Vec<SignalInfo>, Halt> {
        const SHARED_QUEUE: u32 = 1;
        const BATCH: usize = 8;

        let mut queued = Vec::new();
        for queue in [0, SHARED_QUEUE] {
            for first in (0..).step_by(BATCH) {
                let wanted = PeekSignals { first, flags: queue, count: BATCH as u32 };
                let mut infos = [SignalInfo::default(); BATCH];

                // SAFETY: the request is a `struct ptrace_peeksiginfo_args`, and there is room for all that it asks for.
                let count =
                    unsafe { self.request(PTRACE_PEEKSIGINFO, &raw const wanted as usize, &raw mut infos as usize) }?;

                queued.extend(&infos[..count as usize]);
                if (count as usize) < BATCH {
                    break;
                }
            }
        }
        Ok(queued)
    }

    /// Returns the description of the signal that it is about to get.
    pub(crate) fn signal_info(self) -> Result<SignalInfo, Halt> {
        // SAFETY: this request writes a `siginfo_t`.
        unsafe { self.fetch(libc::PTRACE_GETSIGINFO as _, 0) }
    }

    /// Changes that description.
    pub(crate) fn edit_signal(self, edit: impl FnOnce(&mut SignalInfo)) -> Result<(), Halt> {
        let mut info = self.signal_info()?;
        edit(&mut info);

        // SAFETY: this request reads a `siginfo_t`.
        unsafe { self.request(libc::PTRACE_SETSIGINFO as _, 0, &raw const info as usize) }.map(drop)
    }

    /// Reads one of its files of proc(5).
    pub(crate) fn proc_file(self, name: &str) -> io::Result<String> {
        fs::read(format!("/proc/{}/{name}", self.0)).map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Keeps the kernel from writing a file of which no simulated disk would know.
    pub(crate) fn forbid_core_file(self) {
        let none = libc::rlimit { rlim_cur: 0, rlim_max: 0 };

        // SAFETY: the call only reads the limit.
        unsafe { libc::prlimit(self.0.as_raw(), libc::RLIMIT_CORE, &raw const none, std::ptr::null_mut()) };
    }

    pub(crate) fn name(self) -> String {
        self.proc_file("comm").unwrap_or_default().trim_end().to_owned()
    }

    /// Returns the path of its program.
    pub(crate) fn program(self) -> PathBuf {
        fs::read_link(format!("/proc/{}/exe", self.0)).unwrap_or_default()
    }

    pub(crate) fn status(self) -> Result<Status, Halt> {
        self.proc_file("status").map(Status).map_err(Halt::at("read the status of a thread"))
    }
}

// linux/ptrace.h; not every C library has them.
const PTRACE_PEEKSIGINFO: u32 = 0x4209;
const PTRACE_GETSIGMASK: u32 = 0x420a;
const PTRACE_SETSIGMASK: u32 = 0x420b;

/// Returns the set that has only this signal.
pub(crate) const fn signal_bit(signal: i32) -> u64 {
    1 << ((signal - 1) & 63)
}

/// The text of proc_pid_status(5).
pub(crate) struct Status(String);

impl Status {
    fn field(&self, name: &str) -> &str {
        let value = self.0.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        value.unwrap_or_default().trim()
    }

    /// Returns a list of ids, such as `NSpid`.
    pub(crate) fn ids(&self, name: &str) -> Vec<i32> {
        self.field(name).split_whitespace().flat_map(str::parse).collect()
    }

    /// Returns true if the thread has the capability with this number (capabilities(7)).
    pub(crate) fn is_capable(&self, capability: u32) -> bool {
        self.bits("CapEff") >> capability & 1 != 0
    }

    /// Returns a set of signals or capabilities, such as `SigCgt`.
    pub(crate) fn bits(&self, name: &str) -> u64 {
        u64::from_str_radix(self.field(name), 16).unwrap_or_default()
    }
}
