//! Reachability probes, which find the links between nodes that deliver datagrams.
//!
//! Each node has datagram sockets in its own namespace, which the harness reads and writes, and so have the clients in
//! the hub. A round sends datagrams over every directed link and notes which arrive, so a link that is cut in one
//! direction shows as such. A link that should be silent is probed by every [`Addressing`]: nothing may get through. Other
//! links are probed by the nodes' addresses alone: the filter does not distinguish the modes, all of which are tested
//! before the first cut, and a node may close some for itself later.
//!
//! Links that should be silent are sent to first: on a bridge inside one kernel, an earlier datagram has arrived or
//! been dropped when a later one arrives. Datagrams are repeated until their deadline, because one that is sent while a
//! link comes up may be lost.

use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr, SocketAddrV6, UdpSocket as StdUdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::future::join;
use nix::libc;
use nix::sys::socket::{setsockopt, sockopt};
use socket2::{Domain, SockRef, Socket, Type};

use super::address::{EXEMPT, HUB, Links};
use super::error::NetError;
use super::probe_socket::{DeliveredLinks, ProbeSocket};
use super::veth::{Bridge, NodeNamespace, link_local};
use crate::tasks::join_all;

/// Time to go on listening after the last expected datagram has arrived.
const GRACE: Duration = Duration::from_millis(3);
/// A multicast group for experiments (RFC 4727, section 2.4.2), of the block that every bridge forwards to all ports
/// (RFC 4541, section 2.1.2).
const GROUP: Ipv4Addr = Ipv4Addr::new(224, 0, 0, 254);

/// Mode of addressing a datagram.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Addressing {
    /// By the IPv4 address.
    Address,
    /// By the link-local IPv6 address.
    LinkLocal,
    /// To a multicast group of all nodes, by IPv4.
    Multicast,
}

/// The probe sockets of a node or of the clients, made in their namespace.
pub(super) struct ProbeSockets {
    v4: StdUdpSocket,
    /// None on a machine without IPv6.
    v6: Option<StdUdpSocket>,
}

struct ProbeEndpoint {
    v4: ProbeSocket,
    v6: Option<ProbeSocket>,
    address: Ipv4Addr,
    /// The index of its link.
    interface: u32,
}

pub(super) struct LinkProbes {
    /// The nodes, and after them the clients.
    parties: Vec<ProbeEndpoint>,
    /// The port of all sockets.
    port: u16,
    round: AtomicU64,
}

impl ProbeSockets {
    /// Opens them in the namespace of the calling thread, on that port or on one of the kernel's choice (0).
    pub(super) fn open(port: u16) -> io::Result<ProbeSockets> {
        let v4 = Socket::new(Domain::IPV4, Type::DGRAM, None)?;
        // Packet faults apply to the system's traffic only: probes of a cut are exempt from them.
        v4.set_tos_v4(u32::from(EXEMPT))?;

        let v4 = bound(v4, SocketAddr::from((Ipv4Addr::UNSPECIFIED, port)))?;
        let port = v4.local_addr()?.port();
        let v6 = match Socket::new(Domain::IPV6, Type::DGRAM, None) {
            Ok(socket) => {
                socket.set_only_v6(true)?;
                setsockopt(&socket, sockopt::Ipv6TClass, &i32::from(EXEMPT))?;
                Some(bound(socket, SocketAddr::from((Ipv6Addr::UNSPECIFIED, port)))?)
            }
            Err(error) if error.raw_os_error() == Some(libc::EAFNOSUPPORT) => None,
            Err(error) => return Err(error),
        };
        Ok(ProbeSockets { v4, v6 })
    }

    pub(super) fn have_ipv6(&self) -> bool {
        self.v6.is_some()
    }

    pub(super) fn port(&self) -> io::Result<u16> {
        Ok(self.v4.local_addr()?.port())
    }
}

fn bound(socket: Socket, address: SocketAddr) -> io::Result<StdUdpSocket> {
    socket.set_nonblocking(true)?;
    socket.bind(&address.into())?;
    Ok(socket.into())
}

