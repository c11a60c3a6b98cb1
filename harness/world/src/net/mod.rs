//! The network: TCP and UDP between the hosts, as a state machine without I/O.
//!
//! Each node is a host, and the last host is that of the clients and the harness. Packets between two hosts take time,
//! and meet the faults of their link. Those within a host arrive before its next call, as on Linux.

mod address;
mod claims;
pub(crate) mod interfaces;
mod link;
pub(crate) mod netlink;
mod options;
pub(crate) mod table;
mod tcp;
#[cfg(test)]
mod tests;
mod udp;

use std::collections::{BTreeMap, VecDeque};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::time::Duration;

use grudge_linux::net::address::{address_of, party};
use grudge_linux::net::{Link, LinkConditions, Links};
use nix::errno::Errno;
use rustc_hash::FxHashMap;

use crate::time::Agenda;
pub(crate) use address::Family;
use claims::{Claim, Claims};
use link::Wires;
use options::Options;
pub(crate) use options::{Honour, name_of_option};
use tcp::{Connection, Listener, Segment};
use udp::Mailbox;
pub(crate) use udp::{Arrival, Datagram};

/// The ports that a socket gets if it asks for none (`ip_local_port_range`).
const EPHEMERAL_PORTS: RangeInclusive<u16> = 32_768..=60_999;

/// The index of a host: that of its node, or the number of nodes for the clients.
pub(crate) type Host = usize;

/// Names a socket. No number is used twice.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct SocketId(u64);

#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Protocol {
    Tcp,
    Udp,
}

/// All sockets and packets. Methods that can send take effect at the time of the last [`Network::advance_to`].
pub(crate) struct Network {
    nodes: usize,
    now: Duration,
    sockets: BTreeMap<SocketId, Socket>,
    last_socket: u64,
    /// The sockets that were bound to each port, oldest first.
    ports: FxHashMap<Port, Vec<SocketId>>,
    claims: Claims,
    connections: FxHashMap<Ends, SocketId>,
    /// The last ephemeral port of each host.
    last_ports: Vec<u16>,
    wires: Wires,
    agenda: Agenda<Event>,
    /// The packets within hosts.
    local: VecDeque<Packet>,
    /// The sockets whose readiness may have changed.
    changed: Vec<SocketId>,
    /// The nodes that have got a connection with another node.
    connected: Vec<Host>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Port {
    host: Host,
    protocol: Protocol,
    number: u16,
}

/// The addresses of a connection, as one of its ends sees them.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct Ends {
    host: Host,
    local: SocketAddr,
    peer: SocketAddr,
}

impl Ends {
    fn port(self) -> Port {
        Port { host: self.host, protocol: Protocol::Tcp, number: self.local.port() }
    }
}

struct Socket {
    host: Host,
    family: Family,
    /// Its own address, once it is bound. An IPv4 address is never mapped here.
    local: Option<SocketAddr>,
    options: Options,
    /// The error that its next call reports.
    error: Option<Errno>,
    role: Role,
}

enum Role {
    /// A TCP socket that neither listens nor connects.
    Idle,
    Listener(Listener),
    Connection(Box<Connection>),
    Mailbox(Mailbox),
}

#[derive(Clone)]
struct Packet {
    sender: Host,
    receiver: Host,
    from: SocketAddr,
    to: SocketAddr,
    payload: Payload,
}

#[derive(Clone)]
enum Payload {
    Segment(Segment),
    Datagram(Vec<u8>),
    /// ICMP's answer to a datagram for a closed port.
    Unreachable,
}

enum Event {
    Arrival(Box<Packet>),
    Retransmission(SocketId),
    DelayedAcknowledgement(SocketId),
    KeepAlive(SocketId),
}

impl Socket {
    fn protocol(&self) -> Protocol {
        if matches!(self.role, Role::Mailbox(_)) { Protocol::Udp } else { Protocol::Tcp }
    }

    /// Returns true if packets to this address of its host are for it.
    fn accepts(&self, address: IpAddr) -> bool {
        self.local.is_some_and(|local| covers(local.ip(), self.options.is_ipv6_only(), address))
    }
}

/// Returns true if a socket that is bound to the first address gets packets to the second.
fn covers(bound: IpAddr, is_ipv6_only: bool, address: IpAddr) -> bool {
    match bound {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => address.is_ipv4(),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => address.is_ipv6() || !is_ipv6_only,
        _ => bound == address,
    }
}

