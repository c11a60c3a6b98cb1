//! The calls that set the priority and the processors of a thread. The world remembers both, but the order of threads is the
//! seed's business.

use std::time::Duration;

use nix::errno::Errno;
use nix::libc;

use super::{Call, CallResult, Outcome};
use crate::abi::{Buffer, Pointer, Timespec};
use crate::machine::Machines;
use crate::process::{Processes, Wishes};
use crate::time;

/// The slice of an ordinary thread.
const TIME_SLICE: Duration = Duration::from_millis(4);

/// Returns the wishes of the thread that a caller means by an id.
fn wishes_of<'p>(processes: &'p mut Processes, call: &Call, id: i32) -> Result<&'p mut Wishes, Errno> {
    let thread = if id == 0 { call.thread } else { processes.find_thread(call.process, id).ok_or(Errno::ESRCH)? };
    Ok(&mut processes.thread_mut(thread).wishes)
}

fn all_processors(machines: &Machines, call: &Call) -> u64 {
    u64::MAX >> (u64::BITS - machines.processors(call.machine))
}

/// Answers sched_getaffinity(2).
pub(super) fn tell_processors(
    processes: &mut Processes,
    machines: &Machines,
    call: &Call,
    id: i32,
    set: Buffer,
) -> CallResult {
    if set.length < size_of::<u64>() {
        return Err(Errno::EINVAL.into());
    }

    let processors = wishes_of(processes, call, id)?.processors.unwrap_or(all_processors(machines, call));
    call.tracee.write(set.start.cast(), &processors)?;
    Ok(Outcome::count(size_of::<u64>()))
}

/// Handles sched_setaffinity(2).
pub(super) fn set_processors(
    processes: &mut Processes,
    machines: &Machines,
    call: &Call,
    id: i32,
    set: Buffer,
) -> CallResult {
    let bytes: Vec<u8> = call.tracee.read_array(set.start, set.length.min(size_of::<u64>()))?;
    let wanted = bytes.iter().rev().fold(0, |bits, byte| bits << 8 | u64::from(*byte));
    let wishes = wishes_of(processes, call, id)?;

    match wanted & all_processors(machines, call) {
        0 => return Err(Errno::EINVAL.into()),
        all if all == all_processors(machines, call) => wishes.processors = None,
        some => {
            call.ignore("`sched_setaffinity`");
            wishes.processors = Some(some);
        }
    }
    Ok(Outcome::DONE)
}

/// Answers getpriority(2), whose result counts down from 20. The caller stands for its group and its user.
pub(super) fn tell_priority(processes: &mut Processes, call: &Call, which: u32, id: i32) -> CallResult {
    let wishes = wishes_of(processes, call, thread_among(which, id)?)?;
    Ok(Outcome::Return((20 - wishes.niceness).into()))
}

pub(super) fn set_priority(processes: &mut Processes, call: &Call, which: u32, id: i32, niceness: i32) -> CallResult {
    let wishes = wishes_of(processes, call, thread_among(which, id)?)?;
    let niceness = niceness.clamp(-20, 19);

    if std::mem::replace(&mut wishes.niceness, niceness) != niceness {
        call.ignore("`setpriority`");
    }
    Ok(Outcome::DONE)
}

fn thread_among(which: u32, id: i32) -> Result<i32, Errno> {
    match which as _ {
        libc::PRIO_PROCESS => Ok(id),
        libc::PRIO_PGRP | libc::PRIO_USER => Ok(0),
        _ => Err(Errno::EINVAL),
    }
}

/// Handles a call that sets the policy of a thread, or its parameters. `is_usual` is set if that would change nothing.
pub(super) fn set_policy(processes: &mut Processes, call: &Call, id: i32, is_usual: bool) -> CallResult {
    if id < 0 {
        return Err(Errno::EINVAL.into());
    }
    wishes_of(processes, call, id)?;

    if !is_usual {
        call.ignore("a policy of scheduling");
    }
    Ok(Outcome::DONE)
}

/// Answers sched_rr_get_interval(2).
pub(super) fn tell_time_slice(call: &Call, place: Pointer<Timespec>) -> CallResult {
    call.tracee.write(place, &time::timespec(TIME_SLICE))?;
    Ok(Outcome::DONE)
}
