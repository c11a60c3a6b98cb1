//! Reading.

use std::cell::RefCell;
use std::io::IoSliceMut;
use std::os::fd::AsRawFd;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{MsgFlags, SockType, UnixCredentials, getsockopt, recv, recvmsg, sockopt};

use super::{CONTROL_LENGTH_OFFSET, PIECE_BYTES, Transfer, passed_descriptors};
use crate::calls::{Call, CallResult, Outcome};
use crate::descriptor::{Description, Kind, Stream, Text, events, path_of};
use crate::net::interfaces::netlink_address;
use crate::net::{Datagram, Protocol, SocketId};
use crate::tracee::Buffer;
use crate::world::World;

impl World {
    pub(in crate::calls) fn receive(&mut self, call: &Call) -> CallResult {
        let description = self.description(call, call.int(0))?;
        let transfer = Transfer::of(call)?;
        let wait = |world: &mut World| world.await_ready(call, &description, transfer.flags, events::READABLE);

        match &description.kind {
            Kind::File(file) => self.read_file(file),
            Kind::Device | Kind::Epoll(_) => Ok(Outcome::Pass),
            Kind::Random => self.fill_randomly(call, &transfer.buffers),
            Kind::Text(text) => self.read_text(call, &transfer, text),
            Kind::Stream(stream) => self.read_stream(call, &transfer, &description, stream),
            _ if transfer.offset.is_some() => Err(Errno::ESPIPE.into()),

            // Nothing is ever urgent, and errors are not queued.
            Kind::Socket(_) if transfer.has(libc::MSG_OOB) => Err(Errno::EINVAL.into()),
            Kind::Socket(_) if transfer.has(libc::MSG_ERRQUEUE) => Err(Errno::EAGAIN.into()),
            Kind::Socket(socket) if self.network.protocol(*socket) == Protocol::Tcp => {
                self.read_connection(call, &transfer, &description, *socket)
            }
            Kind::Socket(socket) => match self.network.take_datagram(*socket, transfer.has(libc::MSG_PEEK)) {
                Ok(Datagram { from, bytes }) => {
                    let from = from.map(|from| self.network.family(*socket).encode(from)).unwrap_or_default();
                    transfer.deliver(call, &bytes, &from)
                }
                Err(Errno::EAGAIN) => wait(self),
                Err(error) => Err(error.into()),
            },
            Kind::Netlink(answers) => {
                let next = if transfer.has(libc::MSG_PEEK) {
                    answers.borrow().front().cloned()
                } else {
                    answers.borrow_mut().pop_front()
                };
                next.map_or_else(|| wait(self), |answer| transfer.deliver(call, &answer, &netlink_address(0)))
            }

            Kind::Signals(_) if self.readiness(call, &description) == 0 => wait(self),
            Kind::Signals(_) => Ok(Outcome::Pass),

            Kind::Counter { .. } | Kind::Timer(_) if transfer.length() < size_of::<u64>() => Err(Errno::EINVAL.into()),
            Kind::Counter { value, .. } if value.get() == 0 => wait(self),
            Kind::Counter { value, is_semaphore } => {
                let taken = if *is_semaphore { 1 } else { value.get() };
                value.set(value.get() - taken);
                transfer.deliver(call, &taken.to_le_bytes(), &[])
            }
            Kind::Timer(timer) => match std::mem::take(&mut self.timer_mut(*timer).expirations) {
                0 => wait(self),
                expirations => transfer.deliver(call, &expirations.to_le_bytes(), &[]),
            },
        }
    }

    fn read_text(&mut self, call: &Call, transfer: &Transfer, text: &RefCell<Text>) -> CallResult {
        let Text { copy, bytes, position, was_read } = &mut *text.borrow_mut();
        let start = transfer.offset.map_or(*position, |offset| offset as usize);

        // Programs keep such files open, and read them again from the beginning.
        if std::mem::replace(was_read, true) && start == 0 {
            *bytes = self.proc_file(call, &path_of(&*copy), copy).unwrap_or_default();
        }

        let rest = bytes.get(start..).unwrap_or_default();
        let piece = &rest[..rest.len().min(transfer.length())];
        call.tracee.scatter(&transfer.buffers, piece)?;

        if transfer.offset.is_none() {
            *position += piece.len();
        }
        Ok(Outcome::count(piece.len()))
    }

