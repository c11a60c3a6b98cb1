//! The calls that read clocks, and those that sleep.

use std::time::Duration;

use nix::errno::Errno;
use nix::libc;

use super::arguments::Timeout;
use super::{Call, CallResult, Outcome};
use crate::abi::{Pointer, Timespec, Timeval, Timex, Timezone};
use crate::machine::Machines;
use crate::process::Processes;
use crate::time::{self, ClockKind, Deadline};
use crate::wait::{OnSignal, Wait};

/// The time by which Linux lets a sleep be late (`PR_SET_TIMERSLACK`).
const USUAL_SLACK: Duration = Duration::from_micros(50);

/// The longest sleep of Go's monitor thread while it looks often.
const SHORT_SLEEP: Duration = Duration::from_millis(2);

pub(super) fn read(processes: &Processes, call: &Call, clock: i32, place: Pointer<Timespec>) -> CallResult {
    if let Some(kind) = ClockKind::of(clock) {
        call.tracee.write(place, &time::timespec(call.read_clock(kind)))?;
        return Ok(Outcome::Idle(0));
    }

    // A thread that waits for its CPU time must not be put to sleep.
    call.tracee.write(place, &time::timespec(cpu_time(processes, call, clock)?))?;
    Ok(Outcome::DONE)
}

fn cpu_time(processes: &Processes, call: &Call, clock: i32) -> Result<Duration, Errno> {
    // A negative id is the CPU time of a thread or process (clock_getcpuclockid(3)); the caller's own stands for it.
    const OF_THREAD: i32 = 4;

    match clock {
        libc::CLOCK_THREAD_CPUTIME_ID => Ok(processes.thread(call.thread).cpu_time()),
        ..0 if clock & OF_THREAD != 0 => Ok(processes.thread(call.thread).cpu_time()),
        libc::CLOCK_PROCESS_CPUTIME_ID | ..0 => Ok(processes.process(call.process).cpu_time()),
        _ => Err(Errno::EINVAL),
    }
}

pub(super) fn read_time_of_day(call: &Call, place: Pointer<Timeval>, zone: Pointer<Timezone>) -> CallResult {
    call.tracee.write_optional(place, &time::timeval(call.read_clock(ClockKind::Wall)))?;
    call.tracee.write_optional(zone, &Timezone::default())?;
    Ok(Outcome::Idle(0))
}

pub(super) fn tell_resolution(call: &Call, place: Pointer<Timespec>) -> CallResult {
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
    machines: &Machines,
    call: &mut Call,
    length: Pointer<Timespec>,
    rest: Pointer<Timespec>,
) -> CallResult {
    if !call.has_waited() {
        let length = time::of_timespec(call.tracee.read(length)?)?;

        // Go's `usleep` is this call, and does not ask for the rest.
        let is_of_monitor = rest.is_null() && length < SHORT_SLEEP;
        let slack = if is_of_monitor { machines.slack() } else { USUAL_SLACK };
        begin_sleep(call, length + slack, rest);
    }
    Ok(await_deadline(call))
}

/// Handles clock_nanosleep(2).
pub(super) fn sleep_on(
    call: &mut Call,
    clock: i32,
    flags: i32,
    time: Pointer<Timespec>,
    rest: Pointer<Timespec>,
) -> CallResult {
    if !call.has_waited() {
        let time = time::of_timespec(call.tracee.read(time)?)?;
        let clock = ClockKind::of(clock).ok_or(Errno::EINVAL)?;

        if flags & libc::TIMER_ABSTIME == 0 {
            begin_sleep(call, time + USUAL_SLACK, rest);
        } else {
            call.state.deadline = Some(Deadline { clock, at: time });
        }
    }
    Ok(await_deadline(call))
}

fn begin_sleep(call: &mut Call, length: Duration, rest: Pointer<Timespec>) {
    call.state.deadline = call.deadline(Some(length));
    call.state.rest = Some(Timeout::Timespec(rest));
}

fn await_deadline(call: &Call) -> Outcome {
    if !call.has_passed(call.state.deadline) {
        return Outcome::Wait(Wait::until(call.state.deadline, OnSignal::Fail));
    }
    if call.has_waited() { Outcome::DONE } else { Outcome::Idle(0) }
}
