//! The cluster's network: a bridge in the hub namespace, and a namespace with an address of its own for each node.
//!
//! ```text
//!   hub (harness, clients) 10.42.0.254
//!   ┌──────────── bridge ────────────┐
//!   n1            n2            n3         veth pairs
//! 10.42.0.1     10.42.0.2     10.42.0.3    one namespace each
//! ```
//!
//! No namespace has a name: each is held by a descriptor and by the processes in it. Sockets stay in the namespace
//! they were made in, so the harness keeps a netlink and a datagram socket of each node and needs no thread there.

pub mod address;
mod error;
mod exec;
mod firewall_choice;
mod host_firewall;
mod namespace;
pub mod packet_probe;
mod probe_socket;
pub mod switch;
pub mod wire;

cfg_select! {
    target_os = "linux" => {
        mod connections;
        mod firewall;
        mod interfaces;
        mod netlink;
        mod network;
        mod reachability;
        mod sampler;
        mod unix_sockets;
        mod veth;

        pub use connections::try_reset;
        pub use network::Net;
        pub use sampler::Sampler;
        pub use unix_sockets::{UnixSocket, unix_sockets};
    }
    _ => {
        pub use crate::elsewhere::net::*;
    }
}

pub use address::{Link, Links, MAX_NODES, address};
pub use error::NetError;
pub use firewall_choice::FirewallChoice;
pub use host_firewall::{ExemptConnection, HostFirewall, find_restore};
pub use namespace::{enter_namespace, inside};
pub use packet_probe::{Burst, HEADER, MIN_PAYLOAD, Sample, Samples, Transfer, Wait};
pub use probe_socket::{DeliveredLinks, ProbeSocket, REPEAT};
pub use switch::{BUCKET, LinkConditions, PacketCounters, QUEUE};

use crate::kernel::own_status;

/// The problem of a process that may not configure networks.
pub const NO_NET_ADMIN: &str = "this process lacks the capability CAP_NET_ADMIN";
/// The remedy for that.
pub const GRANT_NET_ADMIN: &str = "grant it: `docker run --cap-add NET_ADMIN`, or `CapabilityBoundingSet` of a service";

/// Result of resetting connections.
pub struct Resets {
    /// The connections that were destroyed, each once: `n1:40312→n2:2380`.
    pub destroyed: Vec<String>,
    /// Those of them that still exist afterwards.
    pub left: Vec<String>,
}

/// Returns false if this process is known to lack the right to create links.
pub fn may_configure_networks() -> bool {
    const CAP_NET_ADMIN: u64 = 1 << 12;
    own_status().is_none_or(|status| status.capeff & CAP_NET_ADMIN != 0)
}
