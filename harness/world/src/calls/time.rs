//! Clocks, sleeps and timers.

use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{Itimerspec, Itimerval, Sigevent, Timespec, Timex};
use crate::descriptor::Kind;
use crate::process::timers::{Effect, Setting, TimerId};
use crate::time::{self, ClockKind, Deadline};
use crate::wait::{OnSignal, Wait};
use crate::world::World;

/// The time by which Linux lets a sleep be late (`PR_SET_TIMERSLACK`).
const USUAL_SLACK: Duration = Duration::from_micros(50);

/// The longest sleep of Go's monitor thread while it looks often.
const SHORT_SLEEP: Duration = Duration::from_millis(2);

impl World {
    pub(super) fn tell_time(&mut self, call: &Call) -> CallResult {
        let [first, second, ..] = call.arguments;
        let wall = self.read_clock(call.machine, ClockKind::Wall);

        match call.number {
            Sysno::time => {
                call.tracee.write_optional(first, &wall.as_secs())?;
                return Ok(Outcome::Idle(wall.as_secs().cast_signed()));
            }
            Sysno::gettimeofday => {
                call.tracee.write_optional(first, &time::timeval(wall))?;
                call.tracee.write_optional(second, &0_u64)?;
            }
            _ => {
                call.tracee.write(second, &time::timespec(self.reading_of(call, call.int(0))?))?;
                // A thread that waits for its CPU time must not be put to sleep.
                if ClockKind::of(call.int(0)).is_none() {
                    return Ok(Outcome::DONE);
                }
            }
        }
        Ok(Outcome::Idle(0))
    }

    fn reading_of(&self, call: &Call, clock: i32) -> Result<Duration, Errno> {
        // A negative id is the CPU time of a thread or process (clock_getcpuclockid(3)); the caller's own stands for it.
        const OF_THREAD: i32 = 4;

        match (ClockKind::of(clock), clock) {
            (Some(kind), _) => Ok(self.read_clock(call.machine, kind)),
            (None, libc::CLOCK_THREAD_CPUTIME_ID) => Ok(self.thread(call.thread).cpu_time),
            (None, ..0) if clock & OF_THREAD != 0 => Ok(self.thread(call.thread).cpu_time),
            (None, libc::CLOCK_PROCESS_CPUTIME_ID | ..0) => Ok(self.process(call.process).cpu_time),
            (None, _) => Err(Errno::EINVAL),
        }
    }

    pub(super) fn tell_resolution(call: &Call) -> CallResult {
        call.tracee.write_optional(call.arguments[1], &Timespec { seconds: 0, nanoseconds: 1 })?;
        Ok(Outcome::DONE)
    }

    /// Answers adjtimex(2) as for a clock that is in order, and cannot be changed.
    pub(super) fn tell_clock_state(&mut self, call: &Call) -> CallResult {
        let address = call.arguments[usize::from(call.number == Sysno::clock_adjtime)];
        if call.tracee.read::<u32>(address)? != 0 {
            return Err(Errno::EPERM.into());
        }

        let time = time::timeval(self.read_clock(call.machine, ClockKind::Wall));
        let state = Timex { time, tick: 10_000, ..Timex::default() };
        call.tracee.write(address, &state)?;
        Ok(Outcome::DONE)
    }

    pub(super) fn sleep(&mut self, call: &Call) -> CallResult {
        if !self.state(call).has_waited {
            self.state(call).deadline = self.end_of_sleep(call)?;
        }

        let deadline = self.state(call).deadline;
        match self.has_passed(call, deadline) {
            true if self.state(call).has_waited => Ok(Outcome::DONE),
            true => Ok(Outcome::Idle(0)),
            false => Ok(Outcome::Wait(Wait::until(deadline, OnSignal::Fail))),
        }
    }

    fn end_of_sleep(&mut self, call: &Call) -> Result<Option<Deadline>, Errno> {
        let [time, rest] =
            if call.number == Sysno::nanosleep { [0, 1] } else { [2, 3] }.map(|index| call.arguments[index]);
        let time = time::of_timespec(call.tracee.read(time)?)?;

        if call.number == Sysno::clock_nanosleep {
            let clock = ClockKind::of(call.int(0)).ok_or(Errno::EINVAL)?;
            if call.int(1) & libc::TIMER_ABSTIME != 0 {
                return Ok(Some(Deadline { clock, at: time }));
            }
        }

        // Go's `usleep` is the older call, and does not ask for the rest.
        let is_of_monitor = call.number == Sysno::nanosleep && rest == 0 && time < SHORT_SLEEP;
        let slack = if is_of_monitor { self.hardware.slack } else { USUAL_SLACK };

        self.state(call).rest_address = rest;
        Ok(self.deadline(call, Some(time + slack)))
    }

