//! The start of a program: before its first instruction, it gets the world's clocks and random bytes.

use std::io;
use std::ops::Range;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::process::Command;

use grudge_linux::registers::CALL_INSTRUCTION;
use nix::errno::Errno;
use nix::libc;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use nix::unistd::{Pid, setsid};
use rustix::process::{PidfdGetfdFlags, pidfd_getfd};
use syscalls::Sysno;

use super::vdso::{self, Vdso};
use super::{CallRegisters, Registers, Stop, Tracee, filter};
use crate::abi::{AuxiliaryEntry, Pointer, Sigaction, SockFprog};
use crate::arch;
use crate::halt::Halt;

/// The limit of open files with which a program begins. A higher one would cost a stop for each number in programs that
/// close them all.
const USUAL_OPEN_FILES: u64 = 16_384;
/// The limit to which it can raise that, as far as the real machine allows (`nr_open`).
const MAX_OPEN_FILES: u64 = 1 << 20;

/// The size of the stack, which decides where the kernel puts all other memory.
const STACK_BYTES: u64 = 8 << 20;

/// Starts the first program of a world. It stops before its first instruction.
pub(crate) fn spawn(command: &mut Command) -> Result<Tracee, Halt> {
    // SAFETY: only plain system calls are made between fork and exec.
    unsafe { command.pre_exec(prepare) };

    let child = command.spawn().map_err(Halt::at("start a traced process"))?;
    let tracee = Tracee(Pid::from_raw(child.id().cast_signed()));
    tracee.wait()?;
    tracee.set_options()?;
    Ok(tracee)
}

/// Gives the calling process the settings that all programs of the world inherit.
fn prepare() -> io::Result<()> {
    // The signals of a terminal would arrive at any moment.
    setsid()?;

    let (_, most) = getrlimit(Resource::RLIMIT_NOFILE)?;
    setrlimit(Resource::RLIMIT_NOFILE, USUAL_OPEN_FILES.min(most), MAX_OPEN_FILES.min(most))?;

    // Scripts that start servers raise this limit, and some give up if they may not.
    let (_, most) = getrlimit(Resource::RLIMIT_CORE)?;
    setrlimit(Resource::RLIMIT_CORE, 0, most)?;

    let (_, most) = getrlimit(Resource::RLIMIT_STACK)?;
    setrlimit(Resource::RLIMIT_STACK, STACK_BYTES.min(most), most)?;

    // SAFETY: none of these calls takes a pointer, and no handler is installed.
    unsafe {
        // Whoever has started the world may have ignored some signals.
        for signal in 1..libc::SIGSYS {
            libc::signal(signal, libc::SIG_DFL);
        }

        Errno::result(libc::personality(libc::ADDR_NO_RANDOMIZE as _))?;
        arch::deny_counter()?;
        Errno::result(libc::syscall(libc::SYS_ptrace, libc::PTRACE_TRACEME, 0, 0, 0))?;
    }
    Ok(())
}

/// What the world has added to the memory of a program.
pub(crate) struct Image {
    pub vdso: Vdso,
    /// Its auxiliary vector as it was changed (getauxval(3)).
    pub auxiliary: Vec<AuxiliaryEntry>,
    /// The address of the pages of the vDSO.
    pages: u64,
}

impl Image {
    /// Prepares a thread that stands before the first instruction of its program. `is_first` is set for the first
    /// program of a world, from which all others inherit the filter.
    pub(crate) fn install(
        tracee: Tracee,
        pidfd: impl AsFd,
        random: [u8; 16],
        is_first: bool,
        traps_cpuid: bool,
    ) -> Result<Image, Halt> {
        const WRITE_STACK: &str = "write a program's stack";

        let injector = Injector::begin(tracee)?;
        let stack = injector.registers.stack();
        let (start, mut auxiliary) = auxiliary_vector(tracee, stack).map_err(Halt::at("read a program's stack"))?;

        // The word before the vector is zero, and so an empty name.
        let file = injector.call(Sysno::memfd_create, [start - 8, 0, 0, 0, 0, 0])?;
        let copy = pidfd_getfd(pidfd, file as i32, PidfdGetfdFlags::empty()).map_err(Halt::at("copy a descriptor"))?;
        let vdso = Vdso::create(copy).map_err(Halt::at("share memory with a program"))?;

        let rights = (libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC) as u64;
        let pages = injector.call(Sysno::mmap, [0, vdso::length(), rights, libc::MAP_SHARED as u64, file, 0])?;
        injector.call(Sysno::close, [file, 0, 0, 0, 0, 0])?;

        arch::prepare_program(&injector, traps_cpuid)?;
        if is_first {
            injector.install_filter(pages + vdso::spare())?;
        }
        injector.end()?;

        for AuxiliaryEntry { key, value } in &mut auxiliary {
            match *key {
                libc::AT_SYSINFO_EHDR => *value = pages + vdso::object(),
                libc::AT_RANDOM => tracee.write(Pointer::new(*value), &random).map_err(Halt::at(WRITE_STACK))?,
                _ => *value &= !arch::hidden_features(*key),
            }
        }
        tracee.write_array(Pointer::new(start), &auxiliary).map_err(Halt::at(WRITE_STACK))?;
        Ok(Image { vdso, auxiliary, pages })
    }

