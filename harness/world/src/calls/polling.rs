//! poll(2), select(2) and epoll(7).

use std::cell::RefCell;
use std::rc::Rc;

use nix::errno::Errno;
use nix::libc;

use super::arguments::Timeout;
use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{Fd, Pointer, SignalSet};
use crate::arch::EpollEvent;
use crate::descriptor::{Epoll, Interest, Kind, events};
use crate::scheduler::Scheduler;
use crate::time::Deadline;
use crate::tracee::quick_poll;
use crate::wait::{OnSignal, Source, Wait};
use crate::world::World;

/// The most descriptors of one call.
const MAX_DESCRIPTORS: usize = 1 << 20;

/// The events that make a descriptor a member of each of the three sets of select(2).
const SELECTED: [u32; 3] =
    [events::READABLE | events::HANG_UP | events::ERROR, events::WRITABLE | events::ERROR, events::URGENT];

/// Ends an evaluation that has found no event: the call waits for these sources, or its time is over.
fn await_events(
    scheduler: &mut Scheduler,
    call: &Call,
    sources: &[Source],
    deadline: Option<Deadline>,
    mask: Pointer<SignalSet>,
) -> Outcome {
    if call.has_passed(deadline) {
        return if call.has_waited() { Outcome::DONE } else { Outcome::Idle(0) };
    }

    for source in sources {
        scheduler.watch(call.thread, *source);
    }
    Outcome::Wait(Wait { mask, ..Wait::until(deadline, OnSignal::Fail) })
}

pub(crate) fn poll(
    world: &mut World,
    call: &mut Call,
    entries: Pointer<libc::pollfd>,
    count: u32,
    limit: Timeout,
    mask: Pointer<SignalSet>,
) -> CallResult {
    if count as usize > MAX_DESCRIPTORS {
        return Err(Errno::EINVAL.into());
    }
    let deadline = call.deadline_of(limit)?;

    let mut polled = call.tracee.read_array(entries, count as usize)?;
    let mut sources = Vec::new();
    for entry in &mut polled {
        if entry.fd < 0 {
            entry.revents = 0;
            continue;
        }

        entry.revents = match world.description(call, Fd(entry.fd)) {
            Ok(description) => {
                sources.push(description.source());
                (world.readiness(call.thread, &description) & (entry.events as u32 | events::ALWAYS)) as i16
            }
            Err(CallError::Errno(_)) => libc::POLLNVAL,
            Err(halt) => return Err(halt),
        };
    }

    let outcome = match polled.iter().filter(|entry| entry.revents != 0).count() {
        0 => await_events(&mut world.scheduler, call, &sources, deadline, mask),
        ready => Outcome::count(ready),
    };
    if !matches!(outcome, Outcome::Wait(_)) {
        call.tracee.write_array(entries, &polled)?;
    }
    Ok(outcome)
}

/// The sets are those for reading, for writing and for urgent data, each with `count` bits.
pub(crate) fn select(
    world: &mut World,
    call: &mut Call,
    count: i32,
    sets: [Pointer<u64>; 3],
    limit: Timeout,
    mask: Pointer<Pointer<SignalSet>>,
) -> CallResult {
    let count = usize::try_from(count).map_err(|_| Errno::EINVAL)?.min(MAX_DESCRIPTORS);
    let deadline = call.deadline_of(limit)?;
    call.state.rest = Some(limit);

    let mut sources = Vec::new();
    let mut answers = Vec::new();
    for (set, selected) in sets.into_iter().zip(SELECTED).filter(|(set, _)| !set.is_null()) {
        let asked = call.tracee.read_array(set, count.div_ceil(64))?;
        let mut ready = vec![0_u64; asked.len()];

        for descriptor in (0..count).filter(|descriptor| asked[descriptor / 64] >> (descriptor % 64) & 1 != 0) {
            let description = world.description(call, Fd(descriptor as i32))?;
            sources.push(description.source());
            ready[descriptor / 64] |=
                u64::from(world.readiness(call.thread, &description) & selected != 0) << (descriptor % 64);
        }
        answers.push((set, ready));
    }

    let mask = call.tracee.read_optional(mask)?.unwrap_or_default();
    let outcome = match answers.iter().flat_map(|(_, ready)| ready).map(|word| word.count_ones()).sum() {
        0 => await_events(&mut world.scheduler, call, &sources, deadline, mask),
        ready => Outcome::Return(i64::from(ready)),
    };
    if matches!(outcome, Outcome::Wait(_)) {
        return Ok(outcome);
    }

    for (set, ready) in answers {
        call.tracee.write_array(set, &ready)?;
    }
    call.tell_rest(deadline);
    Ok(outcome)
}

