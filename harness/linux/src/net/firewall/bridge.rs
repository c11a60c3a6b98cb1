//! Link cuts at the bridge: drops frames by the pair of ports through which they enter and leave.
//!
//! The content of a frame does not matter: all protocols, addresses and families are cut, also if a node changes its
//! own addresses, hardware addresses included. A multicast or broadcast frame is copied to each port, and each copy is
//! filtered. The clients are the bridge itself: frames from a port to them are its input, frames that they send its
//! output.
//!
//! nftables replaces all rules in one transaction, so no frame ever sees a part of a partition. Frames are dropped, as
//! by a cut cable: established connections hang.

use std::sync::Arc;

use netlink_sys::Socket;
use nix::libc;

use super::nftables::{self, Port, Transaction};
use crate::net::address::Links;
use crate::net::error::NetError;
use crate::net::veth::NodeNamespace;

const FORWARD: &str = "forward";
const INPUT: &str = "input";
const OUTPUT: &str = "output";

/// Cuts links between the ports of one bridge.
pub(super) struct BridgeRules {
    /// The number of each node's port.
    ports: Vec<u32>,
    socket: Arc<Socket>,
}

impl BridgeRules {
    /// Creates the chains, without rules.
    pub(super) async fn up(nodes: &[NodeNamespace]) -> Result<BridgeRules, NetError> {
        let mut chains = Transaction::new();
        chains.new_table();

        for (chain, hook) in
            [(FORWARD, libc::NF_BR_FORWARD), (INPUT, libc::NF_BR_LOCAL_IN), (OUTPUT, libc::NF_BR_LOCAL_OUT)]
        {
            chains.new_chain(chain, hook);
        }

        let ports = nodes.iter().map(|node| node.port).collect();
        let rules = BridgeRules { ports, socket: Arc::new(nftables::connect()?) };
        rules.commit(chains).await?;
        Ok(rules)
    }

    /// Cuts exactly these links, at one instant.
    pub(super) async fn replace(&self, links: &Links) -> Result<(), NetError> {
        self.commit(rules(&self.ports, links)).await
    }

    async fn commit(&self, rules: Transaction) -> Result<(), NetError> {
        let socket = Arc::clone(&self.socket);
        let committed = tokio::task::spawn_blocking(move || rules.commit(&socket)).await;
        let refused = |cause| NetError::Broken(format!("the kernel refuses the rules: {cause}"));
        committed.map_err(std::io::Error::other)?.map_err(refused)
    }
}

/// Returns the transaction that cuts exactly these links between the nodes at these ports and the clients.
fn rules(ports: &[u32], links: &Links) -> Transaction {
    let port = |party: usize| ports.get(party).copied();
    let mut between = Vec::new();
    let mut to_clients = Vec::new();
    let mut from_clients = Vec::new();

    for (from, to) in links {
        match (port(*from), port(*to)) {
            (Some(from), Some(to)) => between.push([from, to]),
            (Some(from), None) => to_clients.push([from]),
            (None, Some(to)) => from_clients.push([to]),
            (None, None) => {}
        }
    }

    let mut rules = Transaction::new();
    for chain in [FORWARD, INPUT, OUTPUT] {
        rules.empty(chain);
    }

    rules.drop_by_ports(FORWARD, [Port::From, Port::To], &between);
    rules.drop_by_ports(INPUT, [Port::From], &to_clients);
    rules.drop_by_ports(OUTPUT, [Port::To], &from_clients);
    rules
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::MAX_NODES;

    #[test]
    fn the_largest_partition_fits_one_transaction() {
        let ports: Vec<u32> = (0..MAX_NODES as u32).collect();
        let all = (0..=MAX_NODES).flat_map(|from| (0..=MAX_NODES).map(move |to| (from, to)));
        let length = rules(&ports, &all.filter(|(from, to)| from != to).collect()).length();
        // The default send buffer of a socket, net.core.wmem_default, less the overhead of netlink.
        assert!(length < 212_992 - 32, "{length} bytes");
    }
}