impl ProbeEndpoint {
    /// Requires that its link is up and has its address.
    fn new(sockets: &ProbeSockets, address: Ipv4Addr, interface: u32) -> io::Result<ProbeEndpoint> {
        let v4 = SockRef::from(&sockets.v4);
        v4.join_multicast_v4(&GROUP, &address)?;
        v4.set_multicast_if_v4(&address)?;
        v4.set_multicast_loop_v4(false)?;
        let v6 = sockets.v6.as_ref().map(|socket| ProbeSocket::new(socket.try_clone()?)).transpose()?;
        Ok(ProbeEndpoint { v4: ProbeSocket::new(sockets.v4.try_clone()?)?, v6, address, interface })
    }
}

impl LinkProbes {
    pub(super) fn new(nodes: &[NodeNamespace], bridge: &Bridge) -> Result<LinkProbes, NetError> {
        let all = nodes.iter().map(|node| (&node.sockets, node.address, node.interface));
        let all = all.chain([(bridge.sockets(), HUB, bridge.index())]);
        let parties = all.map(|(sockets, address, interface)| ProbeEndpoint::new(sockets, address, interface));
        let failed = |cause: io::Error| NetError::Setup { step: "open probes".into(), cause: cause.to_string() };
        let parties = parties.collect::<Result<_, _>>().map_err(failed)?;
        Ok(LinkProbes { parties, port: bridge.sockets().port().map_err(failed)?, round: AtomicU64::new(0) })
    }

    /// Returns the links over which nothing arrives. All others must deliver datagrams sent by address.
    pub(super) async fn silent(&self, expected: &Links) -> Links {
        self.round(expected, |mode, link| mode == Addressing::Address || expected.contains(&link)).await
    }

    /// Returns the links over which nothing arrives by one addressing mode while nothing is cut.
    pub(super) async fn silent_by(&self, mode: Addressing) -> Links {
        if mode == Addressing::LinkLocal && self.parties.iter().any(|party| party.v6.is_none()) {
            return Links::new();
        }
        self.round(&Links::new(), |tried, _| tried == mode).await
    }

    /// Runs one round and returns the links over which nothing arrived by the modes that count for them.
    async fn round(&self, expected: &Links, counts: impl Fn(Addressing, (usize, usize)) -> bool + Sync) -> Links {
        let round = self.round.fetch_add(1, Ordering::Relaxed) + 1;
        let arrivals = DeliveredLinks::default();
        let all = self.parties.len();
        let counts = &counts;
        let note = &|mode, link| {
            if counts(mode, link) {
                arrivals.note(link);
            }
        };

        // A multicast datagram names no receiver, but the index behind the last party.
        let by_v4 = self.parties.iter().enumerate().map(|(receiver, party)| {
            party.v4.listen(round, move |(from, to)| match to == all {
                true => note(Addressing::Multicast, (from, receiver)),
                false => note(Addressing::Address, (from, to)),
            })
        });

        let by_v6 = self.parties.iter().filter_map(|party| party.v6.as_ref());
        let by_v6 = by_v6.map(|prober| prober.listen(round, |link| note(Addressing::LinkLocal, link)));
        let grace = if expected.is_empty() { Duration::ZERO } else { GRACE };
        tokio::select! {
            _ = join(join_all(by_v4), join_all(by_v6)) => unreachable!("listeners never return"),
            silent = arrivals.silent(all, expected, grace, |links| self.send(round, links, counts)) => silent,
        }
    }

    async fn send(&self, round: u64, links: Vec<(usize, usize)>, counts: &impl Fn(Addressing, (usize, usize)) -> bool) {
        let by = |mode| links.iter().copied().filter(move |link| counts(mode, *link));
        let senders: BTreeSet<usize> = by(Addressing::Multicast).map(|(from, _)| from).collect();
        for from in senders {
            let everybody = (from, self.parties.len());
            self.parties[from].v4.send(round, everybody, SocketAddr::from((GROUP, self.port))).await;
        }

        for (from, to) in by(Addressing::LinkLocal) {
            let sender = &self.parties[from];
            let address = link_local(self.parties[to].address);
            if let Some(v6) = &sender.v6 {
                v6.send(round, (from, to), SocketAddrV6::new(address, self.port, 0, sender.interface).into()).await;
            }
        }

        for (from, to) in by(Addressing::Address) {
            let address = SocketAddr::from((self.parties[to].address, self.port));
            self.parties[from].v4.send(round, (from, to), address).await;
        }
    }
}
