//! Pipes and Unix sockets. The kernel keeps them, and the world looks at them through copies of their descriptors.

use std::collections::VecDeque;
use std::io::IoSliceMut;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::rc::Rc;
use std::time::Duration;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::libc;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use nix::sys::socket::{MsgFlags, SockType, UnixCredentials, getsockopt, recvmsg, sockopt};
use nix::sys::stat::fstat;

use super::named_pipes::Opener;
use super::{Description, DescriptionId, Kind, NamedPipe, PipeEnd, events, path_of};
use crate::abi::Timeval;
use crate::halt::Halt;
use crate::process::ThreadId;
use crate::time;
use crate::wait::Source;

/// The two events of a rename follow each other closely, so few cookies need to be remembered.
const MAX_COOKIES: usize = 256;

pub(crate) struct Stream {
    pub copy: OwnedFd,
    pub kind: StreamKind,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum StreamKind {
    Pipe,
    Inotify,
    /// A Unix socket, or any other object of the kernel that can make a reader wait.
    Other,
}

impl Stream {
    pub(crate) fn new(copy: OwnedFd, stat: &libc::stat) -> Stream {
        let kind = match stat.st_mode & libc::S_IFMT {
            libc::S_IFIFO => StreamKind::Pipe,
            libc::S_IFSOCK => StreamKind::Other,
            _ if path_of(&copy).as_os_str() == "anon_inode:inotify" => StreamKind::Inotify,
            _ => StreamKind::Other,
        };
        Stream { copy, kind }
    }

    /// Returns false if it was not opened for the direction of this event, which it then never has.
    pub(crate) fn is_open_for(&self, event: u32) -> bool {
        let other = if event == events::READABLE { libc::O_WRONLY } else { libc::O_RDONLY };
        fcntl(&self.copy, FcntlArg::F_GETFL).is_ok_and(|flags| flags & libc::O_ACCMODE != other)
    }

    pub(crate) fn readiness(&self) -> u32 {
        let wanted = events::READABLE | events::WRITABLE | events::URGENT | events::READ_HANG_UP;
        let mut polled = [PollFd::new(self.copy.as_fd(), PollFlags::from_bits_retain(wanted as i16))];

        // nix drops the events that it has no name for.
        let _ = poll(&mut polled, PollTimeout::ZERO);
        // SAFETY: a `PollFd` is a transparent `struct pollfd`.
        unsafe { *polled.as_ptr().cast::<nix::libc::pollfd>() }.revents as u32
    }

    pub(crate) fn is_nonblocking(&self) -> bool {
        fcntl(&self.copy, FcntlArg::F_GETFL).is_ok_and(|flags| flags & libc::O_NONBLOCK != 0)
    }

    /// Returns its time limit that is named `SO_RCVTIMEO` or `SO_SNDTIMEO`.
    pub(crate) fn timeout(&self, name: i32) -> Option<Duration> {
        let mut limit = Timeval::default();
        let mut length = size_of_val(&limit) as libc::socklen_t;

        // SAFETY: there is room for a `struct timeval`. A pipe leaves it as it is.
        unsafe {
            libc::getsockopt(self.copy.as_raw_fd(), libc::SOL_SOCKET, name, (&raw mut limit).cast(), &raw mut length)
        };
        time::of_timeval(limit).ok().filter(|limit| !limit.is_zero())
    }

    /// Returns true for a Unix socket of bytes that has fewer than so many, and no descriptors, which would end a read.
    pub(crate) fn falls_short_of(&self, length: usize) -> bool {
        getsockopt(&self.copy, sockopt::SockType) == Ok(SockType::Stream)
            && self.queued_bytes() < length
            && !self.has_descriptors_within(length)
    }

    pub(crate) fn queued_bytes(&self) -> usize {
        rustix::io::ioctl_fionread(&self.copy).unwrap_or_default() as usize
    }

    pub(crate) fn is_listening(&self) -> bool {
        getsockopt(&self.copy, sockopt::AcceptConn) == Ok(true)
    }

    pub(crate) fn passes_credentials(&self) -> bool {
        getsockopt(&self.copy, sockopt::PassCred) == Ok(true)
    }

    pub(crate) fn has_descriptors_within(&self, length: usize) -> bool {
        let mut bytes = vec![0; length.min(self.queued_bytes())];
        let mut buffers = [IoSliceMut::new(&mut bytes)];

        // There is room for the credentials alone, so only descriptors are cut off.
        let mut control = self.passes_credentials().then(|| nix::cmsg_space!(UnixCredentials));
        let flags = MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT;
        let peeked = recvmsg::<()>(self.copy.as_raw_fd(), &mut buffers, control.as_deref_mut(), flags);
        peeked.is_ok_and(|message| message.flags.contains(MsgFlags::MSG_CTRUNC))
    }