impl Network {
    pub(crate) fn new(nodes: usize, seed: u64) -> Network {
        Network {
            nodes,
            now: Duration::ZERO,
            sockets: BTreeMap::new(),
            last_socket: 0,
            ports: FxHashMap::default(),
            claims: Claims::default(),
            connections: FxHashMap::default(),
            last_ports: vec![*EPHEMERAL_PORTS.start(); nodes + 1],
            wires: Wires::new(seed),
            agenda: Agenda::default(),
            local: VecDeque::new(),
            changed: Vec::new(),
            connected: Vec::new(),
        }
    }

    pub(crate) fn next_time(&self) -> Option<Duration> {
        self.agenda.next_time()
    }

    pub(crate) fn reseed(&mut self, seed: u64) {
        self.wires.reseed(seed);
    }

    /// Delivers the packets and fires the timers whose time has come.
    pub(crate) fn advance_to(&mut self, now: Duration) {
        self.now = now;
        loop {
            if let Some(packet) = self.local.pop_front() {
                self.arrive(packet);
                continue;
            }

            match self.agenda.take_due(now) {
                Some(Event::Arrival(packet)) if self.wires.is_cut(packet.sender, packet.receiver) => {}
                Some(Event::Arrival(packet)) => self.arrive(*packet),
                Some(Event::Retransmission(id)) => self.retransmit(id),
                Some(Event::DelayedAcknowledgement(id)) => self.acknowledge_now(id),
                Some(Event::KeepAlive(id)) => self.keep_alive(id),
                None => return,
            }
        }
    }

    /// Takes the sockets whose readiness may have changed.
    pub(crate) fn take_changed(&mut self) -> Vec<SocketId> {
        std::mem::take(&mut self.changed)
    }

    /// Takes the nodes that have got a connection with another node, once for each.
    pub(crate) fn take_connected(&mut self) -> Vec<Host> {
        std::mem::take(&mut self.connected)
    }

    pub(crate) fn cut_links(&self) -> &Links {
        &self.wires.cut
    }

    /// Cuts exactly these links.
    pub(crate) fn cut(&mut self, links: Links) {
        self.wires.cut = links;
    }

    /// Gives exactly these links packet faults.
    pub(crate) fn treat(&mut self, links: Vec<(Link, LinkConditions)>) {
        self.wires.conditions = links.into_iter().collect();
    }

    fn arrive(&mut self, packet: Packet) {
        let Packet { sender, receiver, from, to, payload } = packet;
        let ends = Ends { host: receiver, local: to, peer: from };
        match payload {
            Payload::Segment(segment) => self.receive_segment(ends, sender, segment),
            Payload::Datagram(bytes) => self.receive_datagram(ends, sender, bytes),
            Payload::Unreachable => self.note_unreachable(ends),
        }
    }

    fn transmit(&mut self, ends: Ends, receiver: Host, payload: Payload) {
        let bytes = match &payload {
            Payload::Segment(segment) => segment.length(),
            Payload::Datagram(bytes) => bytes.len(),
            Payload::Unreachable => 0,
        };

        let packet = Packet { sender: ends.host, receiver, from: ends.local, to: ends.peer, payload };
        if receiver == ends.host {
            return self.local.push_back(packet);
        }

        let Some(passage) = self.wires.pass((ends.host, receiver), bytes, self.now) else { return };
        if passage.is_duplicated {
            self.agenda.add(passage.arrival, Event::Arrival(Box::new(packet.clone())));
        }
        self.agenda.add(passage.arrival, Event::Arrival(Box::new(packet)));
    }

    // ---- sockets of either protocol

    fn socket(&self, id: SocketId) -> &Socket {
        self.sockets.get(&id).expect("a socket exists until it is closed")
    }

    fn socket_mut(&mut self, id: SocketId) -> &mut Socket {
        self.sockets.get_mut(&id).expect("a socket exists until it is closed")
    }

    fn add(&mut self, socket: Socket) -> SocketId {
        self.last_socket += 1;
        let id = SocketId(self.last_socket);
        self.sockets.insert(id, socket);
        id
    }

