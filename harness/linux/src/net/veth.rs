//! Namespaces, the bridge, and the veth pairs between them.

use std::fs::{self, File};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::{AsFd, OwnedFd};
use std::thread;

use nix::sched::{CloneFlags, unshare};
use tokio::runtime;

use super::address::{HUB, address, party};
use super::error::{NetError, failed};
use super::interfaces::{FarEnd, Interfaces};
use super::reachability::ProbeSockets;

const BRIDGE: &str = "grudge0";
const LOOPBACK: &str = "lo";
/// The device of each node in its own namespace.
const OWN: &str = "eth0";
/// The ends of the veth pair through which the switch reaches the clients: the bridge's port, and the switch's own.
const SWITCH_PORT: &str = "switch";
const SWITCH_END: &str = "to-clients";
/// The default of the most packets that a device takes as one.
const DEFAULT_GSO_SEGMENTS: u32 = 65_535;
const PREFIX: u8 = 24;
/// The length of the prefix of every IPv6 network that nodes are in.
const PREFIX6: u8 = 64;

/// The bridge in the hub, and the hub's own address on it.
pub(super) struct Bridge {
    links: Interfaces,
    index: u32,
    /// The names of its ports.
    ports: Vec<String>,
    sockets: ProbeSockets,
}

/// The connected network namespace of one node.
pub(super) struct NodeNamespace {
    /// The node's address on the bridge.
    pub address: Ipv4Addr,
    /// The namespace itself.
    pub namespace: OwnedFd,
    /// Datagram sockets inside it, for probes.
    pub sockets: ProbeSockets,
    links: Interfaces,
    /// The index of its interface to the bridge.
    pub interface: u32,
    /// The index of the bridge's port to it, in the hub.
    pub port: u32,
    /// Name for errors.
    pub name: String,
}

impl Bridge {
    pub(super) fn up() -> Result<Bridge, NetError> {
        let links = Interfaces::open().map_err(failed("open a netlink socket"))?;
        bring_up(&links, LOOPBACK)?;

        // A node could send packets past a cut through a hub that forwards them.
        try_to_set("ipv4/ip_forward", "0");
        allow_ipv6(true);
        links.add_bridge(BRIDGE, hardware(HUB)).map_err(failed(format!("add bridge {BRIDGE}")))?;
        let index = bring_up(&links, BRIDGE)?;

        // The clients are on the bridge itself; its ports need no addresses.
        allow_ipv6(false);
        let sockets = ProbeSockets::open(0).map_err(failed("open sockets of the bridge"))?;
        add_addresses(&links, index, HUB, sockets.have_ipv6())?;
        Ok(Bridge { links, index, ports: Vec::new(), sockets })
    }

    /// Adds a device whose frames arrive at the bridge, and returns its index.
    pub(super) fn add_inlet(&mut self) -> Result<u32, NetError> {
        let port = self.add_port(SWITCH_PORT, &FarEnd { name: SWITCH_END, namespace: None, hardware: None })?;

        // Both ends are in the hub, so the clients would get whatever the bridge floods, past the firewall.
        self.links.stop_flooding(port).map_err(failed("configure the port of the switch"))?;
        bring_up(&self.links, SWITCH_END)
    }

    /// Adds a port that is up, and returns its index. No frame passes it until the far end is up, too.
    fn add_port(&mut self, name: &str, far: &FarEnd<'_>) -> Result<u32, NetError> {
        self.links.add_port(self.index, name, far).map_err(failed(format!("add link {name}")))?;
        self.ports.push(name.to_owned());
        bring_up(&self.links, name)
    }

    /// Sets whether a node, or else the clients, split large segments into packets before they send them (no GSO).
    pub(super) fn split_segments(&self, sender: Option<&NodeNamespace>, is_on: bool) -> Result<(), NetError> {
        let (links, index) = sender.map_or((&self.links, self.index), |node| (&node.links, node.interface));
        let packets = if is_on { 1 } else { DEFAULT_GSO_SEGMENTS };
        links.limit_segments(index, packets).map_err(failed("limit segmentation offload (GSO)"))
    }

