//! Namespaces, the bridge, and the veth pairs between them, through rtnetlink.

use std::fs::{self, File};
use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::os::fd::{AsRawFd, BorrowedFd, OwnedFd};
use std::thread;

use futures::TryStreamExt;
use nix::sched::{CloneFlags, setns, unshare};
use rtnetlink::packet_route::link::{InfoData, InfoVeth, LinkAttribute};
use rtnetlink::{Handle, LinkBridge, LinkBridgePort, LinkUnspec, LinkVeth, new_connection};
use tokio::runtime;

use super::address::{HUB, address, party};
use super::error::{NetError, failed};
use super::reachability::ProbeSockets;
use crate::tasks::{self, try_join_all};

const BRIDGE: &str = "grudge0";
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
    links: Handle,
    index: u32,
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
    /// A netlink socket inside it.
    pub links: Handle,
    /// The index of its interface to the bridge.
    pub interface: u32,
    /// The index of the bridge's port to it, in the hub.
    pub port: u32,
    /// Name for errors.
    pub name: String,
}

impl Bridge {
    pub(super) async fn up() -> Result<Bridge, NetError> {
        let (connection, links, _) = new_connection().map_err(failed("open a netlink socket"))?;
        tasks::spawn(connection);
        loopback_up(&links).await?;

        // A node could send packets past a cut through a hub that forwards them.
        try_to_set("ipv4/ip_forward", "0");
        allow_ipv6(true);

        let bridge = LinkBridge::new(BRIDGE).address(hardware(HUB).to_vec()).build();
        links.link().add(bridge).execute().await.map_err(failed(format!("add bridge {BRIDGE}")))?;

        // The clients are on the bridge itself; its ports need no addresses.
        allow_ipv6(false);
        let index = index_of(&links, BRIDGE).await?;
        let sockets = ProbeSockets::open(0).map_err(failed("open sockets of the bridge"))?;
        add_addresses(&links, index, HUB, sockets.have_ipv6()).await?;
        Ok(Bridge { links, index, sockets })
    }

    /// Adds a device whose frames arrive at the bridge, and returns its index.
    pub(super) async fn add_inlet(&self) -> Result<u32, NetError> {
        let pair = LinkVeth::new(SWITCH_PORT, SWITCH_END).controller(self.index).build();
        self.links.link().add(pair).execute().await.map_err(failed("add the link of the switch"))?;
        let port = index_of(&self.links, SWITCH_PORT).await?;
        let end = index_of(&self.links, SWITCH_END).await?;

        // Both ends are in the hub, so the clients would get whatever the bridge floods, past the firewall.
        let unflooded = LinkBridgePort::new(port).flood(false).mcast_flood(false).bcast_flood(false).build();
        self.links.link().set_port(unflooded).execute().await.map_err(failed("configure the port of the switch"))?;

        for index in [end, port] {
            set_up(&self.links, index).await.map_err(failed("bring the link of the switch up"))?;
        }
        Ok(end)
    }

    /// Sets whether a node, or else the clients, split large segments into packets before they send them (no GSO).
    pub(super) async fn split_segments(&self, sender: Option<&NodeNamespace>, is_on: bool) -> Result<(), NetError> {
        let (links, index) = sender.map_or((&self.links, self.index), |node| (&node.links, node.interface));
        let limit = LinkAttribute::GsoMaxSegs(if is_on { 1 } else { DEFAULT_GSO_SEGMENTS });
        let device = LinkUnspec::new_with_index(index).append_extra_attribute(limit);
        links.link().set(device.build()).execute().await.map_err(failed("limit segmentation offload (GSO)"))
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

/// Runs a task on a thread of its own in that namespace; sockets made there stay there.
pub fn inside<T: Send>(namespace: BorrowedFd<'_>, task: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    let entered = || {
        setns(namespace, CloneFlags::CLONE_NEWNET)?;
        task()
    };
    thread::scope(|scope| scope.spawn(entered).join()).expect("what is done in a namespace does not panic")
}

/// Creates a namespace on the bridge for each of `count` nodes.
pub(super) async fn node_namespaces(bridge: &Bridge, count: usize) -> Result<Vec<NodeNamespace>, NetError> {
    let port = bridge.sockets.port().map_err(failed("ask for the port of a socket"))?;
    let namespaces = (0..count).map(|node| NewNamespace::new(node, port)).collect::<Result<Vec<_>, _>>()?;
    let addresses: Vec<Ipv4Addr> = namespaces.iter().map(|new| new.address).collect();
    add_neighbours(&bridge.links, bridge.index, &addresses, bridge.sockets.have_ipv6()).await?;
    try_join_all(namespaces.into_iter().map(|new| new.connect(bridge, &addresses))).await
}

/// A new namespace that is not connected to the bridge yet.
struct NewNamespace {
    name: String,
    address: Ipv4Addr,
    namespace: OwnedFd,
    links: Handle,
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
        let (connection, links, _) = new_connection().map_err(failed(format!("open a netlink socket of {name}")))?;
        runtime.spawn(connection);
        let sockets = ProbeSockets::open(probes).map_err(failed(format!("open sockets of {name}")))?;
        Ok(NewNamespace { name, address: address(node), namespace: namespace.into(), links, sockets })
    }

