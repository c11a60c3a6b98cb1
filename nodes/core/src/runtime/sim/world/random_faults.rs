//! Injection of random faults, drawn from the world's seed.

use super::super::chaos::{Chaos, Crash, Fault, Undo};
use super::super::disk::DiskFaults;
use super::{SimEvent, World};
use crate::replica::Replica;

/// Additional duration of an fsync on a slow disk, as a multiple of the normal one.
const SLOWER: u32 = 49;

impl<R: Replica> World<R> {
    /// Starts a random schedule of faults, drawn from the world's seed. It ends with [`calm`](World::calm).
    pub fn chaos(&mut self, chaos: Chaos) {
        let first = self.now + chaos.gap.draw(&mut self.faults);
        self.schedule(first, SimEvent::Fault);
        self.schedule(chaos.until, SimEvent::Calm);
        self.chaos = Some(chaos);
    }

    pub(super) fn inject_random_fault(&mut self) {
        let Some(chaos) = self.chaos.clone() else { return };
        let ids = self.ids();
        if let Some(fault) = chaos.draw(&mut self.faults, &ids, self.leader) {
            let undo = self.inject(fault);
            let end = self.now + chaos.hold.draw(&mut self.faults);
            self.schedule(end, SimEvent::Undo(undo));
        }

        let next = self.now + chaos.gap.draw(&mut self.faults);
        self.schedule(next, SimEvent::Fault);
    }

    fn inject(&mut self, fault: Fault) -> Undo {
        match fault {
            Fault::Crash(node, how) => {
                self.crash(node, how);
                Undo::Restart(node)
            }
            Fault::Blackout => {
                for node in self.ids() {
                    self.crash(node, Crash::PowerLoss);
                }
                Undo::RestartAll
            }
            Fault::Partition(cuts) => {
                // A new partition replaces the previous one.
                self.heal();
                self.cut(cuts);
                Undo::Heal { partition: self.partition }
            }
            Fault::Pause(node) => {
                self.pause(node);
                Undo::Resume(node)
            }
            Fault::SlowDisk(node) => {
                self.disk(node, DiskFaults { slower: SLOWER, ..DiskFaults::default() });
                Undo::HealDisk(node)
            }
        }
    }

    pub(super) fn undo(&mut self, undo: Undo) {
        match undo {
            Undo::Restart(node) => self.restart(node),
            Undo::RestartAll => self.ids().into_iter().for_each(|node| self.restart(node)),
            Undo::Heal { partition } if partition == self.partition => self.heal(),
            Undo::Heal { .. } => {}
            Undo::Resume(node) => self.resume(node),
            Undo::HealDisk(node) => self.disk(node, DiskFaults::default()),
        }
    }
}
