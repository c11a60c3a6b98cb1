//! What the world knows of files: their numbers and times, and the disks that faults can hit.

mod changed_files;
mod devices;
mod inodes;
pub(crate) mod proc_numbers;

use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::Duration;

use grudge_linux::attic;
use grudge_linux::disk::{DiskPath, SimulatedDisk};
use nix::errno::Errno;
use nix::libc;
use nix::sys::stat::lstat;
use nix::unistd::Pid;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::calls::Call;
use crate::descriptor::OnDisk;
use crate::halt::Halt;
use crate::machine::{MachineId, Stream};
use crate::process::NamespaceId;
use crate::settings::Settings;
use changed_files::ChangedFiles;
pub(crate) use inodes::{Inode, Inodes, Times};

/// The time of an fsync on a healthy disk, in nanoseconds.
const SYNC_TIME: Range<u64> = 200_000..1_500_000;

/// The interval at which a disk looks for changes through mappings: that at which Linux writes back
/// (`dirty_writeback_centisecs`).
const LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// The files of all machines.
pub(crate) struct Storage {
    inodes: Inodes,
    /// One for each machine.
    drives: Vec<Drive>,
    activity: Activity,
    /// The time at which the disks next look at the files that are mapped.
    next_look: Duration,
}

struct Drive {
    rng: ChaCha8Rng,
    /// The model of the disk, if faults can hit that. It stays once it is attached.
    disk: Option<SimulatedDisk>,
    /// The number of files to which the machine has given a number.
    numbered: u64,
    changed: ChangedFiles,
    /// The container in which the machine has last begun a program.
    container: Option<NamespaceId>,
}

/// What has happened to files in the present step.
#[derive(Default)]
pub(crate) struct Activity {
    pub written: Vec<Rc<Inode>>,
    /// The number of calls that disks have begun to hold.
    pub held_calls: usize,
}

impl Storage {
    pub(crate) fn new(settings: &Settings, machines: usize) -> Result<Storage, Halt> {
        let inodes = Inodes::new(&settings.folder, settings.epoch)?;
        let rngs = (0..machines).map(|index| Stream::Disk(MachineId(index)).of(settings.seed));
        let drives = rngs
            .map(|rng| Drive { rng, disk: None, numbered: 0, changed: ChangedFiles::default(), container: None })
            .collect();
        Ok(Storage { inodes, drives, activity: Activity::default(), next_look: Duration::ZERO })
    }

    pub(crate) fn reseed(&mut self, seed: u64) {
        for (index, drive) in self.drives.iter_mut().enumerate() {
            drive.rng = Stream::Disk(MachineId(index)).of(seed);
        }
    }

    // ---- numbers and times

    pub(crate) fn inodes(&self) -> &Inodes {
        &self.inodes
    }

    /// Returns the record of a file of the caller.
    pub(crate) fn inode(&mut self, call: &Call, stat: &libc::stat) -> Rc<Inode> {
        let stat = &attic::without_attic(*stat);
        if stat.st_nlink == 0
            && let Some(inode) = call.descriptors.inode_of(stat)
        {
            return inode;
        }
        self.inodes.of(call.container, stat)
    }

    /// Returns the number that programs see of a file. The first machine that asks gives it one.
    pub(crate) fn number_of(&mut self, call: &Call, inode: &Inode) -> u64 {
        if let Some(number) = inode.number.get() {
            return number;
        }

        let drive = &mut self.drives[call.machine.0];
        drive.numbered += 1;

        let number = (call.machine.0 as u64 + 1) << 24 | drive.numbered;
        inode.number.set(Some(number));
        number
    }

    /// Does the same for the file with this number in the kernel, which lies in a folder on this device.
    pub(crate) fn number_of_entry(&mut self, call: &Call, device: u64, inode: u64) -> u64 {
        let inode = self.inodes.of_number(call.container, device, inode);
        self.number_of(call, &inode)
    }

    /// Does the same for the pipe or socket with this number in the kernel.
    pub(crate) fn number_of_unnamed(&mut self, call: &Call, inode: u64) -> u64 {
        let inode = self.inodes.of_unnamed(inode);
        self.number_of(call, &inode)
    }

    /// Returns the number that programs see of the file system of a file.
    pub(crate) fn device_of(&mut self, call: &Call, stat: &libc::stat) -> u64 {
        self.inodes.devices().number_of(call.container, stat.st_dev)
    }

    /// Notes that the content of a file or folder changes now, by the clock of the caller's machine.
    pub(crate) fn touch(&mut self, call: &Call, inode: &Rc<Inode>) {
        inode.modified.set(Some(call.time_of_day()));
        inode.changed.set(Some(call.time_of_day()));
        self.activity.written.push(Rc::clone(inode));
    }

    /// Returns the record of a file that the caller changes, and keeps it for the next start of its node. `path` is called
    /// only if that needs it.
    pub(crate) fn lasting_inode(
        &mut self,
        call: &Call,
        stat: &libc::stat,
        path: impl FnOnce() -> PathBuf,
    ) -> Rc<Inode> {
        let inode = self.inode(call, stat);
        if !call.is_of_harness && stat.st_nlink > 0 && !self.inodes.devices().is_lasting(call.container, stat.st_dev) {
            self.changed_files(call).insert(path(), Rc::clone(&inode));
        }
        inode
    }

