//! The network interfaces of one namespace, changed by rtnetlink(7).
//!
//! The messages are those of `linux/rtnetlink.h` and `linux/if_link.h`, with numbers in the machine's byte order. The
//! kernel performs a request while it is sent, so nothing here waits. The crate `rtnetlink` could send them, but takes
//! longer to compile than all of this crate.

use std::io;
use std::net::IpAddr;
use std::os::fd::{AsRawFd, BorrowedFd};
use std::sync::Mutex;

use netlink_packet_core::{NLM_F_ACK, NLM_F_CREATE, NLM_F_EXCL, NLM_F_REPLACE, NLM_F_REQUEST};
use netlink_sys::Socket;
use nix::libc;

use super::netlink::{self, attribute, nested, text};
use crate::mutex;

const VETH_INFO_PEER: u16 = 1;
const IFLA_BRPORT_UNICAST_FLOOD: u16 = 9;
const IFLA_BRPORT_MCAST_FLOOD: u16 = 27;
const IFLA_BRPORT_BCAST_FLOOD: u16 = 30;

/// The flags of a request for something that does not exist yet.
const NEW: u16 = NLM_F_ACK | NLM_F_CREATE | NLM_F_EXCL;

/// The interfaces of the namespace in which this was opened.
pub(super) struct Interfaces(Mutex<Socket>);

/// The end of a veth pair that is not on the bridge.
pub(super) struct FarEnd<'a> {
    pub name: &'a str,
    /// Its namespace, if that is not the bridge's.
    pub namespace: Option<BorrowedFd<'a>>,
    /// Its hardware address, if that shall not be random.
    pub hardware: Option<[u8; 6]>,
}

impl Interfaces {
    /// Opens those of the namespace of the calling thread.
    pub(super) fn open() -> io::Result<Interfaces> {
        Ok(Interfaces(Mutex::new(netlink::connect(libc::NETLINK_ROUTE)?)))
    }

    pub(super) fn index_of(&self, name: &str) -> io::Result<u32> {
        let link = self.request(libc::RTM_GETLINK, 0, &[link_header(0, 0), text(libc::IFLA_IFNAME, name)])?;

        // The answer begins with the same header as the request.
        let index = link.get(4..).and_then(<[u8]>::first_chunk).ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(u32::from_ne_bytes(*index))
    }

    /// Adds a bridge, which is down.
    pub(super) fn add_bridge(&self, name: &str, hardware: [u8; 6]) -> io::Result<()> {
        let bridge = [
            link_header(0, 0),
            text(libc::IFLA_IFNAME, name),
            attribute(libc::IFLA_ADDRESS, &hardware),
            nested(libc::IFLA_LINKINFO, [text(libc::IFLA_INFO_KIND, "bridge")]),
        ];
        self.change(libc::RTM_NEWLINK, NEW, &bridge)
    }

    /// Adds a veth pair, of which the end with this name is a port of the bridge. Both ends are down.
    pub(super) fn add_port(&self, bridge: u32, name: &str, far: &FarEnd<'_>) -> io::Result<()> {
        let mut peer = [link_header(0, 0), text(libc::IFLA_IFNAME, far.name)].concat();
        if let Some(namespace) = far.namespace {
            peer.extend(attribute(libc::IFLA_NET_NS_FD, &namespace.as_raw_fd().to_ne_bytes()));
        }
        if let Some(hardware) = far.hardware {
            peer.extend(attribute(libc::IFLA_ADDRESS, &hardware));
        }

        let veth =
            [text(libc::IFLA_INFO_KIND, "veth"), nested(libc::IFLA_INFO_DATA, [attribute(VETH_INFO_PEER, &peer)])];
        let port = [
            link_header(0, 0),
            text(libc::IFLA_IFNAME, name),
            attribute(libc::IFLA_MASTER, &bridge.to_ne_bytes()),
            nested(libc::IFLA_LINKINFO, veth),
        ];
        self.change(libc::RTM_NEWLINK, NEW, &port)
    }

    /// Keeps a bridge from sending a port the frames that it sends to all.
    pub(super) fn stop_flooding(&self, port: u32) -> io::Result<()> {
        let floods = [IFLA_BRPORT_UNICAST_FLOOD, IFLA_BRPORT_MCAST_FLOOD, IFLA_BRPORT_BCAST_FLOOD];
        let settings = [
            text(libc::IFLA_INFO_SLAVE_KIND, "bridge"),
            nested(libc::IFLA_INFO_SLAVE_DATA, floods.map(|flood| attribute(flood, &[0]))),
        ];

        // `RTM_SETLINK` does not look at the settings of a port.
        self.change(libc::RTM_NEWLINK, NLM_F_ACK, &[link_header(port, 0), nested(libc::IFLA_LINKINFO, settings)])
    }