    fn read_stream(
        &mut self,
        call: &Call,
        transfer: &Transfer,
        description: &Description,
        stream: &Stream,
    ) -> CallResult {
        let peeks = transfer.has(libc::MSG_PEEK);
        let would_wait_for_more = transfer.has(libc::MSG_WAITALL)
            && !peeks
            && World::blocks(description, transfer.flags)
            && stream.falls_short_of(transfer.length());
        if would_wait_for_more || self.state(call).progress > 0 {
            return self.read_in_pieces(call, transfer, description, stream);
        }

        if transfer.length() > 0 && stream.readiness() & (events::READABLE | events::ENDS) == 0 {
            return self.await_ready(call, description, transfer.flags, events::READABLE);
        }

        self.streams.is_touched = true;
        if transfer.control.length == 0 || self.streams.in_flight.is_empty() {
            return Ok(Outcome::Pass);
        }

        // A socket of the world must be in the table before anything else happens to its descriptor.
        let result = self.execute_call(call)?;
        let length = call.tracee.read::<u64>(transfer.header + CONTROL_LENGTH_OFFSET)? as usize;
        for descriptor in passed_descriptors(call, Buffer { length, ..transfer.control })? {
            let received = self.description(call, descriptor)?;
            if !peeks {
                self.streams.note_arrival(&received);
            }
        }
        Ok(Outcome::Return(result))
    }

    /// Reads in the place of a caller that would wait in the kernel until its buffers are full.
    fn read_in_pieces(
        &mut self,
        call: &Call,
        transfer: &Transfer,
        description: &Description,
        stream: &Stream,
    ) -> CallResult {
        if transfer.control.length > 0 && stream.passes_credentials() {
            return Err(self.unsupported(call, "`MSG_WAITALL` for messages with their credentials"));
        }

        self.streams.is_touched = true;
        while self.state(call).progress < transfer.length() {
            let progress = self.state(call).progress;
            let mut bytes = vec![0; PIECE_BYTES.min(transfer.length() - progress)];
            if stream.has_descriptors_within(bytes.len()) {
                return Err(self.unsupported(call, "`MSG_WAITALL` up to a later message with descriptors"));
            }

            let count = match recv(stream.copy.as_raw_fd(), &mut bytes, MsgFlags::MSG_DONTWAIT) {
                Err(Errno::EAGAIN) => return self.await_more(call, transfer, description),
                Err(error) if progress == 0 => return Err(error.into()),
                Ok(0) | Err(_) => break,
                Ok(count) => count,
            };

            call.tracee.scatter(&Buffer::after(&transfer.buffers, progress), &bytes[..count])?;
            self.state(call).progress += count;
        }
        transfer.complete(call, self.state(call).progress, &[], 0)
    }

    fn read_connection(
        &mut self,
        call: &Call,
        transfer: &Transfer,
        description: &Description,
        socket: SocketId,
    ) -> CallResult {
        if transfer.has(libc::MSG_PEEK) {
            return self.peek_at_connection(call, transfer, description, socket);
        }

        loop {
            let progress = self.state(call).progress;
            let wanted = transfer.length() - progress;

            // An error is kept for the next call.
            if progress > 0
                && self.network.unread_bytes(socket) == 0
                && self.network.readiness(socket) & events::ERROR != 0
            {
                return transfer.complete(call, progress, &[], 0);
            }

            let bytes = match self.network.peek(socket, wanted) {
                Ok(bytes) => bytes,
                Err(Errno::EAGAIN) if wanted > 0 => return self.await_more(call, transfer, description),
                Err(Errno::EAGAIN) => Vec::new(),
                Err(error) => return Err(error.into()),
            };

            if !transfer.has(libc::MSG_TRUNC) {
                call.tracee.scatter(&Buffer::after(&transfer.buffers, progress), &bytes)?;
            }
            self.network.consume(socket, bytes.len());

            if !transfer.has(libc::MSG_WAITALL) || bytes.is_empty() || bytes.len() == wanted {
                return transfer.complete(call, progress + bytes.len(), &[], 0);
            }
            self.state(call).progress += bytes.len();
        }
    }

