//! Open files, as far as the world has to know them.
//!
//! The kernel keeps the table of each process, and the world learns an entry when a call first uses it. What the world
//! has itself, such as a TCP socket, has a stand-in there that is never used, so that numbers, flags and inheritance
//! stay the kernel's business.

mod epoll;
mod table;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fs::File;
use std::os::fd::{AsFd, OwnedFd};
use std::rc::Rc;

use grudge_linux::disk::{DiskFile, DiskPath};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::calls::Call;
use crate::machine::MachineId;
use crate::machine::inodes::Inode;
use crate::net::SocketId;
use crate::process::timers::TimerId;
use crate::wait::Source;
use crate::world::World;
pub(crate) use epoll::{Epoll, Interest};
pub(crate) use table::{PassedSocket, Streams, Table, path_of};

/// The events of poll(2), which epoll shares.
pub(crate) mod events {
    use nix::libc;

    pub(crate) const READABLE: u32 = (libc::EPOLLIN | libc::EPOLLRDNORM) as u32;
    pub(crate) const WRITABLE: u32 = (libc::EPOLLOUT | libc::EPOLLWRNORM) as u32;
    pub(crate) const URGENT: u32 = libc::EPOLLPRI as u32;
    pub(crate) const ERROR: u32 = libc::EPOLLERR as u32;
    pub(crate) const HANG_UP: u32 = libc::EPOLLHUP as u32;
    pub(crate) const READ_HANG_UP: u32 = libc::EPOLLRDHUP as u32;

    /// Those that are reported without being asked for.
    pub(crate) const ALWAYS: u32 = ERROR | HANG_UP;
    /// Those after which no more bytes arrive.
    pub(crate) const ENDS: u32 = ALWAYS | READ_HANG_UP;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct DescriptionId(pub u64);

/// An open file description (open(2)), which all its descriptors share.
pub(crate) struct Description {
    pub id: DescriptionId,
    pub kind: Kind,
    /// `O_NONBLOCK` of a kind that the world has itself.
    pub is_nonblocking: Cell<bool>,
    closed: Rc<RefCell<Vec<Closed>>>,
}

pub(crate) enum Kind {
    /// A regular file or a folder.
    File(OpenFile),
    /// A file of the kernel whose content the world has made up.
    Text(RefCell<Text>),
    Random,
    /// Any other device. None of them waits.
    Device,
    /// A pipe, a Unix socket, or the like.
    Stream(Stream),
    Socket(SocketId),
    /// A socket of rtnetlink, with the answers that it has not read.
    Netlink(RefCell<VecDeque<Vec<u8>>>),
    Epoll(RefCell<Epoll>),
    /// An eventfd.
    Counter {
        value: Cell<u64>,
        is_semaphore: bool,
    },
    /// A timerfd.
    Timer(TimerId),
    /// A signalfd, with its mask.
    Signals(Cell<u64>),
}

pub(crate) struct OpenFile {
    /// A copy of the descriptor, which shares its position.
    pub copy: File,
    pub inode: Rc<Inode>,
    pub on_disk: Option<OnDisk>,
    /// Set if it was opened with `O_SYNC` or `O_DSYNC`, which the kernel was not told.
    pub syncs_writes: Cell<bool>,
    /// The entries of a folder that is being listed.
    pub listing: RefCell<Option<Listing>>,
}

/// The place of an open file on the disk of a node.
pub(crate) struct OnDisk {
    pub machine: MachineId,
    pub file: DiskFile,
    /// Its path when it was opened.
    pub path: DiskPath,
}

pub(crate) struct Listing {
    /// The records of getdents64(2), sorted by name.
    pub entries: Vec<Vec<u8>>,
    pub next: usize,
}

pub(crate) struct Text {
    pub copy: File,
    /// The content since it was last read from its beginning.
    pub bytes: Vec<u8>,
    pub position: usize,
    pub was_read: bool,
}

pub(crate) struct Stream {
    pub copy: OwnedFd,
}

/// What has to be cleared up after the last descriptor of a description.
pub(crate) enum Closed {
    Socket(SocketId),
    Timer(TimerId),
    DiskFile(MachineId, DiskFile),
    Stream,
    Source(Source),
}

impl Description {
    pub(crate) fn source(&self) -> Source {
        match self.kind {
            Kind::Socket(socket) => Source::Socket(socket),
            _ => Source::Description(self.id),
        }
    }

