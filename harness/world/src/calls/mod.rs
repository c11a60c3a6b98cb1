//! System calls. `table.rs` says what becomes of each, and the other files have those that the world makes itself.
//!
//! A handler may be called several times for one call, once after each wake. What it must remember between them is in
//! the [`CallState`].

mod describe;
mod descriptors;
mod disk;
mod files;
pub(crate) mod futex;
mod links;
mod machine;
mod names;
mod polling;
mod processes;
mod signals;
mod sockets;
mod stat;
mod table;
mod time;
mod transfer;

use std::time::Duration;

use nix::errno::Errno;
use syscalls::Sysno;

use crate::arch::CallRegisters;
use crate::halt::Halt;
use crate::machine::MachineId;
use crate::process::{ProcessId, Thread, ThreadId};
use crate::time::Deadline;
use crate::tracee::{Stop, Tracee};
use crate::wait::Wait;
use crate::world::World;

/// The call at which a thread stands.
#[derive(Clone, Copy)]
pub(crate) struct Call {
    pub thread: ThreadId,
    pub process: ProcessId,
    pub machine: MachineId,
    pub tracee: Tracee,
    pub number: Sysno,
    pub arguments: [u64; 6],
}

/// What has happened to a call so far.
#[derive(Default)]
pub(crate) struct CallState {
    /// Set once it has had to wait.
    pub has_waited: bool,
    /// The end of its time limit, which counts from its first evaluation.
    deadline: Option<Deadline>,
    /// The bytes that it has moved.
    progress: usize,
    /// The place in the queue of a futex, until it is woken.
    futex: Option<futex::QueueId>,
    /// Its way through the model of a disk.
    stage: disk::Stage,
    /// The address at which it is told the rest of its time, if a signal ends it.
    rest_address: u64,
    /// Set once the kernel has made it. It cannot be made again at this stop.
    is_executed: bool,
    /// The result that the kernel has left in registers which are otherwise as they were.
    pub result_in_place: Option<i64>,
}

/// The end of one evaluation of a call.
#[derive(Clone, Copy)]
pub(crate) enum Outcome {
    /// The kernel makes it, and will not wait.
    Pass,
    Return(i64),
    /// It returns this, having found nothing to do. A thread that does only that is slowed down.
    Idle(i64),
    Wait(Wait),
    /// The thread makes it again.
    Repeat,
}

pub(crate) enum CallError {
    /// The call fails.
    Errno(Errno),
    Halt(Halt),
}

pub(crate) type CallResult = Result<Outcome, CallError>;

impl From<Errno> for CallError {
    fn from(error: Errno) -> CallError {
        CallError::Errno(error)
    }
}

impl From<Halt> for CallError {
    fn from(halt: Halt) -> CallError {
        CallError::Halt(halt)
    }
}

impl Outcome {
    pub(crate) const DONE: Outcome = Outcome::Return(0);

    pub(crate) fn count(count: usize) -> Outcome {
        Outcome::Return(count as i64)
    }
}

impl Call {
    /// Returns an argument that the kernel reads as an `int`.
    pub(crate) fn int(&self, index: usize) -> i32 {
        self.arguments[index] as i32
    }

    pub(crate) fn name_of(number: u64) -> String {
        Sysno::new(number as usize).map_or_else(|| format!("system call {number}"), |call| call.name().to_owned())
    }
}

impl World {
    /// Returns the call at which a thread stands.
    pub(crate) fn call_of(&self, thread: ThreadId) -> Result<Call, Halt> {
        let Thread { tracee, process, registers, .. } = self.thread(thread);
        let number = registers.call_number();

        let Some(number) = Sysno::new(number as usize) else {
            return Err(Halt::Unsupported { place: self.place(thread), what: Call::name_of(number) });
        };
        let machine = self.process(*process).machine;
        Ok(Call { thread, process: *process, machine, tracee: *tracee, number, arguments: registers.arguments() })
    }

    pub(crate) fn state(&mut self, call: &Call) -> &mut CallState {
        self.thread_mut(call.thread).call.as_mut().expect("the thread stands at this call")
    }

    pub(crate) fn unsupported(&self, call: &Call, what: impl Into<String>) -> CallError {
        Halt::Unsupported { place: self.place(call.thread), what: what.into() }.into()
    }

    /// Lets the kernel make the call, which must not wait, and returns its result.
    fn execute_call(&mut self, call: &Call) -> Result<i64, CallError> {
        self.execute_instead(call, call.number, call.arguments)
    }

    /// Does the same with another call in its place.
    fn execute_instead(&mut self, call: &Call, number: Sysno, arguments: [u64; 6]) -> Result<i64, CallError> {
        assert!(!std::mem::replace(&mut self.state(call).is_executed, true), "a stop lets one call through");

        let is_changed = (number, arguments) != (call.number, call.arguments);
        if is_changed {
            call.tracee.set_registers(&self.thread(call.thread).registers.with_call(number, arguments))?;
        }

        call.tracee.resume_to_edge(0)?;
        if self.await_stop(call.thread)? != Stop::Edge {
            return Err(Halt::Killed(self.place(call.thread)).into());
        }

        let result = call.tracee.result()?;
        self.state(call).result_in_place = Some(result).filter(|_| !is_changed);
        if (-4095..0).contains(&result) { Err(error_of(result)) } else { Ok(result) }
    }

    /// Returns the end of a time limit that began at the first evaluation of a call.
    fn deadline(&mut self, call: &Call, limit: Option<Duration>) -> Option<Deadline> {
        let fresh = self.machines[call.machine.0].clocks.after(limit?, self.now);
        Some(*self.state(call).deadline.get_or_insert(fresh))
    }

    fn has_passed(&self, call: &Call, deadline: Option<Deadline>) -> bool {
        deadline.is_some_and(|deadline| self.left_until(call.machine, deadline).is_zero())
    }

    /// Completes a call that a signal ends. Returns its result if it has done a part of its work.
    pub(crate) fn result_so_far(&mut self, call: &Call, wait: Wait) -> Option<i64> {
        let rest = wait.deadline.map(|deadline| self.left_until(call.machine, deadline));
        let CallState { progress, rest_address, .. } = *self.state(call);

        if let Some(rest) = rest {
            let _ = match call.number {
                Sysno::select => call.tracee.write_optional(rest_address, &crate::time::timeval(rest)),
                _ => call.tracee.write_optional(rest_address, &crate::time::timespec(rest)),
            };
        }
        if progress > 0 { Some(progress as i64) } else { None }
    }
}

/// Converts a negative result. The kernel's own codes for a restart must not reach a program.
fn error_of(result: i64) -> CallError {
    if result <= -512 { Errno::EINTR.into() } else { Errno::from_raw(-result as i32).into() }
}
