//! The two interfaces of a host, as programs ask for them: by rtnetlink(7), and by the ioctls of netdevice(7).

use std::net::Ipv4Addr;

use nix::errno::Errno;
use nix::libc;

use crate::abi::{
    AddressHead, HardwareAddress, Ifaddrmsg, Ifinfomsg, Ifreq, Nlmsgerr, Nlmsghdr, Plain, Rtattr, SockaddrIn,
    SockaddrNl, bytes_of, split_value,
};

/// The port of every netlink socket. No two of them ever meet.
pub(crate) const NETLINK_PORT: u32 = 1;

pub(crate) struct Interface {
    index: u32,
    name: &'static str,
    address: Ipv4Addr,
    prefix: u8,
}

/// Returns the interfaces of the host with this address.
pub(crate) fn of(address: Ipv4Addr) -> [Interface; 2] {
    [
        Interface { index: 1, name: "lo", address: Ipv4Addr::LOCALHOST, prefix: 8 },
        Interface { index: 2, name: "eth0", address, prefix: 24 },
    ]
}

/// Returns the address of the netlink socket with this port. That of the kernel has the port 0.
pub(crate) fn netlink_address(port: u32) -> Vec<u8> {
    bytes_of(&[SockaddrNl { family: libc::AF_NETLINK as u16, port, ..SockaddrNl::default() }]).to_vec()
}

impl Interface {
    fn is_loopback(&self) -> bool {
        self.address.is_loopback()
    }

    fn flags(&self) -> u32 {
        let own = if self.is_loopback() { libc::IFF_LOOPBACK } else { libc::IFF_BROADCAST | libc::IFF_MULTICAST };
        (own | libc::IFF_UP | libc::IFF_RUNNING | libc::IFF_LOWER_UP).cast_unsigned()
    }

    fn mtu(&self) -> u32 {
        if self.is_loopback() { 65_536 } else { 1_500 }
    }

    fn hardware_type(&self) -> u16 {
        if self.is_loopback() { libc::ARPHRD_LOOPBACK } else { libc::ARPHRD_ETHER }
    }

    fn hardware_address(&self) -> [u8; 6] {
        let [a, b, c, d] = self.address.octets();
        if self.is_loopback() { [0; 6] } else { [2, 0, a, b, c, d] }
    }

    fn mask(&self) -> Ipv4Addr {
        Ipv4Addr::from_bits(u32::MAX << (32 - self.prefix))
    }

    /// Returns a request with its name and this value.
    fn request_with<T: Plain>(&self, value: T) -> Ifreq {
        let mut request = Ifreq::default();
        request.name[..self.name.len()].copy_from_slice(self.name.as_bytes());
        request.value[..size_of::<T>()].copy_from_slice(bytes_of(&[value]));
        request
    }

    fn request_with_address(&self, address: Ipv4Addr) -> Ifreq {
        let head = AddressHead { family: libc::AF_INET as u16, ..AddressHead::default() };
        self.request_with(SockaddrIn { head, ip: address.octets(), ..SockaddrIn::default() })
    }

    /// Returns its entry for `SIOCGIFCONF`.
    pub(crate) fn entry(&self) -> Ifreq {
        self.request_with_address(self.address)
    }

    /// Returns true if an ioctl is about it. The one that asks for a name has an index instead.
    fn is_meant_by(&self, command: libc::c_ulong, request: &Ifreq) -> bool {
        if command == libc::SIOCGIFNAME {
            return request.value.starts_with(bytes_of(&[self.index]));
        }
        request.name.split(|byte| *byte == 0).next() == Some(self.name.as_bytes())
    }

    /// Returns the body of its `RTM_NEWLINK`.
    fn link_message(&self) -> Vec<u8> {
        let hardware_type = self.hardware_type();
        let head = Ifinfomsg { hardware_type, index: self.index, flags: self.flags(), ..Ifinfomsg::default() };

        let mut body = bytes_of(&[head]).to_vec();
        add_attribute(&mut body, libc::IFLA_IFNAME, format!("{}\0", self.name).as_bytes());
        add_attribute(&mut body, libc::IFLA_MTU, &self.mtu().to_le_bytes());
        add_attribute(&mut body, libc::IFLA_ADDRESS, &self.hardware_address());
        body
    }