    pub(crate) fn epoll(&self) -> Option<&RefCell<Epoll>> {
        if let Kind::Epoll(epoll) = &self.kind { Some(epoll) } else { None }
    }

    pub(crate) fn file(&self) -> Option<&OpenFile> {
        if let Kind::File(file) = &self.kind { Some(file) } else { None }
    }
}

impl Drop for Description {
    fn drop(&mut self) {
        let mut closed = self.closed.borrow_mut();
        closed.push(Closed::Source(self.source()));

        match &self.kind {
            Kind::Socket(socket) => closed.push(Closed::Socket(*socket)),
            Kind::Timer(timer) => closed.push(Closed::Timer(*timer)),
            Kind::Stream(_) => closed.push(Closed::Stream),
            Kind::File(OpenFile { on_disk: Some(OnDisk { machine, file, .. }), .. }) => {
                closed.push(Closed::DiskFile(*machine, *file));
            }
            _ => {}
        }
    }
}

impl Stream {
    pub(crate) fn readiness(&self) -> u32 {
        let wanted = events::READABLE | events::WRITABLE | events::URGENT | events::READ_HANG_UP;
        let mut polled = [PollFd::new(self.copy.as_fd(), PollFlags::from_bits_retain(wanted as i16))];

        // nix drops the events that it has no name for.
        let _ = poll(&mut polled, PollTimeout::ZERO);
        // SAFETY: a `PollFd` is a transparent `struct pollfd`.
        unsafe { *polled.as_ptr().cast::<nix::libc::pollfd>() }.revents as u32
    }
}

impl World {
    pub(crate) fn describe(&mut self, kind: Kind, is_nonblocking: bool) -> Rc<Description> {
        let id = DescriptionId(self.next_number());
        Rc::new(Description { id, kind, is_nonblocking: Cell::new(is_nonblocking), closed: Rc::clone(&self.closed) })
    }

    /// Returns the events that a description has for the caller.
    pub(crate) fn readiness(&self, call: &Call, description: &Description) -> u32 {
        let readable_if = |condition: bool| if condition { events::READABLE } else { 0 };

        match &description.kind {
            Kind::File(_) | Kind::Text(_) | Kind::Random | Kind::Device => events::READABLE | events::WRITABLE,
            Kind::Stream(stream) => stream.readiness(),
            Kind::Socket(socket) => self.network.readiness(*socket),
            Kind::Netlink(answers) => readable_if(!answers.borrow().is_empty()) | events::WRITABLE,
            Kind::Epoll(epoll) => readable_if(epoll.borrow_mut().has_event(|other| self.readiness(call, other))),
            Kind::Counter { value, .. } => readable_if(value.get() > 0) | events::WRITABLE,
            Kind::Timer(timer) => readable_if(self.timers[timer].expirations > 0),
            Kind::Signals(mask) => readable_if(self.has_pending_signal(call.thread, mask.get())),
        }
    }

    /// Clears up after the descriptions that have lost their last descriptor.
    pub(crate) fn clear_up_closed(&mut self) {
        self.streams.in_flight.retain(|passed| !passed.is_lost());

        for closed in self.closed.take() {
            match closed {
                Closed::Socket(socket) => self.network.close(socket),
                Closed::Timer(timer) => self.remove_timer(timer),
                Closed::DiskFile(machine, file) => self.disk(machine).close(file),
                Closed::Stream => self.streams.is_touched = true,
                Closed::Source(source) => {
                    let epolls = self.watchers.remove(&source).unwrap_or_default().epolls;
                    for (epoll, descriptor) in epolls {
                        let Some(epoll) = epoll.upgrade() else { continue };
                        epoll.epoll().map(|list| list.borrow_mut().remove(descriptor, source));
                    }
                }
            }
        }
    }
}
