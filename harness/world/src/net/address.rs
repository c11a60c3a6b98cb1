//! Addresses of sockets as programs write them (ip(7), ipv6(7)).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use nix::errno::Errno;
use nix::libc;

use crate::abi::{AddressHead, SockaddrIn, SockaddrIn6, bytes_of, split_value};

/// The family of a socket. Hosts have IPv6 on their loopback only, but such a socket reaches IPv4 by mapped addresses.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    Ipv4,
    Ipv6,
}

impl Family {
    pub(crate) fn number(self) -> i32 {
        match self {
            Family::Ipv4 => libc::AF_INET,
            Family::Ipv6 => libc::AF_INET6,
        }
    }

    pub(super) fn unspecified(self) -> IpAddr {
        match self {
            Family::Ipv4 => Ipv4Addr::UNSPECIFIED.into(),
            Family::Ipv6 => Ipv6Addr::UNSPECIFIED.into(),
        }
    }

    /// Reads an address for a socket of this family; none if it is `AF_UNSPEC`.
    pub(crate) fn decode(self, bytes: &[u8]) -> Result<Option<SocketAddr>, Errno> {
        let (head, _) = split_value::<AddressHead>(bytes).ok_or(Errno::EINVAL)?;

        let ip = match (i32::from(head.family), self) {
            (libc::AF_UNSPEC, _) => return Ok(None),
            (libc::AF_INET, _) => {
                let (address, _) = split_value::<SockaddrIn>(bytes).ok_or(Errno::EINVAL)?;
                IpAddr::from(address.ip)
            }
            (libc::AF_INET6, Family::Ipv6) => {
                let (address, _) = split_value::<SockaddrIn6>(bytes).ok_or(Errno::EINVAL)?;
                IpAddr::from(address.ip).to_canonical()
            }
            _ => return Err(Errno::EAFNOSUPPORT),
        };
        Ok(Some(SocketAddr::new(ip, u16::from_be_bytes(head.port))))
    }

    pub(crate) fn encode(self, address: SocketAddr) -> Vec<u8> {
        const NO_SCOPE: u32 = 0;

        let head = AddressHead { family: self.number() as u16, port: address.port().to_be_bytes() };
        match self.express(address.ip()) {
            IpAddr::V4(ip) => bytes_of(&[SockaddrIn { head, ip: ip.octets(), ..SockaddrIn::default() }]).to_vec(),
            IpAddr::V6(ip) => {
                [bytes_of(&[SockaddrIn6 { head, flow: 0, ip: ip.octets() }]), bytes_of(&[NO_SCOPE])].concat()
            }
        }
    }

    /// Returns an address as a socket of this family shows it.
    pub(crate) fn express(self, ip: IpAddr) -> IpAddr {
        match (self, ip) {
            (Family::Ipv4, IpAddr::V6(_)) => unreachable!("no IPv6 packet reaches a socket of IPv4"),
            (Family::Ipv6, IpAddr::V4(ip)) => ip.to_ipv6_mapped().into(),
            _ => ip,
        }
    }
}