    /// Does some work in which no call on the stream waits. No program runs meanwhile, so none sees the flag for that.
    pub(crate) fn without_waiting<T, E: From<Errno>>(&self, work: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let flags = OFlag::from_bits_retain(fcntl(&self.copy, FcntlArg::F_GETFL)?);
        fcntl(&self.copy, FcntlArg::F_SETFL(flags | OFlag::O_NONBLOCK))?;

        let result = work();
        fcntl(&self.copy, FcntlArg::F_SETFL(flags))?;
        result
    }
}

/// Notices changes of the pipes and Unix sockets that the kernel keeps.
pub(crate) struct Streams {
    epoll: Epoll,
    /// Set if a call may have changed one since the last look.
    is_touched: bool,
    /// Set once a program has used inotify, whose stream can change with any call, also with one that the world does not see.
    watches_files: bool,
    /// The kernel's cookies of the last renames that inotify has reported, and the number of all.
    cookies: VecDeque<u32>,
    renames: u32,
    in_flight: Vec<PassedSocket>,
    /// Set once a program has made a named pipe. Only then does the world look at each file that is opened.
    has_named_pipes: bool,
    openers: Vec<Opener>,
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
    fn is_lost(&self) -> bool {
        self.witness.wait(&mut [EpollEvent::empty()], PollTimeout::ZERO) == Ok(0)
    }
}

impl Streams {
    pub(crate) fn new() -> Result<Streams, Halt> {
        let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC).map_err(Halt::at("watch pipes"))?;
        Ok(Streams {
            epoll,
            is_touched: false,
            watches_files: false,
            cookies: VecDeque::new(),
            renames: 0,
            in_flight: Vec::new(),
            has_named_pipes: false,
            openers: Vec::new(),
        })
    }

    /// Watches a description that is new, if it is a stream.
    pub(crate) fn add(&self, description: &Description) {
        let Kind::Stream(Stream { copy, .. }) = &description.kind else { return };
        let flags = EpollFlags::EPOLLIN | EpollFlags::EPOLLOUT | EpollFlags::EPOLLRDHUP | EpollFlags::EPOLLET;
        let mut event = EpollEvent::new(flags, description.id.0);

        // An earlier copy with the same number stays on the list for as long as a program has the stream. What cannot be
        // watched never waits.
        if self.epoll.add(copy, event).is_err() {
            let _ = self.epoll.modify(copy, &mut event);
        }
    }

    /// Notes that a call may have changed a stream.
    pub(crate) fn touch(&mut self) {
        self.is_touched = true;
    }

    pub(crate) fn is_touched(&self) -> bool {
        self.is_touched
    }

    pub(crate) fn note_inotify(&mut self) {
        self.watches_files = true;
    }

    /// Returns the number that programs see of a cookie, which joins the two events of a rename (inotify(7)). The kernel
    /// counts those of the whole machine.
    pub(crate) fn number_of_cookie(&mut self, cookie: u32) -> u32 {
        if let Some(age) = self.cookies.iter().position(|known| *known == cookie) {
            return self.renames - age as u32;
        }

        self.cookies.push_front(cookie);
        self.cookies.truncate(MAX_COOKIES);
        self.renames += 1;
        self.renames
    }

    pub(crate) fn note_named_pipe(&mut self) {
        self.has_named_pipes = true;
    }

    pub(crate) fn has_named_pipes(&self) -> bool {
        self.has_named_pipes
    }

    /// Notes that a thread wants an end of a named pipe, unless it waits for that already. Returns true if it can have it.
    pub(crate) fn begin_opening(&mut self, thread: ThreadId, pipe: &NamedPipe, end: PipeEnd) -> Result<bool, Errno> {
        if let Some(known) = self.openers.iter().find(|opener| opener.thread == thread) {
            return Ok(known.is_met);
        }

        let opener = Opener::new(thread, pipe, end)?;
        let is_met = opener.is_met;
        self.openers.push(opener);
        Ok(is_met)
    }

    /// Notes that an end of a named pipe was opened, and returns the threads that have waited for it.
    pub(crate) fn meet(&mut self, pipe: &NamedPipe, end: PipeEnd) -> Vec<ThreadId> {
        let mut threads = Vec::new();
        for opener in self.openers.iter_mut().filter(|opener| opener.waits_for(pipe, end)) {
            opener.is_met = true;
            threads.push(opener.thread);
        }
        threads
    }

    /// Notes that the call of a thread has ended, in whichever way.
    pub(crate) fn end_opening(&mut self, thread: ThreadId) {
        if let Some(place) = self.openers.iter().position(|opener| opener.thread == thread) {
            self.openers.remove(place);
            self.touch();
        }
    }

    pub(crate) fn note_departure(&mut self, sockets: Vec<PassedSocket>) {
        self.in_flight.extend(sockets);
    }

    pub(crate) fn has_sockets_in_flight(&self) -> bool {
        !self.in_flight.is_empty()
    }

    /// Returns the socket that is being passed and whose stand-in has this inode.
    pub(crate) fn in_flight(&self, inode: u64) -> Option<Rc<Description>> {
        let passed = self.in_flight.iter().find(|passed| passed.inode == inode)?;
        Some(Rc::clone(&passed.description))
    }

    /// Lets go of the sockets whose messages the kernel has dropped.
    pub(crate) fn drop_lost_sockets(&mut self) {
        self.in_flight.retain(|passed| !passed.is_lost());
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
