//! The division of a process's sockets. A replica that cannot open a file of its log has to stop, so nothing that
//! clients ask for may use them up.

use crate::runtime::connections::{self, MAX_CLIENTS};

const MAX_PROBES: usize = 4096;
const MAX_DNS_CONNECTIONS: usize = 64;

/// The number of sockets that each user may have at once.
#[derive(Clone, Copy, Debug)]
pub(super) struct SocketShares {
    pub clients: usize,
    pub probes: usize,
    pub dns: usize,
}

impl SocketShares {
    pub fn of_process() -> SocketShares {
        let sockets = connections::sockets();
        let probes = (sockets / 4).clamp(1, MAX_PROBES);
        let dns = (sockets / 16).clamp(1, MAX_DNS_CONNECTIONS);
        SocketShares { clients: sockets.saturating_sub(probes + dns).clamp(1, MAX_CLIENTS), probes, dns }
    }
}