    async fn connect(self, bridge: &Bridge, all: &[Ipv4Addr]) -> Result<NodeNamespace, NetError> {
        let NewNamespace { name, address, namespace, links, sockets } = self;
        let ipv6 = sockets.have_ipv6();
        let inner = LinkUnspec::new_with_name(OWN);
        let inner = inner.setns_by_fd(namespace.as_raw_fd()).address(hardware(address).to_vec()).build();
        let pair = LinkVeth::new(&name, OWN)
            .set_info_data(InfoData::Veth(InfoVeth::Peer(inner)))
            .controller(bridge.index)
            .up()
            .build();

        bridge.links.link().add(pair).execute().await.map_err(failed(format!("add the link of {name}")))?;
        let port = index_of(&bridge.links, &name).await?;
        loopback_up(&links).await?;

        let inner = index_of(&links, OWN).await?;
        set_up(&links, inner).await.map_err(failed(format!("bring the link of {name} up")))?;
        add_addresses(&links, inner, address, ipv6).await?;

        let others: Vec<Ipv4Addr> = all.iter().copied().filter(|other| *other != address).chain([HUB]).collect();
        add_neighbours(&links, inner, &others, ipv6).await?;
        Ok(NodeNamespace { address, namespace, sockets, links, interface: inner, port, name })
    }
}

impl Drop for Bridge {
    /// Deletes the bridge and the links on it, both ends of each. Blocks for as long as that takes, a few milliseconds,
    /// on a thread and a netlink socket of its own: a cluster may be dropped with its runtime already gone.
    fn drop(&mut self) {
        let bridge = self.index;
        let deletion = move || -> Result<(), NetError> {
            let runtime = runtime::Builder::new_current_thread().enable_all().build();
            runtime.map_err(failed("start a runtime"))?.block_on(delete_with_ports(bridge))
        };

        match thread::spawn(deletion).join() {
            Ok(Ok(())) => {}
            Ok(Err(error)) => tracing::warn!("{error}"),
            Err(_) => tracing::warn!("deleting the cluster's network interfaces panicked"),
        }
    }
}

async fn delete_with_ports(bridge: u32) -> Result<(), NetError> {
    let (connection, links, _) = new_connection().map_err(failed("open a netlink socket"))?;
    tasks::spawn(connection);
    let all: Vec<_> = links.link().get().execute().try_collect().await.map_err(failed("list links"))?;
    let ports = all.into_iter().filter(|link| link.attributes.contains(&LinkAttribute::Controller(bridge)));

    for index in ports.map(|link| link.header.index).chain([bridge]) {
        links.link().del(index).execute().await.map_err(failed(format!("delete link {index}")))?;
    }
    Ok(())
}

async fn loopback_up(links: &Handle) -> Result<(), NetError> {
    let index = index_of(links, "lo").await?;
    set_up(links, index).await.map_err(failed("bring the loopback link up"))
}

async fn set_up(links: &Handle, index: u32) -> Result<(), rtnetlink::Error> {
    links.link().set(LinkUnspec::new_with_index(index).up().build()).execute().await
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
async fn add_addresses(links: &Handle, index: u32, address: Ipv4Addr, ipv6: bool) -> Result<(), NetError> {
    let global = ipv6.then(|| (IpAddr::V6(global(address)), PREFIX6));
    for (address, prefix) in [(IpAddr::V4(address), PREFIX)].into_iter().chain(global) {
        let add = links.address().add(index, address, prefix);
        add.execute().await.map_err(failed(format!("add address {address}")))?;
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
async fn add_neighbours(links: &Handle, index: u32, others: &[Ipv4Addr], ipv6: bool) -> Result<(), NetError> {
    for other in others {
        let by_ipv6 = [link_local(*other), global(*other)].map(IpAddr::V6);
        let addresses = [IpAddr::V4(*other)].into_iter().chain(by_ipv6.into_iter().filter(|_| ipv6));
        for address in addresses {
            let neighbour = links.neighbours().add(index, address).link_layer_address(&hardware(*other));
            // The kernel may have learned the address from a packet already.
            neighbour.replace().execute().await.map_err(failed(format!("add neighbour {address}")))?;
        }
    }

    Ok(())
}

async fn index_of(links: &Handle, name: &str) -> Result<u32, NetError> {
    let step = || format!("find link {name}");
    let mut found = std::pin::pin!(links.link().get().match_name(name).execute());
    match found.try_next().await.map_err(failed(step()))? {
        Some(link) => Ok(link.header.index),
        None => Err(failed(step())("not found")),
    }
}
