//! The descriptors of a process that the world knows, and how it learns the others.

use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::{Path, PathBuf};
use std::rc::Rc;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::poll::PollTimeout;
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use nix::sys::stat::{fstat, stat};
use rustix::process::{PidfdGetfdFlags, pidfd_getfd};

use super::{Description, DescriptionId, Kind, OnDisk, OpenFile, Stream, Text};
use crate::calls::{Call, CallError};
use crate::halt::Halt;
use crate::machine::inodes::Inode;
use crate::machine::proc_files;
use crate::wait::Source;
use crate::world::World;

/// The device of `/dev/ptmx`.
const TERMINAL_MASTER: u64 = libc::makedev(5, 2);

/// The known descriptors of a process.
pub(crate) type Table = BTreeMap<i32, Rc<Description>>;

/// Notices changes of the pipes and Unix sockets that the kernel keeps.
pub(crate) struct Streams {
    epoll: Epoll,
    /// Set if a call may have changed one since the last look.
    pub is_touched: bool,
    /// Set once a program has used inotify, whose stream can change with any call, also with one that the world does not see.
    pub watches_files: bool,
    pub in_flight: Vec<PassedSocket>,
}

/// One of the world's sockets that is being passed over a Unix socket.
pub(crate) struct PassedSocket {
    description: Rc<Description>,
    /// The inode of its stand-in.
    inode: u64,
    /// Reports the stand-in as ready for as long as that exists, without keeping it open.
    witness: Epoll,
}

impl PassedSocket {
    pub(crate) fn new(description: Rc<Description>, stand_in: &OwnedFd) -> Result<PassedSocket, Errno> {
        let witness = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC)?;
        witness.add(stand_in, EpollEvent::new(EpollFlags::EPOLLOUT, 0))?;
        Ok(PassedSocket { description, inode: fstat(stand_in)?.st_ino, witness })
    }

    /// Returns true once the kernel has dropped the message, and no process has the socket any more.
    pub(super) fn is_lost(&self) -> bool {
        self.witness.wait(&mut [EpollEvent::empty()], PollTimeout::ZERO) == Ok(0)
    }
}

impl Streams {
    pub(crate) fn new() -> Result<Streams, Halt> {
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC).map_err(Halt::at("watch pipes"))?;
        Ok(Streams { epoll, is_touched: false, watches_files: false, in_flight: Vec::new() })
    }

    fn add(&self, copy: &OwnedFd, id: DescriptionId) {
        let flags = EpollFlags::EPOLLIN | EpollFlags::EPOLLOUT | EpollFlags::EPOLLRDHUP | EpollFlags::EPOLLET;
        let mut event = EpollEvent::new(flags, id.0);

        // An earlier copy with the same number stays on the list for as long as a program has the stream. What cannot be
        // watched never waits.
        let _ = self.epoll.add(copy, event).or_else(|_| self.epoll.modify(copy, &mut event));
    }

    /// Notes that a description has been taken out of a message.
    pub(crate) fn note_arrival(&mut self, description: &Description) {
        if let Some(place) = self.in_flight.iter().position(|passed| passed.description.id == description.id) {
            self.in_flight.remove(place);
        }
    }

    /// Returns the streams that have changed, in an order that does not depend on the kernel.
    pub(crate) fn take_changed(&mut self) -> Vec<Source> {
        let mut changed = Vec::new();
        let mut events = [EpollEvent::empty(); 64];

        self.is_touched |= self.watches_files;
        while std::mem::take(&mut self.is_touched) {
            let count = self.epoll.wait(&mut events, PollTimeout::ZERO);
            changed.extend(events[..count.unwrap_or(0)].iter().map(EpollEvent::data));
            self.is_touched = count == Ok(events.len()) || count == Err(Errno::EINTR);
        }

        changed.sort_unstable();
        changed.into_iter().map(|id| Source::Description(DescriptionId(id))).collect()
    }
}

/// Returns the path of an open file, as the container that has opened it names it.
pub(crate) fn path_of(file: impl AsFd) -> PathBuf {
    fs::read_link(format!("/proc/self/fd/{}", file.as_fd().as_raw_fd())).unwrap_or_default()
}

fn is_same_file(one: &libc::stat, other: &libc::stat) -> bool {
    (one.st_dev, one.st_ino) == (other.st_dev, other.st_ino)
}

impl World {
    /// Returns a copy of a descriptor of the caller.
    pub(crate) fn copy_descriptor(&self, call: &Call, descriptor: i32) -> Result<OwnedFd, CallError> {
        match pidfd_getfd(&self.process(call.process).pidfd, descriptor, PidfdGetfdFlags::empty()) {
            Ok(copy) => Ok(copy),
            Err(rustix::io::Errno::BADF) => Err(Errno::EBADF.into()),
            Err(error) => Err(Halt::at("copy a descriptor")(error).into()),
        }
    }