pub(crate) fn create_epoll(call: &mut Call) -> CallResult {
    let descriptor = call.execute_for_descriptor()?;
    call.descriptors.add(descriptor, Kind::Epoll(RefCell::new(Epoll::default())), 0);
    Ok(Outcome::descriptor(descriptor))
}

pub(super) fn change_epoll(
    world: &mut World,
    call: &Call,
    instance: Fd,
    operation: i32,
    descriptor: Fd,
    event: Pointer<EpollEvent>,
) -> CallResult {
    let instance = world.description(call, instance)?;
    let target = world.description(call, descriptor)?;
    let source = target.source();

    if matches!(target.kind, Kind::File(_) | Kind::Text(_) | Kind::Random | Kind::Device) {
        return Err(Errno::EPERM.into());
    }
    if Rc::ptr_eq(&instance, &target) {
        return Err(Errno::EINVAL.into());
    }
    let epoll = instance.epoll().ok_or(Errno::EINVAL)?;

    match operation {
        libc::EPOLL_CTL_ADD if target.epoll().is_some_and(|inner| inner.borrow().contains(instance.source())) => {
            return Err(Errno::ELOOP.into());
        }
        libc::EPOLL_CTL_ADD => {
            epoll.borrow_mut().add(descriptor, &target, read_interest(call, event)?)?;
            world.scheduler.watch_by_epoll(&instance, descriptor, source);
        }
        libc::EPOLL_CTL_MOD => epoll.borrow_mut().change(descriptor, source, read_interest(call, event)?)?,
        libc::EPOLL_CTL_DEL => {
            epoll.borrow_mut().remove(descriptor, source)?;
            world.scheduler.unwatch_by_epoll(&instance, descriptor, source);
            return Ok(Outcome::DONE);
        }
        _ => return Err(Errno::EINVAL.into()),
    }

    // The target may have an event already.
    epoll.borrow_mut().mark(descriptor, source);
    world.scheduler.notify(instance.source());
    Ok(Outcome::DONE)
}

fn read_interest(call: &Call, event: Pointer<EpollEvent>) -> Result<Interest, Errno> {
    let event = call.tracee.read(event)?;
    Ok(Interest { events: event.events, data: event.data })
}

pub(crate) fn wait_on_epoll(
    world: &mut World,
    call: &mut Call,
    instance: Fd,
    place: Pointer<EpollEvent>,
    most: i32,
    limit: Timeout,
    mask: Pointer<SignalSet>,
) -> CallResult {
    if most <= 0 {
        return Err(Errno::EINVAL.into());
    }
    let deadline = call.deadline_of(limit)?;

    let instance = world.description(call, instance)?;
    let epoll = instance.epoll().ok_or(Errno::EINVAL)?;
    epoll.borrow_mut().note_wait(quick_poll::can_come_from(world.processes.thread(call.thread).registers()));

    let events = epoll.borrow_mut().take(most as usize, |description| world.readiness(call.thread, description));
    if events.is_empty() {
        return Ok(match await_events(&mut world.scheduler, call, &[instance.source()], deadline, mask) {
            Outcome::Wait(wait) => Outcome::Wait(Wait { ends_at_stop: true, ..wait }),
            outcome => outcome,
        });
    }

    call.tracee.write_array(place, &events)?;
    Ok(Outcome::count(events.len()))
}
