//! The calls that read clocks, and those that sleep.

use std::time::Duration;

use nix::errno::Errno;
use nix::libc;

use super::arguments::Timeout;
use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{Pointer, Timespec, Timeval, Timex, Timezone};
use crate::machine::Machines;
use crate::process::Processes;
use crate::time::{self, ClockKind, Deadline};
use crate::wait::{OnSignal, Wait};

/// The time by which Linux lets a sleep be late (`PR_SET_TIMERSLACK`).
const USUAL_SLACK: Duration = Duration::from_micros(50);

pub(super) fn read(processes: &mut Processes, call: &Call, clock: i32, place: Pointer<Timespec>) -> CallResult {
    if let Some(kind) = ClockKind::of(clock) {
        call.tracee.write(place, &time::timespec(call.read_clock(kind)))?;
        return Ok(Outcome::Idle(0));
    }

    // A thread that waits for its CPU time must not be put to sleep.
    call.tracee.write(place, &time::timespec(cpu_time(processes, call, clock)?))?;
    Ok(Outcome::DONE)
}

fn cpu_time(processes: &mut Processes, call: &Call, clock: i32) -> Result<Duration, Errno> {
    let clock = processes.find_cpu_clock(call.thread, clock);
    clock.and_then(|clock| processes.read_cpu_clock(clock)).ok_or(Errno::EINVAL)
}

pub(super) fn read_time_of_day(call: &Call, place: Pointer<Timeval>, zone: Pointer<Timezone>) -> CallResult {
    call.tracee.write_optional(place, &time::timeval(call.read_clock(ClockKind::Wall)))?;
    call.tracee.write_optional(zone, &Timezone::default())?;
    Ok(Outcome::Idle(0))
}

pub(super) fn tell_resolution(
    processes: &mut Processes,
    call: &Call,
    clock: i32,
    place: Pointer<Timespec>,
) -> CallResult {
    if ClockKind::of(clock).is_none() {
        cpu_time(processes, call, clock)?;
    }

    call.tracee.write_optional(place, &Timespec { seconds: 0, nanoseconds: 1 })?;
    Ok(Outcome::DONE)
}

/// Answers adjtimex(2) as for a clock that is in order, and cannot be changed.
pub(super) fn tell_state(call: &Call, state: Pointer<Timex>) -> CallResult {
    if call.tracee.read(state)?.modes != 0 {
        return Err(Errno::EPERM.into());
    }

    let time = time::timeval(call.read_clock(ClockKind::Wall));
    call.tracee.write(state, &Timex { time, tick: 10_000, ..Timex::default() })?;
    Ok(Outcome::DONE)
}

/// Handles nanosleep(2).
pub(super) fn sleep(
    processes: &mut Processes,
    machines: &Machines,
    call: &mut Call,
    length: Pointer<Timespec>,
    rest: Pointer<Timespec>,
) -> CallResult {
    let monitor = &mut processes.process_mut(call.process).monitor;

    if !call.has_waited() {
        let length = time::of_timespec(call.tracee.read(length)?)?;
        begin_sleep(call, length, rest);

        if rest.is_null() {
            monitor.note_sleep(call.thread, call.tracee, length);
        }
    }

    let slack = if monitor.oversleeps(call.thread, call.state.sleep) { machines.slack() } else { Duration::ZERO };
    let outcome = await_deadline(call, call.state.deadline.map(|due| Deadline { at: due.at + slack, ..due }));

    if !matches!(outcome, Outcome::Wait(_)) {
        monitor.note_end_of_sleep(call.thread);
    }
    Ok(outcome)
}

/// Handles clock_nanosleep(2).
pub(super) fn sleep_on(
    processes: &mut Processes,
    call: &mut Call,
    clock: i32,
    flags: i32,
    time: Pointer<Timespec>,
    rest: Pointer<Timespec>,
) -> CallResult {
    if !call.has_waited() {
        let time = time::of_timespec(call.tracee.read(time)?)?;
        let Some(clock) = ClockKind::of(clock) else {
            cpu_time(processes, call, clock)?;
            return Err(CallError::refused("a sleep on a clock of CPU time", Errno::EINVAL));
        };

        if flags & libc::TIMER_ABSTIME == 0 {
            begin_sleep(call, time, rest);
        } else {
            call.state.deadline = Some(Deadline { clock, at: time });
        }
    }
    Ok(await_deadline(call, call.state.deadline))
}

fn begin_sleep(call: &mut Call, length: Duration, rest: Pointer<Timespec>) {
    call.state.sleep = length;
    call.state.deadline = call.deadline(Some(length + USUAL_SLACK));
    call.state.rest = Some(Timeout::Timespec(rest));
}

fn await_deadline(call: &Call, deadline: Option<Deadline>) -> Outcome {
    if !call.has_passed(deadline) {
        return Outcome::Wait(Wait::until(deadline, OnSignal::Fail));
    }
    if call.has_waited() { Outcome::DONE } else { Outcome::Idle(0) }
}
