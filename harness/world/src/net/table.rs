//! The tables of sockets in `/proc/net` (proc_net(5)), which `ss`, `netstat` and `lsof` read.

use std::fmt::Write;
use std::net::{IpAddr, SocketAddr};

use super::{Family, Network, Protocol, Role, SocketId};

/// The last names in the heading, which `lsof` checks.
const COLUMNS: &str = "st tx_queue rx_queue tr tm->when retrnsmt   uid  timeout inode";

/// The states of a socket, with their numbers (net/tcp_states.h).
#[derive(Clone, Copy)]
pub(super) enum KernelState {
    Established = 1,
    SynSent = 2,
    SynReceived = 3,
    FinWait = 5,
    Unconnected = 7,
    CloseWait = 8,
    Listen = 10,
}

/// One of the tables.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct SocketTable {
    protocol: Protocol,
    family: Family,
}

/// A socket that a process has open.
pub(crate) struct OpenSocket {
    pub id: SocketId,
    /// The owner and the inode of its stand-in, by which programs find that process.
    pub user: u32,
    pub inode: u64,
}

impl SocketTable {
    pub(crate) fn named(name: &str) -> Option<SocketTable> {
        let (protocol, family) = match name {
            "tcp" => (Protocol::Tcp, Family::Ipv4),
            "tcp6" => (Protocol::Tcp, Family::Ipv6),
            "udp" => (Protocol::Udp, Family::Ipv4),
            "udp6" => (Protocol::Udp, Family::Ipv6),
            _ => return None,
        };
        Some(SocketTable { protocol, family })
    }

    /// Formats an address as words of the processor, followed by the port.
    fn format(self, address: SocketAddr) -> String {
        let ip = match self.family.express(address.ip()) {
            IpAddr::V4(ip) => ip.octets().to_vec(),
            IpAddr::V6(ip) => ip.octets().to_vec(),
        };

        let digits: String =
            ip.chunks(4).flat_map(|word| word.iter().rev()).map(|byte| format!("{byte:02X}")).collect();
        format!("{digits}:{:04X}", address.port())
    }
}

impl Network {
    /// Returns the text of a table with those of these sockets that belong there.
    pub(crate) fn table(&self, table: SocketTable, sockets: &[OpenSocket]) -> String {
        let belongs = |open: &&OpenSocket| {
            table == SocketTable { protocol: self.protocol(open.id), family: self.family(open.id) }
        };
        let listed = sockets.iter().filter(belongs).filter_map(|open| Some((open, self.listed_state(open.id)?)));

        let peers = if table.family == Family::Ipv4 { "rem_address" } else { "remote_address" };
        let mut text = format!("  sl  local_address {peers}   {COLUMNS}\n");
        for (row, (OpenSocket { id, user, inode }, state)) in listed.enumerate() {
            let local = table.format(self.local_address(*id));
            let peer = table.format(self.peer_address(*id).unwrap_or(SocketAddr::new(table.family.unspecified(), 0)));
            let queues = format!("{:08X}:{:08X}", self.unacknowledged_bytes(*id), self.unread_bytes(*id));

            let state = state as u8;
            let _ = writeln!(
                text,
                "{row:4}: {local} {peer} {state:02X} {queues} 00:00000000 00000000 {user:5} 0 {inode} 1 0 0"
            );
        }
        text
    }

    /// Returns the state of a socket that listens, is connected, or takes datagrams.
    fn listed_state(&self, id: SocketId) -> Option<KernelState> {
        let socket = self.socket(id);
        match (&socket.role, self.peer_address(id)) {
            (Role::Listener(_), _) => Some(KernelState::Listen),
            (Role::Connection(connection), Ok(_)) => Some(connection.kernel_state()),
            (_, Ok(_)) => Some(KernelState::Established),
            (Role::Mailbox(_), _) => socket.local.map(|_| KernelState::Unconnected),
            _ => None,
        }
    }
}
