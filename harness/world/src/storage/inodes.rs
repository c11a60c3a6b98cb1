//! The numbers and times of files, as programs see them. The kernel's own differ from run to run.

use std::cell::Cell;
use std::collections::HashMap;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, SystemTime};
use std::{fs, io};

use nix::libc;
use nix::sys::stat::fstat;
use rustc_hash::FxHashMap;

use super::devices::Devices;
use crate::abi::Timespec;
use crate::calls::attributes::BLOCK_BYTES;
use crate::halt::Halt;
use crate::process::NamespaceId;
use crate::time;

/// A pipe or socket keeps its number at least until so many others have been looked at.
const MAX_RECENT: usize = 14_000;

/// What the world knows of a file.
#[derive(Default)]
pub(crate) struct Inode {
    /// The number that it has got when a program first asked for it.
    pub(super) number: Cell<Option<u64>>,
    /// Its times by the clock of the machine that set them; none for one that was not set in this run.
    pub accessed: Cell<Option<Timespec>>,
    pub modified: Cell<Option<Timespec>>,
    pub changed: Cell<Option<Timespec>>,
    /// At most so many of its bytes are no hole; none if that is not known. The kernel's count of blocks does not repeat.
    pub filled: Cell<Option<u64>>,
}

/// The times of a file (inode(7)).
pub(crate) struct Times {
    pub accessed: Timespec,
    pub modified: Timespec,
    pub changed: Timespec,
}

impl Inode {
    /// Notes a read. As with `relatime`, only the first after a change counts.
    pub(crate) fn note_read(&self, now: Timespec) {
        let order = |time: Timespec| (time.seconds, time.nanoseconds);
        if self.changed.get().is_some() && self.accessed.get().map(order) <= self.changed.get().map(order) {
            self.accessed.set(Some(now));
        }
    }

