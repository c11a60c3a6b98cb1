//! TCP connections between nodes, or between one client and nodes, listed and reset from the inside: by the kernel's
//! `sock_diag` in the namespace that owns the sockets.
//!
//! `SOCK_DESTROY` ends a socket as if a reset had arrived: its owner gets ECONNABORTED, and the other end a reset. That
//! reset may be lost if packets are, so both ends are destroyed.

use std::collections::BTreeSet;
use std::io;
use std::net::{IpAddr, Ipv4Addr, TcpListener, TcpStream};
use std::os::fd::{AsFd, OwnedFd};

use netlink_packet_core::{
    NLM_F_ACK, NLM_F_DUMP, NLM_F_REQUEST, NetlinkDeserializable, NetlinkHeader, NetlinkMessage, NetlinkPayload,
    NetlinkSerializable,
};
use netlink_packet_sock_diag::inet::{ExtensionFlags, InetRequest, SocketId, StateFlags};
use netlink_packet_sock_diag::{AF_INET, AF_INET6, IPPROTO_TCP, SockDiagDestroy, SockDiagMessage};
use netlink_sys::Socket;
use nix::libc;

use super::address::index;
use super::veth::ipv4_of;
use super::{Resets, inside, netlink};

/// One end of a connection. The kernel's cookie in `id` distinguishes it from a later one between the same ports.
#[derive(Clone, PartialEq)]
struct ConnectionEnd {
    family: u8,
    id: SocketId,
    from: usize,
    to: usize,
}

/// A socket that is connected, or about to be.
struct ConnectedSocket {
    family: u8,
    id: SocketId,
    inode: u32,
}

/// A `sock_diag` socket in one namespace.
pub(super) struct SockDiag(Socket);

/// Resets all connections of the nodes `of` with other nodes.
pub(super) fn reset(namespaces: &[OwnedFd], of: &[usize]) -> io::Result<Resets> {
    let open = |namespace: &OwnedFd| inside(namespace.as_fd(), SockDiag::open);
    let diags: Vec<SockDiag> = namespaces.iter().map(open).collect::<io::Result<_>>()?;

    // A connection between two processes of one node crosses no network.
    let meant = |end: &ConnectionEnd| end.from != end.to && (of.contains(&end.from) || of.contains(&end.to));
    let mut ends = Vec::new();

    for (node, diag) in diags.iter().enumerate() {
        ends.extend(diag.ends()?.into_iter().filter(|end| end.from == node && meant(end)));
    }

    for end in &ends {
        diags[end.from].destroy(end.family, &end.id)?;
    }

    // Listing the connections again proves that the reset has worked.
    let mut left = Vec::new();
    for diag in &diags {
        left.extend(diag.ends()?.into_iter().filter(|end| ends.contains(end)));
    }
    Ok(Resets { destroyed: connection_names(&ends), left: connection_names(&left) })
}

/// Resets the connections between nodes and one process in the hub. `who` names the process in the result; `inodes` are
/// its sockets.
pub(super) fn reset_sockets(who: &str, inodes: &BTreeSet<u64>) -> io::Result<Resets> {
    let diag = SockDiag::open()?;
    let of_theirs = || -> io::Result<Vec<ConnectedSocket>> {
        let meant =
            |it: &ConnectedSocket| inodes.contains(&u64::from(it.inode)) && node(it.id.destination_address).is_some();
        Ok(diag.connected()?.into_iter().filter(meant).collect())
    };

    let connection_names = |ConnectedSocket { id, .. }: &ConnectedSocket| {
        let to = node(id.destination_address).map_or_else(String::new, |node| format!("n{}", node + 1));
        format!("{who}:{}→{to}:{}", id.source_port, id.destination_port)
    };

    let before = of_theirs()?;
    for connected in &before {
        diag.destroy(connected.family, &connected.id)?;
    }

    let same = |left: &ConnectedSocket| before.iter().any(|it| it.family == left.family && it.id == left.id);
    let left = of_theirs()?.into_iter().filter(same).collect::<Vec<_>>();
    Ok(Resets {
        destroyed: before.iter().map(connection_names).collect(),
        left: left.iter().map(connection_names).collect(),
    })
}