    /// Handles alarm(2) and the timer of real time of setitimer(2). The timers of CPU time never expire.
    pub(super) fn alarm(&mut self, call: &Call) -> CallResult {
        let [_, second, third, ..] = call.arguments;
        let timer = match self.process(call.process).alarm {
            Some(timer) => timer,
            None => {
                let timer = self.add_timer(call.machine, Some(ClockKind::Monotonic), Effect::Alarm(call.process));
                *self.process_mut(call.process).alarm.insert(timer)
            }
        };

        if call.number == Sysno::alarm {
            let value = Duration::from_secs(call.int(0).cast_unsigned().into());
            let left = self.set_timer(timer, Setting { value, interval: Duration::ZERO }, false).value;
            let rounded = (left + Duration::from_millis(500)).as_secs().max(u64::from(!left.is_zero()));
            return Ok(Outcome::Return(rounded.cast_signed()));
        }

        let before = match call.number {
            _ if call.int(0) != libc::ITIMER_REAL => Setting::default(),
            Sysno::getitimer => self.timer_setting(timer),
            _ => {
                let Itimerval { interval, value } = call.tracee.read_optional(second)?.unwrap_or_default();
                let setting = Setting { interval: time::of_timeval(interval)?, value: time::of_timeval(value)? };
                self.set_timer(timer, setting, false)
            }
        };

        let address = if call.number == Sysno::getitimer { second } else { third };
        let before = Itimerval { interval: time::timeval(before.interval), value: time::timeval(before.value) };
        call.tracee.write_optional(address, &before)?;
        Ok(Outcome::DONE)
    }

    pub(super) fn create_timer(&mut self, call: &Call) -> CallResult {
        let process = call.process;
        let id = self.process(process).timers.iter().position(Option::is_none);
        let id = id.unwrap_or(self.process(process).timers.len());

        let usual = Sigevent { value: [id as i32, 0], signal: libc::SIGALRM, delivery: libc::SIGEV_SIGNAL, thread: 0 };
        let Sigevent { value, signal, delivery, thread } =
            call.tracee.read_optional(call.arguments[1])?.unwrap_or(usual);
        let thread = match delivery {
            libc::SIGEV_THREAD_ID => Some(self.find_thread(process, thread).ok_or(Errno::EINVAL)?),
            _ => None,
        };
        let effect = match delivery {
            libc::SIGEV_NONE => Effect::None,
            _ => Effect::Signal { process, thread, signal, id: id as i32, value },
        };

        call.tracee.write(call.arguments[2], &(id as i32))?;
        let timer = self.add_timer(call.machine, ClockKind::of(call.int(0)), effect);

        let timers = &mut self.process_mut(process).timers;
        timers.resize(timers.len().max(id + 1), None);
        timers[id] = Some(timer);
        Ok(Outcome::DONE)
    }

    pub(super) fn use_timer(&mut self, call: &Call) -> CallResult {
        let id = call.int(0) as usize;
        let timer = self.process(call.process).timers.get(id).copied().flatten().ok_or(Errno::EINVAL)?;

        match call.number {
            Sysno::timer_settime | Sysno::timer_gettime => self.exchange_setting(call, timer)?,
            Sysno::timer_delete => {
                self.process_mut(call.process).timers[id] = None;
                self.remove_timer(timer);
            }
            _ => {}
        }
        Ok(Outcome::DONE)
    }

    pub(super) fn create_timerfd(&mut self, call: &Call) -> CallResult {
        let descriptor = self.execute_call(call)?;
        let timer = self.add_timer(call.machine, ClockKind::of(call.int(0)), Effect::None);

        let description = self.add_descriptor(call, descriptor, Kind::Timer(timer), call.int(1));
        self.timer_mut(timer).effect = Effect::Notify(description.source());
        Ok(Outcome::Return(descriptor))
    }

    pub(super) fn use_timerfd(&mut self, call: &Call) -> CallResult {
        let Kind::Timer(timer) = self.description(call, call.int(0))?.kind else { return Err(Errno::EINVAL.into()) };
        self.exchange_setting(call, timer)?;
        Ok(Outcome::DONE)
    }

    /// Handles the calls that get or set the times of a timer. Both kinds of timers have the same arguments.
    fn exchange_setting(&mut self, call: &Call, timer: TimerId) -> Result<(), CallError> {
        let [_, second, third, fourth, ..] = call.arguments;

        let (before, address) = match call.number {
            Sysno::timer_gettime | Sysno::timerfd_gettime => (self.timer_setting(timer), second),
            _ => {
                let Itimerspec { interval, value } = call.tracee.read(third)?;
                let setting = Setting { interval: time::of_timespec(interval)?, value: time::of_timespec(value)? };
                (self.set_timer(timer, setting, call.int(1) & libc::TIMER_ABSTIME != 0), fourth)
            }
        };

        let before = Itimerspec { interval: time::timespec(before.interval), value: time::timespec(before.value) };
        Ok(call.tracee.write_optional(address, &before)?)
    }
}
