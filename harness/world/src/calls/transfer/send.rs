//! Writing.

use std::io::IoSlice;
use std::os::fd::AsRawFd;
use std::os::unix::fs::FileExt;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{ControlMessage, MsgFlags, UnixCredentials, getsockopt, sendmsg, sockopt};
use nix::unistd::{Whence, lseek, write};

use super::{Bytes, PIECE_BYTES, Transfer, await_other_socket, await_ready, blocks, control};
use crate::abi::{Buffer, Fd, Pointer};
use crate::calls::files::{self, FileWrite};
use crate::calls::sockets::address_for;
use crate::calls::{Call, CallError, CallResult, Outcome};
use crate::descriptor::{Description, Kind, OpenFile, PassedSocket, Stream, StreamKind, events};
use crate::net::{Network, Protocol, SocketId, netlink};
use crate::process::Processes;
use crate::record::Recorder;
use crate::world::World;

/// The bytes that a pipe or Unix socket takes at once if it is ready (`PIPE_BUF`).
const ATOMIC_BYTES: usize = 4_096;

/// The bytes of a write to a file, pipe or Unix socket that are added to the digest.
const HASHED_BYTES: usize = 4_096;

/// A call that writes to a description.
struct Writing<'a> {
    call: &'a mut Call,
    description: &'a Description,
    transfer: Transfer,
}

pub(in crate::calls) fn send(world: &mut World, call: &mut Call, descriptor: Fd, bytes: Bytes) -> CallResult {
    let description = world.description(call, descriptor)?;
    let transfer = Transfer::read(call, bytes)?;

    let is_kernels = matches!(description.kind, Kind::File(_) | Kind::Stream(_));
    if is_kernels && !call.is_of_harness && !call.has_waited() {
        let beginning = call.tracee.gather(&transfer.buffers, transfer.length().min(HASHED_BYTES));
        world.recorder.note_bytes(&beginning.unwrap_or_default());
    }
    Writing { call, description: &description, transfer }.evaluate(world)
}

/// Handles sendfile(2). As on Linux, it goes on until a socket has taken all, and gives a pipe only what fits now.
pub(in crate::calls) fn send_file(
    world: &mut World,
    call: &mut Call,
    target: Fd,
    origin: Fd,
    offset_place: Pointer<i64>,
    most: u64,
) -> CallResult {
    let target = world.description(call, target)?;
    let origin = world.description(call, origin)?;
    let Some(file) = origin.file() else {
        return Err(CallError::refused("a `sendfile` from this kind of descriptor", Errno::EINVAL));
    };
    files::check_read(&mut world.storage, file)?;

    let given = call.tracee.read_optional(offset_place)?;
    if given.is_some_and(|offset| offset < 0) {
        return Err(Errno::EINVAL.into());
    }

    let is_to_socket = match &target.kind {
        Kind::Socket(socket) if world.network.protocol(*socket) == Protocol::Tcp => true,
        Kind::Stream(stream) => stream.kind != StreamKind::Pipe,
        Kind::File(target) => {
            let write = FileWrite { buffers: None, offset: None, length: file.bytes_from(given)?.min(most), flags: 0 };
            return files::write(&mut world.storage, call, target, write);
        }
        Kind::Device => return Ok(Outcome::Pass),
        _ => return Err(CallError::refused("a `sendfile` to this kind of descriptor", Errno::EINVAL)),
    };

    let mut offset = file.offset_or_position(given)?;
    let mut writing = Writing { call, description: &target, transfer: Transfer::default() };
    loop {
        let left = most as usize - writing.call.state.progress;
        let written = match writing.copy_piece(world, file, offset, left) {
            Ok(written) => written,
            Err(error) => return writing.wait_or_fail(world, error),
        };

        // The next evaluation begins where this one has left the offset.
        offset += written as i64;
        writing.call.state.progress += written;
        match given {
            Some(_) => writing.call.tracee.write(offset_place, &offset)?,
            None => drop(lseek(&file.copy, offset, Whence::SeekSet)?),
        }

        if !is_to_socket || written == 0 || written == left || file.bytes_from(Some(offset))? == 0 {
            return Ok(Outcome::count(writing.call.state.progress));
        }
    }
}

