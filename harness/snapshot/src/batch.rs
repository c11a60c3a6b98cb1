//! Lists of system calls that a traced thread makes in one go.
//!
//! Most state of a process can be read and set only by the process itself, and that takes thousands of calls. A stop for
//! each would cost far more than the call. So the process gets a *workspace*: some memory with a small loop, and with
//! room for a list of calls and for their data.

use std::fs::File;
use std::io::{IoSlice, IoSliceMut};
use std::ops::Range;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::Path;

use anyhow::{Context, Result, bail, ensure};
use grudge_linux::registers::CallRegisters;
use nix::libc;
use nix::sys::signal::Signal;
use nix::sys::uio::{RemoteIoVec, process_vm_readv, process_vm_writev};
use nix::sys::wait::WaitStatus;
use syscalls::Sysno;

use crate::arch;
use crate::tracee::{Tracee, result_of};

/// The addresses of the workspace. No runtime or sanitizer asks for them, and the kernel hands out those near the stack.
pub(crate) const WORKSPACE: Range<u64> = 0x4752_4447_0000..0x4752_4547_0000;

/// The address of the data, which the list of calls follows.
const DATA: u64 = WORKSPACE.start + 0x1000;

/// A call that every filter of a world stops at. It marks the end of a batch.
pub(crate) const END_MARK: Sysno = Sysno::getppid;

/// The words of a call in the list: its number, six arguments, whether it may fail, and its result.
const ENTRY_WORDS: usize = 9;
const RESULT_WORD: usize = 8;

pub(crate) const CODE_BYTES: usize = 128;

unsafe extern "C" {
    /// The loop, of which each processor has [its own](arch). A thread without a filter passes the mark, and stops at a breakpoint.
    safe static grudge_batch_code: [u8; CODE_BYTES];
}

/// Gives the process of a thread its workspace. `code` is an address in its private code, which is overwritten.
pub(crate) fn add_workspace(tracee: Tracee, code: u64) -> Result<()> {
    let rights = libc::PROT_READ | libc::PROT_WRITE | libc::PROT_EXEC;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS | libc::MAP_NORESERVE | libc::MAP_FIXED_NOREPLACE;
    let arguments = [WORKSPACE.start, WORKSPACE.end - WORKSPACE.start, rights as u64, flags as u64, u64::MAX, 0];

    tracee.call_from(code, Sysno::mmap, arguments).context("cannot add memory to a process")?;

    // Unlike process_vm_writev(2), this file lets the processor's cache of instructions know of a change.
    let memory = File::options().write(true).open(format!("/proc/{}/mem", tracee.0))?;
    Ok(memory.write_all_at(&grudge_batch_code, WORKSPACE.start)?)
}

fn write(tracee: Tracee, address: u64, bytes: &[u8]) -> Result<()> {
    let remote = RemoteIoVec { base: address as usize, len: bytes.len() };
    ensure!(process_vm_writev(tracee.0, &[IoSlice::new(bytes)], &[remote])? == bytes.len(), "a batch is too long");
    Ok(())
}

/// Calls for a thread to make, in their order. It stops at the first that fails.
#[derive(Default)]
pub(crate) struct Batch {
    data: Vec<u8>,
    calls: Vec<Entry>,
}

struct Entry {
    call: Sysno,
    arguments: [u64; 6],
    may_fail: bool,
}

/// The place of a call in its batch.
#[derive(Clone, Copy)]
pub(crate) struct CallId(usize);

/// The address of some data of a batch.
pub(crate) type Address = u64;

/// What the calls of a batch have returned and written.
pub(crate) struct Answers {
    bytes: Vec<u8>,
    /// The offset of the list of calls.
    list: usize,
}

impl Batch {
    pub(crate) fn call(&mut self, call: Sysno, arguments: &[u64]) -> CallId {
        self.add(call, arguments, false)
    }

    /// Adds a call after whose failure the others go on.
    pub(crate) fn attempt(&mut self, call: Sysno, arguments: &[u64]) -> CallId {
        self.add(call, arguments, true)
    }

    /// Adds a call that opens a file under the lowest free number.
    pub(crate) fn open(&mut self, path: impl AsRef<Path>, access: i32) -> CallId {
        let path = self.path(path);
        self.call(Sysno::openat, &[libc::AT_FDCWD as u64, path, access as u64])
    }

