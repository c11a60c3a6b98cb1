//! Reading.

use std::cell::RefCell;
use std::mem::offset_of;
use std::os::fd::AsRawFd;

use nix::errno::Errno;
use nix::libc;
use nix::sys::socket::{MsgFlags, recv};

use super::control::{self, ControlMessage};
use super::{Bytes, PIECE_BYTES, Transfer, await_ready, blocks};
use crate::abi::{Buffer, Fd, InotifyEvent, Msghdr, MsghdrEnd, bytes_of, split_value};
use crate::calls::{Call, CallError, CallResult, Outcome, files, machine};
use crate::descriptor::{Description, Kind, Stream, StreamKind, Streams, Text, events, path_of};
use crate::kernel_files;
use crate::net::{Datagram, Network, Protocol, SocketId, netlink};
use crate::world::World;

/// A call that reads from a description.
struct Reading<'a> {
    call: &'a mut Call,
    description: &'a Description,
    transfer: Transfer,
}

pub(in crate::calls) fn receive(world: &mut World, call: &mut Call, descriptor: Fd, bytes: Bytes) -> CallResult {
    let description = world.description(call, descriptor)?;
    let transfer = Transfer::read(call, bytes)?;
    Reading { call, description: &description, transfer }.evaluate(world)
}

impl Reading<'_> {
    fn evaluate(&mut self, world: &mut World) -> CallResult {
        let description = self.description;
        let transfer = &self.transfer;

        match &description.kind {
            Kind::File(file) => {
                files::check_read(&mut world.storage, file)?;

                // At the end of a file, Linux does not look at the alignment.
                if let Err(error) = file.check_alignment(transfer.offset, &transfer.buffers)
                    && file.bytes_from(transfer.offset.map(u64::cast_signed))? > 0
                {
                    return Err(error.into());
                }

                if !self.call.is_of_harness {
                    file.inode.note_read(self.call.time_of_day());
                }
                Ok(Outcome::Pass)
            }
            Kind::Device => self.call.finish(Outcome::Pass),
            Kind::Epoll(_) => Ok(Outcome::Pass),
            Kind::Random => machine::fill_randomly(&mut world.machines, self.call, &transfer.buffers),
            Kind::Text(text) => self.read_text(world, text),
            Kind::Stream(stream) => self.read_stream(world, stream),
            _ if transfer.offset.is_some() => Err(Errno::ESPIPE.into()),

            // Nothing is ever urgent, and errors are not queued.
            Kind::Socket(_) if transfer.has(libc::MSG_OOB) => Err(Errno::EINVAL.into()),
            Kind::Socket(_) if transfer.has(libc::MSG_ERRQUEUE) => Err(Errno::EAGAIN.into()),
            Kind::Socket(socket) => match world.network.protocol(*socket) {
                Protocol::Tcp if self.peeks() => self.peek_at_connection(&mut world.network, *socket),
                Protocol::Tcp => self.read_connection(&mut world.network, *socket),
                Protocol::Udp => self.read_datagram(world, *socket),
            },
            Kind::Netlink(answers) => {
                let next =
                    if self.peeks() { answers.borrow().front().cloned() } else { answers.borrow_mut().pop_front() };
                match next {
                    Some(answer) => self.deliver(&answer, &netlink::address(0), &[]),
                    None => self.wait(&world.network),
                }
            }

            Kind::Signals(_) if world.readiness(self.call.thread, description) == 0 => self.wait(&world.network),
            Kind::Signals(_) => self.read_and_edit(hide_times_of_children),

            Kind::Counter { .. } | Kind::Timer(_) if transfer.length() < size_of::<u64>() => Err(Errno::EINVAL.into()),
            Kind::Counter { value, .. } if value.get() == 0 => self.wait(&world.network),
            Kind::Counter { value, is_semaphore } => {
                let taken = if *is_semaphore { 1 } else { value.get() };
                value.set(value.get() - taken);
                self.deliver(&taken.to_ne_bytes(), &[], &[])
            }
            Kind::Timer(timer) => match world.timers.take_expirations(*timer) {
                0 => self.wait(&world.network),
                expirations => self.deliver(&expirations.to_ne_bytes(), &[], &[]),
            },
        }
    }

    fn peeks(&self) -> bool {
        self.transfer.has(libc::MSG_PEEK)
    }

    fn read_text(&self, world: &mut World, text: &RefCell<Text>) -> CallResult {
        let Reading { call, transfer, .. } = self;
        let Text { copy, bytes, position, was_read } = &mut *text.borrow_mut();
        let start = transfer.offset.map_or(*position, |offset| offset as usize);

        // Programs keep such files open, and read them again from the beginning.
        if std::mem::replace(was_read, true) && start == 0 {
            *bytes = kernel_files::made_up(world, call, &path_of(&*copy), copy).unwrap_or_default();
        }

        let rest = bytes.get(start..).unwrap_or_default();
        let piece = &rest[..rest.len().min(transfer.length())];
        call.tracee.scatter(&transfer.buffers, piece)?;

        if transfer.offset.is_none() {
            *position += piece.len();
        }
        Ok(Outcome::count(piece.len()))
    }

    fn read_stream(&mut self, world: &mut World, stream: &Stream) -> CallResult {
        let length = self.transfer.length();
        let would_wait_for_more = self.transfer.has(libc::MSG_WAITALL)
            && !self.peeks()
            && blocks(self.description, self.transfer.flags)
            && stream.falls_short_of(length);
        if would_wait_for_more || self.call.state.progress > 0 {
            world.streams.touch();
            return self.read_in_pieces(&world.network, stream);
        }

        if length > 0 && stream.readiness() & (events::READABLE | events::ENDS) == 0 {
            let would_fail = self.transfer.offset.is_some() || !stream.is_open_for(events::READABLE);
            return if would_fail { Ok(Outcome::Pass) } else { self.wait(&world.network) };
        }

        world.streams.touch();
        if stream.kind == StreamKind::Inotify {
            return self.read_and_edit(|events| renumber_cookies(&mut world.streams, events));
        }
        if self.transfer.control.length == 0 {
            return Ok(Outcome::Pass);
        }

        let result = self.call.execute()?;
        let length = self.call.tracee.read(self.transfer.header)?.control_length as usize;
        let control = Buffer { length, ..self.transfer.control };
        control::correct_stamps(self.call, control)?;

        if !world.streams.has_sockets_in_flight() {
            return Ok(Outcome::Return(result));
        }

        // A socket of the world must be in the table before anything else happens to its descriptor.
        for descriptor in control::passed_descriptors(self.call, control)? {
            let received = world.description(self.call, descriptor)?;
            if !self.peeks() {
                world.streams.note_arrival(&received);
            }
        }
        Ok(Outcome::Return(result))
    }

    /// Lets the kernel make the call, and changes the bytes that it has read.
    fn read_and_edit(&mut self, edit: impl FnOnce(&mut [u8])) -> CallResult {
        let length = self.call.execute()?;
        let mut bytes = self.call.tracee.gather(&self.transfer.buffers, length as usize)?;

        edit(&mut bytes);
        self.call.tracee.scatter(&self.transfer.buffers, &bytes)?;
        Ok(Outcome::Return(length))
    }

    /// Reads in the place of a caller that would wait in the kernel until its buffers are full.
    fn read_in_pieces(&mut self, network: &Network, stream: &Stream) -> CallResult {
        if self.transfer.control.length > 0 && stream.passes_credentials() {
            return Err(CallError::unsupported("`MSG_WAITALL` for messages with their credentials"));
        }

        while self.call.state.progress < self.transfer.length() {
            let progress = self.call.state.progress;
            let mut bytes = vec![0; PIECE_BYTES.min(self.transfer.length() - progress)];
            if stream.has_descriptors_within(bytes.len()) {
                return Err(CallError::unsupported("`MSG_WAITALL` up to a later message with descriptors"));
            }

            let count = match recv(stream.copy.as_raw_fd(), &mut bytes, MsgFlags::MSG_DONTWAIT) {
                Err(Errno::EAGAIN) => return self.await_more(network),
                Err(error) if progress == 0 => return Err(error.into()),
                Ok(0) | Err(_) => break,
                Ok(count) => count,
            };

            self.call.tracee.scatter(&Buffer::after(&self.transfer.buffers, progress), &bytes[..count])?;
            self.call.state.progress += count;
        }
        self.complete(self.call.state.progress)
    }

    fn read_connection(&mut self, network: &mut Network, socket: SocketId) -> CallResult {
        loop {
            let progress = self.call.state.progress;
            let wanted = self.transfer.length() - progress;

            // An error is kept for the next call.
            if progress > 0 && network.unread_bytes(socket) == 0 && network.readiness(socket) & events::ERROR != 0 {
                return self.complete(progress);
            }

            let bytes = match network.peek(socket, wanted) {
                Ok(bytes) => bytes,
                Err(Errno::EAGAIN) if wanted > 0 => return self.await_more(network),
                Err(Errno::EAGAIN) => Vec::new(),
                Err(error) => return Err(error.into()),
            };

            if !self.transfer.has(libc::MSG_TRUNC) {
                self.call.tracee.scatter(&Buffer::after(&self.transfer.buffers, progress), &bytes)?;
            }
            network.consume(socket, bytes.len());

            if !self.transfer.has(libc::MSG_WAITALL) || bytes.is_empty() || bytes.len() == wanted {
                return self.complete(progress + bytes.len());
            }
            self.call.state.progress += bytes.len();
        }
    }

    fn peek_at_connection(&mut self, network: &mut Network, socket: SocketId) -> CallResult {
        let transfer = &self.transfer;
        let (bytes, may_grow) = match network.peek(socket, transfer.length()) {
            Ok(bytes) => (bytes, transfer.has(libc::MSG_WAITALL) && network.readiness(socket) & events::ENDS == 0),
            Err(Errno::EAGAIN) => (Vec::new(), true),
            Err(error) => return Err(error.into()),
        };
        if !transfer.has(libc::MSG_TRUNC) {
            self.call.tracee.scatter(&transfer.buffers, &bytes)?;
        }

        if !may_grow || bytes.len() == transfer.length() {
            return self.complete(bytes.len());
        }
        self.call.state.progress = bytes.len();
        self.await_more(network)
    }

    fn read_datagram(&mut self, world: &mut World, socket: SocketId) -> CallResult {
        let network = &mut world.network;
        let Datagram { arrival, bytes } = match network.take_datagram(socket, self.peeks()) {
            Err(Errno::EAGAIN) => return self.wait(network),
            taken => taken?,
        };
        let Some(arrival) = arrival else { return self.deliver(&bytes, &[], &[]) };

        let interfaces = world.machines.interfaces(self.call.machine);
        let messages = control::of_datagram(network, &interfaces, self.call, socket, &arrival);
        self.deliver(&bytes, &network.family(socket).encode(arrival.from), &messages)
    }

    fn wait(&mut self, network: &Network) -> CallResult {
        Ok(await_ready(network, self.call, self.description, self.transfer.flags, events::READABLE))
    }

    /// Waits for further bytes. A signal or a time limit ends the call with those that it has, so its header is completed now.
    fn await_more(&mut self, network: &Network) -> CallResult {
        if self.call.state.progress > 0 {
            self.complete(self.call.state.progress)?;
        }
        self.wait(network)
    }

    /// Gives the caller as much of a message as it has room for.
    fn deliver(&self, message: &[u8], sender: &[u8], control: &[ControlMessage]) -> CallResult {
        let kept = message.len().min(self.transfer.length());
        self.call.tracee.scatter(&self.transfer.buffers, &message[..kept])?;

        let reported = if self.transfer.has(libc::MSG_TRUNC) { message.len() } else { kept };
        let (control_length, is_control_cut) = control::write(self.call, self.transfer.control, control)?;

        let flag_if = |condition, flag| if condition { flag } else { 0 };
        let flags = flag_if(kept < message.len(), libc::MSG_TRUNC) | flag_if(is_control_cut, libc::MSG_CTRUNC);
        self.complete_message(reported, sender, MsghdrEnd { control_length: control_length.to_ne_bytes(), flags })
    }

    /// Ends a call that has read so many bytes of a stream.
    fn complete(&self, bytes: usize) -> CallResult {
        self.complete_message(bytes, &[], MsghdrEnd::default())
    }

    /// Writes all that the call returns beside the bytes.
    fn complete_message(&self, bytes: usize, sender: &[u8], end: MsghdrEnd) -> CallResult {
        let Reading { call, transfer, .. } = self;
        call.tracee.write_address(transfer.sender, sender)?;

        if !transfer.header.is_null() {
            call.tracee.write(transfer.header.field(offset_of!(Msghdr, control_length)), &end)?;
        }
        transfer.moved(call, bytes)
    }
}

/// Removes the real CPU times from the records of a signalfd.
fn hide_times_of_children(records: &mut [u8]) {
    let (records, _) = records.as_chunks_mut::<{ size_of::<libc::signalfd_siginfo>() }>();
    for record in records {
        record[offset_of!(libc::signalfd_siginfo, ssi_utime)..offset_of!(libc::signalfd_siginfo, ssi_addr)].fill(0);
    }
}

/// Gives the events of inotify the world's own cookies.
fn renumber_cookies(streams: &mut Streams, mut events: &mut [u8]) {
    while let Some((event, _)) = split_value::<InotifyEvent>(events) {
        if event.cookie != 0 {
            let renumbered = InotifyEvent { cookie: streams.number_of_cookie(event.cookie), ..event };
            events[..size_of_val(&event)].copy_from_slice(bytes_of(&[renumbered]));
        }
        events = events.get_mut(size_of_val(&event) + event.name_length as usize..).unwrap_or_default();
    }
}
