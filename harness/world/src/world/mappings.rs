//! The regular look of each disk at the files that programs change through memory.

use super::World;
use crate::halt::Halt;

impl World {
    /// Lets the disks look at their mapped files, if it is time for that.
    pub(super) fn look_at_mappings(&mut self) -> Result<(), Halt> {
        let now = self.timeline.now();

        for machine in self.storage.take_due_looks(now) {
            let leaders = self.processes.on(machine).map(|process| self.processes.leader_of(process));
            let mappings = leaders.flat_map(|leader| leader.mappings_in(0..u64::MAX));
            let files = mappings.filter(|mapping| mapping.is_shared).map(|mapping| mapping.file).collect();

            let disk = self.storage.disk(machine);
            let looked = disk.advance_to(now).and_then(|()| disk.look_at_mappings(&files));
            looked.map_err(Halt::at("read a file that a program has mapped"))?;
        }
        Ok(())
    }
}
