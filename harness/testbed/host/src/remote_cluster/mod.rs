//! A cluster of hosts, started, observed and stopped through their agents.

mod faults;
mod links;
mod notifications;

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::path::PathBuf;
use std::sync::Arc;

use futures::future::select_all;
use grudge_cluster::cluster::process::Crashes;
use grudge_cluster::cluster::role_poll::RolePoll;
use grudge_cluster::cluster::start::{self, NodeLocation, NodeStart, starts};
use grudge_cluster::cluster::{ClusterError, ClusterSpec, Node, NodeObserver, ready};
use grudge_cluster::fault::targets::Resolved;
use grudge_cluster::fault::{About, FaultKind};
use grudge_linux::net::Links;
use grudge_linux::tasks::{join_all, try_join_all};
use grudge_system::{Need, SystemError};
use links::HostLinks;
use tokio::sync::{Mutex, watch};

use super::agent_client::Agent;
use super::messages::{AgentCommand, AgentResponse, StartNode};
use super::{Handshake, HostError};

/// A machine for one node.
#[derive(Clone, Debug)]
pub struct RemoteHost {
    /// The address at which the other nodes and the clients reach the node. Partitions affect no other.
    pub address: Ipv4Addr,
    /// Executes commands there.
    pub agent: Agent,
    /// Its first message.
    pub hello: Handshake,
}

/// A running cluster of hosts. Dropping it ends the agents, which remove everything from the hosts.
pub struct RemoteCluster {
    /// Observes copies of the nodes' logs and events.
    observer: NodeObserver,
    agents: Vec<Agent>,
    /// The error if such a copy could not be written.
    unwritten: watch::Receiver<Option<String>>,
    /// Cuts links, if the test may partition the cluster.
    links: Option<HostLinks>,
    state: std::sync::Mutex<RemoteFaultState>,
    /// The links of each partition, by its number. It is locked while links are cut and probed.
    partitions: Mutex<BTreeMap<u64, Links>>,
    /// Locked while the agents are told of each other's faults, so that the latest news arrives last.
    announcement: Mutex<()>,
}

/// The active faults. The lock around them is never held while a host is waited for.
#[derive(Default)]
struct RemoteFaultState {
    /// Active faults by the number of their [`grudge_cluster::fault::BegunFault`].
    active: BTreeMap<u64, ActiveRemoteFault>,
    last_id: u64,
}

/// State to undo an active fault.
struct ActiveRemoteFault {
    about: &'static About,
    hit: Resolved,
    /// The number that each node's agent has given its part.
    parts: BTreeMap<usize, u64>,
}

impl RemoteCluster {
    /// Starts the cluster on these hosts, n1 on the first, and returns when every node serves and exactly one leads.
    /// The hosts must support these kinds of faults. The nodes' logs and events are copied to `nodes/<name>/` of the
    /// run's folder; their data stays on the hosts.
    ///
    /// # Errors
    /// The cluster does not start, or a host lacks something that the test needs.
    pub async fn up(
        spec: ClusterSpec,
        kinds: &BTreeSet<FaultKind>,
        hosts: Vec<RemoteHost>,
    ) -> Result<RemoteCluster, ClusterError> {
        spec.check()?;
        if spec.system.one_by_one || !spec.system.join.is_empty() || !spec.system.setup.is_empty() {
            let cause = "`one-by-one`, `join` and `setup` are not supported on hosts: run the test on this machine";
            return Err(spec.system.unusable(cause.to_owned()).into());
        }
        if spec.system.roles.has_services() {
            let cause = "roles that are services are not supported on hosts: run the test on this machine";
            return Err(spec.system.unusable(cause).into());
        }
        if hosts.is_empty() || spec.nodes != hosts.len() {
            return Err(ClusterError::Size(hosts.len()));
        }

        try_join_all(hosts.iter().map(|host| examine(&host.agent, &spec, kinds))).await?;

        let starts = starts(&spec, &hosts.iter().map(location_of).collect::<Vec<_>>())?;
        let nodes: Vec<Node> = starts.iter().map(|start| start.node.clone()).collect();
        let LocalCopies { logs, events } = local_copies(&spec, &nodes)?;
        let agents: Vec<Agent> = hosts.iter().map(|host| host.agent.clone()).collect();
        let crashes = Crashes::default();

        let (links, arrivals) = match kinds.contains(&FaultKind::Partition) {
            true => {
                let links = HostLinks::new(&hosts, spec.seed).await?;
                let arrivals = links.arrivals();
                (Some(links), arrivals)
            }
            false => Default::default(),
        };

        // The notifications bring the datagrams that the hosts receive, so they must be handled before the links are
        // tested.
        let unwritten = notifications::handle_notifications(&agents, &logs, &events, &crashes, &arrivals)?;
        if let Some(links) = &links {
            links.test().await?;
        }

        start_all(starts, &agents, &spec).await?;

        // Only built-in replicas write events. Without such files, the observer asks nodes for their roles.
        let events = if spec.system.replica.is_some() { events } else { Vec::new() };
        let mask = spec.system.log_mask();
        let roles = spec.system.roles.named(spec.nodes);
        let system = Some(Arc::new(spec.system));
        let observer = NodeObserver {
            nodes,
            system,
            roles,
            router: None,
            connect: spec.connect,
            crashes,
            logs,
            mask,
            events,
            poll: RolePoll::default(),
        };
        tokio::select! {
            served = ready::serving(&observer, spec.patience) => served?,
            lost = first_lost(&agents) => return Err(lost.into()),
        }

        Ok(RemoteCluster {
            observer,
            agents,
            unwritten,
            links,
            state: std::sync::Mutex::default(),
            partitions: Mutex::default(),
            announcement: Mutex::default(),
        })
    }