    /// Returns the description of a descriptor of the caller.
    pub(crate) fn description(&mut self, call: &Call, descriptor: i32) -> Result<Rc<Description>, CallError> {
        if let Some(known) = self.process(call.process).descriptors.get(&descriptor) {
            return Ok(Rc::clone(known));
        }

        let description = self.examine(call, self.copy_descriptor(call, descriptor)?)?;
        self.process_mut(call.process).descriptors.insert(descriptor, Rc::clone(&description));
        Ok(description)
    }

    /// Learns the first descriptor that the caller has of a file, if it has any.
    pub(crate) fn learn_descriptor_of(&mut self, call: &Call, file: &libc::stat) -> Result<(), CallError> {
        let mut links = fs::read_dir(format!("/proc/{}/fd", call.tracee.0)).into_iter().flatten().flatten();
        let link = links.find(|link| stat(&link.path()).is_ok_and(|other| is_same_file(file, &other)));

        match link.and_then(|link| link.file_name().to_str()?.parse().ok()) {
            Some(descriptor) => self.description(call, descriptor).map(drop),
            None => Ok(()),
        }
    }

    /// Returns the record of a file from a known descriptor of the caller. Nothing else keeps that of one without a name.
    pub(crate) fn inode_of_open_file(&self, call: &Call, file: &libc::stat) -> Option<Rc<Inode>> {
        let mut open = self.process(call.process).descriptors.values().filter_map(|description| description.file());
        open.find(|open| fstat(&open.copy).is_ok_and(|other| is_same_file(file, &other)))
            .map(|open| Rc::clone(&open.inode))
    }

    fn examine(&mut self, call: &Call, copy: OwnedFd) -> Result<Rc<Description>, CallError> {
        let stat = fstat(&copy)?;
        let is_random = [8, 9].map(|minor| libc::makedev(1, minor)).contains(&stat.st_rdev);

        let kind = match stat.st_mode & libc::S_IFMT {
            // The objects without an inode of their own have had the type of files since Linux 6.15.
            libc::S_IFREG | libc::S_IFDIR | libc::S_IFLNK => {
                let path = path_of(&copy);
                if path.is_absolute() {
                    self.examine_file(call, copy.into(), &path, &stat)
                } else {
                    Kind::Stream(Stream { copy })
                }
            }
            libc::S_IFCHR if is_random => Kind::Random,
            libc::S_IFCHR if libc::major(stat.st_rdev) == 1 => Kind::Device,

            // The kernel passes on the bytes and signals of a terminal at moments of its own.
            libc::S_IFCHR if stat.st_rdev == TERMINAL_MASTER => return Err(self.unsupported(call, "a pseudo-terminal")),
            _ => match self.streams.in_flight.iter().find(|passed| passed.inode == stat.st_ino) {
                Some(passed) => return Ok(Rc::clone(&passed.description)),
                None => Kind::Stream(Stream { copy }),
            },
        };

        let description = self.describe(kind, false);
        if let Kind::Stream(stream) = &description.kind {
            self.streams.add(&stream.copy, description.id);
        }
        Ok(description)
    }

    fn examine_file(&mut self, call: &Call, copy: File, path: &Path, stat: &libc::stat) -> Kind {
        let is_regular = stat.st_mode & libc::S_IFMT == libc::S_IFREG;
        let writes = || fcntl(&copy, FcntlArg::F_GETFL).is_ok_and(|flags| flags & libc::O_ACCMODE != libc::O_RDONLY);

        let is_of_kernel = proc_files::is_of_kernel(path);
        if is_of_kernel
            && is_regular
            && !writes()
            && let Some(bytes) = self.proc_file(call, path, &copy)
        {
            return Kind::Text(RefCell::new(Text { copy, bytes, position: 0, was_read: false }));
        }

        let inode = if is_of_kernel && self.is_harness(call.machine) { Rc::default() } else { self.inode(call, stat) };
        let found = if is_of_kernel { None } else { self.find_on_disk(call, path, stat.st_ino) };
        let on_disk = found.and_then(|(machine, path)| {
            let file = self.disk(machine).open_file(&path, is_regular && writes()).ok()?;
            Some(OnDisk { machine, file, path })
        });

        if !self.is_harness(call.machine) && self.inodes.is_input(&inode, stat) {
            self.recorder.note_input(path, stat);
        }
        Kind::File(OpenFile { copy, inode, on_disk, syncs_writes: Cell::new(false), listing: RefCell::new(None) })
    }
}
