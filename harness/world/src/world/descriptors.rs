//! The life of a description: how the world learns it, which events it has, and what is left when it is closed.

use std::cell::{Cell, RefCell};
use std::fs::File;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::rc::Rc;

use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::sys::stat::fstat;

use super::World;
use crate::abi::Fd;
use crate::calls::{Call, CallError};
use crate::descriptor::{Closed, Description, Kind, OnDisk, OpenFile, Stream, Text, events, hidden_flags, path_of};
use crate::kernel_files;
use crate::process::ThreadId;

/// The devices of `/dev/random` and `/dev/urandom`, and that of `/dev/ptmx`.
const RANDOM_DEVICES: [u64; 2] = [libc::makedev(1, 8), libc::makedev(1, 9)];
const TERMINAL_MASTER: u64 = libc::makedev(5, 2);

impl World {
    /// Returns the description of a descriptor of the caller, and learns it if it is not known.
    pub(crate) fn description(&mut self, call: &Call, descriptor: Fd) -> Result<Rc<Description>, CallError> {
        if let Some(known) = call.descriptors.get(descriptor) {
            return Ok(known);
        }

        let copy = call.descriptors.copy(descriptor)?;
        let stat = fstat(&copy)?;
        if stat.st_mode & libc::S_IFMT == libc::S_IFSOCK
            && let Some(passed) = self.streams.in_flight(stat.st_ino)
        {
            call.descriptors.insert(descriptor, Rc::clone(&passed));
            return Ok(passed);
        }

        let description = call.descriptors.add(descriptor, self.examine(call, copy, &stat)?, 0);
        self.streams.add(&description);
        Ok(description)
    }

    fn examine(&mut self, call: &Call, copy: OwnedFd, stat: &libc::stat) -> Result<Kind, CallError> {
        Ok(match stat.st_mode & libc::S_IFMT {
            // The objects without an inode of their own have had the type of files since Linux 6.15.
            libc::S_IFREG | libc::S_IFDIR | libc::S_IFLNK => {
                let path = path_of(&copy);
                if path.is_absolute() {
                    self.examine_file(call, copy.into(), &path, stat)
                } else {
                    Kind::Stream(Stream::new(copy, stat))
                }
            }
            libc::S_IFCHR if RANDOM_DEVICES.contains(&stat.st_rdev) => Kind::Random,
            libc::S_IFCHR if libc::major(stat.st_rdev) == 1 => Kind::Device,

            // The kernel passes on the bytes and signals of a terminal at moments of its own.
            libc::S_IFCHR if stat.st_rdev == TERMINAL_MASTER => {
                return Err(CallError::unsupported("a pseudo-terminal"));
            }
            _ => Kind::Stream(Stream::new(copy, stat)),
        })
    }

    fn examine_file(&mut self, call: &Call, copy: File, path: &Path, stat: &libc::stat) -> Kind {
        let is_regular = stat.st_mode & libc::S_IFMT == libc::S_IFREG;
        let is_of_kernel = kernel_files::is_of_kernel(path);
        if is_of_kernel
            && is_regular
            && !is_open_for_writing(&copy)
            && let Some(bytes) = kernel_files::made_up(self, call, path, &copy)
        {
            return Kind::Text(RefCell::new(Text { copy, bytes, position: 0, was_read: false }));
        }

        let is_written = is_regular && is_open_for_writing(&copy);
        let inode = match is_of_kernel {
            true if call.is_of_harness => Rc::default(),
            false if is_written => self.storage.lasting_inode(call, stat, || path.to_owned()),
            _ => self.storage.inode(call, stat),
        };

        if !call.is_of_harness && !is_of_kernel && self.storage.inodes().is_input(&inode, stat) {
            self.recorder.note_input(path, stat);
        }

        let mut on_disk = None;
        if !is_of_kernel
            && let Some((machine, path)) = self.storage.find_on_disk(call, path, stat.st_ino)
            && let Ok(file) = self.storage.disk(machine).open_file(&path, is_written)
        {
            on_disk = Some(OnDisk { machine, file, path });
        }

        let hidden_flags = Cell::new(hidden_flags::of(&copy));
        Kind::File(OpenFile { copy, inode, on_disk, hidden_flags, listing: RefCell::new(None) })
    }

    /// Returns the events that a description has for a thread.
    pub(crate) fn readiness(&self, thread: ThreadId, description: &Description) -> u32 {
        match &description.kind {
            Kind::File(_) | Kind::Text(_) | Kind::Random | Kind::Device => events::READABLE | events::WRITABLE,
            Kind::Stream(stream) => stream.readiness(),
            Kind::Socket(socket) => self.network.readiness(*socket),
            Kind::Netlink(answers) => readable_if(!answers.borrow().is_empty()) | events::WRITABLE,
            Kind::Epoll(epoll) => readable_if(epoll.borrow_mut().has_event(|other| self.readiness(thread, other))),
            Kind::Counter { value, .. } if value.get() == u64::MAX - 1 => events::READABLE,
            Kind::Counter { value, .. } => readable_if(value.get() > 0) | events::WRITABLE,
            Kind::Timer(timer) => readable_if(self.timers.has_expired(*timer)),
            Kind::Signals(mask) => readable_if(self.processes.thread(thread).has_pending_signal(mask.get())),
        }
    }

    /// Clears up after the descriptions that have lost their last descriptor.
    pub(super) fn clear_up_closed(&mut self) {
        self.streams.drop_lost_sockets();

        for closed in self.descriptions.take_closed() {
            match closed {
                Closed::Socket(socket) => self.network.close(socket),
                Closed::Timer(timer) => self.timers.remove(&mut self.scheduler, timer),
                Closed::DiskFile(machine, file) => self.storage.disk(machine).close(file),
                Closed::Stream => self.streams.touch(),
                Closed::Source(source) => self.scheduler.forget(source),
            }
        }
    }
}

fn is_open_for_writing(file: &File) -> bool {
    fcntl(file, FcntlArg::F_GETFL).is_ok_and(|flags| flags & libc::O_ACCMODE != libc::O_RDONLY)
}

fn readable_if(condition: bool) -> u32 {
    if condition { events::READABLE } else { 0 }
}