    /// Notes that so many bytes get blocks.
    pub(crate) fn fill(&self, bytes: u64) {
        let block = BLOCK_BYTES.cast_unsigned();
        let whole_blocks = bytes.div_ceil(block).saturating_mul(block);
        self.filled.set(self.filled.get().map(|filled| filled.saturating_add(whole_blocks)));
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Key {
    /// The container whose mount has it. The kernel gives the number of a device to another when a container has ended.
    container: Option<NamespaceId>,
    device: u64,
    inode: u64,
}

/// All files that programs have looked at.
pub(crate) struct Inodes {
    known: FxHashMap<Key, Rc<Inode>>,
    unnamed: Unnamed,
    devices: Devices,
    /// The real time at which the world began.
    started: Duration,
    epoch: Timespec,
}

/// The pipes and sockets that programs have looked at. The world does not see each of them end, so it forgets those that
/// nobody has looked at for long.
struct Unnamed {
    /// The kernel's file systems of pipes and of sockets, which draw their numbers from one counter.
    devices: [u64; 2],
    recent: FxHashMap<u64, Rc<Inode>>,
    older: FxHashMap<u64, Rc<Inode>>,
}

impl Unnamed {
    fn new() -> io::Result<Unnamed> {
        let devices = [fstat(io::pipe()?.0)?.st_dev, fstat(UnixDatagram::unbound()?)?.st_dev];
        Ok(Unnamed { devices, recent: FxHashMap::default(), older: FxHashMap::default() })
    }
}

impl Inodes {
    /// Counts all files in the run's folder as written at the beginning of the world.
    pub(super) fn new(folder: &Path, epoch: Duration) -> Result<Inodes, Halt> {
        let devices = Devices::new(folder.metadata().map_err(Halt::at("read the run's folder"))?.dev());
        let started = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let unnamed = Unnamed::new().map_err(Halt::at("make a pipe and a socket"))?;

        let mut inodes =
            Inodes { known: FxHashMap::default(), unnamed, devices, started, epoch: time::timespec(epoch) };
        inodes.add_folder(folder);
        Ok(inodes)
    }

    fn add_folder(&mut self, folder: &Path) {
        for entry in fs::read_dir(folder).into_iter().flatten().flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            let key = Key { container: None, device: metadata.dev(), inode: metadata.ino() };
            self.known.entry(key).or_default().modified.set(Some(self.epoch));

            if metadata.is_dir() {
                self.add_folder(&entry.path());
            }
        }
    }

    pub(crate) fn epoch(&self) -> Timespec {
        self.epoch
    }

    pub(super) fn devices(&mut self) -> &mut Devices {
        &mut self.devices
    }

    fn key(&mut self, container: NamespaceId, device: u64, inode: u64) -> Key {
        let container = if self.devices.is_lasting(container, device) { None } else { Some(container) };
        Key { container, device, inode }
    }

    /// Gives a file of a new container the record that it had in an earlier one, unless it has got another already.
    pub(super) fn restore(&mut self, container: NamespaceId, stat: &libc::stat, inode: &Rc<Inode>) {
        let key = self.key(container, stat.st_dev, stat.st_ino);
        let known = self.known.entry(key).or_default();

        if known.changed.get().is_none() {
            *known = Rc::clone(inode);
        }
    }

    /// Returns the record of a file that a process of this container has.
    pub(super) fn of(&mut self, container: NamespaceId, stat: &libc::stat) -> Rc<Inode> {
        if self.unnamed.devices.contains(&stat.st_dev) {
            return self.of_unnamed(stat.st_ino);
        }

        // The kernel may give the number of a file without a name to the next one at any moment.
        if stat.st_nlink == 0 { Rc::default() } else { self.of_number(container, stat.st_dev, stat.st_ino) }
    }

    /// Returns the record of the pipe or socket to which the kernel has given this number.
    pub(super) fn of_unnamed(&mut self, inode: u64) -> Rc<Inode> {
        let Unnamed { recent, older, .. } = &mut self.unnamed;
        if recent.len() == MAX_RECENT {
            *older = std::mem::take(recent);
        }
        Rc::clone(recent.entry(inode).or_insert_with(|| older.remove(&inode).unwrap_or_default()))
    }

    pub(super) fn renumber_unnamed(&mut self, inodes: &HashMap<u64, u64>) {
        for records in [&mut self.unnamed.recent, &mut self.unnamed.older] {
            let renumbered = records.drain().map(|(old, record)| (*inodes.get(&old).unwrap_or(&old), record));
            *records = renumbered.collect();
        }
    }

    pub(super) fn of_number(&mut self, container: NamespaceId, device: u64, inode: u64) -> Rc<Inode> {
        let key = self.key(container, device, inode);
        Rc::clone(self.known.entry(key).or_default())
    }

    /// Forgets a file that has lost its last name, or the one whose number a new file has got.
    pub(super) fn forget(&mut self, container: NamespaceId, stat: &libc::stat) {
        let key = self.key(container, stat.st_dev, stat.st_ino);
        self.known.remove(&key);
    }

    pub(super) fn forget_container(&mut self, container: NamespaceId) {
        self.known.retain(|key, _| key.container != Some(container));
        self.devices.forget(container);
    }

    /// Returns true for a regular file that the real machine has had before the run.
    pub(crate) fn is_input(&self, inode: &Inode, stat: &libc::stat) -> bool {
        has_content(stat) && self.is_untouched(inode, stat)
    }

    /// Returns true if a file of any type has not changed since the world began.
    pub(crate) fn is_untouched(&self, inode: &Inode, stat: &libc::stat) -> bool {
        let changed = Timespec { seconds: stat.st_ctime, nanoseconds: stat.st_ctime_nsec };
        inode.modified.get().is_none() && self.is_before_the_run(changed)
    }

    fn is_before_the_run(&self, real: Timespec) -> bool {
        time::of_timespec(real).unwrap_or_default() < self.started
    }

    /// Returns the times of a file. One of the real machine keeps its own, by which Python checks its caches.
    pub(crate) fn times(&self, inode: &Inode, stat: &libc::stat) -> Times {
        let real = Timespec { seconds: stat.st_mtime, nanoseconds: stat.st_mtime_nsec };
        let is_own = inode.modified.get().is_none() && has_content(stat) && self.is_before_the_run(real);
        let original = if is_own { real } else { self.epoch };

        Times {
            accessed: inode.accessed.get().unwrap_or(original),
            modified: inode.modified.get().unwrap_or(original),
            changed: inode.changed.get().unwrap_or(original),
        }
    }
}

/// Returns true for a regular file with blocks. The files of the kernel have none, and the time at which they were first
/// looked at.
fn has_content(stat: &libc::stat) -> bool {
    stat.st_mode & libc::S_IFMT == libc::S_IFREG && stat.st_blocks > 0
}
