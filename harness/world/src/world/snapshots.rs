//! Snapshots of a world, at the points that its harness marks. [`grudge_snapshot`] saves what the kernel has, and the
//! world's own memory. This file does the little that the world knows better.

use std::collections::HashSet;
use std::process::Command;

use anyhow::Result;
use grudge_snapshot::{Snapshot, Storage, Survey};

use super::World;
use crate::abi::bytes_of;
use crate::machine::Stream;
use crate::tracee::{self, filter};

impl World {
    /// Prepares a snapshot of at most so many bytes, after [`End::Reached`](super::End::Reached). The world can go on
    /// unless the survey is [completed](World::freeze).
    ///
    /// # Errors
    /// No snapshot can be taken here. The message says why.
    pub fn survey(&self, storage: &Storage, max_bytes: usize) -> Result<Survey> {
        self.processes.check_rest().map_err(anyhow::Error::msg)?;

        let pids: Vec<_> = self.processes.all().map(|process| process.pid()).collect();
        Survey::of(&pids, storage, max_bytes)
    }

    /// Takes the snapshot. The world has no processes then, and can go on only in a [fork](Snapshot::fork).
    ///
    /// # Errors
    /// The world is lost.
    pub fn freeze(&mut self, survey: Survey) -> Result<Snapshot> {
        self.real.ticker.stop();
        survey.into_snapshot()
    }

    /// Gives the world its processes back, in such a fork.
    ///
    /// # Errors
    /// The world is lost.
    pub fn thaw(&mut self, snapshot: Snapshot) -> Result<()> {
        let spawn = || Ok(tracee::spawn(&mut Command::new(&self.harness.program))?.0);
        let renumbering = snapshot.restore(spawn, bytes_of(&filter::program()))?;
        self.real.ticker.resume()?;

        // The kernel has new objects for some things that the world knows by their numbers.
        self.processes.note_restore()?;
        self.storage.renumber_unnamed(&renumbering.inodes);

        let mut containers = HashSet::new();
        let of_nodes = self.processes.all().filter(|process| self.machines.is_node(process.machine()));
        for process in of_nodes.filter(|process| containers.insert(process.container())) {
            self.storage.note_restore(process.machine(), process.container(), process.pid());
        }

        // Each stream that is watched anew reports its state, which is no news.
        self.streams.touch();
        self.streams.take_changed();

        self.harness.has_branched = true;
        Ok(())
    }

    /// Draws all further random choices from a seed. The hardware stays.
    pub(super) fn reseed(&mut self, seed: u64) {
        self.scheduler.reseed(Stream::Scheduling.of(seed));
        self.machines.reseed(seed);
        self.network.reseed(seed);
        self.storage.reseed(seed);
    }
}
