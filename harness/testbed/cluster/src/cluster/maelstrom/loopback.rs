//! The addresses of nodes that have no network of their own.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};

use tokio::net::TcpSocket;

use crate::cluster::Node;

/// A free port of the loopback for each node. No other program is given one of them until this is dropped, also while
/// its node is down.
#[derive(Default)]
pub(in crate::cluster) struct ReservedPorts(Vec<TcpSocket>);

impl ReservedPorts {
    /// Moves a node to a port that is reserved for it.
    pub(in crate::cluster) fn assign(&mut self, node: &mut Node) -> io::Result<()> {
        // The node's listener can share the port with a socket that does not listen.
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind(SocketAddr::from((Ipv4Addr::LOCALHOST, 0)))?;

        node.client_address = socket.local_addr()?;
        node.address = node.client_address.ip();
        self.0.push(socket);
        Ok(())
    }
}