    fn peek_at_connection(
        &mut self,
        call: &Call,
        transfer: &Transfer,
        description: &Description,
        socket: SocketId,
    ) -> CallResult {
        let (bytes, may_grow) = match self.network.peek(socket, transfer.length()) {
            Ok(bytes) => (bytes, transfer.has(libc::MSG_WAITALL) && self.network.readiness(socket) & events::ENDS == 0),
            Err(Errno::EAGAIN) => (Vec::new(), true),
            Err(error) => return Err(error.into()),
        };
        if !transfer.has(libc::MSG_TRUNC) {
            call.tracee.scatter(&transfer.buffers, &bytes)?;
        }

        if !may_grow || bytes.len() == transfer.length() {
            return transfer.complete(call, bytes.len(), &[], 0);
        }
        self.state(call).progress = bytes.len();
        self.await_more(call, transfer, description)
    }

    /// Waits for further bytes. A signal or a time limit ends the call with those that it has, so its header is completed now.
    fn await_more(&mut self, call: &Call, transfer: &Transfer, description: &Description) -> CallResult {
        let progress = self.state(call).progress;
        if progress > 0 {
            transfer.complete(call, progress, &[], 0)?;
        }
        self.await_ready(call, description, transfer.flags, events::READABLE)
    }
}

impl Stream {
    /// Returns true for a Unix socket of bytes that has fewer than so many, and no descriptors, which would end a read.
    fn falls_short_of(&self, length: usize) -> bool {
        getsockopt(&self.copy, sockopt::SockType) == Ok(SockType::Stream)
            && self.queued_bytes() < length
            && !self.has_descriptors_within(length)
    }

    fn queued_bytes(&self) -> usize {
        rustix::io::ioctl_fionread(&self.copy).unwrap_or_default() as usize
    }

    fn passes_credentials(&self) -> bool {
        getsockopt(&self.copy, sockopt::PassCred) == Ok(true)
    }

    fn has_descriptors_within(&self, length: usize) -> bool {
        let mut bytes = vec![0; length.min(self.queued_bytes())];
        let mut buffers = [IoSliceMut::new(&mut bytes)];

        // There is room for the credentials alone, so only descriptors are cut off.
        let mut control = self.passes_credentials().then(|| nix::cmsg_space!(UnixCredentials));
        let flags = MsgFlags::MSG_PEEK | MsgFlags::MSG_DONTWAIT;
        let peeked = recvmsg::<()>(self.copy.as_raw_fd(), &mut buffers, control.as_deref_mut(), flags);
        peeked.is_ok_and(|message| message.flags.contains(MsgFlags::MSG_CTRUNC))
    }
}

impl Transfer {
    /// Gives the caller as much of a message as it has room for.
    fn deliver(&self, call: &Call, message: &[u8], sender: &[u8]) -> CallResult {
        let kept = message.len().min(self.length());
        call.tracee.scatter(&self.buffers, &message[..kept])?;

        let reported = if self.has(libc::MSG_TRUNC) { message.len() } else { kept };
        self.complete(call, reported, sender, if kept < message.len() { libc::MSG_TRUNC } else { 0 })
    }

    /// Writes all that a call returns beside the bytes.
    fn complete(&self, call: &Call, bytes: usize, sender: &[u8], flags: i32) -> CallResult {
        call.tracee.write_with_length(self.peer, self.peer_length, sender)?;
        if self.header != 0 {
            // One copy empties the control data, and sets the flags that follow its length.
            call.tracee.write(self.header + CONTROL_LENGTH_OFFSET, &[0, 0, flags])?;
        }
        self.moved(call, bytes)
    }
}
