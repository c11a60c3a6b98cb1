//! The numbers and times of files, as programs see them. The kernel's own differ from run to run.

use std::cell::Cell;
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::rc::Rc;
use std::time::{Duration, SystemTime};
use std::{fs, io};

use nix::libc;
use nix::sys::stat::fstat;
use rustc_hash::FxHashMap;

use crate::abi::Timespec;
use crate::halt::Halt;
use crate::process::NamespaceId;

/// A pipe or socket keeps its number at least until so many others have been looked at.
const MAX_RECENT: usize = 14_000;

/// What the world knows of a file.
#[derive(Default)]
pub(crate) struct Inode {
    /// The number that it has got when a program first asked for it.
    pub(super) number: Cell<Option<u64>>,
    /// The time of its last change by the clock of the machine that made it; none if it was not changed in this run.
    pub modified: Cell<Option<Duration>>,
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
    /// The device of the run's folder, which outlasts all containers.
    lasting_device: u64,
    /// The real time at which the world began.
    started: Duration,
    epoch: Duration,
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
        let lasting_device = folder.metadata().map_err(Halt::at("read the run's folder"))?.dev();
        let started = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
        let unnamed = Unnamed::new().map_err(Halt::at("make a pipe and a socket"))?;

        let mut inodes = Inodes { known: FxHashMap::default(), unnamed, lasting_device, started, epoch };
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

    fn key(&self, container: NamespaceId, device: u64, inode: u64) -> Key {
        let container = if device == self.lasting_device { None } else { Some(container) };
        Key { container, device, inode }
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

    pub(super) fn of_number(&mut self, container: NamespaceId, device: u64, inode: u64) -> Rc<Inode> {
        Rc::clone(self.known.entry(self.key(container, device, inode)).or_default())
    }

    /// Forgets a file that has lost its last name, or the one whose number a new file has got.
    pub(super) fn forget(&mut self, container: NamespaceId, stat: &libc::stat) {
        self.known.remove(&self.key(container, stat.st_dev, stat.st_ino));
    }

    pub(super) fn forget_container(&mut self, container: NamespaceId) {
        self.known.retain(|key, _| key.container != Some(container));
    }

    /// Returns true for a regular file that the real machine has had before the run.
    pub(crate) fn is_input(&self, inode: &Inode, stat: &libc::stat) -> bool {
        // The files of the kernel have no blocks, and the time at which they were first looked at.
        stat.st_mode & libc::S_IFMT == libc::S_IFREG && stat.st_blocks > 0 && self.is_untouched(inode, stat)
    }

    /// Returns true if a file of any type has not changed since the world began.
    pub(crate) fn is_untouched(&self, inode: &Inode, stat: &libc::stat) -> bool {
        let changed = crate::time::of_timespec(Timespec { seconds: stat.st_ctime, nanoseconds: stat.st_ctime_nsec })
            .unwrap_or_default();
        inode.modified.get().is_none() && changed < self.started
    }

    /// Returns the time at which a file was last changed. An input keeps its own, by which Python checks its caches.
    pub(crate) fn modified(&self, inode: &Inode, stat: &libc::stat) -> Timespec {
        if self.is_input(inode, stat) {
            return Timespec { seconds: stat.st_mtime, nanoseconds: stat.st_mtime_nsec };
        }
        crate::time::timespec(inode.modified.get().unwrap_or(self.epoch))
    }
}
