//! One evaluation of a call: who makes it and when, and how the kernel can be let make it.

use std::cell::Cell;
use std::rc::Rc;
use std::time::Duration;

use nix::errno::Errno;
use syscalls::Sysno;

use super::arguments::{Argument, Replaceable, Timeout};
use super::{CallError, CallResult, Outcome, disk};
use crate::abi::{Fd, Timespec};
use crate::descriptor::Table;
use crate::halt::Halt;
use crate::machine::MachineId;
use crate::process::{NamespaceId, ProcessId, Processes, ThreadId};
use crate::time::{self, ClockKind, Clocks, Deadline};
use crate::timeline::Timeline;
use crate::tracee::{self, CallRegisters, Registers, Stop, Tracee, Watchdog};
use crate::wait::{OnSignal, Wait};

/// The call at which the running thread stands, with what belongs to the caller: its memory, descriptors and clocks.
pub(crate) struct Call {
    pub thread: ThreadId,
    pub process: ProcessId,
    pub container: NamespaceId,
    pub machine: MachineId,
    pub is_of_harness: bool,
    pub tracee: Tracee,
    pub descriptors: Rc<Table>,
    /// The time of the world, which stands still during an evaluation.
    pub now: Duration,
    pub state: CallState,
    /// What it asks for and does not get, although it succeeds.
    pub ignored: Cell<Option<String>>,
    clocks: Clocks,
    number: Sysno,
    registers: Registers,
    /// The CPU time that the kernel may use for it.
    patience: Duration,
}

/// What has happened to a call so far.
#[derive(Clone, Copy, Default)]
pub(crate) struct CallState {
    /// The bytes that it has moved.
    pub progress: usize,
    /// The end of its time limit, which counts from its first evaluation.
    pub(super) deadline: Option<Deadline>,
    /// The time for which it has asked to sleep.
    pub(super) sleep: Duration,
    /// The place at which it is told the rest of its time.
    pub(super) rest: Option<Timeout>,
    /// Its way through the model of a disk.
    pub(super) stage: disk::Stage,
    has_waited: bool,
    is_executed: bool,
    /// The result that the kernel has left in registers which are otherwise as they were.
    result_in_place: Option<i64>,
}

impl CallState {
    /// Returns the state of a call that its thread makes again. Its time limit goes on.
    pub(crate) fn repeated(self) -> CallState {
        CallState { deadline: self.deadline, ..CallState::default() }
    }

    /// Returns the time that it waits for a healthy disk, if it does.
    pub(crate) fn sync_time(&self) -> Option<Duration> {
        if let disk::Stage::Syncing { length, .. } = self.stage { Some(length) } else { None }
    }
}

impl Call {
    /// Returns the call at which a thread stands; none if Linux has no call with its number.
    pub(crate) fn new(
        processes: &Processes,
        timeline: &Timeline,
        id: ThreadId,
        is_of_harness: bool,
        patience: Duration,
    ) -> Option<Call> {
        let thread = processes.thread(id);
        let process = processes.process(thread.process());

        Some(Call {
            thread: id,
            process: thread.process(),
            container: process.container(),
            machine: process.machine(),
            is_of_harness,
            tracee: thread.tracee(),
            descriptors: Rc::clone(process.descriptors()),
            now: timeline.now(),
            state: *thread.call().expect("the thread stands at a call"),
            ignored: Cell::new(None),
            clocks: *timeline.clocks(process.machine()),
            number: Sysno::new(thread.registers().call_number() as usize)?,
            registers: *thread.registers(),
            patience,
        })
    }

    /// Returns its number and its arguments, for a table. No handler looks at them.
    pub(crate) fn undecoded(&self) -> (Sysno, [Argument; 6]) {
        (self.number, Argument::all(self.registers.arguments()))
    }

    /// Returns true unless this is its first evaluation.
    pub(crate) fn has_waited(&self) -> bool {
        self.state.has_waited
    }

    /// Returns the state with which it is evaluated again.
    pub(crate) fn state_after_wait(&self) -> CallState {
        CallState { has_waited: true, ..self.state }
    }

    /// Returns its end if it is interrupted. A call that has done a part of its work returns that.
    pub(crate) fn outcome_of_interruption(&self) -> Outcome {
        match self.state.progress {
            0 => Outcome::Return(-(Errno::EINTR as i64)),
            progress => Outcome::count(progress),
        }
    }

    /// Returns true if a wait of it ends when its process is stopped and continued. A transfer is then cut short.
    pub(crate) fn ends_at_stop(&self, wait: Wait) -> bool {
        wait.ends_at_stop || self.state.progress > 0 && wait.on_signal != OnSignal::Defer
    }

    /// Records that something of it has no effect here.
    pub(crate) fn ignore(&self, what: impl Into<String>) {
        self.ignored.set(Some(what.into()));
    }

    // ---- time

