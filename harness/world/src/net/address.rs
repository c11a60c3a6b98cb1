//! Addresses of sockets as programs write them (ip(7), ipv6(7)).

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use nix::errno::Errno;
use nix::libc;

/// The length of a `struct sockaddr_in`.
const IPV4_LENGTH: usize = 16;
/// The length of a `struct sockaddr_in6`, and that without its scope.
const IPV6_LENGTH: usize = 28;
const MIN_IPV6_LENGTH: usize = 24;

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
        let [family_low, family_high, port_high, port_low, rest @ ..] = bytes else { return Err(Errno::EINVAL) };
        let port = u16::from_be_bytes([*port_high, *port_low]);

        let ip: IpAddr = match (i32::from(u16::from_le_bytes([*family_low, *family_high])), self) {
            (libc::AF_UNSPEC, _) => return Ok(None),
            (libc::AF_INET, _) if bytes.len() >= IPV4_LENGTH => {
                Ipv4Addr::new(rest[0], rest[1], rest[2], rest[3]).into()
            }
            (libc::AF_INET6, Family::Ipv6) if bytes.len() >= MIN_IPV6_LENGTH => {
                Ipv6Addr::from(*rest[4..].first_chunk::<16>().expect("the length was checked")).to_canonical()
            }
            (libc::AF_INET, _) | (libc::AF_INET6, Family::Ipv6) => return Err(Errno::EINVAL),
            _ => return Err(Errno::EAFNOSUPPORT),
        };
        Ok(Some(SocketAddr::new(ip, port)))
    }

    pub(crate) fn encode(self, address: SocketAddr) -> Vec<u8> {
        let mut bytes = [(self.number() as u16).to_le_bytes(), address.port().to_be_bytes()].concat();
        match (self, address.ip()) {
            (Family::Ipv4, IpAddr::V4(ip)) => bytes.extend(ip.octets()),
            (Family::Ipv4, IpAddr::V6(_)) => unreachable!("no IPv6 packet reaches a socket of IPv4"),
            (Family::Ipv6, IpAddr::V4(ip)) => bytes.extend([0; 4].into_iter().chain(ip.to_ipv6_mapped().octets())),
            (Family::Ipv6, IpAddr::V6(ip)) => bytes.extend([0; 4].into_iter().chain(ip.octets())),
        }

        bytes.resize(if self == Family::Ipv4 { IPV4_LENGTH } else { IPV6_LENGTH }, 0);
        bytes
    }
}
