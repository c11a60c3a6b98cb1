//! The addresses on which a node listens, for the author of a file whose node is not found where it says.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use super::ClusterError;
use super::process::NodeProcess;

/// The state `TCP_LISTEN`, as `/proc/net/tcp` writes it.
const LISTEN: &str = "0A";
/// The most addresses that are named.
const MAX_ADDRESSES: usize = 8;

/// Adds to the error of a cluster that is not ready where its node listens, if clients would not find it there.
pub(super) fn add_to(mut error: ClusterError, processes: &[NodeProcess]) -> ClusterError {
    let ClusterError::NotServing { roles, node, .. } = &mut error else { return error };
    let Some(process) = processes.iter().find(|process| process.node.name == *node) else { return error };

    let pid = process.pid();
    let tables = ["tcp", "tcp6"].map(|table| std::fs::read_to_string(format!("/proc/{pid}/net/{table}")));
    let mut addresses: Vec<SocketAddr> =
        tables.iter().flatten().flat_map(|table| table.lines()).filter_map(listener).collect();
    addresses.sort();
    addresses.dedup();

    let expected = process.node.client_address;
    let fits = |address: &SocketAddr| address.port() == expected.port() && !address.ip().is_loopback();
    if !addresses.is_empty() && !addresses.iter().any(fits) {
        let listed: Vec<String> = addresses.iter().take(MAX_ADDRESSES).map(ToString::to_string).collect();
        *roles += &format!("; {node} listens on {}", listed.join(", "));
    }
    error
}

/// Returns the local address of a row of `/proc/net/tcp` or `tcp6`, if its socket listens.
fn listener(row: &str) -> Option<SocketAddr> {
    let fields: Vec<&str> = row.split_whitespace().collect();
    let [_, local, _, LISTEN, ..] = fields[..] else { return None };
    let (address, port) = local.split_once(':')?;

    // An address consists of words of 32 bits, each in the machine's byte order.
    let mut bytes = Vec::new();
    for at in (0..address.len()).step_by(8) {
        bytes.extend(u32::from_str_radix(address.get(at..at + 8)?, 16).ok()?.to_ne_bytes());
    }

    let ip = match <[u8; 4]>::try_from(bytes) {
        Ok(bytes) => IpAddr::V4(Ipv4Addr::from(bytes)),
        Err(bytes) => IpAddr::V6(Ipv6Addr::from(<[u8; 16]>::try_from(bytes).ok()?)),
    };
    Some(SocketAddr::new(ip.to_canonical(), u16::from_str_radix(port, 16).ok()?))
}