    /// Returns the end of a wait that begins now.
    pub(super) fn after(&self, length: Duration) -> Deadline {
        self.clocks.after(length, self.now)
    }

    pub(crate) fn read_clock(&self, clock: ClockKind) -> Duration {
        self.clocks.read(clock, self.now)
    }

    /// Returns the time that a file gets which it changes.
    pub(crate) fn time_of_day(&self) -> Timespec {
        time::timespec(self.read_clock(ClockKind::Wall))
    }

    /// Returns the end of a time limit that began at its first evaluation.
    pub(super) fn deadline(&mut self, limit: Option<Duration>) -> Option<Deadline> {
        let fresh = self.after(limit?);
        Some(*self.state.deadline.get_or_insert(fresh))
    }

    /// Does the same for a limit that is read only then.
    pub(super) fn deadline_of(&mut self, timeout: Timeout) -> Result<Option<Deadline>, Errno> {
        if let Some(known) = self.state.deadline {
            return Ok(Some(known));
        }
        Ok(self.deadline(timeout.read(self.tracee)?))
    }

    pub(super) fn has_passed(&self, deadline: Option<Deadline>) -> bool {
        deadline.is_some_and(|deadline| self.clocks.left_until(deadline, self.now).is_zero())
    }

    /// Writes the rest of its time, if it asks for that.
    pub(crate) fn tell_rest(&self, deadline: Option<Deadline>) {
        if let (Some(deadline), Some(place)) = (deadline, self.state.rest) {
            let _ = place.write(self.tracee, self.clocks.left_until(deadline, self.now));
        }
    }

    // ---- the kernel

    /// Returns true once the kernel has made it. It cannot be made again at this stop.
    pub(super) fn is_executed(&self) -> bool {
        self.state.is_executed
    }

    /// Lets the kernel make it, which must not wait, and returns its result.
    pub(super) fn execute(&mut self) -> Result<i64, CallError> {
        self.execute_instead(self.number, self.registers.arguments())
    }

    /// Lets the kernel make it now if that is its outcome. It may take so long that its thread would seem to spin, and the signal
    /// by which the world looks at such a thread would cut it short.
    pub(super) fn finish(&mut self, outcome: Outcome) -> CallResult {
        if matches!(outcome, Outcome::Pass) { Ok(Outcome::Return(self.execute()?)) } else { Ok(outcome) }
    }

    /// Does what [`Call::execute`] does for a call that makes a descriptor.
    pub(super) fn execute_for_descriptor(&mut self) -> Result<Fd, CallError> {
        Ok(Fd(self.execute()? as i32))
    }

    /// Does the same with another value for one argument.
    pub(super) fn execute_with(&mut self, argument: Replaceable, value: i32) -> Result<i64, CallError> {
        self.execute_changed(|arguments| argument.replace_in(arguments, value))
    }

    /// Does the same after any such replacements.
    pub(super) fn execute_changed(&mut self, replace: impl FnOnce(&mut [u64; 6])) -> Result<i64, CallError> {
        let mut arguments = self.registers.arguments();
        replace(&mut arguments);
        self.execute_instead(self.number, arguments)
    }

    /// Does the same with another call in its place.
    pub(super) fn execute_instead(&mut self, number: Sysno, arguments: [u64; 6]) -> Result<i64, CallError> {
        assert!(!self.state.is_executed, "a stop lets one call through");
        self.state.is_executed = true;

        let is_changed = (number, arguments) != (self.number, self.registers.arguments());
        if is_changed {
            self.tracee.set_registers(&self.registers.with_call(number, arguments))?;
        }

        self.tracee.resume_to_edge(0)?;
        if self.await_stop()? != Stop::Edge {
            return Err(Halt::at("make a call")(Errno::ESRCH).into());
        }

        let result = self.tracee.result()?;
        if !is_changed {
            self.state.result_in_place = Some(result);
        }

        match result {
            // The kernel's own codes for a restart must not reach a program.
            -4095..=-512 => Err(Errno::EINTR.into()),
            -511..0 => Err(Errno::from_raw(-result as i32).into()),
            _ => Ok(result),
        }
    }

    fn await_stop(&self) -> Result<Stop, CallError> {
        let mut watchdog = Watchdog::new(self.tracee, self.patience);
        loop {
            if let Some((_, stop)) = tracee::next_stop(Some(self.tracee))? {
                return Ok(stop);
            }
            watchdog.look().map_err(CallError::Stuck)?;
        }
    }

    /// Gives it this result, whether the kernel has made it or not.
    pub(crate) fn answer(&self, result: i64) -> Result<(), Halt> {
        if self.state.result_in_place == Some(result) {
            return Ok(());
        }
        self.tracee.set_registers(&self.registers.with_result(result).without_call())
    }

    /// Lets its thread make it again.
    pub(crate) fn repeat(&self) -> Result<(), Halt> {
        self.tracee.set_registers(&self.registers.before_call())
    }
}
