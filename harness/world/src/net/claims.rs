//! The ports that connections keep from being bound, also after their end (`TIME_WAIT`).
//!
//! That is why a server without `SO_REUSEADDR` cannot be started again at once (socket(7)).

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use rustc_hash::FxHashMap;

use super::{Host, Port, Socket, covers};

/// The time for which the end that has closed first keeps its port (`TCP_TIMEWAIT_LEN`).
const TIME_WAIT: Duration = Duration::from_secs(60);

/// The terms on which a socket has a port.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Claim {
    address: IpAddr,
    is_ipv6_only: bool,
    reuses_address: bool,
    reuses_port: bool,
}

impl Claim {
    pub(super) fn of(socket: &Socket, address: IpAddr) -> Claim {
        let options = &socket.options;
        let is_ipv6_only = options.is_ipv6_only();
        Claim { address, is_ipv6_only, reuses_address: options.reuses_address(), reuses_port: options.reuses_port() }
    }

    /// Returns true if another socket of the same port, which may listen, leaves no room for this one.
    pub(super) fn conflicts_with(self, other: Claim, other_listens: bool) -> bool {
        let overlaps = covers(self.address, self.is_ipv6_only, other.address)
            || covers(other.address, other.is_ipv6_only, self.address);

        let shares_port = self.reuses_port && other.reuses_port;
        let shares_address = self.reuses_address && other.reuses_address && !other_listens;
        overlaps && !shares_port && !shares_address
    }
}

/// The claims of all connections. Those that are alike are only counted, since a server may have very many.
#[derive(Default)]
pub(super) struct Claims(FxHashMap<Port, BTreeMap<Claim, Holders>>);

#[derive(Default)]
struct Holders {
    open: usize,
    /// The end of the last `TIME_WAIT`.
    until: Duration,
}

impl Claims {
    fn holders(&mut self, port: Port, claim: Claim) -> &mut Holders {
        self.0.entry(port).or_default().entry(claim).or_default()
    }

    pub(super) fn add(&mut self, port: Port, claim: Claim) {
        self.holders(port, claim).open += 1;
    }

    /// Lets a claim last beyond the end of its connection.
    pub(super) fn begin_time_wait(&mut self, port: Port, claim: Claim, now: Duration) {
        self.holders(port, claim).until = now + TIME_WAIT;
    }

    pub(super) fn remove(&mut self, port: Port, claim: Claim) {
        self.holders(port, claim).open -= 1;
    }

    /// Forgets those of a host that has lost its connections.
    pub(super) fn forget(&mut self, host: Host) {
        self.0.retain(|port, _| port.host != host);
    }

    pub(super) fn stand_against(&self, port: Port, wanted: Claim, now: Duration) -> bool {
        let mut held =
            self.0.get(&port).into_iter().flatten().filter(|(_, holders)| holders.open > 0 || holders.until > now);
        held.any(|(claim, _)| wanted.conflicts_with(*claim, false))
    }
}
