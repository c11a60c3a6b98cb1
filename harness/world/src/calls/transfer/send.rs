//! Writing.

use std::io::IoSlice;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use nix::errno::Errno;
use nix::fcntl::{FcntlArg, OFlag, fcntl};
use nix::libc;
use nix::sys::socket::{ControlMessage, MsgFlags, UnixCredentials, getsockopt, sendmsg, sockopt};
use nix::unistd::{Whence, lseek, write};
use syscalls::Sysno;

use super::{PIECE_BYTES, Transfer, passed_descriptors};
use crate::calls::sockets::read_address;
use crate::calls::{Call, CallError, CallResult, Outcome};
use crate::descriptor::{Description, Kind, PassedSocket, Stream, events};
use crate::net::{Network, Protocol, SocketId, interfaces};
use crate::tracee::Buffer;
use crate::world::World;

/// The bytes that a pipe or Unix socket takes at once if it is ready (`PIPE_BUF`).
const ATOMIC_BYTES: usize = 4_096;

/// The bytes of a write to a file, pipe or Unix socket that are added to the digest.
const HASHED_BYTES: usize = 4_096;

impl World {
    pub(in crate::calls) fn send(&mut self, call: &Call) -> CallResult {
        let description = self.description(call, call.int(0))?;
        let transfer = Transfer::of(call)?;

        let is_kernels = matches!(description.kind, Kind::File(_) | Kind::Stream(_));
        if is_kernels && !self.is_harness(call.machine) && !self.state(call).has_waited {
            let beginning = call.tracee.gather(&transfer.buffers, transfer.length().min(HASHED_BYTES));
            self.recorder.note_bytes(&beginning.unwrap_or_default());
        }

        match &description.kind {
            Kind::File(file) => self.write_file(call, file, transfer.offset, transfer.length() as u64),
            Kind::Text(_) | Kind::Random | Kind::Device | Kind::Epoll(_) | Kind::Timer(_) | Kind::Signals(_) => {
                Ok(Outcome::Pass)
            }
            Kind::Stream(stream) => self.write_stream(call, &transfer, &description, stream),
            _ if transfer.offset.is_some() => Err(Errno::ESPIPE.into()),

            Kind::Socket(_) if transfer.has(libc::MSG_OOB) => {
                Err(self.unsupported(call, "urgent data of TCP (`MSG_OOB`)"))
            }
            Kind::Socket(_) if transfer.has(libc::MSG_FASTOPEN) => Err(Errno::EOPNOTSUPP.into()),
            Kind::Socket(socket) if self.network.protocol(*socket) == Protocol::Tcp => {
                self.write_connection(call, &transfer, &description, *socket)
            }
            Kind::Socket(socket) => self.write_datagram(call, &transfer, *socket),

            Kind::Netlink(answers) => {
                let request: Vec<u8> = call.tracee.gather(&transfer.buffers, transfer.length().min(ATOMIC_BYTES))?;
                answers.borrow_mut().extend(interfaces::answer(&self.interfaces(call), &request));
                self.notify(description.source());
                transfer.moved(call, transfer.length())
            }

            Kind::Counter { .. } if transfer.length() < size_of::<u64>() => Err(Errno::EINVAL.into()),
            Kind::Counter { value, .. } => {
                let added: Vec<u64> = call.tracee.gather(&transfer.buffers, 1)?;
                value.set(value.get().checked_add(added[0]).filter(|sum| *sum < u64::MAX).ok_or(Errno::EAGAIN)?);
                self.notify(description.source());
                Ok(Outcome::count(size_of::<u64>()))
            }
        }
    }

    /// Lets a write fail, with SIGPIPE if nobody reads. Bytes that it has written before count instead.
    fn fail_write(&mut self, call: &Call, flags: i32, error: Errno) -> CallResult {
        match self.state(call).progress {
            0 if error == Errno::EPIPE && flags & libc::MSG_NOSIGNAL == 0 => {
                self.send_to_thread(call.thread, libc::SIGPIPE)
            }
            0 => {}
            written => return Ok(Outcome::count(written)),
        }
        Err(error.into())
    }

    fn note_sent(&mut self, call: &Call, bytes: &[u8]) {
        if !self.is_harness(call.machine) {
            self.recorder.note_bytes(bytes);
        }
    }

