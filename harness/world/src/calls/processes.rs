//! The calls that make, end and wait for processes.

use nix::errno::Errno;
use nix::libc;

use super::arguments::Replaceable;
use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{ChildStatus, Fd, Pointer, Rusage};
use crate::descriptor::Kind;
use crate::process::{Death, Processes};
use crate::wait::{Source, Wait};
use crate::world::World;

/// The status of wait(2) for a child that was continued.
const CONTINUED_STATUS: i32 = 0xffff;

/// An id that Linux never gives to a process.
pub(super) const NO_PROCESS: i32 = i32::MAX;

/// The place at which a wait describes a child.
#[derive(Clone, Copy)]
pub(super) enum Report {
    /// The call returns the id of the child.
    Status(Pointer<i32>),
    /// This has the id, and the call returns 0.
    Info(Replaceable),
}

pub(crate) fn clone(processes: &mut Processes, call: &Call, flags: i32) -> CallResult {
    // The world keeps one table of descriptors for each process.
    let makes_thread = flags & libc::CLONE_THREAD != 0;
    let shares_descriptors = flags & libc::CLONE_FILES != 0;
    if flags & libc::CLONE_UNTRACED != 0 || makes_thread != shares_descriptors {
        return Err(CallError::Unsupported(format!("`clone` with the flags {flags:#x}")));
    }

    processes.thread_mut(call.thread).set_makes_thread(makes_thread);
    Ok(Outcome::Pass)
}

pub(super) fn exit_thread(world: &mut World, call: &Call) -> CallResult {
    world.end_thread(call.thread)?;
    Ok(Outcome::Pass)
}

pub(super) fn exit_process(world: &mut World, call: &Call) -> CallResult {
    world.end_process(call.process, Death::Resumed(call.tracee, 0))?;
    Ok(Outcome::Pass)
}

pub(super) fn set_tid_address(processes: &mut Processes, call: &Call, word: Pointer<u32>) -> CallResult {
    processes.thread_mut(call.thread).set_clear_on_exit(word);
    Ok(Outcome::Pass)
}

/// Keeps the signal from the kernel, which would send it at a moment of its own.
pub(super) fn set_parent_death_signal(processes: &mut Processes, call: &Call, signal: i32) -> CallResult {
    if !(0..=64).contains(&signal) {
        return Ok(Outcome::Pass);
    }

    processes.process_mut(call.process).set_parent_death_signal(signal);
    Ok(Outcome::DONE)
}

pub(super) fn tell_parent_death_signal(processes: &Processes, call: &Call, signal: Pointer<i32>) -> CallResult {
    call.tracee.write(signal, &processes.process(call.process).parent_death_signal())?;
    Ok(Outcome::DONE)
}

/// Returns the ids that the process of a pidfd has in each of its namespaces, from that of the world on. One that is gone has
/// none.
pub(super) fn ids_behind(call: &Call, pidfd: Fd) -> Result<Vec<i32>, Errno> {
    let info = call.tracee.proc_file(&format!("fdinfo/{pidfd}")).map_err(|_| Errno::EBADF)?;
    let ids = info.lines().find_map(|line| line.strip_prefix("NSpid:")).ok_or(Errno::EBADF)?;
    Ok(ids.split_whitespace().flat_map(str::parse).filter(|id| *id > 0).collect())
}

/// Handles waitid(2), which names children by a kind of id.
pub(super) fn wait_by_id(
    world: &mut World,
    call: &mut Call,
    kind: u32,
    id: i32,
    info: Replaceable,
    options: Replaceable,
    usage: Pointer<Rusage>,
) -> CallResult {
    let children = match kind {
        libc::P_ALL => -1,
        libc::P_PID => id,
        libc::P_PIDFD => {
            let depth = world.processes.process(call.process).depth();
            ids_behind(call, Fd(id))?.get(depth).copied().unwrap_or(NO_PROCESS)
        }
        _ => id.wrapping_neg(),
    };

    let is_nonblocking = kind == libc::P_PIDFD
        && matches!(&world.description(call, Fd(id))?.kind, Kind::Stream(stream) if stream.is_nonblocking());

    match wait(world, call, children, options, Report::Info(info), usage)? {
        Outcome::Wait(_) if is_nonblocking => Ok(Outcome::idle_error(Errno::EAGAIN)),
        outcome => Ok(outcome),
    }
}

/// Asks the kernel without waiting, and again after the end of each child. `children` is as for kill(2).
pub(super) fn wait(
    world: &mut World,
    call: &mut Call,
    children: i32,
    options: Replaceable,
    report: Report,
    usage: Pointer<Rusage>,
) -> CallResult {
    if call.is_executed() {
        return Ok(Outcome::Repeat);
    }

    if options.value() & (libc::WSTOPPED | libc::WCONTINUED) != 0 {
        if let Some(outcome) = report_stop(&mut world.processes, call, children, options.value(), report)? {
            call.tracee.write_optional(usage, &Rusage::default())?;
            return Ok(outcome);
        }
        world.scheduler.watch(call.thread, Source::StopsOfChildren(call.process));
    }

    // Only its description tells whether waitid(2) has found a child. So a caller that wants none gets it in the world's room.
    let room = world.processes.process(call.process).image().room();
    let place_of = |info: Replaceable| if info.pointer::<ChildStatus>().is_null() { room } else { info.pointer() };

    let result = call.execute_changed(|arguments| {
        options.replace_in(arguments, options.value() | libc::WNOHANG);
        if let Report::Info(info) = report {
            info.replace_pointer_in(arguments, place_of(info));
        }
    })?;
    call.tracee.write_optional(usage, &Rusage::default())?;

    let has_found = match report {
        Report::Status(_) => result > 0,
        Report::Info(info) => call.tracee.read::<ChildStatus>(place_of(info))?.child != 0,
    };
    if has_found {
        world.bury_postponed()?;
        return Ok(Outcome::Return(result));
    }
    if options.value() & libc::WNOHANG != 0 {
        return Ok(Outcome::Idle(0));
    }
    Ok(Outcome::Wait(Wait::restartable(None).on(Source::Children(call.process))))
}

/// Answers a wait with a child that was stopped or continued, if there is one. The kernel knows of neither.
fn report_stop(
    processes: &mut Processes,
    call: &Call,
    children: i32,
    options: i32,
    report: Report,
) -> Result<Option<Outcome>, CallError> {
    for child in processes.named_by(call.process, children) {
        let Some(signal) = processes.process(child).unreported_signal() else { continue };
        let (option, status, code) = match signal {
            libc::SIGCONT => (libc::WCONTINUED, CONTINUED_STATUS, libc::CLD_CONTINUED),
            _ => (libc::WSTOPPED, libc::W_STOPCODE(signal), libc::CLD_STOPPED),
        };
        if options & option == 0 || processes.parent_of(child)? != Some(call.process) {
            continue;
        }

        if options & libc::WNOWAIT == 0 {
            processes.process_mut(child).note_reported();
        }

        let depth = processes.process(call.process).depth();
        let leader = processes.process(child).threads()[0];
        let id = processes.thread_mut(leader).id_at(depth).ok_or(Errno::ECHILD)?;

        return Ok(Some(match report {
            Report::Status(place) => {
                call.tracee.write_optional(place, &status)?;
                Outcome::Return(id.into())
            }
            Report::Info(place) => {
                let info =
                    ChildStatus { signal: libc::SIGCHLD, code, child: id, status: signal, ..ChildStatus::default() };
                call.tracee.write_optional(place.pointer(), &info)?;
                Outcome::DONE
            }
        }));
    }
    Ok(None)
}