    /// Observes the nodes through copies of their logs and events.
    #[must_use]
    pub fn observer(&self) -> &NodeObserver {
        &self.observer
    }

    /// Stops the cluster: kills every process, fetches the rest of the nodes' output, and removes everything from the
    /// hosts.
    pub async fn down(self) {
        join_all(self.agents.iter().map(|agent| async move {
            if let Err(error) = agent.tell(AgentCommand::Down).await {
                tracing::warn!("{error}");
            }
            agent.dismiss().await;
        }))
        .await;
    }
}

/// Returns the address, program and folder of a host's node.
fn location_of(host: &RemoteHost) -> NodeLocation {
    let Handshake { program, folder, .. } = &host.hello;
    NodeLocation { address: host.address, grudge: program.clone(), folder: folder.join("node") }
}

/// The files on this machine to which the nodes' output is copied, in the order of the nodes.
struct LocalCopies {
    logs: Vec<PathBuf>,
    events: Vec<PathBuf>,
}

/// Creates the folders for the copies of the nodes' output.
fn local_copies(spec: &ClusterSpec, nodes: &[Node]) -> Result<LocalCopies, ClusterError> {
    let folders = nodes.iter().map(|node| start::folder(&spec.dir.join("nodes").join(&node.name)));
    let folders = folders.collect::<Result<Vec<PathBuf>, _>>()?;
    let copies = |name: &str| folders.iter().map(|folder| folder.join(name)).collect();
    Ok(LocalCopies { logs: copies("log"), events: copies("events") })
}

/// Starts the node of each agent.
async fn start_all(starts: Vec<NodeStart>, agents: &[Agent], spec: &ClusterSpec) -> Result<(), HostError> {
    let started = starts.into_iter().zip(agents).map(|(start, agent)| {
        let parameters = StartNode { start, prepare: spec.prepare.clone(), patience: spec.patience };
        agent.tell(AgentCommand::Start(Box::new(parameters)))
    });
    try_join_all(started).await?;
    Ok(())
}

/// Checks that a host has what the system and the test need.
async fn examine(agent: &Agent, spec: &ClusterSpec, kinds: &BTreeSet<FaultKind>) -> Result<(), ClusterError> {
    let command = AgentCommand::Examine { faults: kinds.clone(), needs: spec.system.needs.clone() };
    let (unable, missing) = match agent.ask(command).await? {
        AgentResponse::Examined { unable, missing } => (unable, missing),
        other => return Err(agent.unexpected(&other).into()),
    };

    let host = agent.host().to_owned();
    if let Some(Need { file, install }) = missing.into_iter().next() {
        let cause = SystemError::Missing { system: spec.system.name.clone(), file, install };
        return Err(ClusterError::Unfit { host, cause });
    }

    match unable.into_iter().next() {
        Some((fault, why)) => Err(ClusterError::Unable { fault: fault.to_string(), host, why }),
        None => Ok(()),
    }
}

/// Waits until one of these agents is lost.
async fn first_lost(agents: &[Agent]) -> HostError {
    let lost = agents.iter().map(|agent| Box::pin(agent.lost()));
    let (error, ..) = select_all(lost).await;
    error
}
