//! The operations of futex(2).

use nix::errno::Errno;
use nix::libc;

use super::arguments::Timeout;
use super::{Call, CallResult, Outcome};
use crate::abi::{Pointer, Timespec};
use crate::futex::{ANY_BITS, Futexes, Waiter, Word};
use crate::time::{ClockKind, Deadline};
use crate::wait::Wait;
use crate::world::World;

/// The time limit of a wait. There is none if its pointer is null.
#[derive(Clone, Copy)]
pub(super) enum Limit {
    After(Pointer<Timespec>),
    At(ClockKind, Pointer<Timespec>),
}

/// Returns the futex of an operation.
pub(super) fn word(call: &Call, pointer: Pointer<u32>, operation: i32) -> Result<Word, Errno> {
    if !pointer.address().is_multiple_of(size_of::<u32>() as u64) {
        return Err(Errno::EINVAL);
    }

    let may_be_shared = operation & libc::FUTEX_PRIVATE_FLAG == 0;
    Ok(Word { machine: call.machine, process: call.process, tracee: call.tracee, pointer, may_be_shared })
}

pub(super) fn clock_of(operation: i32) -> ClockKind {
    if operation & libc::FUTEX_CLOCK_REALTIME == 0 { ClockKind::Monotonic } else { ClockKind::Wall }
}

pub(super) fn wait(
    futexes: &mut Futexes,
    call: &mut Call,
    word: Word,
    expected: u32,
    limit: Limit,
    bits: u32,
) -> CallResult {
    if bits == 0 {
        return Err(Errno::EINVAL.into());
    }

    // A wake takes a thread out of its queue.
    if call.has_waited() && !futexes.is_queued(call.thread) {
        return Ok(Outcome::DONE);
    }

    if !call.has_waited() {
        if call.tracee.read(word.pointer)? != expected {
            return Ok(Outcome::idle_error(Errno::EAGAIN));
        }

        call.state.deadline = match limit {
            Limit::After(time) => call.deadline_of(Timeout::Timespec(time))?,
            Limit::At(clock, time) => Timeout::Timespec(time).read(call.tracee)?.map(|at| Deadline { clock, at }),
        };
        futexes.enqueue(Waiter { thread: call.thread, word, bits, expected });
    }

    if !call.has_passed(call.state.deadline) {
        return Ok(Outcome::Wait(Wait::restartable(call.state.deadline)));
    }
    if call.has_waited() { Err(Errno::ETIMEDOUT.into()) } else { Ok(Outcome::idle_error(Errno::ETIMEDOUT)) }
}

pub(super) fn wake(world: &mut World, word: Word, most: i32, bits: u32) -> CallResult {
    if bits == 0 {
        return Err(Errno::EINVAL.into());
    }

    // Linux wakes one even if it is asked for none.
    Ok(Outcome::count(world.futexes.wake(&mut world.scheduler, &world.processes, word, bits, most.max(1))))
}

/// Wakes some waiters and moves others to a second word, unless the first one differs from an expected value.
pub(super) fn requeue(
    world: &mut World,
    from: Word,
    most_woken: i32,
    most_moved: i32,
    to: Pointer<u32>,
    expected: Option<u32>,
) -> CallResult {
    if let Some(expected) = expected
        && from.tracee.read(from.pointer)? != expected
    {
        return Err(Errno::EAGAIN.into());
    }

    let woken = world.futexes.wake(&mut world.scheduler, &world.processes, from, ANY_BITS, most_woken);
    let moved = world.futexes.requeue(&world.processes, from, Word { pointer: to, ..from }, most_moved);
    Ok(Outcome::count(woken + moved))
}

/// Changes the second word, wakes waiters for the first, and those for the second if its old value meets a condition.
pub(super) fn wake_with_operation(
    world: &mut World,
    first: Word,
    most_of_first: i32,
    most_of_second: i32,
    second: Pointer<u32>,
    encoded: i32,
) -> CallResult {
    let old = first.tracee.read(second)?.cast_signed();
    let new = operate(old, encoded)?;
    let is_met = compare(old, encoded)?;
    first.tracee.write(second, &new.cast_unsigned())?;

    let World { futexes, scheduler, processes, .. } = world;
    let mut woken = futexes.wake(scheduler, processes, first, ANY_BITS, most_of_first);
    if is_met {
        woken += futexes.wake(scheduler, processes, Word { pointer: second, ..first }, ANY_BITS, most_of_second);
    }
    Ok(Outcome::count(woken))
}

/// Applies the operation of `FUTEX_WAKE_OP`, which is in the first 4 bits. Its operand is in the 12 after the first 8.
fn operate(old: i32, encoded: i32) -> Result<i32, Errno> {
    let operation = encoded >> 28 & 15;
    let operand = encoded << 8 >> 20;
    let operand = if operation & libc::FUTEX_OP_OPARG_SHIFT == 0 { operand } else { 1 << (operand & 31) };

    match operation & !libc::FUTEX_OP_OPARG_SHIFT {
        libc::FUTEX_OP_SET => Ok(operand),
        libc::FUTEX_OP_ADD => Ok(old.wrapping_add(operand)),
        libc::FUTEX_OP_OR => Ok(old | operand),
        libc::FUTEX_OP_ANDN => Ok(old & !operand),
        libc::FUTEX_OP_XOR => Ok(old ^ operand),
        _ => Err(Errno::ENOSYS),
    }
}

/// Applies its comparison, which is in the second 4 bits. The operand of that is in the last 12.
fn compare(old: i32, encoded: i32) -> Result<bool, Errno> {
    let operand = encoded << 20 >> 20;

    match encoded >> 24 & 15 {
        libc::FUTEX_OP_CMP_EQ => Ok(old == operand),
        libc::FUTEX_OP_CMP_NE => Ok(old != operand),
        libc::FUTEX_OP_CMP_LT => Ok(old < operand),
        libc::FUTEX_OP_CMP_LE => Ok(old <= operand),
        libc::FUTEX_OP_CMP_GT => Ok(old > operand),
        libc::FUTEX_OP_CMP_GE => Ok(old >= operand),
        _ => Err(Errno::ENOSYS),
    }
}
