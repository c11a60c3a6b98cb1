//! UDP (udp(7)), without broadcast and multicast.

use std::collections::VecDeque;
use std::net::SocketAddr;

use nix::errno::Errno;

use super::{Ends, Host, Network, Payload, Protocol, Role, Socket, SocketId};
use crate::descriptor::events::{READ_HANG_UP, READABLE, WRITABLE};

/// The longest datagram of IPv4.
const MAX_DATAGRAM_BYTES: usize = 65_507;

/// The bytes that a datagram takes from a buffer beside its own.
const OVERHEAD_BYTES: usize = 512;

/// The state of a UDP socket.
#[derive(Default)]
pub(super) struct Mailbox {
    pub peer: Option<SocketAddr>,
    queue: VecDeque<Datagram>,
    queued_bytes: usize,
    is_read_shut: bool,
}

#[derive(Clone)]
pub(crate) struct Datagram {
    /// Its sender; none for the empty one that ends the input.
    pub from: Option<SocketAddr>,
    pub bytes: Vec<u8>,
}

impl Mailbox {
    pub(super) fn readiness(&self) -> u32 {
        match self.is_read_shut {
            true => READABLE | READ_HANG_UP | WRITABLE,
            false if self.queue.is_empty() => WRITABLE,
            false => READABLE | WRITABLE,
        }
    }

    pub(super) fn next_length(&self) -> usize {
        self.queue.front().map_or(0, |datagram| datagram.bytes.len())
    }
}

impl Network {
    fn mailbox(&mut self, id: SocketId) -> &mut Mailbox {
        match &mut self.socket_mut(id).role {
            Role::Mailbox(mailbox) => mailbox,
            _ => unreachable!("the caller has checked the protocol"),
        }
    }

    /// Sets the only address with which a UDP socket exchanges datagrams, or removes it.
    pub(crate) fn set_peer(&mut self, id: SocketId, peer: Option<SocketAddr>) -> Result<(), Errno> {
        let ends = peer.map(|peer| self.path_to(id, peer)).transpose()?.map(|(ends, _)| ends);
        if let Some(ends) = ends {
            self.socket_mut(id).local = Some(ends.local);
        }

        self.mailbox(id).peer = ends.map(|ends| ends.peer);
        Ok(())
    }

    /// Checks the length of a datagram before it is read from its sender.
    pub(crate) fn check_datagram(length: usize) -> Result<(), Errno> {
        if length > MAX_DATAGRAM_BYTES { Err(Errno::EMSGSIZE) } else { Ok(()) }
    }

    pub(crate) fn send_datagram(&mut self, id: SocketId, to: Option<SocketAddr>, bytes: Vec<u8>) -> Result<(), Errno> {
        let peer = to.or(self.mailbox(id).peer).ok_or(Errno::EDESTADDRREQ)?;
        if let Some(error) = self.socket_mut(id).error.take() {
            return Err(error);
        }

        let (ends, receiver) = self.path_to(id, peer)?;
        self.transmit(ends, receiver, Payload::Datagram(bytes));
        Ok(())
    }

    /// Returns the next datagram, and removes it unless `peeks` is set.
    pub(crate) fn take_datagram(&mut self, id: SocketId, peeks: bool) -> Result<Datagram, Errno> {
        if let Some(error) = self.socket_mut(id).error.take() {
            return Err(error);
        }

        let mailbox = self.mailbox(id);
        let next = if peeks { mailbox.queue.front().cloned() } else { mailbox.queue.pop_front() };
        match next {
            Some(datagram) if peeks => Ok(datagram),
            Some(datagram) => {
                mailbox.queued_bytes -= datagram.bytes.len() + OVERHEAD_BYTES;
                Ok(datagram)
            }
            None if mailbox.is_read_shut => Ok(Datagram { from: None, bytes: Vec::new() }),
            None => Err(Errno::EAGAIN),
        }
    }

    /// Ends the waits of readers. Linux does that even for a socket that it reports as not connected.
    pub(super) fn shut_down_mailbox(&mut self, id: SocketId, reads: bool) -> Result<(), Errno> {
        self.changed.push(id);
        let mailbox = self.mailbox(id);
        mailbox.is_read_shut |= reads;
        mailbox.peer.map(drop).ok_or(Errno::ENOTCONN)
    }

    pub(super) fn receive_datagram(&mut self, ends: Ends, sender: Host, bytes: Vec<u8>) {
        let is_open_to_peer = |socket: &Socket| matches!(&socket.role, Role::Mailbox(mailbox) if mailbox.peer.is_none_or(|peer| peer == ends.peer));
        let Some(id) = self.receiver_of(ends, Protocol::Udp, is_open_to_peer) else {
            return self.transmit(ends, sender, Payload::Unreachable);
        };

        let room = self.socket(id).options.receive_buffer();
        let mailbox = self.mailbox(id);
        if mailbox.queued_bytes < room {
            mailbox.queued_bytes += bytes.len() + OVERHEAD_BYTES;
            mailbox.queue.push_back(Datagram { from: Some(ends.peer), bytes });
            self.changed.push(id);
        }
    }

    /// Tells a socket that the port of its peer is closed. One without a peer does not learn that.
    pub(super) fn note_unreachable(&mut self, ends: Ends) {
        let has_peer =
            |socket: &Socket| matches!(&socket.role, Role::Mailbox(mailbox) if mailbox.peer == Some(ends.peer));

        if let Some(id) = self.receiver_of(ends, Protocol::Udp, has_peer) {
            self.socket_mut(id).error = Some(Errno::ECONNREFUSED);
            self.changed.push(id);
        }
    }
}
