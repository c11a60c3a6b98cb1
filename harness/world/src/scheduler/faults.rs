//! The faults that keep threads from the processor: `stall` and `preempt`.

use std::time::Duration;

use grudge_linux::simulation::StallPoint;

use super::priorities::Priorities;
use super::{Event, Scheduler, ThreadState, Turn};
use crate::machine::MachineId;
use crate::process::ThreadId;

/// Those of one machine.
#[derive(Default)]
pub(super) struct Faults {
    stall: Option<Stall>,
    priorities: Option<Priorities>,
}

/// The state of a fault that holds one thread.
#[derive(Clone, Copy)]
enum Stall {
    Awaited(StallPoint),
    Holding(ThreadId),
}

impl Scheduler {
    /// Lets the stalled thread of a machine go on, and holds the next one that gets to a point, if there is one.
    pub(crate) fn set_stall(&mut self, machine: MachineId, point: Option<StallPoint>) {
        if let Some(thread) = self.stalled(machine)
            && self.is(thread, ThreadState::Held)
        {
            self.make_ready(thread);
        }
        self.faults[machine.0].stall = point.map(Stall::Awaited);
    }

    /// Returns the thread that a stall has caught. It may have ended since.
    pub(crate) fn stalled(&self, machine: MachineId) -> Option<ThreadId> {
        match self.faults[machine.0].stall? {
            Stall::Holding(thread) => Some(thread),
            Stall::Awaited(_) => None,
        }
    }

    /// Schedules the threads of a machine by priorities that are drawn from a seed, or as usual again.
    pub(crate) fn set_priorities(&mut self, machine: MachineId, seed: Option<u64>) {
        self.faults[machine.0].priorities = seed.map(Priorities::new);
    }

    pub(crate) fn preemptions(&self, machine: MachineId) -> u32 {
        self.faults[machine.0].priorities.as_ref().map_or(0, Priorities::preemptions)
    }

    /// Holds the running thread before its call, if a fault wants that. Returns true if so.
    pub(crate) fn apply_faults(&mut self, id: ThreadId, now: Duration, is_at: impl FnOnce(StallPoint) -> bool) -> bool {
        let faults = &mut self.faults[self.threads[&id].machine.0];
        if let Some(Stall::Awaited(point)) = faults.stall
            && is_at(point)
        {
            faults.stall = Some(Stall::Holding(id));
            self.hold(id);
            return true;
        }

        let Some(priorities) = &mut faults.priorities else { return false };
        let Some(release) = priorities.change(id, now) else { return false };

        let alarm = self.agenda.add(release, Event::Release(id));
        self.leave_processor(id, ThreadState::Held, Some(alarm));
        true
    }

    /// Passes a turn on to the thread with the highest priority on its machine, if that has priorities.
    pub(super) fn by_priority(&mut self, turn: Turn) -> Turn {
        let machine = self.threads[&turn.thread].machine;
        let Some(priorities) = &mut self.faults[machine.0].priorities else { return turn };

        let thread = self.queue.exchange_for_best(turn.thread, |other, best| {
            self.threads[&other].machine == machine && priorities.of(other) > priorities.of(best)
        });

        // Any call may wake a thread with a higher priority.
        Turn { thread, calls: 1 }
    }
}