impl Writing<'_> {
    fn evaluate(&mut self, world: &mut World) -> CallResult {
        let description = self.description;
        let transfer = &self.transfer;

        match &description.kind {
            Kind::File(file) => {
                let length = transfer.length() as u64;
                let write = FileWrite {
                    buffers: Some(&transfer.buffers),
                    offset: transfer.offset,
                    length,
                    flags: transfer.file_flags,
                };
                files::write(&mut world.storage, self.call, file, write)
            }
            Kind::Random => self.call.finish(Outcome::Pass),
            Kind::Text(_) | Kind::Device | Kind::Epoll(_) | Kind::Timer(_) | Kind::Signals(_) => Ok(Outcome::Pass),
            Kind::Stream(stream) => self.write_stream(world, stream),
            _ if transfer.offset.is_some() => Err(Errno::ESPIPE.into()),

            Kind::Socket(_) if transfer.has(libc::MSG_OOB) => {
                Err(CallError::unsupported("urgent data of TCP (`MSG_OOB`)"))
            }
            Kind::Socket(_) if transfer.has(libc::MSG_FASTOPEN) => {
                Err(CallError::absent("`MSG_FASTOPEN`", Errno::EOPNOTSUPP))
            }
            Kind::Socket(socket) => match world.network.protocol(*socket) {
                Protocol::Tcp => self.write_connection(world, *socket),
                Protocol::Udp => self.write_datagram(&mut world.network, &mut world.recorder, *socket),
            },

            Kind::Netlink(answers) => {
                let request: Vec<u8> =
                    self.call.tracee.gather(&transfer.buffers, transfer.length().min(ATOMIC_BYTES))?;
                answers.borrow_mut().extend(netlink::answer(&world.machines.interfaces(self.call.machine), &request));
                world.scheduler.notify(description.source());
                transfer.moved(self.call, transfer.length())
            }

            Kind::Counter { .. } if transfer.length() < size_of::<u64>() => Err(Errno::EINVAL.into()),
            Kind::Counter { value, .. } => {
                let added: Vec<u64> = self.call.tracee.gather(&transfer.buffers, 1)?;
                value.set(value.get().checked_add(added[0]).filter(|sum| *sum < u64::MAX).ok_or(Errno::EAGAIN)?);
                world.scheduler.notify(description.source());
                Ok(Outcome::count(size_of::<u64>()))
            }
        }
    }

    fn wait(&mut self, network: &Network) -> CallResult {
        Ok(await_ready(network, self.call, self.description, self.transfer.flags, events::WRITABLE))
    }

    /// Waits after `EAGAIN`, and otherwise fails, with SIGPIPE if nobody reads. Bytes that were written count instead.
    fn wait_or_fail(&mut self, world: &mut World, error: Errno) -> CallResult {
        if error == Errno::EAGAIN {
            return self.wait(&world.network);
        }
        if self.call.state.progress > 0 {
            return Ok(Outcome::count(self.call.state.progress));
        }

        Err(fail_to_write(world, self.call, error, self.transfer.flags))
    }

    fn note_sent(&self, recorder: &mut Recorder, bytes: &[u8]) {
        if !self.call.is_of_harness {
            recorder.note_bytes(bytes);
        }
    }

    /// Returns at most so many of the bytes that have not been written yet.
    fn next_piece(&self, most: usize) -> Result<Vec<u8>, Errno> {
        let progress = self.call.state.progress;
        let count = most.min(self.transfer.length() - progress);
        self.call.tracee.gather(&Buffer::after(&self.transfer.buffers, progress), count)
    }

    fn write_connection(&mut self, world: &mut World, socket: SocketId) -> CallResult {
        loop {
            let room = match world.network.room_to_write(socket) {
                Ok(room) => room,
                Err(error) => return self.wait_or_fail(world, error),
            };

            let bytes = self.next_piece(room)?;
            self.note_sent(&mut world.recorder, &bytes);
            world.network.write(socket, &bytes);
            if self.transfer.has(libc::MSG_MORE) {
                world.network.expect_more(socket);
            }

            self.call.state.progress += bytes.len();
            if self.call.state.progress == self.transfer.length() {
                return self.transfer.moved(self.call, self.transfer.length());
            }
        }
    }

    fn write_datagram(&self, network: &mut Network, recorder: &mut Recorder, socket: SocketId) -> CallResult {
        let Writing { call, transfer, .. } = self;
        Network::check_datagram(transfer.length())?;

        let has_receiver = !transfer.receiver.start.is_null() && transfer.receiver.length > 0;
        let to = if has_receiver { address_for(network, call, socket, transfer.receiver)? } else { None };

        let bytes: Vec<u8> = call.tracee.gather(&transfer.buffers, transfer.length())?;
        self.note_sent(recorder, &bytes);
        network.send_datagram(socket, control::chosen_source(call, transfer.control)?, to, bytes)?;
        transfer.moved(call, transfer.length())
    }

    fn write_stream(&mut self, world: &mut World, stream: &Stream) -> CallResult {
        world.streams.touch();
        if self.call.state.progress > 0 {
            return self.write_rest(world, stream);
        }

        // A stream ceases to be ready well before it is full, so a write must be tried before it waits.
        if self.call.is_executed() {
            return if is_filling(stream) { self.wait(&world.network) } else { Ok(Outcome::Repeat) };
        }

        let names_receiver = !self.transfer.receiver.start.is_null();
        let may_be_cut = self.transfer.length() > ATOMIC_BYTES;
        let may_wait =
            blocks(self.description, self.transfer.flags) && (names_receiver || may_be_cut || is_filling(stream));
        if !may_wait && self.transfer.control.length == 0 {
            return Ok(Outcome::Pass);
        }

        // The caller writes the beginning itself, since a message carries its credentials.
        let passed = self.sockets_to_pass(world)?;
        let result = if may_wait { stream.without_waiting(|| self.call.execute()) } else { self.call.execute() };
        let written = match result {
            Err(CallError::Errno(Errno::EAGAIN)) if may_wait && names_receiver && !is_filling(stream) => {
                return await_other_socket(self.call, stream);
            }
            Err(CallError::Errno(Errno::EAGAIN)) => return self.wait(&world.network),
            result => result? as usize,
        };
        world.streams.note_departure(passed);

        let counts_messages = !self.transfer.result.is_null();
        if !may_wait || written == self.transfer.length() || counts_messages {
            return Ok(Outcome::count(written));
        }
        self.call.state.progress = written;
        self.write_rest(world, stream)
    }

    /// Returns the sockets of the world that the message passes.
    fn sockets_to_pass(&self, world: &mut World) -> Result<Vec<PassedSocket>, CallError> {
        let mut sockets = Vec::new();
        for descriptor in control::passed_descriptors(self.call, self.transfer.control)? {
            let description = world.description(self.call, descriptor)?;
            match description.kind {
                Kind::Socket(_) | Kind::Netlink(_) => {
                    sockets.push(PassedSocket::new(description, &self.call.descriptors.copy(descriptor)?)?)
                }
                Kind::Epoll(_) | Kind::Counter { .. } | Kind::Timer(_) | Kind::Signals(_) => {
                    return Err(CallError::unsupported("a Unix socket to pass an epoll, eventfd, timerfd or signalfd"));
                }
                _ => {}
            }
        }
        Ok(sockets)
    }

    /// Writes in the place of a caller that would wait in the kernel until all its bytes are taken.
    fn write_rest(&mut self, world: &mut World, stream: &Stream) -> CallResult {
        while self.call.state.progress < self.transfer.length() {
            match write_for(&world.processes, self.call, stream, &self.next_piece(PIECE_BYTES)?) {
                Ok(written) => self.call.state.progress += written,
                Err(error) => return self.wait_or_fail(world, error),
            }
        }
        self.transfer.moved(self.call, self.transfer.length())
    }

    /// Writes at most so many bytes from an offset of a file, and returns their number.
    fn copy_piece(&self, world: &mut World, file: &OpenFile, offset: i64, most: usize) -> Result<usize, Errno> {
        let room = match &self.description.kind {
            Kind::Socket(socket) => world.network.room_to_write(*socket)?,
            _ => PIECE_BYTES,
        };

        let mut bytes = vec![0; most.min(room)];
        let read = file.copy.read_at(&mut bytes, offset.cast_unsigned()).map_err(|_| Errno::EIO)?;
        let bytes = &bytes[..read];

        match &self.description.kind {
            Kind::Socket(socket) => {
                self.note_sent(&mut world.recorder, bytes);
                world.network.write(*socket, bytes);
                Ok(bytes.len())
            }
            Kind::Stream(stream) => {
                world.streams.touch();
                write_for(&world.processes, self.call, stream, bytes)
            }
            _ => unreachable!("nothing else has room for a piece"),
        }
    }
}

