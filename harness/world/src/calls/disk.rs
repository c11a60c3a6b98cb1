//! The way of a call through the model of a disk: the moments at which it can be held, and the time of an fsync.

use std::path::PathBuf;
use std::time::Duration;

use grudge_linux::disk::{DiskFile, FileCall, Moment, SimulatedDisk};
use nix::errno::Errno;

use super::{Call, CallResult, Outcome};
use crate::machine::MachineId;
use crate::storage::Storage;
use crate::time::{ClockKind, Deadline};
use crate::wait::{OnSignal, Source, Wait};

/// How far a call has got.
#[derive(Clone, Copy, Default)]
pub(super) enum Stage {
    #[default]
    New,
    HeldBefore(MachineId),
    /// It is past the moment before it.
    Admitted,
    /// It has waited for the disk since this reading of its monotonic clock, and has to for so long if that is healthy.
    Syncing {
        since: Duration,
        length: Duration,
    },
    /// It has this result.
    HeldAfter(MachineId, i64),
}

/// What an fsync makes durable of a file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Durable {
    All,
    Data,
}

/// Keeps a call waiting that a trigger holds, or returns its result if it has one. Returns none for any other.
pub(super) fn resume_held_call(storage: &mut Storage, call: &mut Call) -> Option<Outcome> {
    let (machine, result) = match call.state.stage {
        Stage::HeldBefore(machine) => (machine, None),
        Stage::HeldAfter(machine, result) => (machine, Some(result)),
        _ => return None,
    };

    if storage.disk(machine).holds_call() {
        return Some(await_release(machine));
    }

    call.state.stage = Stage::Admitted;
    result.map(Outcome::Return)
}

/// Makes a call on the disk of a machine by `act`, and holds it before or after if a trigger waits for that. `files`
/// returns the paths that it concerns. `parts` is the storage, or the world if `act` needs more.
pub(super) fn on_disk<P: AsMut<Storage>>(
    parts: &mut P,
    call: &mut Call,
    machine: MachineId,
    kind: FileCall,
    files: impl FnOnce(&SimulatedDisk) -> Vec<PathBuf>,
    act: impl FnOnce(&mut P, &mut Call) -> CallResult,
) -> CallResult {
    let disk = parts.as_mut().disk(machine);
    let is_observed = !call.is_of_harness && disk.observes(kind);
    disk.advance_to(call.now)?;
    if !is_observed {
        return act(parts, call);
    }

    let files = files(disk);
    if matches!(call.state.stage, Stage::New) {
        call.state.stage = Stage::Admitted;
        if disk.pass(Moment::Before, kind, &files) {
            return Ok(hold(parts.as_mut(), call, machine, Stage::HeldBefore(machine)));
        }
    }

    let outcome = act(parts, call)?;
    let disk = parts.as_mut().disk(machine);
    let result = match outcome {
        Outcome::Pass if disk.waits_for(kind) => call.execute()?,
        Outcome::Return(result) => result,
        other => return Ok(other),
    };

    if disk.pass(Moment::After, kind, &files) {
        return Ok(hold(parts.as_mut(), call, machine, Stage::HeldAfter(machine, result)));
    }
    Ok(Outcome::Return(result))
}

fn hold(storage: &mut Storage, call: &mut Call, machine: MachineId, stage: Stage) -> Outcome {
    call.state.stage = stage;
    storage.note_held_call();
    await_release(machine)
}

fn await_release(machine: MachineId) -> Outcome {
    Outcome::Wait(Wait::until(None, OnSignal::Defer).on(Source::Disk(machine)))
}

/// Returns the wait of a call for as long as an fsync takes: of this file, of a whole disk, or on no disk at all.
pub(super) fn await_sync(
    storage: &mut Storage,
    call: &mut Call,
    disk: Option<MachineId>,
    file: Option<DiskFile>,
) -> Option<Outcome> {
    let (since, length) = match call.state.stage {
        Stage::Syncing { since, length } => (since, length),
        _ => (call.read_clock(ClockKind::Monotonic), storage.draw_sync_time(call)),
    };
    call.state.stage = Stage::Syncing { since, length };

    // A disk that is repaired lets the fsyncs end that have waited long enough for a healthy one.
    let slow = disk.and_then(|machine| storage.disk(machine).defects(file).slow).unwrap_or_default();
    let deadline = Some(Deadline { clock: ClockKind::Monotonic, at: since + length + slow });
    if call.has_passed(deadline) {
        return None;
    }
    Some(Outcome::Wait(Wait { source: disk.map(Source::Disk), ..Wait::until(deadline, OnSignal::Defer) }))
}

/// Makes an fsync of what lies on no model of a disk, which only takes its time. The real disk never sees one.
pub(super) fn sync_elsewhere(storage: &mut Storage, call: &mut Call) -> CallResult {
    Ok(await_sync(storage, call, None, None).unwrap_or(Outcome::DONE))
}

/// Makes an fsync of a file on the disk of a machine, or of all that disk.
pub(super) fn sync(
    storage: &mut Storage,
    call: &mut Call,
    machine: MachineId,
    file: Option<DiskFile>,
    durable: Durable,
) -> CallResult {
    sync_by(storage, call, machine, file, |disk| disk.sync(file, durable == Durable::Data))
}

/// Lets a call take the time of such an fsync, and then calls `make_durable`.
pub(super) fn sync_by(
    storage: &mut Storage,
    call: &mut Call,
    machine: MachineId,
    file: Option<DiskFile>,
    make_durable: impl FnOnce(&mut SimulatedDisk) -> Result<(), Errno>,
) -> CallResult {
    on_disk(storage, call, machine, FileCall::Fsync, paths_of(file), |storage, call| {
        if let Some(wait) = await_sync(storage, call, Some(machine), file) {
            return Ok(wait);
        }

        make_durable(storage.disk(machine))?;
        Ok(Outcome::DONE)
    })
}

/// Returns the function that names an open file for triggers.
pub(super) fn paths_of(file: Option<DiskFile>) -> impl FnOnce(&SimulatedDisk) -> Vec<PathBuf> {
    move |disk| Vec::from_iter(file.and_then(|file| disk.path_of(file)))
}