    fn write_connection(
        &mut self,
        call: &Call,
        transfer: &Transfer,
        description: &Description,
        socket: SocketId,
    ) -> CallResult {
        loop {
            let room = match self.network.room_to_write(socket) {
                Ok(room) => room,
                Err(Errno::EAGAIN) => return self.await_ready(call, description, transfer.flags, events::WRITABLE),
                Err(error) => return self.fail_write(call, transfer.flags, error),
            };

            let progress = self.state(call).progress;
            let count = room.min(transfer.length() - progress);
            let bytes: Vec<u8> = call.tracee.gather(&Buffer::after(&transfer.buffers, progress), count)?;
            self.note_sent(call, &bytes);
            self.network.write(socket, &bytes);

            if progress + count == transfer.length() {
                return transfer.moved(call, transfer.length());
            }
            self.state(call).progress += count;
        }
    }

    fn write_datagram(&mut self, call: &Call, transfer: &Transfer, socket: SocketId) -> CallResult {
        Network::check_datagram(transfer.length())?;
        let to = match transfer.peer {
            0 => None,
            _ if transfer.peer_length as u32 == 0 => None,
            peer => self.network.family(socket).decode(&read_address(call, peer, transfer.peer_length)?)?,
        };

        let bytes: Vec<u8> = call.tracee.gather(&transfer.buffers, transfer.length())?;
        self.note_sent(call, &bytes);
        self.network.send_datagram(socket, to, bytes)?;
        transfer.moved(call, transfer.length())
    }

    fn write_stream(
        &mut self,
        call: &Call,
        transfer: &Transfer,
        description: &Description,
        stream: &Stream,
    ) -> CallResult {
        self.streams.is_touched = true;
        if self.state(call).progress > 0 {
            return self.write_rest(call, transfer, description, stream);
        }

        // A stream ceases to be ready well before it is full, so a write must be tried before it waits.
        let is_filling = || stream.readiness() & (events::WRITABLE | events::ALWAYS) == 0;
        let wait = |world: &mut World| world.await_ready(call, description, transfer.flags, events::WRITABLE);
        if self.state(call).is_executed {
            return if is_filling() { wait(self) } else { Ok(Outcome::Repeat) };
        }

        let may_be_cut = transfer.length() > ATOMIC_BYTES && transfer.peer == 0;
        let may_wait = World::blocks(description, transfer.flags) && (may_be_cut || is_filling());
        if !may_wait && transfer.control.length == 0 {
            return Ok(Outcome::Pass);
        }

        // The caller writes the beginning itself, since a message carries its credentials.
        let passed = self.sockets_to_pass(call, transfer)?;
        let result =
            if may_wait { stream.without_waiting(|| self.execute_call(call)) } else { self.execute_call(call) };
        let written = match result {
            Err(CallError::Errno(Errno::EAGAIN)) => return wait(self),
            result => result? as usize,
        };
        self.streams.in_flight.extend(passed);

        if !may_wait || written == transfer.length() || call.number == Sysno::sendmmsg {
            return Ok(Outcome::count(written));
        }
        self.state(call).progress = written;
        self.write_rest(call, transfer, description, stream)
    }

    /// Returns the sockets of the world that a message passes.
    fn sockets_to_pass(&mut self, call: &Call, transfer: &Transfer) -> Result<Vec<PassedSocket>, CallError> {
        let mut sockets = Vec::new();
        for descriptor in passed_descriptors(call, transfer.control)? {
            let description = self.description(call, descriptor)?;
            match description.kind {
                Kind::Socket(_) | Kind::Netlink(_) => {
                    sockets.push(PassedSocket::new(description, &self.copy_descriptor(call, descriptor)?)?)
                }
                Kind::Epoll(_) | Kind::Counter { .. } | Kind::Timer(_) | Kind::Signals(_) => {
                    return Err(self.unsupported(call, "a Unix socket to pass an epoll, eventfd, timerfd or signalfd"));
                }
                _ => {}
            }
        }
        Ok(sockets)
    }

    /// Writes in the place of a caller that would wait in the kernel until all its bytes are taken.
    fn write_rest(
        &mut self,
        call: &Call,
        transfer: &Transfer,
        description: &Description,
        stream: &Stream,
    ) -> CallResult {
        loop {
            let progress = self.state(call).progress;
            if progress == transfer.length() {
                return transfer.moved(call, progress);
            }

            let count = PIECE_BYTES.min(transfer.length() - progress);
            let bytes: Vec<u8> = call.tracee.gather(&Buffer::after(&transfer.buffers, progress), count)?;
            match self.write_for(call, stream, &bytes) {
                Ok(written) => self.state(call).progress += written,
                Err(Errno::EAGAIN) => return self.await_ready(call, description, transfer.flags, events::WRITABLE),
                Err(error) => return self.fail_write(call, transfer.flags, error),
            }
        }
    }

