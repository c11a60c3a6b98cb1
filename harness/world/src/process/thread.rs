//! One thread: where it stands, and what the world has to remember until it goes on.

use std::time::Duration;

use syscalls::Sysno;

use super::ProcessId;
use crate::abi::{Pointer, SignalSet};
use crate::arch;
use crate::calls::CallState;
use crate::halt::Halt;
use crate::scheduler::Pace;
use crate::tracee::spin::Cycle;
use crate::tracee::{CallRegisters, Registers, Tracee};

pub(crate) struct Thread {
    tracee: Tracee,
    process: ProcessId,
    /// Its number among the threads of its machine.
    number: u64,
    /// Its id in each namespace of its process; empty until it is needed.
    ids: Vec<i32>,
    /// Its registers at its last call. They lose the number of one that has made a thread or a program.
    registers: Registers,
    /// The call at which it stands, unless that was answered.
    call: Option<CallState>,
    /// The state with which its last call begins if it makes that again.
    repetition: Option<CallState>,
    /// Its own mask, while all signals are blocked until it has done that.
    mask_to_restore: Option<SignalSet>,
    /// Set if its last `clone` was for a thread, and not for a process.
    makes_thread: bool,
    /// The word that is cleared when it ends (set_tid_address(2)).
    clear_on_exit: Pointer<u32>,
    spin: Option<Spin>,
    pace: Pace,
    pub(super) cpu_time: Duration,
    pub wishes: Wishes,
    /// The number of the busy loops for which its program has got breakpoints, or needs none.
    pub known_loops: usize,
    /// Set if one of those has stopped it, and it has not gone on since.
    pub is_at_breakpoint: bool,

    /// Set until it was seen without a pending signal.
    pub(super) may_have_signal: bool,
    /// The signals that its wait blocks; null for its own mask.
    pub(super) wait_mask: Pointer<SignalSet>,
    /// The registers with which the kernel restarts or fails the call that a signal has interrupted.
    pub(super) interrupted: Option<Registers>,
    /// Set while it waits in a call that fails if its process is stopped and continued.
    pub(super) wait_ends_at_stop: bool,
    /// Set if that has happened.
    pub(super) was_continued: bool,
    /// The signal with which it goes on at its next turn, or 0.
    deferred_signal: i32,
    /// Set while a SIGSTOP is pending that was only meant to interrupt it.
    is_to_be_stopped: bool,
}

/// What a thread has asked of the scheduler. The threads and processes that it makes inherit this.
#[derive(Clone, Copy, Default)]
pub(crate) struct Wishes {
    pub niceness: i32,
    /// The set of its processors, unless it has all.
    pub processors: Option<u64>,
}

/// A thread's wait in a cycle.
pub(crate) struct Spin {
    pub cycle: Cycle,
    /// The simulated time that it has slept there.
    pub slept: Duration,
}

impl Thread {
    pub(super) fn new(tracee: Tracee, process: ProcessId, number: u64) -> Result<Thread, Halt> {
        Ok(Thread {
            tracee,
            process,
            number,
            ids: Vec::new(),
            registers: tracee.registers()?.without_call(),
            call: None,
            repetition: None,
            mask_to_restore: None,
            makes_thread: false,
            clear_on_exit: Pointer::NULL,
            spin: None,
            pace: Pace::default(),
            cpu_time: Duration::ZERO,
            wishes: Wishes::default(),
            known_loops: 0,
            is_at_breakpoint: false,
            may_have_signal: false,
            wait_mask: Pointer::NULL,
            interrupted: None,
            wait_ends_at_stop: false,
            was_continued: false,
            deferred_signal: 0,
            is_to_be_stopped: false,
        })
    }

    pub(crate) fn tracee(&self) -> Tracee {
        self.tracee
    }

    pub(crate) fn process(&self) -> ProcessId {
        self.process
    }

    pub(crate) fn number(&self) -> u64 {
        self.number
    }

    pub(crate) fn registers(&self) -> &Registers {
        &self.registers
    }

    pub(crate) fn pace(&self) -> Pace {
        self.pace
    }

    pub(crate) fn pace_mut(&mut self) -> &mut Pace {
        &mut self.pace
    }

    pub(crate) fn cpu_time(&self) -> Duration {
        self.cpu_time
    }

    /// Returns its id in the namespace of this depth.
    pub(crate) fn id_at(&mut self, depth: usize) -> Option<i32> {
        if depth == 0 {
            return Some(self.tracee.0.as_raw());
        }

        if self.ids.is_empty() {
            self.ids = self.tracee.status().ok()?.ids("NSpid");
        }
        self.ids.get(depth).copied()
    }