    /// Returns the body of its `RTM_NEWADDR`.
    fn address_message(&self) -> Vec<u8> {
        let scope = if self.is_loopback() { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
        let flags = libc::IFA_F_PERMANENT as u8;
        let head = Ifaddrmsg { family: libc::AF_INET as u8, prefix: self.prefix, flags, scope, index: self.index };

        let mut body = bytes_of(&[head]).to_vec();
        add_attribute(&mut body, libc::IFA_ADDRESS, &self.address.octets());
        add_attribute(&mut body, libc::IFA_LOCAL, &self.address.octets());
        add_attribute(&mut body, libc::IFA_LABEL, format!("{}\0", self.name).as_bytes());
        body
    }
}

fn add_attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    body.extend(bytes_of(&[Rtattr { length: (size_of::<Rtattr>() + value.len()) as u16, kind }]));
    body.extend(value);
    body.resize(body.len().next_multiple_of(4), 0);
}

/// Answers an ioctl about one interface.
pub(crate) fn control(interfaces: &[Interface], command: u32, request: &Ifreq) -> Result<Ifreq, Errno> {
    let command = libc::c_ulong::from(command);
    let interface = interfaces.iter().find(|it| it.is_meant_by(command, request)).ok_or(Errno::ENODEV)?;

    Ok(match command {
        libc::SIOCGIFNAME | libc::SIOCGIFINDEX => interface.request_with(interface.index),
        libc::SIOCGIFFLAGS => interface.request_with(interface.flags() as u16),
        libc::SIOCGIFMTU => interface.request_with(interface.mtu()),
        libc::SIOCGIFADDR | libc::SIOCGIFDSTADDR => interface.entry(),
        libc::SIOCGIFNETMASK => interface.request_with_address(interface.mask()),
        libc::SIOCGIFBRDADDR => interface.request_with_address(interface.address | !interface.mask()),
        libc::SIOCGIFHWADDR => interface
            .request_with(HardwareAddress { kind: interface.hardware_type(), address: interface.hardware_address() }),
        _ => return Err(Errno::EOPNOTSUPP),
    })
}

/// Returns the datagrams that answer a request of rtnetlink. All lists but those of links and addresses are empty, and
/// nothing can be changed.
pub(crate) fn answer(interfaces: &[Interface], request: &[u8]) -> Vec<Vec<u8>> {
    let Some((request, body)) = split_value::<Nlmsghdr>(request) else { return Vec::new() };
    if i32::from(request.flags) & libc::NLM_F_DUMP == 0 {
        let error = Nlmsgerr { error: -libc::EOPNOTSUPP, request };
        return vec![reply(request, libc::NLMSG_ERROR as u16, 0, bytes_of(&[error]))];
    }

    // The body of each request begins with a family.
    let wants_ipv4 = matches!(body.first().copied().map(i32::from), None | Some(libc::AF_UNSPEC | libc::AF_INET));
    let mut list = Vec::new();
    for interface in interfaces {
        let (kind, body) = match request.kind {
            libc::RTM_GETLINK => (libc::RTM_NEWLINK, interface.link_message()),
            libc::RTM_GETADDR if wants_ipv4 => (libc::RTM_NEWADDR, interface.address_message()),
            _ => continue,
        };
        list.extend(reply(request, kind, libc::NLM_F_MULTI, &body));
    }

    let end = reply(request, libc::NLMSG_DONE as u16, libc::NLM_F_MULTI, &[0; 4]);
    if list.is_empty() { vec![end] } else { vec![list, end] }
}

fn reply(request: Nlmsghdr, kind: u16, flags: i32, body: &[u8]) -> Vec<u8> {
    let length = (size_of::<Nlmsghdr>() + body.len()) as u32;
    let header = Nlmsghdr { length, kind, flags: flags as u16, sequence: request.sequence, port: NETLINK_PORT };
    [bytes_of(&[header]), body].concat()
}
