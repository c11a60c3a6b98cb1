//! The calls that send signals and wait for them.

use std::cell::Cell;

use nix::errno::Errno;
use nix::libc;

use super::arguments::{Replaceable, Timeout};
use super::processes::{NO_PROCESS, ids_behind};
use super::{Call, CallResult, Outcome};
use crate::abi::{Fd, Pointer, Sigaction, SignalSet};
use crate::descriptor::{Kind, path_of};
use crate::process::{ProcessId, Processes, ThreadId};
use crate::wait::{OnSignal, Source, Wait};
use crate::world::World;

/// Handles the one rt_sigaction(2) that the filter shows, that for SIGSEGV.
pub(super) fn set_fault_action(processes: &mut Processes, call: &Call, action: Pointer<Sigaction>) -> CallResult {
    if let Some(action) = call.tracee.read_optional(action)? {
        processes.process_mut(call.process).set_fault_action(action);
    }
    Ok(Outcome::Pass)
}

pub(super) fn kill(world: &mut World, call: &mut Call, id: i32, signal: Replaceable) -> CallResult {
    if signal.value() == 0 {
        return Ok(Outcome::Pass);
    }

    let receivers = world.processes.named_by(call.process, id);
    signal_each(world, call, &receivers, None, signal)
}

/// Handles pidfd_send_signal(2).
pub(super) fn kill_by_descriptor(world: &mut World, call: &mut Call, pidfd: Fd, signal: Replaceable) -> CallResult {
    // The folder of a process in `/proc` can stand for it, too.
    let path = path_of(&call.descriptors.copy(pidfd)?);
    if let Some(id) = path.to_str().and_then(|path| path.strip_prefix("/proc/")?.parse().ok()) {
        return kill(world, call, id, signal);
    }

    let depth = world.processes.process(call.process).depth();
    let id = ids_behind(call, pidfd)?.get(depth).copied();
    kill(world, call, id.unwrap_or(NO_PROCESS), signal)
}

pub(super) fn kill_thread(world: &mut World, call: &mut Call, id: i32, signal: Replaceable) -> CallResult {
    if signal.value() == 0 {
        return Ok(Outcome::Pass);
    }

    let thread = world.processes.find_thread(call.process, id);
    let receiver = thread.map(|thread| world.processes.thread(thread).process());
    signal_each(world, call, receiver.as_slice(), thread, signal)
}

fn signal_each(
    world: &mut World,
    call: &mut Call,
    receivers: &[ProcessId],
    thread: Option<ThreadId>,
    signal: Replaceable,
) -> CallResult {
    // It may be a zombie, or there may be no such process. None outside the world is given a signal.
    if receivers.is_empty() {
        return call.execute_with(signal, 0).map(Outcome::Return);
    }

    let signal = signal.value();
    if !matches!(signal, libc::SIGKILL | libc::SIGSTOP) {
        call.execute()?;
        for receiver in receivers {
            world.processes.note_signal(&mut world.scheduler, *receiver, thread, signal);
        }
        return Ok(Outcome::DONE);
    }

    for receiver in receivers.iter().rev() {
        // It may have ended with the container of an earlier one.
        if !world.processes.has_process(*receiver) {
            continue;
        }

        // An init takes neither signal from within its container.
        let process = world.processes.process(*receiver);
        if !process.is_init() || process.container() != call.container {
            world.send_signal(*receiver, signal)?;
        }
    }
    Ok(Outcome::DONE)
}

/// Waits for any signal, with this mask unless it is null.
pub(crate) fn suspend(mask: Pointer<SignalSet>) -> CallResult {
    Ok(Outcome::Wait(Wait { mask, ..Wait::until(None, OnSignal::Fail) }))
}

/// Handles sigtimedwait(2).
pub(super) fn take(processes: &Processes, call: &mut Call, wanted: Pointer<SignalSet>, limit: Timeout) -> CallResult {
    if processes.thread(call.thread).has_pending_signal(call.tracee.read(wanted)?) {
        return Ok(Outcome::Pass);
    }

    let deadline = call.deadline(limit.read(call.tracee)?);
    if call.has_passed(deadline) {
        return Ok(Outcome::idle_error(Errno::EAGAIN));
    }

    let wait = Wait { ends_at_stop: true, ..Wait::until(deadline, OnSignal::Fail) };
    Ok(Outcome::Wait(wait.on(Source::Signals(call.process))))
}

/// The kernel's signalfd is read as it is. But it is ready only for the process that has the signal, so the world
/// cannot ask a copy.
pub(crate) fn signalfd(
    world: &mut World,
    call: &mut Call,
    changed: Fd,
    mask: Pointer<SignalSet>,
    flags: i32,
) -> CallResult {
    const NEW: Fd = Fd(-1);

    let mask = call.tracee.read(mask)?;
    let descriptor = call.execute_for_descriptor()?;

    if changed == NEW {
        call.descriptors.add(descriptor, Kind::Signals(Cell::new(mask)), flags);
    } else if let Kind::Signals(known) = &world.description(call, changed)?.kind {
        known.set(mask);
    }
    Ok(Outcome::descriptor(descriptor))
}