/// Resets a connection of this process to itself, as a test of the kernel.
pub fn try_reset() -> io::Result<()> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let stream = TcpStream::connect(listener.local_addr()?)?;
    let port = stream.local_addr()?.port();

    let diag = SockDiag::open()?;
    for socket in diag.connected()?.iter().filter(|socket| socket.id.source_port == port) {
        diag.destroy(socket.family, &socket.id)?;
    }

    if stream.take_error()?.is_none() {
        return Err(io::Error::other("the connection is still open"));
    }
    Ok(())
}

/// Names each connection once, by the end that comes first.
fn connection_names(ends: &[ConnectionEnd]) -> Vec<String> {
    let side = |node: usize, port: u16| format!("n{}:{port}", node + 1);
    let mut all: Vec<String> = Vec::new();
    for ConnectionEnd { id, from, to, .. } in ends {
        let here = side(*from, id.source_port);
        let there = side(*to, id.destination_port);
        if !all.contains(&format!("{there}→{here}")) {
            all.push(format!("{here}→{there}"));
        }
    }

    all
}

impl SockDiag {
    pub(super) fn open() -> io::Result<SockDiag> {
        netlink::connect(libc::NETLINK_SOCK_DIAG).map(SockDiag)
    }

    /// Returns the ends of all connections between nodes.
    fn ends(&self) -> io::Result<Vec<ConnectionEnd>> {
        let end = |ConnectedSocket { family, id, .. }: ConnectedSocket| {
            let from = node(id.source_address)?;
            let to = node(id.destination_address)?;
            Some(ConnectionEnd { family, id, from, to })
        };
        Ok(self.connected()?.into_iter().filter_map(end).collect())
    }

    fn connected(&self) -> io::Result<Vec<ConnectedSocket>> {
        let mut all = Vec::new();
        for family in [AF_INET, AF_INET6] {
            let socket_id = if family == AF_INET { SocketId::new_v4() } else { SocketId::new_v6() };
            let states = StateFlags::ESTABLISHED | StateFlags::SYN_SENT | StateFlags::CLOSE_WAIT;
            let request = SockDiagMessage::InetRequest(inet_request(family, states, socket_id));
            self.ask(request, NLM_F_DUMP, |message: SockDiagMessage| {
                let SockDiagMessage::InetResponse(answer) = message else { return };
                all.push(ConnectedSocket { family, id: answer.header.socket_id, inode: answer.header.inode });
            })?;
        }

        Ok(all)
    }

    /// Destroys a socket, if it still exists.
    fn destroy(&self, family: u8, id: &SocketId) -> io::Result<()> {
        let request = SockDiagMessage::InetRequest(inet_request(family, StateFlags::all(), id.clone()));
        match self.ask(SockDiagDestroy::new(request), NLM_F_ACK, |_: SockDiagDestroy| {}) {
            Err(error) if error.raw_os_error() == Some(libc::ENOENT) => Ok(()),
            other => other,
        }
    }

    pub(super) fn ask<M>(&self, request: M, flags: u16, mut each: impl FnMut(M)) -> io::Result<()>
    where
        M: NetlinkSerializable + NetlinkDeserializable + Into<NetlinkPayload<M>>,
    {
        let mut header = NetlinkHeader::default();
        header.flags = NLM_F_REQUEST | flags;
        let mut message = NetlinkMessage::new(header, request.into());
        message.finalize();

        let mut bytes = vec![0; message.buffer_len()];
        message.serialize(&mut bytes);
        self.0.send(&bytes, 0)?;

        loop {
            let (answer, _) = self.0.recv_from_full()?;
            let mut rest = answer.as_slice();
            while !rest.is_empty() {
                let message = NetlinkMessage::<M>::deserialize(rest).map_err(io::Error::other)?;
                rest = rest.get(message.header.length as usize..).unwrap_or_default();

                match message.payload {
                    NetlinkPayload::InnerMessage(inner) => each(inner),
                    NetlinkPayload::Error(error) if error.code.is_some() => return Err(error.to_io()),
                    // An error message without a code is an acknowledgement (netlink(7)).
                    NetlinkPayload::Error(_) | NetlinkPayload::Done(_) => return Ok(()),
                    _ => {}
                }
            }
        }
    }
}

fn inet_request(family: u8, states: StateFlags, socket_id: SocketId) -> InetRequest {
    InetRequest { family, protocol: IPPROTO_TCP, extensions: ExtensionFlags::empty(), states, socket_id }
}

/// Returns the index of the node with that address.
fn node(address: IpAddr) -> Option<usize> {
    match address {
        IpAddr::V4(address) => index(address),
        IpAddr::V6(address) => ipv4_of(address).and_then(index),
    }
}
