//! The calls that make, set and read timers.

use nix::errno::Errno;
use nix::libc;

use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{Fd, Itimerspec, Itimerval, Pointer, Sigevent, TimerSignal};
use crate::descriptor::Kind;
use crate::process::Processes;
use crate::scheduler::Scheduler;
use crate::time::{self, ClockKind};
use crate::timers::{Effect, IntervalTimer, Setting, TimerClock, TimerId, Timers};
use crate::world::World;

/// A timer, as a call names it.
#[derive(Clone, Copy)]
pub(super) enum Timer {
    /// One of timer_create(2).
    Numbered(i32),
    /// A timerfd.
    Open(Fd),
}

/// Handles getitimer(2).
pub(super) fn get_interval(world: &mut World, call: &Call, which: i32, place: Pointer<Itimerval>) -> CallResult {
    let timer = find_interval_timer(&mut world.timers, call, which)?;
    tell_interval(call, place, world.timers.setting(&world.timeline, &world.processes, timer))
}

/// Handles setitimer(2).
pub(super) fn set_interval(
    world: &mut World,
    call: &Call,
    which: i32,
    new: Pointer<Itimerval>,
    old: Pointer<Itimerval>,
) -> CallResult {
    let timer = find_interval_timer(&mut world.timers, call, which)?;
    let Itimerval { interval, value } = call.tracee.read_optional(new)?.unwrap_or_default();
    let setting = Setting { interval: time::of_timeval(interval)?, value: time::of_timeval(value)? };
    tell_interval(call, old, world.set_timer(timer, setting, false))
}

fn find_interval_timer(timers: &mut Timers, call: &Call, which: i32) -> Result<TimerId, Errno> {
    let which = IntervalTimer::of(which).ok_or(Errno::EINVAL)?;
    Ok(timers.interval_timer(call.process, call.machine, which))
}

fn tell_interval(call: &Call, place: Pointer<Itimerval>, Setting { interval, value }: Setting) -> CallResult {
    call.tracee.write_optional(place, &Itimerval { interval: time::timeval(interval), value: time::timeval(value) })?;
    Ok(Outcome::DONE)
}

pub(super) fn create(
    timers: &mut Timers,
    processes: &mut Processes,
    call: &Call,
    clock: i32,
    event: Pointer<Sigevent>,
    place: Pointer<i32>,
) -> CallResult {
    let number = timers.free_number(call.process);
    let usual = Sigevent { value: [number, 0], signal: libc::SIGALRM, delivery: libc::SIGEV_SIGNAL, thread: 0 };
    let Sigevent { value, signal, delivery, thread } = call.tracee.read_optional(event)?.unwrap_or(usual);

    let info = TimerSignal { signal, code: libc::SI_TIMER, timer: number, value, ..TimerSignal::default() };
    let effect = match delivery {
        libc::SIGEV_NONE => Effect::None,
        libc::SIGEV_THREAD_ID => {
            let thread = processes.find_thread(call.process, thread).ok_or(Errno::EINVAL)?;
            Effect::Signal(call.process, Some(thread), info)
        }
        _ => Effect::Signal(call.process, None, info),
    };

    let clock = match ClockKind::of(clock) {
        Some(kind) => TimerClock::Machine(kind),
        None => TimerClock::Cpu(processes.find_cpu_clock(call.thread, clock).ok_or(Errno::EINVAL)?),
    };

    call.tracee.write(place, &number)?;
    let timer = timers.add(call.machine, clock, effect);
    timers.give_number(call.process, number, timer);
    Ok(Outcome::DONE)
}

/// Handles timer_getoverrun(2).
pub(super) fn count_overruns(timers: &Timers, call: &Call, number: i32) -> CallResult {
    let timer = timers.find(call.process, number).ok_or(Errno::EINVAL)?;
    Ok(Outcome::Return(timers.overruns(timer).into()))
}

pub(super) fn delete(timers: &mut Timers, scheduler: &mut Scheduler, call: &Call, number: i32) -> CallResult {
    if timers.remove_numbered(scheduler, call.process, number) { Ok(Outcome::DONE) } else { Err(Errno::EINVAL.into()) }
}

pub(super) fn create_timerfd(timers: &mut Timers, call: &mut Call, clock: i32, flags: i32) -> CallResult {
    let clock = ClockKind::of(clock).ok_or(Errno::EINVAL)?;
    let descriptor = call.execute_for_descriptor()?;
    let timer = timers.add(call.machine, TimerClock::Machine(clock), Effect::None);

    let description = call.descriptors.add(descriptor, Kind::Timer(timer), flags);
    timers.set_effect(timer, Effect::Notify(description.source()));
    Ok(Outcome::descriptor(descriptor))
}

pub(super) fn get(world: &mut World, call: &Call, timer: Timer, place: Pointer<Itimerspec>) -> CallResult {
    let timer = find(world, call, timer)?;
    tell(call, place, world.timers.setting(&world.timeline, &world.processes, timer))
}

pub(super) fn set(
    world: &mut World,
    call: &Call,
    timer: Timer,
    flags: i32,
    new: Pointer<Itimerspec>,
    old: Pointer<Itimerspec>,
) -> CallResult {
    let timer = find(world, call, timer)?;
    let Itimerspec { interval, value } = call.tracee.read(new)?;
    let setting = Setting { interval: time::of_timespec(interval)?, value: time::of_timespec(value)? };

    let is_absolute = flags & libc::TIMER_ABSTIME != 0;
    tell(call, old, world.set_timer(timer, setting, is_absolute))
}

fn find(world: &mut World, call: &Call, timer: Timer) -> Result<TimerId, CallError> {
    match timer {
        Timer::Numbered(number) => Ok(world.timers.find(call.process, number).ok_or(Errno::EINVAL)?),
        Timer::Open(descriptor) => match world.description(call, descriptor)?.kind {
            Kind::Timer(timer) => Ok(timer),
            _ => Err(Errno::EINVAL.into()),
        },
    }
}

fn tell(call: &Call, place: Pointer<Itimerspec>, Setting { interval, value }: Setting) -> CallResult {
    let times = Itimerspec { interval: time::timespec(interval), value: time::timespec(value) };
    call.tracee.write_optional(place, &times)?;
    Ok(Outcome::DONE)
}
