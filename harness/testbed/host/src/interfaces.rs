//! Addresses of this host.

use std::net::IpAddr;

use nix::ifaddrs::{InterfaceAddress, getifaddrs};
use nix::net::if_::InterfaceFlags;

use super::Interface;

/// Returns the IPv4 addresses of all devices, in the kernel's order, except those of the loopback.
pub(super) fn all() -> nix::Result<Vec<Interface>> {
    each(|interface| {
        let address = interface.address?.as_sockaddr_in()?.ip();
        let mask = interface.netmask?.as_sockaddr_in()?.ip();
        let prefix = u8::try_from(u32::from(mask).leading_ones()).expect("an address has 32 bits");
        Some(Interface { name: interface.interface_name, address, prefix })
    })
}

/// Returns all addresses from which packets can reach other hosts.
pub(super) fn sources() -> nix::Result<Vec<IpAddr>> {
    each(|interface| {
        let address = interface.address?;
        let v4 = address.as_sockaddr_in().map(|socket| IpAddr::from(socket.ip()));
        v4.or_else(|| address.as_sockaddr_in6().map(|socket| IpAddr::from(socket.ip())))
    })
}

fn each<T>(select: impl FnMut(InterfaceAddress) -> Option<T>) -> nix::Result<Vec<T>> {
    let addresses = getifaddrs()?.filter(|interface| !interface.flags.contains(InterfaceFlags::IFF_LOOPBACK));
    Ok(addresses.filter_map(select).collect())
}
