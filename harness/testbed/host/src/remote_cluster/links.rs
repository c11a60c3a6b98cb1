//! Links between hosts: cut by firewall rules on each host, and probed by datagrams between all hosts and the clients.
//!
//! Each host drops packets from all addresses of hosts that it should not hear, since nodes may reach each other at
//! other addresses than the configured one. Packets from a node to the clients are dropped by its host too: nothing is
//! dropped on this machine.

use std::net::{IpAddr, Ipv4Addr, SocketAddr, UdpSocket};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use grudge_cluster::cluster::ClusterError;
use grudge_cluster::fault::LinkControl;
use grudge_linux::mutex;
use grudge_linux::net::{DeliveredLinks, Links, NetError, ProbeSocket};
use grudge_linux::tasks::try_join_all;

use super::super::agent_client::Agent;
use super::super::messages::{AgentCommand, AgentResponse};
use super::super::{HostError, interfaces};
use super::RemoteHost;

/// Time to wait on silent links once all others have delivered: a datagram that gets through at all was sent several
/// times by then.
const GRACE: Duration = Duration::from_millis(60);
/// A port on which nothing listens (discard): only the route to the host is looked up.
const DISCARD_PORT: u16 = 9;

/// Cuts and probes the links between hosts.
pub(super) struct HostLinks {
    hosts: Vec<HostEndpoint>,
    /// The clients' socket.
    prober: ProbeSocket,
    /// Its port.
    port: u16,
    /// The number of the last round of probes.
    last_round: AtomicU64,
    round: Arc<ProbeRound>,
}

/// One host, as the others reach it.
struct HostEndpoint {
    agent: Agent,
    /// Its address for the others.
    address: Ipv4Addr,
    /// All addresses that no other host has.
    sources: Vec<IpAddr>,
    /// The address of the clients, as it sees them.
    clients: Ipv4Addr,
    /// The port of its socket for probes.
    port: u16,
}

/// Datagrams that have arrived in the current round.
#[derive(Default)]
pub(super) struct ProbeRound(Mutex<Option<Round>>);

struct Round {
    number: u64,
    arrivals: Arc<DeliveredLinks>,
}

impl ProbeRound {
    /// Begins a round; datagrams of others are ignored from now on.
    fn begin(&self, number: u64) -> Arc<DeliveredLinks> {
        let arrivals = Arc::new(DeliveredLinks::default());
        let round = Round { number, arrivals: Arc::clone(&arrivals) };
        *mutex::lock(&self.0) = Some(round);
        arrivals
    }

    /// Records that a datagram has arrived over a link, if it belongs to the current round.
    pub(super) fn note(&self, round: u64, link: (usize, usize)) {
        if let Some(current) = &*mutex::lock(&self.0)
            && current.number == round
        {
            current.arrivals.note(link);
        }
    }
}

impl HostLinks {
    pub(super) async fn new(hosts: &[RemoteHost], seed: u64) -> Result<HostLinks, ClusterError> {
        let own = interfaces::sources().map_err(|error| NetError::Io(error.into()))?;
        let is_taken = |address: &IpAddr, host: &RemoteHost| {
            let elsewhere = |other: &RemoteHost| other.address != host.address && other.hello.sources.contains(address);
            own.contains(address) || hosts.iter().any(elsewhere)
        };

        let endpoints = hosts.iter().map(|host| {
            // Machines behind the same NAT have the same address there, and cannot reach each other by it.
            let sources = host.hello.sources.iter().filter(|address| !is_taken(address, host));
            HostEndpoint::of(host, sources.copied().collect())
        });

        let endpoints = try_join_all(endpoints).await?;
        let prober = open().map_err(NetError::Io)?;
        let port = prober.port().map_err(NetError::Io)?;

        // Datagrams of another run may be on their way to the same ports.
        let last_round = AtomicU64::new(seed << 32);
        Ok(HostLinks { hosts: endpoints, prober, port, last_round, round: Arc::default() })
    }

    /// Returns the record of datagrams that agents have received.
    pub(super) fn arrivals(&self) -> Arc<ProbeRound> {
        Arc::clone(&self.round)
    }

    /// Tests that all hosts reach each other, and that a cut has effect.
    pub(super) async fn test(&self) -> Result<(), ClusterError> {
        let cut = if self.hosts.len() > 1 { Links::from([(0, 1)]) } else { Links::new() };

        // The second pass removes the cut again.
        for wanted in [cut, Links::new()] {
            self.cut_all(&wanted).await?;
            let silent = self.probe(&wanted).await?;
            if silent != wanted {
                let describe =
                    |(from, to): &(usize, usize)| format!("{} to {}", self.party_name(*from), self.party_name(*to));
                let seen = match silent.difference(&wanted).next() {
                    Some(link) => {
                        format!("no datagram arrives from {}, although there is no partition", describe(link))
                    }
                    None => "an iptables rule has no effect".to_owned(),
                };
                return Err(NetError::Broken(seen).into());
            }
        }

        Ok(())
    }