    pub(super) fn index(&self) -> u32 {
        self.index
    }

    /// Returns the clients' datagram sockets.
    pub(super) fn sockets(&self) -> &ProbeSockets {
        &self.sockets
    }
}

/// Returns the name of a node, and of the bridge's port to it.
fn port(node: usize) -> String {
    format!("n{}", node + 1)
}

/// Creates a namespace on the bridge for each of `count` nodes.
pub(super) fn node_namespaces(bridge: &mut Bridge, count: usize) -> Result<Vec<NodeNamespace>, NetError> {
    let port = bridge.sockets.port().map_err(failed("ask for the port of a socket"))?;
    let namespaces = (0..count).map(|node| NewNamespace::new(node, port)).collect::<Result<Vec<_>, _>>()?;
    let addresses: Vec<Ipv4Addr> = namespaces.iter().map(|new| new.address).collect();
    add_neighbours(&bridge.links, bridge.index, &addresses, bridge.sockets.have_ipv6())?;
    namespaces.into_iter().map(|new| new.connect(bridge, &addresses)).collect()
}

/// A new namespace that is not connected to the bridge yet.
struct NewNamespace {
    name: String,
    address: Ipv4Addr,
    namespace: OwnedFd,
    links: Interfaces,
    sockets: ProbeSockets,
}

impl NewNamespace {
    /// Creates the namespace on a thread of its own, which leaves the harness's namespace and ends there. Its probe
    /// sockets use that port.
    fn new(node: usize, port: u16) -> Result<NewNamespace, NetError> {
        let runtime = runtime::Handle::current();
        let made = thread::scope(|scope| scope.spawn(|| NewNamespace::in_new_namespace(node, port, &runtime)).join());
        made.expect("making a namespace does not panic")
    }

    fn in_new_namespace(node: usize, probes: u16, runtime: &runtime::Handle) -> Result<NewNamespace, NetError> {
        let name = port(node);
        unshare(CloneFlags::CLONE_NEWNET).map_err(failed(format!("make a network namespace for {name}")))?;
        let namespace = File::open("/proc/thread-self/ns/net").map_err(failed(format!("open {name}'s namespace")))?;
        allow_ipv6(true);

        let _inside = runtime.enter();
        let links = Interfaces::open().map_err(failed(format!("open a netlink socket of {name}")))?;
        let sockets = ProbeSockets::open(probes).map_err(failed(format!("open sockets of {name}")))?;
        Ok(NewNamespace { name, address: address(node), namespace: namespace.into(), links, sockets })
    }

    fn connect(self, bridge: &mut Bridge, all: &[Ipv4Addr]) -> Result<NodeNamespace, NetError> {
        let NewNamespace { name, address, namespace, links, sockets } = self;
        let ipv6 = sockets.have_ipv6();

        let far = FarEnd { name: OWN, namespace: Some(namespace.as_fd()), hardware: Some(hardware(address)) };
        let port = bridge.add_port(&name, &far)?;
        bring_up(&links, LOOPBACK)?;
        let interface = bring_up(&links, OWN)?;
        add_addresses(&links, interface, address, ipv6)?;

        let others: Vec<Ipv4Addr> = all.iter().copied().filter(|other| *other != address).chain([HUB]).collect();
        add_neighbours(&links, interface, &others, ipv6)?;
        Ok(NodeNamespace { address, namespace, sockets, links, interface, port, name })
    }
}

impl Drop for Bridge {
    /// Deletes the bridge and the links on it, both ends of each. That takes a few milliseconds.
    fn drop(&mut self) {
        for name in self.ports.iter().map(String::as_str).chain([BRIDGE]) {
            if let Err(error) = self.links.delete(name) {
                tracing::warn!("cannot delete the cluster's link {name}: {error}");
            }
        }
    }
}

/// Brings a link up, and returns its index.
fn bring_up(links: &Interfaces, name: &str) -> Result<u32, NetError> {
    let index = links.index_of(name).map_err(failed(format!("find link {name}")))?;
    links.bring_up(index).map_err(failed(format!("bring link {name} up")))?;
    Ok(index)
}

