//! The calls that copy, close and control descriptors.

use std::cell::Cell;
use std::ops::RangeInclusive;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;

use super::arguments::Replaceable;
use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{Fd, Pointer};
use crate::descriptor::{Kind, Streams};
use crate::wait::{OnSignal, Wait};
use crate::world::World;

/// The interval at which a call asks again for a lock on a file that another holds.
const LOCK_INTERVAL: Duration = Duration::from_millis(1);

/// The flag with which close_range(2) only marks descriptors.
const CLOSE_RANGE_CLOEXEC: i32 = 4;

pub(super) fn close(streams: &mut Streams, call: &Call, descriptor: Fd) -> CallResult {
    // One that was never used may be the end of a pipe.
    if call.descriptors.remove(descriptor).is_none_or(|description| matches!(description.kind, Kind::Stream(_))) {
        streams.touch();
    }
    Ok(Outcome::Pass)
}

pub(super) fn close_range(streams: &mut Streams, call: &Call, range: RangeInclusive<u32>, flags: i32) -> CallResult {
    if flags & CLOSE_RANGE_CLOEXEC == 0 {
        call.descriptors.remove_where(|descriptor| range.contains(&descriptor.0.cast_unsigned()));
        streams.touch();
    }
    Ok(Outcome::Pass)
}

pub(crate) fn duplicate(world: &mut World, call: &mut Call, original: Fd) -> CallResult {
    let description = world.description(call, original)?;
    let copy = call.execute_for_descriptor()?;

    // The copy may have taken the place of the end of a pipe.
    call.descriptors.insert(copy, description);
    world.streams.touch();
    Ok(Outcome::descriptor(copy))
}

pub(crate) fn eventfd(call: &mut Call, value: u32, flags: i32) -> CallResult {
    let descriptor = call.execute_for_descriptor()?;
    let counter = Kind::Counter { value: Cell::new(value.into()), is_semaphore: flags & libc::EFD_SEMAPHORE != 0 };

    call.descriptors.add(descriptor, counter, flags);
    Ok(Outcome::descriptor(descriptor))
}

pub(crate) fn inotify(streams: &mut Streams) -> CallResult {
    streams.note_inotify();
    Ok(Outcome::Pass)
}

/// Adds the flags that the kernel was not told of.
pub(super) fn tell_flags(world: &mut World, call: &mut Call, descriptor: Fd) -> CallResult {
    match world.description(call, descriptor)?.file().map_or(0, |file| file.hidden_flags.get()) {
        0 => Ok(Outcome::Pass),
        hidden => Ok(Outcome::Return(call.execute()? | i64::from(hidden))),
    }
}

pub(super) fn set_flags(world: &mut World, call: &mut Call, descriptor: Fd, flags: Replaceable) -> CallResult {
    let description = world.description(call, descriptor)?;
    if flags.value() & libc::O_ASYNC != 0 && description.socket().is_some() {
        return Err(CallError::unsupported("signals for the events of a socket (`O_ASYNC`)"));
    }
    description.is_nonblocking.set(flags.value() & libc::O_NONBLOCK != 0);

    // Of the hidden flags, only this one can be changed.
    let Some(file) = description.file() else { return Ok(Outcome::Pass) };
    file.set_hidden_flags(file.hidden_flags.get() & !libc::O_DIRECT | flags.value() & libc::O_DIRECT);

    if !file.has_hidden_flag(libc::O_DIRECT) {
        return Ok(Outcome::Pass);
    }
    call.execute_with(flags, flags.value() & !libc::O_DIRECT).map(Outcome::Return)
}

/// Notes the flag of a description that the world knows. Its stand-in gets it, too, and so reports it.
pub(super) fn set_nonblocking(call: &Call, descriptor: Fd, is_on: Pointer<i32>) -> CallResult {
    if let Some(description) = call.descriptors.get(descriptor) {
        description.is_nonblocking.set(call.tracee.read(is_on)? != 0);
    }
    Ok(Outcome::Pass)
}

pub(super) fn flock(call: &mut Call, operation: Replaceable) -> CallResult {
    if operation.value() & (libc::LOCK_NB | libc::LOCK_UN) != 0 {
        return Ok(Outcome::Pass);
    }
    await_lock(call, operation, operation.value() | libc::LOCK_NB)
}

/// Tries again and again to take a lock, with a command that does not wait in the place of the caller's.
pub(super) fn await_lock(call: &mut Call, command: Replaceable, without_wait: i32) -> CallResult {
    if call.is_executed() {
        return Ok(Outcome::Repeat);
    }

    match call.execute_with(command, without_wait) {
        Err(CallError::Errno(Errno::EAGAIN | Errno::EACCES)) => {
            Ok(Outcome::Wait(Wait::until(Some(call.after(LOCK_INTERVAL)), OnSignal::Restart)))
        }
        result => result.map(Outcome::Return),
    }
}
