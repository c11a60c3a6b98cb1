//! The way of a call through the model of a disk: the moments at which it can be held, and the time of an fsync.

use std::path::PathBuf;
use std::time::Duration;

use grudge_linux::disk::{DiskFile, FileCall, Moment, SimulatedDisk};

use super::{Call, CallError, CallResult, Outcome};
use crate::machine::MachineId;
use crate::time::{ClockKind, Deadline};
use crate::wait::{OnSignal, Source, Wait};
use crate::world::World;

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

const HELD: Outcome = Outcome::Wait(Wait { deadline: None, on_signal: OnSignal::Defer, mask: 0 });

impl World {
    /// Keeps a call waiting that a trigger holds, or returns its result if it has one. Returns none for any other.
    pub(super) fn resume_held_call(&mut self, call: &Call) -> Option<Outcome> {
        let (machine, result) = match self.state(call).stage {
            Stage::HeldBefore(machine) => (machine, None),
            Stage::HeldAfter(machine, result) => (machine, Some(result)),
            _ => return None,
        };

        if self.disk(machine).holds_call() {
            self.watch(call.thread, Source::Disk(machine));
            return Some(HELD);
        }

        self.state(call).stage = Stage::Admitted;
        result.map(Outcome::Return)
    }

    /// Makes a call on the disk of a machine by `act`, and holds it before or after if a trigger waits for that. `files`
    /// returns the paths that it concerns.
    pub(super) fn on_disk(
        &mut self,
        call: &Call,
        machine: MachineId,
        kind: FileCall,
        files: impl FnOnce(&SimulatedDisk) -> Vec<PathBuf>,
        act: impl FnOnce(&mut World) -> CallResult,
    ) -> CallResult {
        let now = self.now;
        let is_observed = !self.is_harness(call.machine) && self.disk(machine).observes(kind);
        self.disk(machine).advance_to(now)?;
        if !is_observed {
            return act(self);
        }

        let files = files(self.disk(machine));
        if matches!(self.state(call).stage, Stage::New) {
            self.state(call).stage = Stage::Admitted;
            if self.disk(machine).pass(Moment::Before, kind, &files) {
                return Ok(self.hold(call, machine, Stage::HeldBefore(machine)));
            }
        }

        let result = match act(self)? {
            Outcome::Pass if self.disk(machine).waits_for(kind) => self.execute_call(call)?,
            Outcome::Return(result) => result,
            other => return Ok(other),
        };

        match self.disk(machine).pass(Moment::After, kind, &files) {
            true => Ok(self.hold(call, machine, Stage::HeldAfter(machine, result))),
            false => Ok(Outcome::Return(result)),
        }
    }

    fn hold(&mut self, call: &Call, machine: MachineId, stage: Stage) -> Outcome {
        self.state(call).stage = stage;
        self.subscriptions.held_calls += 1;
        self.watch(call.thread, Source::Disk(machine));
        HELD
    }

    /// Returns the wait of a call for as long as an fsync takes: of this file, of a whole disk, or on no disk at all.
    pub(super) fn await_sync(
        &mut self,
        call: &Call,
        disk: Option<MachineId>,
        file: Option<DiskFile>,
    ) -> Option<Outcome> {
        if !matches!(self.state(call).stage, Stage::Syncing { .. }) {
            let since = self.read_clock(call.machine, ClockKind::Monotonic);
            let is_free = self.is_harness(call.machine);
            let length = if is_free { Duration::ZERO } else { self.machines[call.machine.0].draw_sync_time() };
            self.state(call).stage = Stage::Syncing { since, length };
        }
        let Stage::Syncing { since, length } = self.state(call).stage else { unreachable!("it was just set") };

        // A disk that is repaired lets the fsyncs end that have waited long enough for a healthy one.
        let slow = disk.and_then(|machine| self.disk(machine).defects(file).slow).unwrap_or_default();
        let deadline = Some(Deadline { clock: ClockKind::Monotonic, at: since + length + slow });
        if self.has_passed(call, deadline) {
            return None;
        }

        if let Some(machine) = disk {
            self.watch(call.thread, Source::Disk(machine));
        }
        Some(Outcome::Wait(Wait::until(deadline, OnSignal::Defer)))
    }

    /// Makes an fsync. The real disk never sees it.
    pub(super) fn sync_on(
        &mut self,
        call: &Call,
        disk: Option<MachineId>,
        file: Option<DiskFile>,
        only_data: bool,
    ) -> CallResult {
        let Some(machine) = disk else { return Ok(self.await_sync(call, None, None).unwrap_or(Outcome::DONE)) };

        let paths = |disk: &SimulatedDisk| Vec::from_iter(file.and_then(|file| disk.path_of(file)));
        self.on_disk(call, machine, FileCall::Fsync, paths, |world| {
            if let Some(wait) = world.await_sync(call, disk, file) {
                return Ok(wait);
            }
            world.disk(machine).sync(file, only_data).map(|()| Outcome::DONE).map_err(CallError::from)
        })
    }
}