/// Allows or forbids IPv6 on links that are created from now on in the namespace of the calling thread. Skips duplicate
/// address detection (RFC 4862, section 5.4), which takes a second: the addresses are unique.
fn allow_ipv6(allow: bool) {
    try_to_set("ipv6/conf/default/accept_dad", "0");
    try_to_set("ipv6/conf/default/disable_ipv6", if allow { "0" } else { "1" });
}

/// Changes a network setting in the namespace of the calling thread; an error is only logged.
fn try_to_set(file: &str, value: &str) {
    if let Err(error) = set(file, value) {
        tracing::debug!("{error}");
    }
}

/// Changes a network setting in the namespace of the calling thread.
fn set(file: &str, value: &str) -> Result<(), NetError> {
    let path = format!("/proc/sys/net/{file}");
    fs::write(&path, value).map_err(failed(format!("write {value} to {path}")))
}

/// Adds the addresses of a node or of the hub; the kernel itself adds the link-local one.
fn add_addresses(links: &Interfaces, index: u32, address: Ipv4Addr, ipv6: bool) -> Result<(), NetError> {
    let global = ipv6.then(|| (IpAddr::V6(global(address)), PREFIX6));
    for (address, prefix) in [(IpAddr::V4(address), PREFIX)].into_iter().chain(global) {
        links.add_address(index, address, prefix).map_err(failed(format!("add address {address}")))?;
    }
    Ok(())
}

/// Returns the private IPv6 address (RFC 4193) that belongs to an IPv4 address: n1 has `fd42::1`.
pub(super) fn global(address: Ipv4Addr) -> Ipv6Addr {
    Ipv6Addr::new(0xfd42, 0, 0, 0, 0, 0, 0, u16::from(address.octets()[3]))
}

/// Returns the link-local address that the kernel derives from the hardware address (RFC 4291, appendix A).
pub(super) fn link_local(address: Ipv4Addr) -> Ipv6Addr {
    let [a, b, c, d, e, f] = hardware(address);
    Ipv6Addr::from([0xfe, 0x80, 0, 0, 0, 0, 0, 0, a ^ 0x02, b, c, 0xff, 0xfe, d, e, f])
}

/// Returns the IPv4 address that belongs to an IPv6 address of the cluster.
pub(super) fn ipv4_of(address: Ipv6Addr) -> Option<Ipv4Addr> {
    let [a, b, c, _] = HUB.octets();
    let ipv4 = Ipv4Addr::new(a, b, c, address.octets()[15]);
    let is_theirs = [link_local(ipv4), global(ipv4)].contains(&address);
    if is_theirs { Some(ipv4) } else { address.to_ipv4_mapped() }
}

/// Returns the hardware address that belongs to an IPv4 address: locally administered, and derived so that all
/// namespaces know it.
pub(super) fn hardware(address: Ipv4Addr) -> [u8; 6] {
    let [a, b, c, d] = address.octets();
    [0x02, 0x47, a, b, c, d]
}

/// Returns the party that was given this hardware address: a node, or `nodes` for the clients.
pub(super) fn party_of(hardware_address: [u8; 6], nodes: usize) -> Option<usize> {
    let [_, _, ipv4 @ ..] = hardware_address;
    let address = Ipv4Addr::from(ipv4);
    party(address, nodes).filter(|_| hardware(address) == hardware_address)
}

/// Adds permanent neighbour entries for the others. Address resolution would retry only after a second if the first
/// request was lost because a link was coming up.
fn add_neighbours(links: &Interfaces, index: u32, others: &[Ipv4Addr], ipv6: bool) -> Result<(), NetError> {
    for other in others {
        let by_ipv6 = [link_local(*other), global(*other)].map(IpAddr::V6);
        let addresses = [IpAddr::V4(*other)].into_iter().chain(by_ipv6.into_iter().filter(|_| ipv6));
        for address in addresses {
            links
                .set_neighbour(index, address, hardware(*other))
                .map_err(failed(format!("add neighbour {address}")))?;
        }
    }

    Ok(())
}