    pub(crate) fn open(&mut self, host: Host, family: Family, protocol: Protocol) -> SocketId {
        let role = match protocol {
            Protocol::Tcp => Role::Idle,
            Protocol::Udp => Role::Mailbox(Mailbox::default()),
        };
        self.add(Socket { host, family, local: None, options: Options::default(), error: None, role })
    }

    /// Closes a socket whose last descriptor is gone. A connection stays until it has said so to its peer.
    pub(crate) fn close(&mut self, id: SocketId) {
        self.unbind(id);
        match &self.socket(id).role {
            Role::Connection(_) => return self.close_connection(id),
            Role::Listener(_) => self.stop_listening(id),
            Role::Idle | Role::Mailbox(_) => {}
        }
        self.sockets.remove(&id);
    }

    pub(crate) fn protocol(&self, id: SocketId) -> Protocol {
        self.socket(id).protocol()
    }

    pub(crate) fn family(&self, id: SocketId) -> Family {
        self.socket(id).family
    }

    pub(crate) fn local_address(&self, id: SocketId) -> SocketAddr {
        let socket = self.socket(id);

        // A UDP socket that has lost its port by a disconnect keeps the address that it has chosen.
        let requested = if let Role::Mailbox(mailbox) = &socket.role { mailbox.requested } else { None };
        socket.local.or(requested).unwrap_or(SocketAddr::new(socket.family.unspecified(), 0))
    }

    pub(crate) fn peer_address(&self, id: SocketId) -> Result<SocketAddr, Errno> {
        match &self.socket(id).role {
            Role::Connection(connection) => connection.peer(),
            Role::Mailbox(mailbox) => mailbox.peer,
            Role::Idle | Role::Listener(_) => None,
        }
        .ok_or(Errno::ENOTCONN)
    }

    /// Returns the events of poll(2) that a socket has.
    pub(crate) fn readiness(&self, id: SocketId) -> u32 {
        use crate::descriptor::events::{ERROR, HANG_UP, READABLE, WRITABLE};

        let socket = self.socket(id);
        let events = match &socket.role {
            Role::Idle => WRITABLE | HANG_UP,
            Role::Listener(listener) if listener.has_connection() => READABLE,
            Role::Listener(_) => 0,
            Role::Connection(connection) => connection.readiness(socket.options.send_buffer()),
            Role::Mailbox(mailbox) => mailbox.readiness(),
        };
        if socket.error.is_some() { events | ERROR } else { events }
    }

    /// Returns the number of bytes that a read would get at most.
    pub(crate) fn unread_bytes(&self, id: SocketId) -> usize {
        match &self.socket(id).role {
            Role::Connection(connection) => connection.unread_bytes(),
            Role::Mailbox(mailbox) => mailbox.next_length(),
            Role::Idle | Role::Listener(_) => 0,
        }
    }

    // ---- addresses

    /// Returns the host with this address, as seen from another.
    fn route(&self, from: Host, to: IpAddr) -> Result<Host, Errno> {
        match to {
            _ if to.is_loopback() => Ok(from),
            IpAddr::V4(to) => party(to, self.nodes).filter(|host| *host <= self.nodes).ok_or(Errno::ENETUNREACH),
            IpAddr::V6(_) => Err(Errno::ENETUNREACH),
        }
    }

    /// Binds a socket. With `may_move`, it may take the address of another host, and belongs to that from then on.
    pub(crate) fn bind(&mut self, id: SocketId, requested: SocketAddr, may_move: bool) -> Result<(), Errno> {
        let mut address = requested;
        let socket = self.socket(id);
        if socket.local.is_some() {
            return Err(Errno::EINVAL);
        }

        let host = match self.route(socket.host, address.ip()) {
            _ if address.ip().is_unspecified() || udp::is_for_many(address.ip()) => socket.host,
            Ok(host) if host == socket.host || may_move => host,
            _ => return Err(Errno::EADDRNOTAVAIL),
        };

        let protocol = socket.protocol();
        if address.port() == 0 {
            address.set_port(self.free_port(host, protocol)?);
        }

        let port = Port { host, protocol, number: address.port() };

        // A port that the host chooses is as good as free, since it takes the one that was not used for longest.
        let is_claimed = requested.port() != 0
            && self.claims.stand_against(port, Claim::of(self.socket(id), address.ip()), self.now);
        if is_claimed || self.is_taken(id, port, address.ip()) {
            return Err(Errno::EADDRINUSE);
        }

        self.ports.entry(port).or_default().push(id);
        let socket = self.socket_mut(id);
        socket.host = host;
        socket.local = Some(address);
        if let Role::Mailbox(mailbox) = &mut socket.role {
            mailbox.requested = Some(requested);
        }
        Ok(())
    }