    /// Adds a call of prctl(2).
    pub(crate) fn control(&mut self, option: i32, arguments: &[u64]) -> CallId {
        self.call(Sysno::prctl, &[&[option as u64], arguments].concat())
    }

    fn add(&mut self, call: Sysno, given: &[u64], may_fail: bool) -> CallId {
        let mut arguments = [0; 6];
        arguments[..given.len()].copy_from_slice(given);

        self.calls.push(Entry { call, arguments, may_fail });
        CallId(self.calls.len() - 1)
    }

    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Address {
        let address = DATA + self.data.len() as u64;
        self.data.extend(bytes);
        self.data.resize(self.data.len().next_multiple_of(size_of::<u64>()), 0);
        address
    }

    pub(crate) fn words(&mut self, words: &[u64]) -> Address {
        self.bytes(&Vec::from_iter(words.iter().flat_map(|word| word.to_ne_bytes())))
    }

    /// Adds an array of ids of users, groups or processes.
    pub(crate) fn ids(&mut self, ids: impl IntoIterator<Item = u32>) -> Address {
        self.bytes(&Vec::from_iter(ids.into_iter().flat_map(u32::to_ne_bytes)))
    }

    pub(crate) fn path(&mut self, path: impl AsRef<Path>) -> Address {
        self.bytes(&[path.as_ref().as_os_str().as_bytes(), &[0]].concat())
    }

    /// Adds room for so many words, which a call fills.
    pub(crate) fn room(&mut self, words: usize) -> Address {
        self.words(&vec![0; words])
    }

    /// Lets a thread of a process with a workspace make the calls. It blocks all signals from then on.
    pub(crate) fn run(self, tracee: Tracee) -> Result<Answers> {
        let Batch { data: mut bytes, calls } = self;
        let list = bytes.len();
        for Entry { call, arguments: [a, b, c, d, e, f], may_fail } in &calls {
            let words: [u64; ENTRY_WORDS] = [call.id() as u64, *a, *b, *c, *d, *e, *f, u64::from(*may_fail), 0];
            bytes.extend(words.iter().flat_map(|word| word.to_ne_bytes()));
        }

        write(tracee, DATA, &bytes)?;
        run_list(tracee, DATA + list as u64..DATA + bytes.len() as u64)?;

        let remote = RemoteIoVec { base: DATA as usize, len: bytes.len() };
        process_vm_readv(tracee.0, &mut [IoSliceMut::new(&mut bytes)], &[remote])?;

        let answers = Answers { bytes, list };
        for (index, Entry { call, arguments, .. }) in calls.iter().enumerate().filter(|(_, entry)| !entry.may_fail) {
            result_of(answers.raw(CallId(index)))
                .with_context(|| format!("`{call}` with {arguments:x?} has failed"))?;
        }
        Ok(answers)
    }
}

/// Runs the loop of the workspace until it has ended.
fn run_list(tracee: Tracee, list: Range<u64>) -> Result<()> {
    let registers = tracee.registers()?;
    tracee.set_signal_mask(u64::MAX)?;
    tracee.set_registers(arch::with_list(registers, list).at_instruction(WORKSPACE.start).without_call())?;

    loop {
        match tracee.run()? {
            WaitStatus::Stopped(_, Signal::SIGTRAP) => return Ok(()),
            WaitStatus::PtraceEvent(..) if tracee.registers()?.call_number() == END_MARK.id() as u64 => return Ok(()),
            WaitStatus::PtraceEvent(..) => {}
            other => bail!("{tracee} has stopped unexpectedly: {other:?}"),
        }
    }
}

impl Answers {
    fn word_at(&self, offset: usize) -> u64 {
        u64::from_ne_bytes(*self.bytes[offset..].first_chunk().expect("it lies in the batch"))
    }

    /// Returns the result of a call that could not fail.
    pub(crate) fn raw(&self, call: CallId) -> u64 {
        self.word_at(self.list + size_of::<u64>() * (call.0 * ENTRY_WORDS + RESULT_WORD))
    }

    /// Returns that of an attempt, unless it has failed.
    pub(crate) fn result(&self, call: CallId) -> Option<u64> {
        result_of(self.raw(call)).ok()
    }

    pub(crate) fn words<const N: usize>(&self, address: Address) -> [u64; N] {
        std::array::from_fn(|index| self.word_at((address - DATA) as usize + size_of::<u64>() * index))
    }
}
