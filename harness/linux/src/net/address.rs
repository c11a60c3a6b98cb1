//! Addresses of the nodes and the clients.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

/// A directed link, from sender to receiver: the index of a node, or after the last node the clients, which are in the
/// hub.
pub type Link = (usize, usize);

/// A set of directed links.
pub type Links = BTreeSet<Link>;

/// The most nodes that fit the address range.
pub const MAX_NODES: usize = 100;

/// Type of service (a code point of RFC 2474 for local use) of packets that packet faults do not affect: the probes that
/// measure cuts.
pub(super) const EXEMPT: u8 = 0xfc;

/// Type of service of packets that are not affected either, but wait for all earlier ones of their link.
pub(super) const LAST: u8 = 0xf8;

/// The IP protocol of the packets that measure packet faults: one for experiments (RFC 3692), which nothing else uses.
pub(super) const PROBE_PROTOCOL: u8 = 253;

/// The hub's address.
pub const HUB: Ipv4Addr = Ipv4Addr::new(10, 42, 0, 254);

/// Returns the address of the node with that index.
pub fn address(index: usize) -> Ipv4Addr {
    let last = u8::try_from(index + 1).expect("a cluster has at most MAX_NODES nodes");
    Ipv4Addr::new(10, 42, 0, last)
}

/// Returns the index of the node with that address.
pub(super) fn index(address: Ipv4Addr) -> Option<usize> {
    let [a, b, c, last] = address.octets();
    let node = [a, b, c] == [10, 42, 0] && (1..=MAX_NODES).contains(&usize::from(last));
    node.then(|| usize::from(last) - 1)
}

/// Returns the address of a party: a node, or the clients, whose index is `nodes`.
pub fn address_of(party: usize, nodes: usize) -> Ipv4Addr {
    if party == nodes { HUB } else { address(party) }
}

/// Returns the index of the party with that address: a node, or `nodes` for the clients.
pub fn party(address: Ipv4Addr, nodes: usize) -> Option<usize> {
    if address == HUB { Some(nodes) } else { index(address) }
}
