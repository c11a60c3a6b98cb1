//! UDP (udp(7)). A multicast reaches all sockets of its port that have joined any group.

use std::collections::VecDeque;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use grudge_linux::net::address::address_of;
use nix::errno::Errno;

use super::{Ends, Host, Network, Payload, Port, Protocol, Role, Socket, SocketId};
use crate::descriptor::events::{READ_HANG_UP, READABLE, WRITABLE};

/// The longest datagram of IPv4.
const MAX_DATAGRAM_BYTES: usize = 65_507;

/// The bytes that a datagram takes from a buffer beside its own.
const OVERHEAD_BYTES: usize = 512;

/// The state of a UDP socket.
#[derive(Default)]
pub(super) struct Mailbox {
    pub peer: Option<SocketAddr>,
    /// The address that it has asked for, before the world has filled in what was left open.
    pub requested: Option<SocketAddr>,
    queue: VecDeque<Datagram>,
    queued_bytes: usize,
    is_read_shut: bool,
}

#[derive(Clone)]
pub(crate) struct Datagram {
    /// None for the empty one that ends the input.
    pub arrival: Option<Arrival>,
    pub bytes: Vec<u8>,
}

/// How a datagram has come to its socket.
#[derive(Clone)]
pub(crate) struct Arrival {
    pub from: SocketAddr,
    pub to: IpAddr,
    /// The time of the world.
    pub time: Duration,
}

/// Returns true for an address of IPv4 that is a group, or that of all hosts.
pub(super) fn is_for_many(address: IpAddr) -> bool {
    let IpAddr::V4(address) = address else { return false };
    let [a, b, c, _] = address_of(0, 1).octets();
    address.is_multicast() || address.is_broadcast() || address.octets() == [a, b, c, u8::MAX]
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

    /// Sets the only address with which a UDP socket exchanges datagrams.
    pub(super) fn set_peer(&mut self, id: SocketId, peer: SocketAddr) -> Result<(), Errno> {
        let (ends, _) = self.path_to(id, peer)?;
        self.socket_mut(id).local = Some(ends.local);
        self.mailbox(id).peer = Some(ends.peer);
        Ok(())
    }

    /// Removes the peer of a UDP socket, and those parts of its own address that it has not chosen itself. glibc's
    /// `getaddrinfo` relies on that.
    pub(crate) fn disconnect(&mut self, id: SocketId) {
        let mailbox = self.mailbox(id);
        mailbox.peer = None;
        let Some(requested) = mailbox.requested else { return };

        if requested.port() != 0 {
            self.socket_mut(id).local = Some(requested);
            return;
        }

        self.unbind(id);
        self.socket_mut(id).local = None;
    }

    /// Checks the length of a datagram before it is read from its sender.
    pub(crate) fn check_datagram(length: usize) -> Result<(), Errno> {
        if length > MAX_DATAGRAM_BYTES { Err(Errno::EMSGSIZE) } else { Ok(()) }
    }

    /// Sends a datagram, from another address of its host if `source` is given.
    pub(crate) fn send_datagram(
        &mut self,
        id: SocketId,
        source: Option<IpAddr>,
        to: Option<SocketAddr>,
        bytes: Vec<u8>,
    ) -> Result<(), Errno> {
        let peer = to.or(self.mailbox(id).peer).ok_or(Errno::EDESTADDRREQ)?;
        if let Some(error) = self.socket_mut(id).error.take() {
            return Err(error);
        }

        if is_for_many(peer.ip()) {
            return self.send_to_all(id, peer, &bytes);
        }

        let (mut ends, receiver) = self.path_to(id, peer)?;
        if let Some(source) = source {
            if source.is_ipv4() != peer.is_ipv4() || self.route(ends.host, source) != Ok(ends.host) {
                return Err(Errno::EINVAL);
            }
            ends.local.set_ip(source);
        }

        self.transmit(ends, receiver, Payload::Datagram(bytes));
        Ok(())
    }

    fn send_to_all(&mut self, id: SocketId, peer: SocketAddr, bytes: &[u8]) -> Result<(), Errno> {
        let Socket { host, ref options, .. } = *self.socket(id);
        if !peer.ip().is_multicast() && !options.may_broadcast() {
            return Err(Errno::EACCES);
        }

        let loops_back = !peer.ip().is_multicast() || options.loops_multicast();
        let local = SocketAddr::from((address_of(host, self.nodes), self.ensure_bound(id)?.port()));
        for receiver in (0..=self.nodes).filter(|receiver| *receiver != host || loops_back) {
            self.transmit(Ends { host, local, peer }, receiver, Payload::Datagram(bytes.to_vec()));
        }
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
            None if mailbox.is_read_shut => Ok(Datagram { arrival: None, bytes: Vec::new() }),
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
        let address = ends.local.ip();
        if !is_for_many(address) {
            return match self.receiver_of(ends, Protocol::Udp, is_open_to_peer) {
                Some(id) => self.put_in_mailbox(id, ends, bytes),
                None => self.transmit(ends, sender, Payload::Unreachable),
            };
        }

        let port = Port { host: ends.host, protocol: Protocol::Udp, number: ends.local.port() };
        for id in self.ports.get(&port).cloned().unwrap_or_default() {
            let socket = self.socket(id);
            if socket.accepts(address)
                && is_open_to_peer(socket)
                && (!address.is_multicast() || socket.options.has_group())
            {
                self.put_in_mailbox(id, ends, bytes.clone());
            }
        }
    }

    fn put_in_mailbox(&mut self, id: SocketId, ends: Ends, bytes: Vec<u8>) {
        let arrival = Some(Arrival { from: ends.peer, to: ends.local.ip(), time: self.now });
        let room = self.socket(id).options.receive_buffer();
        let mailbox = self.mailbox(id);
        if mailbox.queued_bytes < room {
            mailbox.queued_bytes += bytes.len() + OVERHEAD_BYTES;
            mailbox.queue.push_back(Datagram { arrival, bytes });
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