    pub(crate) fn changed_files(&mut self, call: &Call) -> &mut ChangedFiles {
        &mut self.drives[call.machine.0].changed
    }

    /// Notes that a process of a node begins a program. The first of a container finds the files as the last has left them.
    pub(crate) fn begin_program(&mut self, machine: MachineId, container: NamespaceId, process: Pid) {
        if self.drives[machine.0].container.replace(container) != Some(container) {
            self.find_changed_files(machine, container, process);
        }
    }

    /// Notes that a process of a node was restored from a snapshot. Some files of its overlays may have other numbers.
    pub(crate) fn note_restore(&mut self, machine: MachineId, container: NamespaceId, process: Pid) {
        if self.drives[machine.0].container == Some(container) {
            self.find_changed_files(machine, container, process);
        }
    }

    /// Gives pipes and sockets that were restored their records back. The map has their new inodes by their old ones.
    pub(crate) fn renumber_unnamed(&mut self, inodes: &HashMap<u64, u64>) {
        self.inodes.renumber_unnamed(inodes);
    }

    fn find_changed_files(&mut self, machine: MachineId, container: NamespaceId, process: Pid) {
        let root = PathBuf::from(format!("/proc/{process}/root"));
        for (path, inode) in self.drives[machine.0].changed.all() {
            if let Ok(stat) = lstat(&root.join(path.strip_prefix("/").unwrap_or(path))) {
                self.inodes.restore(container, &stat, inode);
            }
        }
    }

    /// Forgets a file that has lost its last name, or the one whose number a new file has got.
    pub(crate) fn forget(&mut self, call: &Call, stat: &libc::stat) {
        self.inodes.forget(call.container, stat);
    }

    pub(crate) fn forget_container(&mut self, container: NamespaceId) {
        self.inodes.forget_container(container);
    }

    // ---- disks

    /// Puts the model of a disk under the folder of a node, unless it has one.
    pub(crate) fn attach_disk(&mut self, machine: MachineId, home: PathBuf, place: PathBuf) -> io::Result<()> {
        self.drives[machine.0].disk.get_or_insert(SimulatedDisk::open(home, place)?);
        Ok(())
    }

    /// Returns the disk of a machine that has one.
    pub(crate) fn disk(&mut self, machine: MachineId) -> &mut SimulatedDisk {
        self.drives[machine.0].disk.as_mut().expect("a disk stays once it is attached")
    }

    /// Returns the disk of the caller's machine, if it has one.
    pub(crate) fn own_disk(&self, call: &Call) -> Option<&SimulatedDisk> {
        self.drives[call.machine.0].disk.as_ref()
    }

    fn disks(&self) -> impl Iterator<Item = (MachineId, &SimulatedDisk)> {
        self.drives.iter().enumerate().filter_map(|(index, drive)| Some((MachineId(index), drive.disk.as_ref()?)))
    }

    /// Returns the machine whose disk the harness names by this path.
    pub(crate) fn machine_at(&self, place: &Path) -> Option<MachineId> {
        self.disks().find(|(_, disk)| disk.place() == place).map(|(machine, _)| machine)
    }

    /// Returns true if a path of the caller may lead to a disk.
    pub(crate) fn may_use_disk(&self, call: &Call) -> bool {
        self.drives[if call.is_of_harness { 0 } else { call.machine.0 }].disk.is_some()
    }

    /// Finds a file of the caller on its disk. The harness can use those of all nodes.
    pub(crate) fn find_on_disk(&self, call: &Call, path: &Path, inode: u64) -> Option<(MachineId, DiskPath)> {
        if !call.is_of_harness {
            return Some((call.machine, self.own_disk(call)?.find(path, inode)?));
        }
        self.disks().find_map(|(machine, disk)| Some((machine, disk.find_in_home(path)?)))
    }

    /// Draws the time that an fsync of the caller takes on a healthy disk. One of the harness takes none.
    pub(crate) fn draw_sync_time(&mut self, call: &Call) -> Duration {
        if call.is_of_harness {
            return Duration::ZERO;
        }
        Duration::from_nanos(self.drives[call.machine.0].rng.random_range(SYNC_TIME))
    }

    /// Draws the length of a write that a full disk cuts short.
    pub(crate) fn cut_short(&mut self, on_disk: &OnDisk, offset: u64, length: u64) -> Result<u64, Errno> {
        let Drive { rng, disk, .. } = &mut self.drives[on_disk.machine.0];
        let disk = disk.as_mut().expect("a disk stays once it is attached");
        disk.before_short_write(on_disk.file, offset, length, |ends| rng.random_range(ends))
    }

    /// Returns the machines whose disks have to look at their mapped files now.
    pub(crate) fn take_due_looks(&mut self, now: Duration) -> Vec<MachineId> {
        if now < self.next_look {
            return Vec::new();
        }

        self.next_look = now + LOOK_INTERVAL;
        self.disks().filter(|(_, disk)| disk.has_mappings()).map(|(machine, _)| machine).collect()
    }

    // ---- activity

    pub(crate) fn note_held_call(&mut self) {
        self.activity.held_calls += 1;
    }

    pub(crate) fn activity(&self) -> &Activity {
        &self.activity
    }

    pub(crate) fn end_step(&mut self) {
        self.activity.written.clear();
        self.activity.held_calls = 0;
    }
}

impl AsMut<Storage> for Storage {
    fn as_mut(&mut self) -> &mut Storage {
        self
    }
}
