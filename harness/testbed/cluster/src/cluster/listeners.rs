//! The addresses on which a node listens, for the author of a file whose node is not found where it says.

use std::collections::BTreeSet;
use std::net::SocketAddr;

use grudge_linux::kernel::procfs::net::TcpState;
use grudge_linux::kernel::procfs::process::Process;

use super::ClusterError;
use super::process::NodeProcess;

/// The most addresses that are named.
const MAX_ADDRESSES: usize = 8;

/// Adds to the error of a cluster that is not ready where its node listens, if clients would not find it there.
pub(super) fn add_to(mut error: ClusterError, processes: &[NodeProcess]) -> ClusterError {
    let ClusterError::NotServing { roles, node, .. } = &mut error else { return error };
    let Some(process) = processes.iter().find(|process| process.node.name == *node) else { return error };

    let addresses = listeners(process);
    let expected = process.node.client_address;
    let fits = |address: &SocketAddr| address.port() == expected.port() && !address.ip().is_loopback();
    if !addresses.is_empty() && !addresses.iter().any(fits) {
        let listed: Vec<String> = addresses.iter().take(MAX_ADDRESSES).map(ToString::to_string).collect();
        *roles += &format!("; {node} listens on {}", listed.join(", "));
    }
    error
}

/// Returns the addresses of all listening TCP sockets in the network of a node.
fn listeners(node: &NodeProcess) -> BTreeSet<SocketAddr> {
    let Ok(process) = Process::new(node.pid().as_raw()) else { return BTreeSet::new() };

    let sockets = [process.tcp(), process.tcp6()].into_iter().flatten().flatten();
    let addresses = sockets.filter(|socket| socket.state == TcpState::Listen).map(|socket| socket.local_address);
    addresses.map(|address| SocketAddr::new(address.ip().to_canonical(), address.port())).collect()
}
