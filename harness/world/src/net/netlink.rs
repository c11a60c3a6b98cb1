//! The answers of rtnetlink(7): the links, addresses and routes of a host. Nothing can be changed.

use std::net::{Ipv4Addr, Ipv6Addr};

use nix::errno::Errno;
use nix::libc;

use super::interfaces::Interface;
use crate::abi::{Ifaddrmsg, Ifinfomsg, Nlmsgerr, Nlmsghdr, Plain, Rtattr, Rtmsg, SockaddrNl, bytes_of, split_value};

/// The port of every netlink socket. No two of them ever meet.
pub(crate) const PORT: u32 = 1;

/// Returns the address of the netlink socket with this port. That of the kernel has the port 0.
pub(crate) fn address(port: u32) -> Vec<u8> {
    bytes_of(&[SockaddrNl { family: libc::AF_NETLINK as u16, port, ..SockaddrNl::default() }]).to_vec()
}

/// A message without its header.
struct Message {
    kind: u16,
    body: Vec<u8>,
}

impl Message {
    fn new<T: Plain>(kind: u16, head: T) -> Message {
        Message { kind, body: bytes_of(&[head]).to_vec() }
    }

    /// Adds an attribute.
    fn with(mut self, kind: u16, value: &[u8]) -> Message {
        self.body.extend(bytes_of(&[Rtattr { length: (size_of::<Rtattr>() + value.len()) as u16, kind }]));
        self.body.extend(value);
        self.body.resize(self.body.len().next_multiple_of(4), 0);
        self
    }

    fn in_reply_to(&self, request: Nlmsghdr, flags: i32) -> Vec<u8> {
        let length = (size_of::<Nlmsghdr>() + self.body.len()) as u32;
        let header = Nlmsghdr { length, kind: self.kind, flags: flags as u16, sequence: request.sequence, port: PORT };
        [bytes_of(&[header]), &self.body].concat()
    }
}

/// Returns the datagrams that answer a request.
pub(crate) fn answer(interfaces: &[Interface; 2], request: &[u8]) -> Vec<Vec<u8>> {
    let Some((request, body)) = split_value::<Nlmsghdr>(request) else { return Vec::new() };
    let flags = i32::from(request.flags);

    // The kinds of messages come in groups of four, of which the third asks.
    let is_question = request.kind % 4 == libc::RTM_GETLINK % 4;
    if is_question && flags & libc::NLM_F_DUMP != 0 {
        let all = list(interfaces, request.kind, body.first().map_or(libc::AF_UNSPEC, |family| (*family).into()));
        let all: Vec<u8> = all.iter().flat_map(|message| message.in_reply_to(request, libc::NLM_F_MULTI)).collect();

        let end = Message::new(libc::NLMSG_DONE as u16, 0_i32).in_reply_to(request, libc::NLM_F_MULTI);
        return if all.is_empty() { vec![end] } else { vec![all, end] };
    }

    let status =
        |error: i32| Message::new(libc::NLMSG_ERROR as u16, Nlmsgerr { error, request }).in_reply_to(request, 0);
    match find(interfaces, request.kind, body) {
        Ok(found) if flags & libc::NLM_F_ACK != 0 => vec![found.in_reply_to(request, 0), status(0)],
        Ok(found) => vec![found.in_reply_to(request, 0)],
        Err(error) => vec![status(-(error as i32))],
    }
}

/// Returns all objects of a kind and a family. There are no others than links, addresses and routes.
fn list(interfaces: &[Interface; 2], kind: u16, family: i32) -> Vec<Message> {
    let [loopback, other] = interfaces;
    let wants = |wanted| family == libc::AF_UNSPEC || family == wanted;

    match kind {
        libc::RTM_GETLINK => interfaces.iter().map(link).collect(),
        libc::RTM_GETADDR => {
            let of_ipv4 = interfaces.iter().filter(|_| wants(libc::AF_INET)).map(ipv4_address);
            of_ipv4.chain(wants(libc::AF_INET6).then(|| ipv6_address(loopback))).collect()
        }
        libc::RTM_GETROUTE if wants(libc::AF_INET) => vec![route(other, other.network(), other.prefix())],
        _ => Vec::new(),
    }
}

