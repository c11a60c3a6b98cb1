//! One thread: its registers, its signals, and the stop at which it stands.

use anyhow::{Context, Result, bail, ensure};
use grudge_linux::registers::{CallRegisters, NO_CALL, Registers};
use nix::libc;
use nix::sys::wait::WaitStatus;
use nix::unistd::Pid;
use procfs::process::Task;
use syscalls::Sysno;

use super::credentials::Credentials;
use crate::arch::Traps;
use crate::batch::{Batch, END_MARK, WORKSPACE};
use crate::tracee::{ExtendedRegisters, Queue, SignalInfo, Tracee};

pub(crate) struct Thread {
    pub tracee: Tracee,
    /// Its id in each PID namespace, from that of the tracer to its own.
    pub ids: Vec<i32>,
    credentials: Credentials,
    stop: Stop,
    registers: Registers,
    extended_registers: ExtendedRegisters,
    signal_mask: u64,
    pending_signals: Vec<SignalInfo>,
    settings: Settings,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// The filter has stopped it before a call, which the tracer may still change or answer.
    BeforeCall,
    /// It has made a thread or a process, and has yet to get the result.
    InClone,
    /// It goes on with its registers as they are.
    Elsewhere,
}

/// What only the thread itself can tell.
#[derive(Default)]
struct Settings {
    /// A `stack_t` of sigaltstack(2).
    signal_stack: [u64; 3],
    clear_on_exit: u64,
    /// The address and the length of its list of robust futexes.
    robust_list: [u64; 2],
    name: [u64; 2],
    secure_bits: u64,
    traps: Traps,
}

impl Thread {
    /// Reads what the tracer can see of it.
    pub(super) fn examine(task: &Task) -> Result<Thread> {
        let tracee = Tracee(Pid::from_raw(task.tid));
        let status = task.status()?;
        let registers = tracee.registers()?;

        let stop = match tracee.event()? {
            libc::PTRACE_EVENT_SECCOMP if registers.call_number() != NO_CALL => Stop::BeforeCall,
            libc::PTRACE_EVENT_CLONE | libc::PTRACE_EVENT_FORK => Stop::InClone,
            libc::PTRACE_EVENT_SECCOMP | 0 => Stop::Elsewhere,
            _ => bail!("it is about to start a program"),
        };

        Ok(Thread {
            tracee,
            ids: status.nspid.clone().context("this kernel has no PID namespaces")?,
            credentials: Credentials::of(&status),
            stop,
            registers,
            extended_registers: tracee.extended_registers()?,
            signal_mask: tracee.signal_mask()?,
            pending_signals: pending_signals(tracee, Queue::OfThread)?,
            settings: Settings::default(),
        })
    }

    /// Returns its id as it knows it.
    pub(super) fn own_id(&self) -> u64 {
        self.ids.last().map_or(0, |id| *id as u64)
    }

    /// Lets it finish a call that cannot be made again.
    pub(super) fn leave_clone(&mut self) -> Result<()> {
        if self.stop == Stop::InClone {
            self.tracee.run_to_edge()?;
            self.registers = self.tracee.registers()?;
            self.stop = Stop::Elsewhere;
        }
        Ok(())
    }

    /// Asks it for the rest. Its process has a workspace.
    pub(super) fn question(&mut self) -> Result<()> {
        let mut batch = Batch::default();
        let signal_stack = batch.room(3);
        let clear_on_exit = batch.room(1);
        let robust_list = batch.room(2);
        let name = batch.room(2);

        batch.call(Sysno::sigaltstack, &[0, signal_stack]);
        batch.control(libc::PR_GET_TID_ADDRESS, &[clear_on_exit]);
        batch.call(Sysno::get_robust_list, &[0, robust_list, robust_list + 8]);
        batch.control(libc::PR_GET_NAME, &[name]);
        let secure_bits = batch.control(libc::PR_GET_SECUREBITS, &[]);
        let traps = Traps::ask(&mut batch);

        let answers = batch.run(self.tracee)?;
        self.settings = Settings {
            signal_stack: answers.words(signal_stack),
            clear_on_exit: answers.words::<1>(clear_on_exit)[0],
            robust_list: answers.words(robust_list),
            name: answers.words(name),
            secure_bits: answers.raw(secure_bits),
            traps: traps(&answers),
        };

        // It may have stood at the end of a call, but no longer does.
        self.registers = self.registers.with_hidden_of(&self.tracee.registers()?);
        Ok(())
    }

