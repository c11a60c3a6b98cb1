//! The descriptors of a process that the world knows.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::fs;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::rc::{Rc, Weak};

use nix::errno::Errno;
use nix::libc;
use nix::sys::stat::{fstat, stat};
use nix::unistd::Pid;
use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use super::{Description, Descriptions, Kind};
use crate::abi::Fd;
use crate::calls::CallError;
use crate::halt::Halt;
use crate::net::SocketId;
use crate::storage::Inode;
use crate::tracee::{Tracee, signal_bit};
use crate::wait::Source;

/// The known descriptors of a process. Each is also in the kernel's table, which may have more.
pub(crate) struct Table {
    pidfd: OwnedFd,
    known: RefCell<BTreeMap<Fd, Rc<Description>>>,
    /// The instances of epoll that the process or an ancestor has created.
    epolls: RefCell<Vec<Weak<Description>>>,
    descriptions: Rc<Descriptions>,
}

impl Table {
    pub(crate) fn new(pid: Pid, descriptions: &Rc<Descriptions>) -> Result<Table, Halt> {
        let pid = rustix::process::Pid::from_raw(pid.as_raw()).expect("no process has the id 0");
        let pidfd = pidfd_open(pid, PidfdFlags::empty()).map_err(Halt::at("open a process (Linux 5.6 is needed)"))?;
        Ok(Table {
            pidfd,
            known: RefCell::default(),
            epolls: RefCell::default(),
            descriptions: Rc::clone(descriptions),
        })
    }

    /// Returns the table of a child that has just been made.
    pub(crate) fn fork(&self, child: Pid) -> Result<Table, Halt> {
        Ok(Table { known: self.known.clone(), epolls: self.epolls.clone(), ..Table::new(child, &self.descriptions)? })
    }

    pub(crate) fn pidfd(&self) -> BorrowedFd<'_> {
        self.pidfd.as_fd()
    }

    /// Returns a copy of a descriptor, whether it is known or not.
    pub(crate) fn copy(&self, descriptor: Fd) -> Result<OwnedFd, CallError> {
        match pidfd_getfd(&self.pidfd, descriptor.0, PidfdGetfdFlags::empty()) {
            Ok(copy) => Ok(copy),
            Err(rustix::io::Errno::BADF) => Err(Errno::EBADF.into()),
            Err(error) => Err(Halt::at("copy a descriptor")(error).into()),
        }
    }

    pub(crate) fn get(&self, descriptor: Fd) -> Option<Rc<Description>> {
        self.known.borrow().get(&descriptor).cloned()
    }

    /// Returns the socket of a descriptor, if it is one of the network. Those are always known.
    pub(crate) fn socket(&self, descriptor: Fd) -> Option<SocketId> {
        self.known.borrow().get(&descriptor)?.socket()
    }

    /// Enters a descriptor with a new description. Of `flags`, only `O_NONBLOCK` counts.
    pub(crate) fn add(&self, descriptor: Fd, kind: Kind, flags: i32) -> Rc<Description> {
        let description = self.descriptions.add(kind, flags & libc::O_NONBLOCK != 0);
        if description.epoll().is_some() {
            let mut epolls = self.epolls.borrow_mut();
            epolls.retain(|other| other.strong_count() > 0);
            epolls.push(Rc::downgrade(&description));
        }

        self.insert(descriptor, Rc::clone(&description));
        description
    }

    /// Enters a further descriptor of a description.
    pub(crate) fn insert(&self, descriptor: Fd, description: Rc<Description>) {
        assert!(descriptor.0 >= 0, "the kernel has made the descriptor");
        self.known.borrow_mut().insert(descriptor, description);
    }

    pub(crate) fn remove(&self, descriptor: Fd) -> Option<Rc<Description>> {
        self.known.borrow_mut().remove(&descriptor)
    }

    pub(crate) fn remove_where(&self, is_closed: impl Fn(Fd) -> bool) {
        self.known.borrow_mut().retain(|descriptor, _| !is_closed(*descriptor));
    }

    /// Removes those that the kernel has closed by itself, for `FD_CLOEXEC`.
    pub(crate) fn remove_closed(&self) {
        self.remove_where(|descriptor| self.copy(descriptor).is_err());
    }

    pub(crate) fn clear(&self) {
        self.known.borrow_mut().clear();
    }

    /// Returns the sockets of the network, with their descriptors.
    pub(crate) fn sockets(&self) -> Vec<(Fd, SocketId)> {
        self.known.borrow().iter().filter_map(|(descriptor, it)| Some((*descriptor, it.socket()?))).collect()
    }

    /// Returns each signalfd that reads a signal.
    pub(crate) fn readers_of_signal(&self, signal: i32) -> Vec<Source> {
        let mut readers = Vec::new();
        for description in self.known.borrow().values() {
            if let Kind::Signals(mask) = &description.kind
                && mask.get() & signal_bit(signal) != 0
            {
                readers.push(description.source());
            }
        }
        readers
    }

    /// Returns true if the filter must not answer [quick polls](crate::tracee::quick_poll) now. `is_stale` says that
    /// changes of streams have not been marked yet.
    pub(crate) fn must_see_polls(&self, is_stale: bool, readiness: impl Fn(&Description) -> u32) -> bool {
        let epolls = self.epolls.borrow();
        let mut instances = epolls.iter().filter_map(Weak::upgrade);
        instances.any(|it| it.epoll().is_some_and(|epoll| epoll.borrow_mut().must_see_polls(is_stale, &readiness)))
    }

    /// Returns the record of a file that has a known descriptor. Nothing else keeps that of one without a name.
    pub(crate) fn inode_of(&self, file: &libc::stat) -> Option<Rc<Inode>> {
        let known = self.known.borrow();
        let mut open = known.values().filter_map(|description| description.file());

        let same = open.find(|open| fstat(&open.copy).is_ok_and(|other| is_same_file(file, &other)))?;
        Some(Rc::clone(&same.inode))
    }

    /// Returns the first descriptor that a thread has of a file, whether it is known or not.
    pub(crate) fn find(tracee: Tracee, file: &libc::stat) -> Option<Fd> {
        let mut links = fs::read_dir(format!("/proc/{}/fd", tracee.0)).ok()?.flatten();
        let link = links.find(|link| stat(&link.path()).is_ok_and(|other| is_same_file(file, &other)))?;
        link.file_name().to_str()?.parse().ok().map(Fd)
    }
}

fn is_same_file(one: &libc::stat, other: &libc::stat) -> bool {
    (one.st_dev, one.st_ino) == (other.st_dev, other.st_ino)
}