    pub(super) fn bring_up(&self, index: u32) -> io::Result<()> {
        self.change(libc::RTM_SETLINK, NLM_F_ACK, &[link_header(index, libc::IFF_UP.cast_unsigned())])
    }

    /// Sets the most packets that an interface takes as one segment.
    pub(super) fn limit_segments(&self, index: u32, packets: u32) -> io::Result<()> {
        let limit = attribute(libc::IFLA_GSO_MAX_SEGS, &packets.to_ne_bytes());
        self.change(libc::RTM_SETLINK, NLM_F_ACK, &[link_header(index, 0), limit])
    }

    /// Deletes an interface, unless it is gone. The other end of a veth pair goes with it.
    pub(super) fn delete(&self, name: &str) -> io::Result<()> {
        match self.change(libc::RTM_DELLINK, NLM_F_ACK, &[link_header(0, 0), text(libc::IFLA_IFNAME, name)]) {
            Err(error) if error.raw_os_error() == Some(libc::ENODEV) => Ok(()),
            deleted => deleted,
        }
    }

    pub(super) fn add_address(&self, index: u32, address: IpAddr, prefix: u8) -> io::Result<()> {
        // struct ifaddrmsg: family, length of the prefix, flags, scope and interface.
        let header = [[family(address), prefix, 0, libc::RT_SCOPE_UNIVERSE], index.to_ne_bytes()].concat();
        let mut parts = vec![header, ip(libc::IFA_ADDRESS, address), ip(libc::IFA_LOCAL, address)];

        if let IpAddr::V4(address) = address {
            let broadcast = address.to_bits() | u32::MAX >> prefix;
            parts.push(attribute(libc::IFA_BROADCAST, &broadcast.to_be_bytes()));
        }
        self.change(libc::RTM_NEWADDR, NEW, &parts)
    }

    /// Sets the hardware address of a neighbour for good, also if the kernel has learned it from a packet already.
    pub(super) fn set_neighbour(&self, index: u32, address: IpAddr, hardware: [u8; 6]) -> io::Result<()> {
        // struct ndmsg: family, padding, interface, state, flags and type.
        let mut header = vec![family(address), 0, 0, 0];
        header.extend(index.to_ne_bytes());
        header.extend(libc::NUD_PERMANENT.to_ne_bytes());
        header.extend([0, libc::RTN_UNSPEC]);

        let neighbour = [header, ip(libc::NDA_DST, address), attribute(libc::NDA_LLADDR, &hardware)];
        self.change(libc::RTM_NEWNEIGH, NLM_F_ACK | NLM_F_CREATE | NLM_F_REPLACE, &neighbour)
    }

    fn change(&self, kind: u16, flags: u16, parts: &[Vec<u8>]) -> io::Result<()> {
        self.request(kind, flags, parts)?;
        Ok(())
    }

    /// Sends a request that has exactly one answer, and returns that.
    fn request(&self, kind: u16, flags: u16, parts: &[Vec<u8>]) -> io::Result<Vec<u8>> {
        // Only one request is under way at a time, so all can have the same number.
        const SEQUENCE: u32 = 1;

        let socket = mutex::lock(&self.0);
        socket.send(&netlink::message(kind, NLM_F_REQUEST | flags, SEQUENCE, &parts.concat()), 0)?;
        netlink::answer(&socket, SEQUENCE)
    }
}

/// Returns a `struct ifinfomsg` that turns these flags on: family and type, interface, flags, and which of them change.
/// With the index 0, the name decides which interface is meant.
fn link_header(index: u32, flags: u32) -> Vec<u8> {
    [0, index, flags, flags].map(u32::to_ne_bytes).concat()
}

fn family(address: IpAddr) -> u8 {
    match address {
        IpAddr::V4(_) => libc::AF_INET as u8,
        IpAddr::V6(_) => libc::AF_INET6 as u8,
    }
}

fn ip(kind: u16, address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => attribute(kind, &address.octets()),
        IpAddr::V6(address) => attribute(kind, &address.octets()),
    }
}