    /// Gives it the id of its process, as the kernel does when one of several threads executes a program.
    pub(crate) fn become_leader(&mut self, leader: Tracee) {
        self.tracee = leader;
        self.ids.clear();
    }

    /// Gives it a number on another machine. What it has done so far must leave no trace in what it sees there.
    pub(super) fn begin_anew(&mut self, number: u64) {
        self.number = number;
        self.pace = Pace::default();
        self.cpu_time = Duration::ZERO;
    }

    // ---- calls

    /// Notes that it has stopped at a call, and returns the time that this takes.
    pub(crate) fn begin_call(&mut self, is_of_harness: bool) -> Result<Duration, Halt> {
        assert!(self.call.is_none(), "a thread goes on only after its call has ended");

        let before = std::mem::replace(&mut self.registers, arch::calls::as_made(self.tracee.registers()?));

        if let Some(mask) = self.mask_to_restore.take() {
            self.tracee.set_signal_mask(mask)?;
        }

        // The handler of a signal that the world does not know of may make other calls first.
        let is_same = before.call_number() == self.registers.call_number() && before.stack() == self.registers.stack();
        self.call = Some(self.repetition.take().filter(|_| is_same).unwrap_or_default());
        self.interrupted = None;
        Ok(self.pace.begin_call(is_of_harness))
    }

    /// Returns the state of the call at which it stands, unless that was answered.
    pub(crate) fn call(&self) -> Option<&CallState> {
        self.call.as_ref()
    }

    /// Keeps the state of its call for the next evaluation.
    pub(crate) fn begin_wait(&mut self, state: CallState, ends_at_stop: bool) {
        *self.call.as_mut().expect("a thread waits in a call") = state;
        self.wait_ends_at_stop = ends_at_stop;
        self.pace.begin_wait();
    }

    /// Notes that it is about to make its call again.
    pub(crate) fn expect_repetition(&mut self, state: CallState) -> Result<(), Halt> {
        self.repetition = Some(state);

        // To the program it is still the same call, so a signal has to interrupt that, and must not come before it.
        if self.may_have_signal {
            self.mask_to_restore = Some(self.tracee.signal_mask()?);
            self.tracee.set_signal_mask(SignalSet::MAX)?;
        }
        Ok(())
    }

    /// Returns true if its process was stopped and continued during a wait that ends by that.
    pub(crate) fn was_continued(&self) -> bool {
        self.was_continued
    }

    /// Notes that its call was answered. Returns the time for which it has to sleep, if it seems to poll.
    pub(crate) fn end_call(&mut self, was_idle: bool) -> Option<Duration> {
        assert!(self.call.take().is_some(), "a call ends once");

        self.wait_mask = Pointer::NULL;
        self.wait_ends_at_stop = false;
        self.was_continued = false;
        self.pace.end_call(was_idle)
    }

    pub(crate) fn last_call_is_among(&self, calls: &[Sysno]) -> bool {
        calls.iter().any(|call| call.id() as u64 == self.registers.call_number())
    }

    /// Notes that its last call has made a thread or a program, and so cannot begin anew.
    pub(crate) fn forget_last_call(&mut self) {
        self.registers = self.registers.without_call();
    }

    pub(crate) fn makes_thread(&self) -> bool {
        self.makes_thread
    }

    pub(crate) fn set_makes_thread(&mut self, makes_thread: bool) {
        self.makes_thread = makes_thread;
    }

    pub(crate) fn clear_on_exit(&self) -> Pointer<u32> {
        self.clear_on_exit
    }

    pub(crate) fn set_clear_on_exit(&mut self, word: Pointer<u32>) {
        self.clear_on_exit = word;
    }

    // ---- cycles

    pub(crate) fn defer_signal(&mut self, signal: i32) {
        self.deferred_signal = signal;
    }

    pub(crate) fn has_deferred_signal(&self) -> bool {
        self.deferred_signal != 0
    }

    pub(crate) fn take_deferred_signal(&mut self) -> i32 {
        std::mem::take(&mut self.deferred_signal)
    }

    pub(crate) fn is_spinning(&self) -> bool {
        self.spin.is_some()
    }

    pub(crate) fn take_spin(&mut self) -> Option<Spin> {
        self.spin.take()
    }

    pub(crate) fn set_spin(&mut self, spin: Spin) {
        self.spin = Some(spin);
    }

    /// Notes that the SIGSTOP is still pending by which the world has tried to interrupt it.
    pub(crate) fn expect_interruption(&mut self) {
        self.is_to_be_stopped = true;
    }

    /// Returns true if such a SIGSTOP was pending. It no longer is.
    pub(crate) fn take_interruption(&mut self) -> bool {
        std::mem::take(&mut self.is_to_be_stopped)
    }
}