/// Returns the error of a write with these flags of send(2). If nobody reads, its thread gets SIGPIPE, too.
pub(super) fn fail_to_write(world: &mut World, call: &Call, error: Errno, flags: i32) -> CallError {
    if error == Errno::EPIPE && flags & libc::MSG_NOSIGNAL == 0 {
        world.processes.send_to_thread(&mut world.scheduler, call.thread, libc::SIGPIPE);
    }
    error.into()
}

fn is_filling(stream: &Stream) -> bool {
    stream.readiness() & (events::WRITABLE | events::ALWAYS) == 0
}

/// Writes what a stream takes now, in the caller's name. Rust's runtime ignores the SIGPIPE.
pub(super) fn write_for(processes: &Processes, call: &Call, stream: &Stream, bytes: &[u8]) -> Result<usize, Errno> {
    let is_socket = getsockopt(&stream.copy, sockopt::SockType).is_ok();
    if is_socket && let Some(credentials) = credentials(processes, call) {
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

fn credentials(processes: &Processes, call: &Call) -> Option<UnixCredentials> {
    let status = call.tracee.status().ok()?;

    // The first of each list is the real id.
    let uid = status.ids("Uid").first()?.cast_unsigned();
    let gid = status.ids("Gid").first()?.cast_unsigned();
    Some(libc::ucred { pid: processes.process(call.process).pid().as_raw(), uid, gid }.into())
}