    fn party_name(&self, party: usize) -> String {
        match self.hosts.get(party) {
            Some(endpoint) => format!("host {} ({})", endpoint.agent.host(), endpoint.address),
            None => "this machine".to_owned(),
        }
    }

    async fn cut_all(&self, links: &Links) -> Result<(), HostError> {
        let clients = self.hosts.len();
        let each = self.hosts.iter().enumerate().map(|(node, endpoint)| {
            let of_clients = IpAddr::from(endpoint.clients);
            let sources_of = |party: usize| match self.hosts.get(party) {
                Some(other) => other.sources.clone(),
                None => vec![of_clients],
            };

            // The receiver of a link drops its packets. Only those to the clients are dropped by their sender.
            let deaf_to = links.iter().filter(|(_, to)| *to == node).flat_map(|(from, _)| sources_of(*from)).collect();
            let mute_to = if links.contains(&(node, clients)) { vec![of_clients] } else { Vec::new() };
            endpoint.agent.tell(AgentCommand::Shut { deaf_to, mute_to })
        });
        try_join_all(each).await?;
        Ok(())
    }

    async fn probe(&self, expected: &Links) -> Result<Links, HostError> {
        let number = self.last_round.fetch_add(1, Ordering::Relaxed).wrapping_add(1);
        let arrivals = self.round.begin(number);
        let clients = self.hosts.len();

        let requests = self.hosts.iter().enumerate().map(|(node, endpoint)| {
            let to = (0..=clients).filter(|to| *to != node).map(|to| ((node, to), self.socket(to, endpoint))).collect();
            endpoint.agent.tell(AgentCommand::Probe { round: number, to })
        });
        try_join_all(requests).await?;

        // The agents send by themselves, so only the datagrams of the clients are sent from here.
        let send = |links: Vec<(usize, usize)>| async move {
            for (from, to) in links.into_iter().filter(|(from, _)| *from == clients) {
                self.prober.send(number, (from, to), self.socket(to, &self.hosts[to])).await;
            }
        };

        Ok(tokio::select! {
            () = self.prober.listen(number, |link| arrivals.note(link)) => unreachable!("listening never ends"),
            silent = arrivals.silent(clients + 1, expected, GRACE, send) => silent,
        })
    }

    /// Returns the address at which a party listens, as seen from one of the hosts.
    fn socket(&self, party: usize, seen_from: &HostEndpoint) -> SocketAddr {
        match self.hosts.get(party) {
            Some(endpoint) => SocketAddr::from((endpoint.address, endpoint.port)),
            None => SocketAddr::from((seen_from.clients, self.port)),
        }
    }
}

impl HostEndpoint {
    async fn of(host: &RemoteHost, sources: Vec<IpAddr>) -> Result<HostEndpoint, ClusterError> {
        let RemoteHost { address, agent, .. } = host;
        let port = match agent.ask(AgentCommand::Listen { at: *address }).await? {
            AgentResponse::Listens(port) => port,
            other => return Err(agent.unexpected(&other).into()),
        };

        let clients = own_address_towards(*address)
            .map_err(|error| NetError::Broken(format!("cannot reach host {} at {address}: {error}", agent.host())))?;
        Ok(HostEndpoint { agent: agent.clone(), address: *address, sources, clients, port })
    }
}

/// Returns the address of this machine on the route to a host. Sends nothing.
fn own_address_towards(address: Ipv4Addr) -> std::io::Result<Ipv4Addr> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.connect((address, DISCARD_PORT))?;
    match socket.local_addr()? {
        SocketAddr::V4(own) => Ok(*own.ip()),
        SocketAddr::V6(own) => Err(std::io::Error::other(format!("{own} is not an IPv4 address"))),
    }
}

fn open() -> std::io::Result<ProbeSocket> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0))?;
    socket.set_nonblocking(true)?;
    ProbeSocket::new(socket)
}

#[async_trait]
impl LinkControl for HostLinks {
    async fn cut(&self, links: &Links) -> Result<(), String> {
        self.cut_all(links).await.map_err(|error| error.to_string())
    }

    async fn silent(&self, expected: &Links) -> Result<Links, String> {
        self.probe(expected).await.map_err(|error| error.to_string())
    }
}
