//! The two interfaces of a host, as programs ask for them: by rtnetlink(7), and by the ioctls of netdevice(7).

use std::net::Ipv4Addr;

use nix::errno::Errno;
use nix::libc;

use crate::abi::bytes_of;

/// The port of every netlink socket. No two of them ever meet.
pub(crate) const NETLINK_PORT: u32 = 1;

/// The length of the name at the beginning of a `struct ifreq`, and that of the whole.
const NAME_LENGTH: usize = 16;
pub(crate) const REQUEST_LENGTH: usize = 40;

/// The length of a `struct nlmsghdr`.
const HEADER_LENGTH: usize = 16;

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

    /// Returns a `struct ifreq` with its name and this value.
    fn request_with(&self, value: &[u8]) -> [u8; REQUEST_LENGTH] {
        let mut request = [0; REQUEST_LENGTH];
        request[..self.name.len()].copy_from_slice(self.name.as_bytes());
        request[NAME_LENGTH..][..value.len()].copy_from_slice(value);
        request
    }

    fn request_with_address(&self, address: Ipv4Addr) -> [u8; REQUEST_LENGTH] {
        self.request_with(&[[libc::AF_INET as u8, 0, 0, 0], address.octets()].concat())
    }

    /// Returns its entry for `SIOCGIFCONF`.
    pub(crate) fn entry(&self) -> [u8; REQUEST_LENGTH] {
        self.request_with_address(self.address)
    }

    /// Returns the body of its `RTM_NEWLINK`.
    fn link_message(&self) -> Vec<u8> {
        let mut body = bytes_of(&[u32::from(self.hardware_type()) << 16, self.index, self.flags(), 0]).to_vec();
        add_attribute(&mut body, libc::IFLA_IFNAME, format!("{}\0", self.name).as_bytes());
        add_attribute(&mut body, libc::IFLA_MTU, &self.mtu().to_le_bytes());
        add_attribute(&mut body, libc::IFLA_ADDRESS, &self.hardware_address());
        body
    }

    /// Returns the body of its `RTM_NEWADDR`.
    fn address_message(&self) -> Vec<u8> {
        let scope = if self.is_loopback() { libc::RT_SCOPE_HOST } else { libc::RT_SCOPE_UNIVERSE };
        let mut body = [[libc::AF_INET as u8, self.prefix, 0x80, scope], self.index.to_le_bytes()].concat();
        add_attribute(&mut body, libc::IFA_ADDRESS, &self.address.octets());
        add_attribute(&mut body, libc::IFA_LOCAL, &self.address.octets());
        add_attribute(&mut body, libc::IFA_LABEL, format!("{}\0", self.name).as_bytes());
        body
    }
}

fn add_attribute(body: &mut Vec<u8>, kind: u16, value: &[u8]) {
    body.extend(bytes_of(&[4 + value.len() as u16, kind]));
    body.extend(value);
    body.resize(body.len().next_multiple_of(4), 0);
}

/// Answers an ioctl about one interface.
pub(crate) fn control(
    interfaces: &[Interface],
    command: u32,
    request: [u8; REQUEST_LENGTH],
) -> Result<[u8; REQUEST_LENGTH], Errno> {
    let is = |name| command == name as u32;
    let (name, value) = request.split_at(NAME_LENGTH);
    let name = name.split(|byte| *byte == 0).next().unwrap_or_default();

    let is_meant = |interface: &&Interface| match is(libc::SIOCGIFNAME) {
        true => value.starts_with(&interface.index.to_le_bytes()),
        false => interface.name.as_bytes() == name,
    };
    let interface = interfaces.iter().find(is_meant).ok_or(Errno::ENODEV)?;

    Ok(match () {
        () if is(libc::SIOCGIFNAME) || is(libc::SIOCGIFINDEX) => interface.request_with(&interface.index.to_le_bytes()),
        () if is(libc::SIOCGIFFLAGS) => interface.request_with(&interface.flags().to_le_bytes()[..2]),
        () if is(libc::SIOCGIFMTU) => interface.request_with(&interface.mtu().to_le_bytes()),
        () if is(libc::SIOCGIFADDR) || is(libc::SIOCGIFDSTADDR) => interface.entry(),
        () if is(libc::SIOCGIFNETMASK) => interface.request_with_address(interface.mask()),
        () if is(libc::SIOCGIFBRDADDR) => interface.request_with_address(interface.address | !interface.mask()),
        () if is(libc::SIOCGIFHWADDR) => interface
            .request_with(&[&interface.hardware_type().to_le_bytes()[..], &interface.hardware_address()].concat()),
        () => return Err(Errno::EOPNOTSUPP),
    })
}

/// Returns the datagrams that answer a request of rtnetlink. All lists but those of links and addresses are empty, and
/// nothing can be changed.
pub(crate) fn answer(interfaces: &[Interface], request: &[u8]) -> Vec<Vec<u8>> {
    let Some((header, body)) = request.split_first_chunk::<HEADER_LENGTH>() else { return Vec::new() };
    let kind = u16::from_le_bytes([header[4], header[5]]);
    let flags = i32::from(u16::from_le_bytes([header[6], header[7]]));

    let message = |kind: u16, flags: i32, body: &[u8]| {
        let length = (HEADER_LENGTH + body.len()) as u32;
        let start = bytes_of(&[length, u32::from(kind) | flags.cast_unsigned() << 16]).to_vec();
        [&start, &header[8..12], &NETLINK_PORT.to_le_bytes(), body].concat()
    };

    if flags & libc::NLM_F_DUMP == 0 {
        return vec![message(libc::NLMSG_ERROR as u16, 0, &[&(-libc::EOPNOTSUPP).to_le_bytes()[..], header].concat())];
    }

    let wants_ipv4 = matches!(body.first().copied().map(i32::from), None | Some(libc::AF_UNSPEC | libc::AF_INET));
    let mut list = Vec::new();
    for interface in interfaces {
        match kind {
            libc::RTM_GETLINK => list.extend(message(libc::RTM_NEWLINK, libc::NLM_F_MULTI, &interface.link_message())),
            libc::RTM_GETADDR if wants_ipv4 => {
                list.extend(message(libc::RTM_NEWADDR, libc::NLM_F_MULTI, &interface.address_message()));
            }
            _ => {}
        }
    }

    let end = message(libc::NLMSG_DONE as u16, libc::NLM_F_MULTI, &[0; 4]);
    if list.is_empty() { vec![end] } else { vec![list, end] }
}