    /// Adds the calls by which a new thread becomes this one, but for its registers. `process` is the id of that.
    pub(super) fn restore_settings(&self, batch: &mut Batch, process: u64, of_tracer: &Credentials) {
        let Settings { signal_stack: [start, flags, length], clear_on_exit, robust_list, name, secure_bits, traps } =
            self.settings;

        // The kernel works out by itself whether the thread is on that stack.
        let signal_stack = batch.words(&[start, flags & !(libc::SS_ONSTACK as u64), length]);
        let name = batch.words(&name);

        batch.call(Sysno::sigaltstack, &[signal_stack]);
        batch.call(Sysno::set_tid_address, &[clear_on_exit]);
        batch.call(Sysno::set_robust_list, &robust_list);
        batch.control(libc::PR_SET_NAME, &[name]);
        traps.restore(batch);

        for info in &self.pending_signals {
            let address = batch.bytes(info);
            batch.call(Sysno::rt_tgsigqueueinfo, &[process, self.own_id(), number_of(info) as u64, address]);
        }
        self.credentials.restore(batch, secure_bits, of_tracer);
    }

    /// Lets it run its last batch. That keeps the registers which cannot be set at its own stop, so it gets them beforehand.
    pub(super) fn run_last(&self, batch: Batch) -> Result<()> {
        self.tracee.set_registers(self.registers)?;
        batch.run(self.tracee).map(drop)
    }

    /// Gives it its registers at its stop. It stands at the end of a batch, where the filter has stopped it.
    pub(super) fn restore_stop(&self) -> Result<()> {
        if self.stop != Stop::BeforeCall {
            self.tracee.run_to_edge()?;
        }
        self.restore_registers()
    }

    /// Does the same for the last thread of its process, which removes the workspace first.
    pub(super) fn restore_stop_without_workspace(&self) -> Result<()> {
        let tracee = self.tracee;
        let arguments = [WORKSPACE.start, WORKSPACE.end - WORKSPACE.start, 0, 0, 0, 0];

        tracee.set_registers(tracee.registers()?.with_call(Sysno::munmap, arguments))?;
        tracee.run_to_edge()?;
        tracee.result()?;

        // It gets back to the filter by the instruction of its own call.
        if self.stop == Stop::BeforeCall {
            tracee.set_registers(self.registers.before_call().with_next_call(END_MARK, self.registers.arguments()))?;

            let stop = tracee.run()?;
            ensure!(matches!(stop, WaitStatus::PtraceEvent(..)), "{tracee} has not come to its call: {stop:?}");
        }
        self.restore_registers()
    }

    fn restore_registers(&self) -> Result<()> {
        self.tracee.set_registers(self.registers)?;
        self.tracee.set_extended_registers(&self.extended_registers)?;
        self.tracee.set_signal_mask(self.signal_mask)
    }
}

/// Returns the number of a signal.
pub(super) fn number_of(info: &SignalInfo) -> i32 {
    i32::from_ne_bytes(*info.first_chunk().expect("it begins with that"))
}

/// Returns the signals of a queue, unless one of them could not be held back during a restore.
pub(super) fn pending_signals(tracee: Tracee, queue: Queue) -> Result<Vec<SignalInfo>> {
    let pending = tracee.pending_signals(queue)?;
    ensure!(pending.iter().all(|info| number_of(info) != libc::SIGSTOP), "it is about to be stopped");
    Ok(pending)
}