    /// Returns the addresses of the world's pages.
    pub(crate) fn pages(&self) -> Range<u64> {
        self.pages..self.pages + vdso::length()
    }

    /// Returns a place in them that the world may use while it handles one stop.
    pub(crate) fn room<T>(&self) -> Pointer<T> {
        Pointer::new(self.pages + vdso::spare())
    }

    /// Lets a thread that stands between two instructions set the action for a signal. A pending SIGSTOP is dropped.
    pub(crate) fn set_signal_action(&self, tracee: Tracee, signal: i32, action: Sigaction) -> Result<(), Halt> {
        let registers = tracee.registers()?;
        let spare = self.room::<Sigaction>().address();
        tracee.write(self.room(), &action).map_err(Halt::at("write the action for a signal"))?;

        // The program's own code may lie in shared memory that even a tracer cannot write.
        tracee.set_registers(&registers.at_instruction(spare + size_of_val(&action) as u64))?;
        let injector = Injector::begin(tracee)?;
        injector.call(Sysno::rt_sigaction, [signal as u64, spare, 0, size_of::<u64>() as u64, 0, 0])?;
        injector.end()?;
        tracee.set_registers(&registers)
    }
}

/// Finds the auxiliary vector behind the arguments and the environment. Returns its address and its entries.
fn auxiliary_vector(tracee: Tracee, stack: u64) -> Result<(u64, Vec<AuxiliaryEntry>), Errno> {
    let arguments: u64 = tracee.read(Pointer::new(stack))?;
    let mut start = stack + 8 * (arguments + 2);

    // The vector and its texts follow, so so many words can always be read.
    const BATCH: usize = 16;
    loop {
        let variables: [u64; BATCH] = tracee.read(Pointer::new(start))?;
        let end = variables.iter().position(|variable| *variable == 0);
        start += 8 * end.map_or(BATCH, |end| end + 1) as u64;
        if end.is_some() {
            break;
        }
    }

    let mut entries: Vec<AuxiliaryEntry> = Vec::new();
    while entries.last().is_none_or(|entry| entry.key != libc::AT_NULL) {
        entries.push(tracee.read(Pointer::new(start + size_of_val(entries.as_slice()) as u64))?);
    }
    Ok((start, entries))
}

/// Lets a thread make calls of the world's choice, in the place of its next instruction.
pub(crate) struct Injector {
    pub tracee: Tracee,
    registers: Registers,
    instruction: usize,
    signal_mask: u64,
}

impl Injector {
    fn begin(tracee: Tracee) -> Result<Injector, Halt> {
        let registers = tracee.registers()?;
        let signal_mask = tracee.signal_mask()?;
        tracee.set_signal_mask(u64::MAX)?;

        let instruction = tracee.read_code(registers.instruction())?;
        tracee.write_code(registers.instruction(), CALL_INSTRUCTION)?;
        Ok(Injector { tracee, registers, instruction, signal_mask })
    }

    pub(crate) fn call(&self, call: Sysno, arguments: [u64; 6]) -> Result<u64, Halt> {
        self.tracee.set_registers(&self.registers.with_next_call(call, arguments))?;

        // The call stops at its beginning and at its end. A trap behind it would change the program's own SIGTRAP.
        let mut edges = 0;
        while edges < 2 {
            self.tracee.resume_to_edge(0)?;
            match self.tracee.wait()? {
                Stop::Edge => edges += 1,
                Stop::Call | Stop::Signal(libc::SIGSTOP) => {}
                _ => return Err(Halt::at("prepare a program")(Errno::ESRCH)),
            }
        }

        match self.tracee.result()? {
            error @ -4095..0 => Err(Halt::at("prepare a program")(Errno::from_raw(-error as i32))),
            result => Ok(result.cast_unsigned()),
        }
    }

    /// Installs the filter, which is first written to that address.
    fn install_filter(&self, room: u64) -> Result<(), Halt> {
        let program = filter::program();
        let instructions = Pointer::new(room + size_of::<SockFprog>() as u64);
        let header = SockFprog { length: program.len() as u16, instructions, ..SockFprog::default() };
        self.tracee.write(Pointer::new(room), &header).map_err(Halt::at("write a filter"))?;
        self.tracee.write_array(instructions, &program).map_err(Halt::at("write a filter"))?;

        // Without the flag, the kernel may slow down all programs against speculative attacks.
        let arguments = [libc::SECCOMP_SET_MODE_FILTER.into(), libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW, room, 0, 0, 0];
        if self.call(Sysno::seccomp, arguments).is_ok() {
            return Ok(());
        }

        // Only the administrator of a namespace may filter programs that can gain rights.
        self.call(Sysno::prctl, [libc::PR_SET_NO_NEW_PRIVS as u64, 1, 0, 0, 0, 0])?;
        self.call(Sysno::seccomp, arguments).map(drop)
    }

    fn end(self) -> Result<(), Halt> {
        self.tracee.write_code(self.registers.instruction(), self.instruction)?;
        self.tracee.set_signal_mask(self.signal_mask)?;
        self.tracee.set_registers(&self.registers.without_call())
    }
}