    /// Returns true if another socket keeps this one from an address (socket(7), `SO_REUSEADDR`).
    fn is_taken(&self, id: SocketId, port: Port, address: IpAddr) -> bool {
        let own = Claim::of(self.socket(id), address);
        let conflicts = |other: &Socket| {
            let claim = Claim::of(other, other.local.expect("it is bound").ip());
            own.conflicts_with(claim, matches!(other.role, Role::Listener(_)))
        };

        let others = self.ports.get(&port).into_iter().flatten().filter(|other| **other != id);
        others.map(|other| self.socket(*other)).any(conflicts)
    }

    fn free_port(&mut self, host: Host, protocol: Protocol) -> Result<u16, Errno> {
        for _ in EPHEMERAL_PORTS {
            let last = &mut self.last_ports[host];
            *last = if last == EPHEMERAL_PORTS.end() { *EPHEMERAL_PORTS.start() } else { *last + 1 };

            if !self.ports.contains_key(&Port { host, protocol, number: *last }) {
                return Ok(*last);
            }
        }
        Err(Errno::EADDRNOTAVAIL)
    }

    /// Binds a socket to any port, unless it is bound. Returns its address.
    fn ensure_bound(&mut self, id: SocketId) -> Result<SocketAddr, Errno> {
        if self.socket(id).local.is_none() {
            self.bind(id, self.local_address(id), false)?;
        }
        Ok(self.local_address(id))
    }

    fn unbind(&mut self, id: SocketId) {
        let socket = self.socket(id);
        let Some(local) = socket.local else { return };
        let port = Port { host: socket.host, protocol: socket.protocol(), number: local.port() };

        if let Some(bound) = self.ports.get_mut(&port) {
            bound.retain(|other| *other != id);
            if bound.is_empty() {
                self.ports.remove(&port);
            }
        }
    }

    /// Chooses the addresses and the receiver of what a socket sends to `peer`.
    fn path_to(&mut self, id: SocketId, mut peer: SocketAddr) -> Result<(Ends, Host), Errno> {
        // Linux takes the unspecified address for the machine's own.
        let loopback: IpAddr = if peer.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() };
        if peer.ip().is_unspecified() {
            peer.set_ip(loopback);
        }

        let host = self.socket(id).host;
        let receiver = self.route(host, peer.ip())?;

        let mut local = self.ensure_bound(id)?;
        if local.ip().is_unspecified() {
            local.set_ip(if peer.ip().is_loopback() { loopback } else { address_of(host, self.nodes).into() });
        }
        if local.ip().is_loopback() && receiver != host {
            return Err(Errno::EINVAL);
        }
        Ok((Ends { host, local, peer }, receiver))
    }

    /// Returns the socket that gets a packet which belongs to no connection, among those that `can_take` it.
    fn receiver_of(&self, ends: Ends, protocol: Protocol, can_take: impl Fn(&Socket) -> bool) -> Option<SocketId> {
        let bound = self.ports.get(&Port { host: ends.host, protocol, number: ends.local.port() })?;
        let mut takers: Vec<SocketId> = bound.clone();
        takers.retain(|id| self.socket(*id).accepts(ends.local.ip()) && can_take(self.socket(*id)));

        // An exact address is preferred, and sockets that share a port share its peers.
        if takers.iter().any(|id| self.socket(*id).local == Some(ends.local)) {
            takers.retain(|id| self.socket(*id).local == Some(ends.local));
        }
        takers.get(usize::from(ends.peer.port()).checked_rem(takers.len())?).copied()
    }

    /// Begins to connect a TCP socket, or sets the peer of a UDP socket. A TCP socket reports `EINPROGRESS` first, then
    /// `EALREADY`, and at last its result.
    pub(crate) fn connect(&mut self, id: SocketId, peer: SocketAddr) -> Result<(), Errno> {
        match self.protocol(id) {
            Protocol::Tcp => self.connect_stream(id, peer),
            Protocol::Udp => self.set_peer(id, peer),
        }
    }
}