/// Returns the one link or route that a request asks for.
fn find(interfaces: &[Interface; 2], kind: u16, body: &[u8]) -> Result<Message, Errno> {
    match kind {
        libc::RTM_GETLINK => {
            let (head, attributes) = split_value::<Ifinfomsg>(body).ok_or(Errno::EINVAL)?;
            let name = attribute(attributes, libc::IFLA_IFNAME).and_then(|name| name.split(|byte| *byte == 0).next());

            let is_meant = |it: &&Interface| it.index() == head.index || name == Some(it.name().as_bytes());
            interfaces.iter().find(is_meant).map(link).ok_or(Errno::ENODEV)
        }
        libc::RTM_GETROUTE => {
            let (_, attributes) = split_value::<Rtmsg>(body).ok_or(Errno::EINVAL)?;
            let to = attribute(attributes, libc::RTA_DST).and_then(|bytes| <[u8; 4]>::try_from(bytes).ok());
            let to = Ipv4Addr::from(to.ok_or(Errno::ENETUNREACH)?);

            let interface = interfaces.iter().find(|it| to & it.mask() == it.network()).ok_or(Errno::ENETUNREACH)?;
            Ok(route(interface, to, 32))
        }
        _ => Err(Errno::EOPNOTSUPP),
    }
}

fn attribute(mut attributes: &[u8], wanted: u16) -> Option<&[u8]> {
    loop {
        let (Rtattr { length, kind }, rest) = split_value(attributes)?;
        let length = usize::from(length).checked_sub(size_of::<Rtattr>())?;
        if kind == wanted {
            return rest.get(..length);
        }
        attributes = rest.get(length.next_multiple_of(4)..)?;
    }
}

fn name_of(interface: &Interface) -> Vec<u8> {
    format!("{}\0", interface.name()).into_bytes()
}

fn link(interface: &Interface) -> Message {
    let hardware_type = interface.hardware_type();
    let head = Ifinfomsg { hardware_type, index: interface.index(), flags: interface.flags(), ..Ifinfomsg::default() };
    let state = if interface.is_loopback() { libc::IF_OPER_UNKNOWN } else { libc::IF_OPER_UP };

    Message::new(libc::RTM_NEWLINK, head)
        .with(libc::IFLA_IFNAME, &name_of(interface))
        .with(libc::IFLA_MTU, &interface.mtu().to_ne_bytes())
        .with(libc::IFLA_TXQLEN, &1_000_u32.to_ne_bytes())
        .with(libc::IFLA_OPERSTATE, &[state as u8])
        .with(libc::IFLA_ADDRESS, &interface.hardware_address())
}

fn address_head(interface: &Interface, family: i32, prefix: u8) -> Message {
    let scope = if interface.is_loopback() { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
    let flags = libc::IFA_F_PERMANENT as u8;
    Message::new(libc::RTM_NEWADDR, Ifaddrmsg { family: family as u8, prefix, flags, scope, index: interface.index() })
}

fn ipv4_address(interface: &Interface) -> Message {
    address_head(interface, libc::AF_INET, interface.prefix())
        .with(libc::IFA_ADDRESS, &interface.address().octets())
        .with(libc::IFA_LOCAL, &interface.address().octets())
        .with(libc::IFA_LABEL, &name_of(interface))
}

fn ipv6_address(loopback: &Interface) -> Message {
    address_head(loopback, libc::AF_INET6, 128).with(libc::IFA_ADDRESS, &Ipv6Addr::LOCALHOST.octets())
}

fn route(interface: &Interface, to: Ipv4Addr, prefix: u8) -> Message {
    let is_own = to.is_loopback() || to == interface.address();
    let head = Rtmsg {
        family: libc::AF_INET as u8,
        prefix,
        table: libc::RT_TABLE_MAIN,
        protocol: libc::RTPROT_KERNEL,
        scope: if is_own { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_LINK },
        kind: if is_own { libc::RTN_LOCAL } else { libc::RTN_UNICAST },
        ..Rtmsg::default()
    };

    Message::new(libc::RTM_NEWROUTE, head)
        .with(libc::RTA_DST, &to.octets())
        .with(libc::RTA_OIF, &interface.index().to_ne_bytes())
        .with(libc::RTA_PREFSRC, &interface.address().octets())
}
