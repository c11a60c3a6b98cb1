//! Open files, as far as the world has to know them.
//!
//! The kernel keeps the table of each process, and the world learns an entry when a call first uses it. What the world
//! has itself, such as a TCP socket, has a stand-in there that is never used, so that numbers, flags and inheritance
//! stay the kernel's business.

mod epoll;
pub(crate) mod hidden_flags;
mod named_pipes;
mod streams;
mod table;

use std::cell::{Cell, RefCell};
use std::collections::VecDeque;
use std::fs::{self, File};
use std::os::fd::AsFd;
use std::path::PathBuf;
use std::rc::Rc;

use grudge_linux::disk::{DiskFile, DiskPath};
use grudge_linux::files::reopened;

use crate::abi::SignalSet;
use crate::machine::MachineId;
use crate::net::SocketId;
use crate::storage::Inode;
use crate::timers::TimerId;
use crate::wait::Source;
pub(crate) use epoll::{Epoll, Interest};
pub(crate) use named_pipes::{NamedPipe, PipeEnd};
pub(crate) use streams::{PassedSocket, Stream, StreamKind, Streams};
pub(crate) use table::Table;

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
pub(crate) struct DescriptionId(u64);

/// What all descriptions of a world share.
#[derive(Default)]
pub(crate) struct Descriptions {
    last_id: Cell<u64>,
    closed: RefCell<Vec<Closed>>,
}

impl Descriptions {
    fn add(self: &Rc<Descriptions>, kind: Kind, is_nonblocking: bool) -> Rc<Description> {
        self.last_id.set(self.last_id.get() + 1);
        let id = DescriptionId(self.last_id.get());
        Rc::new(Description { id, kind, is_nonblocking: Cell::new(is_nonblocking), all: Rc::clone(self) })
    }

    /// Takes what is left of those that have lost their last descriptor.
    pub(crate) fn take_closed(&self) -> Vec<Closed> {
        self.closed.take()
    }
}

/// An open file description (open(2)), which all its descriptors share.
pub(crate) struct Description {
    id: DescriptionId,
    pub kind: Kind,
    /// `O_NONBLOCK` of a kind that the world has itself.
    pub is_nonblocking: Cell<bool>,
    all: Rc<Descriptions>,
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
    Signals(Cell<SignalSet>),
}

pub(crate) struct OpenFile {
    /// A copy of the descriptor, which shares its position.
    pub copy: File,
    pub inode: Rc<Inode>,
    pub on_disk: Option<OnDisk>,
    /// Those of its flags that the kernel was not told.
    pub hidden_flags: Cell<i32>,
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

    pub(crate) fn socket(&self) -> Option<SocketId> {
        if let Kind::Socket(socket) = self.kind { Some(socket) } else { None }
    }

    pub(crate) fn file(&self) -> Option<&OpenFile> {
        if let Kind::File(file) = &self.kind { Some(file) } else { None }
    }
}

impl Drop for Description {
    fn drop(&mut self) {
        let mut closed = self.all.closed.borrow_mut();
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

/// Returns the path of an open file, as the container that has opened it names it.
pub(crate) fn path_of(file: impl AsFd) -> PathBuf {
    fs::read_link(reopened(file)).unwrap_or_default()
}
