//! What a program can ask about its machine.

use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use rand::Rng;

use super::{Call, CallResult, Outcome};
use crate::abi::{Buffer, Pointer, Rusage, Sysinfo, Tms};
use crate::machine::{FREE_MEMORY_BYTES, MEMORY_BYTES, Machines};
use crate::process::Processes;
use crate::time::{self, ClockKind};
use crate::tracee::page_bytes;

/// The most random bytes of one call.
const MAX_RANDOM_BYTES: usize = 32 << 20;

/// Handles getrandom(2). All its sources are the same here.
pub(super) fn get_random(machines: &mut Machines, call: &Call, buffer: Buffer, flags: u32) -> CallResult {
    if flags & !(libc::GRND_NONBLOCK | libc::GRND_RANDOM | libc::GRND_INSECURE) != 0 {
        return Err(Errno::EINVAL.into());
    }
    fill_randomly(machines, call, &[buffer])
}

pub(super) fn fill_randomly(machines: &mut Machines, call: &Call, buffers: &[Buffer]) -> CallResult {
    let mut bytes = vec![0; Buffer::total(buffers).min(MAX_RANDOM_BYTES)];
    machines.random(call.machine).fill_bytes(&mut bytes);

    call.tracee.scatter(buffers, &bytes)?;
    Ok(Outcome::count(bytes.len()))
}

/// Answers getrusage(2) with the time that calls have taken.
pub(super) fn tell_usage(processes: &Processes, call: &Call, who: i32, place: Pointer<Rusage>) -> CallResult {
    let used = match who {
        libc::RUSAGE_SELF => processes.process(call.process).cpu_time(),
        libc::RUSAGE_THREAD => processes.thread(call.thread).cpu_time(),
        libc::RUSAGE_CHILDREN => Duration::ZERO,
        _ => return Err(Errno::EINVAL.into()),
    };

    call.tracee.write(place, &Rusage { user: time::timeval(used), ..Rusage::default() })?;
    Ok(Outcome::DONE)
}

/// Does the same for times(2).
pub(super) fn tell_ticks(processes: &Processes, call: &Call, place: Pointer<Tms>) -> CallResult {
    let used = processes.process(call.process).cpu_time();
    call.tracee.write_optional(place, &Tms { user: ticks(used), ..Tms::default() })?;
    Ok(Outcome::Return(ticks(call.read_clock(ClockKind::Monotonic))))
}

fn ticks(time: Duration) -> i64 {
    (time.as_millis() / 10) as i64
}

pub(super) fn describe(call: &Call, place: Pointer<Sysinfo>) -> CallResult {
    let info = Sysinfo {
        uptime: call.read_clock(ClockKind::Monotonic).as_secs(),
        memory: MEMORY_BYTES,
        free_memory: FREE_MEMORY_BYTES,
        processes: 1,
        memory_unit: 1,
        ..Sysinfo::default()
    };

    call.tracee.write(place, &info)?;
    Ok(Outcome::DONE)
}

pub(super) fn tell_processor(call: &Call, processor: Pointer<u32>, node: Pointer<u32>) -> CallResult {
    call.tracee.write_optional(processor, &0)?;
    call.tracee.write_optional(node, &0)?;
    Ok(Outcome::DONE)
}

/// Reports every page as resident. Programs also use the call to find out whether a page is mapped.
pub(super) fn tell_resident_pages(call: &Call, memory: Buffer, vector: Pointer<u8>) -> CallResult {
    let first = memory.start.address();
    let length = memory.length as u64;
    if !first.is_multiple_of(page_bytes()) {
        return Err(Errno::EINVAL.into());
    }

    let last = first.saturating_add(length.saturating_sub(1));
    if length > 1 << 40 || [first, last].iter().any(|end| call.tracee.mapping_at(*end).is_none()) {
        return Err(Errno::ENOMEM.into());
    }

    call.tracee.write_array(vector, &vec![1; length.div_ceil(page_bytes()) as usize])?;
    Ok(Outcome::DONE)
}
