//! The two interfaces of a host, and the ioctls by which programs ask for them (netdevice(7)).

use std::net::Ipv4Addr;

use nix::errno::Errno;
use nix::libc;

use crate::abi::{AddressHead, HardwareAddress, Ifreq, Plain, SockaddrIn, bytes_of};

const LOOPBACK_MTU: u32 = 65_536;
const ETHERNET_MTU: u32 = 1_500;

/// Returns the longest packet to the own host, or to another one. Its length has to fit into 16 bits.
pub(super) fn path_mtu(is_local: bool) -> u32 {
    if is_local { LOOPBACK_MTU - 1 } else { ETHERNET_MTU }
}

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
    pub(crate) fn index(&self) -> u32 {
        self.index
    }

    pub(crate) fn name(&self) -> &'static str {
        self.name
    }

    pub(crate) fn address(&self) -> Ipv4Addr {
        self.address
    }

    pub(crate) fn prefix(&self) -> u8 {
        self.prefix
    }

    pub(crate) fn network(&self) -> Ipv4Addr {
        self.address & self.mask()
    }

    pub(crate) fn is_loopback(&self) -> bool {
        self.address.is_loopback()
    }

    pub(crate) fn flags(&self) -> u32 {
        let own = if self.is_loopback() { libc::IFF_LOOPBACK } else { libc::IFF_BROADCAST | libc::IFF_MULTICAST };
        (own | libc::IFF_UP | libc::IFF_RUNNING | libc::IFF_LOWER_UP).cast_unsigned()
    }

    pub(crate) fn mtu(&self) -> u32 {
        if self.is_loopback() { LOOPBACK_MTU } else { ETHERNET_MTU }
    }

    pub(crate) fn hardware_type(&self) -> u16 {
        if self.is_loopback() { libc::ARPHRD_LOOPBACK } else { libc::ARPHRD_ETHER }
    }

    pub(crate) fn hardware_address(&self) -> [u8; 6] {
        let [a, b, c, d] = self.address.octets();
        if self.is_loopback() { [0; 6] } else { [2, 0, a, b, c, d] }
    }

    pub(crate) fn mask(&self) -> Ipv4Addr {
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