    /// Handles sendfile(2). To a socket or a stream it moves one piece, which is all that the call promises.
    pub(in crate::calls) fn sendfile(&mut self, call: &Call) -> CallResult {
        let [_, _, offset_address, count, ..] = call.arguments;
        let target = self.description(call, call.int(0))?;
        let origin = self.description(call, call.int(1))?;
        let Some(file) = origin.file() else {
            return Err(self.refuse(call, "a `sendfile` from this kind of descriptor".to_owned(), Errno::EINVAL));
        };
        self.read_file(file)?;
        let given: Option<i64> = call.tracee.read_optional(offset_address)?;

        let room = match &target.kind {
            Kind::Socket(socket) if self.network.protocol(*socket) == Protocol::Tcp => {
                self.network.room_to_write(*socket)
            }
            Kind::Stream(_) => Ok(PIECE_BYTES),
            Kind::File(target) => return self.write_file(call, target, None, file.bytes_from(given)?.min(count)),
            _ => return Err(self.refuse(call, "a `sendfile` to this kind of descriptor".to_owned(), Errno::EINVAL)),
        };

        let offset = given.map_or_else(|| lseek(&file.copy, 0, Whence::SeekCur), Ok)?;
        let written = room.and_then(|room| {
            let mut bytes = vec![0; room.min(count as usize)];
            let read = file.copy.read_at(&mut bytes, offset.cast_unsigned()).map_err(|_| Errno::EIO)?;
            self.write_piece(call, &target, &bytes[..read])
        });

        let written = match written {
            Ok(written) => written,
            Err(Errno::EAGAIN) => return self.await_ready(call, &target, 0, events::WRITABLE),
            Err(error) => return self.fail_write(call, 0, error),
        };

        match given {
            Some(_) => call.tracee.write(offset_address, &(offset + written as i64))?,
            None => drop(lseek(&file.copy, written as i64, Whence::SeekCur)?),
        }
        Ok(Outcome::count(written))
    }

    fn write_piece(&mut self, call: &Call, target: &Description, bytes: &[u8]) -> Result<usize, Errno> {
        match &target.kind {
            Kind::Socket(socket) => {
                self.note_sent(call, bytes);
                self.network.write(*socket, bytes);
                Ok(bytes.len())
            }
            Kind::Stream(stream) => {
                self.streams.is_touched = true;
                self.write_for(call, stream, bytes)
            }
            _ => Err(Errno::EINVAL),
        }
    }

    /// Writes what a stream takes now, in the caller's name. Rust's runtime ignores the SIGPIPE.
    fn write_for(&self, call: &Call, stream: &Stream, bytes: &[u8]) -> Result<usize, Errno> {
        let is_socket = getsockopt(&stream.copy, sockopt::SockType).is_ok();
        if is_socket && let Some(credentials) = self.credentials(call) {
            let control = [ControlMessage::ScmCredentials(&credentials)];
            let sent =
                sendmsg::<()>(stream.copy.as_raw_fd(), &[IoSlice::new(bytes)], &control, MsgFlags::MSG_DONTWAIT, None);

            // A world without namespaces of its own may not speak for another process (unix(7), `SCM_CREDENTIALS`).
            if sent != Err(Errno::EPERM) {
                return sent;
            }
        }
        stream.without_waiting(|| write(&stream.copy, bytes))
    }

    fn credentials(&self, call: &Call) -> Option<UnixCredentials> {
        let status = call.tracee.status().ok()?;
        let real = |name| Some(status.ids(name).first()?.cast_unsigned());
        Some(libc::ucred { pid: self.process(call.process).pid.as_raw(), uid: real("Uid")?, gid: real("Gid")? }.into())
    }
}

impl Stream {
    /// Does some work in which no call on the stream waits. No program runs meanwhile, so none sees the flag for that.
    fn without_waiting<T, E: From<Errno>>(&self, work: impl FnOnce() -> Result<T, E>) -> Result<T, E> {
        let flags = OFlag::from_bits_retain(fcntl(&self.copy, FcntlArg::F_GETFL)?);
        fcntl(&self.copy, FcntlArg::F_SETFL(flags | OFlag::O_NONBLOCK))?;

        let result = work();
        fcntl(&self.copy, FcntlArg::F_SETFL(flags))?;
        result
    }
}
