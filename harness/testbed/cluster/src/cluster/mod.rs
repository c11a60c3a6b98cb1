//! A cluster of real processes, each in a network namespace of its own.
//!
//! Must run inside the sandbox ([`grudge_linux::sandbox::enter`]), within a tokio runtime. This layer starts, observes
//! and stops nodes. The methods of [`Cluster`] that inject faults, such as [`Cluster::start`], are added by the layer
//! above, which keeps its records in an attachment.

pub mod assertions;
pub(crate) mod attachment;
mod backup;
pub(crate) mod call;
pub(crate) mod condition;
pub mod doctor;
mod error;
mod event;
pub mod exit;
pub mod file_writes;
mod formation;
pub mod last_words;
pub(crate) mod launch;
pub(crate) mod leader_changes;
mod listeners;
pub mod log_text;
pub mod maelstrom;
mod node;
pub(crate) mod observe;
mod observer;
pub mod peer_connections;
pub mod platform;
pub mod process;
pub mod ready;
pub mod recorder;
pub mod role_poll;
pub(crate) mod roles;
mod services;
mod shared_state;
mod spec;
pub mod start;
pub mod tail;
mod wipe;

use std::collections::BTreeSet;
use std::fs::File;
use std::future::pending;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use attachment::Attachments;
use client::ClientPool;
pub use condition::{FailpointStop, FileStop, NodeCondition, Observation, ObservedRole};
pub use error::{ASKED_FOR_ROLE, ClusterError, HostError};
pub use event::{Countdown, NodeEvent, NodeEventKind, role_after};
use formation::PlannedNode;
use futures::stream::{FuturesUnordered, StreamExt};
pub use grudge_client_process as client;
use grudge_clients::{Access, Connect, Membership};
use grudge_linux::container::{Machine, Scratch};
use grudge_linux::disk::Disk;
use grudge_linux::net::{MAX_NODES, Net, address};
use grudge_linux::sandbox;
use grudge_linux::tasks::join_all;
use grudge_nodes_core::replica::NodeId;
use grudge_system::{self as system, System};
pub use last_words::LastWords;
pub use maelstrom::MessageEffect;
use maelstrom::{ReservedPorts, Router};
use nix::sys::signal::Signal;
pub use node::{Crash, Node};
pub use observer::NodeObserver;
use process::{Crashes, NodeProcess};
pub(crate) use shared_state::{ClusterEnded, SharedState};
pub use spec::{ClusterSpec, Preparation};
use start::{NodeLocation, NodeStart, folder, starts};
use tokio::sync::Mutex;

/// A running cluster. Its processes are killed when it is dropped.
pub struct Cluster {
    pub(crate) observer: NodeObserver,
    pub(crate) state: Arc<Mutex<ClusterState>>,
}

/// The means to change the members of a cluster.
#[derive(Clone)]
pub(crate) struct MembershipControl {
    pub calls: Arc<dyn Membership>,
    pub access: Arc<Access>,
    /// The port for the nodes' peers.
    pub peer_port: u16,
    /// Additional arguments of a node that joins.
    pub joining: Vec<String>,
}

impl MembershipControl {
    fn of(system: &System) -> Option<MembershipControl> {
        let system::Membership { peer_port, joining } = system.membership.clone()?;
        Some(MembershipControl {
            calls: system.protocol?.membership()?,
            access: system.clients().access(),
            peer_port,
            joining,
        })
    }
}

/// The parts of a cluster that only one task at a time may change.
pub(crate) struct ClusterState {
    /// The network between the nodes; none on remote hosts, and without namespaces.
    pub net: Option<Net>,
    pub processes: Vec<NodeProcess>,
    /// The records that higher layers keep about this cluster.
    pub attachments: Attachments,
    /// The means to change members, if the system supports that.
    pub members: Option<MembershipControl>,
    /// The nodes' machines, which are removed when it is dropped.
    _scratch: Scratch,
    /// The nodes' ports, if they have no network of their own.
    _ports: ReservedPorts,
    /// The client processes, if the clients run as such.
    pub clients: Option<ClientPool>,
    /// The crashes of the nodes, which the observer shares.
    pub crashes: Crashes,
    /// Time limit for a restarted node to accept clients.
    pub start_timeout: Duration,
    /// Set once its nodes were killed for good.
    has_ended: bool,
}

impl Cluster {
    /// Starts a cluster, and returns when every node is ready and exactly one leads.
    ///
    /// # Errors
    /// It does not start; all processes were killed.
    pub async fn up(spec: ClusterSpec) -> Result<Cluster, ClusterError> {
        spec.check()?;
        spec.system.installation().check()?;
        if spec.nodes == 0 || spec.nodes > MAX_NODES {
            return Err(ClusterError::Size(spec.nodes));
        }

        let locations = node_locations(&spec)?;
        let mut starts = starts(&spec, &locations)?;
        let mut ports = ReservedPorts::default();

        // Without a network of their own, nodes differ by their ports.
        let has_network = !sandbox::is_bare();
        if !has_network {
            for NodeStart { node, .. } in &mut starts {
                ports.assign(node).map_err(|cause| ClusterError::Container { node: node.name.clone(), cause })?;
            }
        }

        starts.iter().try_for_each(NodeStart::make_folders)?;
        let observer = observer_of(&starts, spec.system.replica.is_some(), &spec.connect);
        let router = Router::of(&spec.system, spec.nodes, spec.seed, &spec.dir);
        let system = Some(Arc::new(spec.system.clone()));
        let observer = NodeObserver { system, roles: spec.system.roles.named(spec.nodes), router, ..observer };

        let switch_seed = spec.prepare.contains(&Preparation::PacketSwitch).then_some(spec.seed);
        let net = if has_network { platform::current().network(spec.nodes, switch_seed).await? } else { None };

        let mut scratch = scratch(&folder(&spec.dir)?)?;
        let nodes = join_all(starts.into_iter().map(|start| plan(start, &scratch, &spec.prepare))).await;
        let mut nodes = nodes.into_iter().collect::<Result<Vec<PlannedNode>, _>>()?;

        let mut jobs = Vec::new();
        for job in spec.system.roles.jobs() {
            let start = start::of_job(&spec, job, &locations)?;
            start.make_folders()?;
            jobs.push(plan(start, &scratch, &BTreeSet::new()).await?);
        }

        publish_names(&spec.system, observer.nodes(), &mut scratch, nodes.iter_mut().chain(&mut jobs))
            .map_err(|cause| ClusterError::Folder { path: PathBuf::from("/etc/hosts"), cause })?;

        let mut processes = Vec::new();
        if let Err(error) = formation::form(&spec, nodes, jobs, net.as_ref(), &observer, &mut processes).await {
            let error = listeners::add_to(error, &processes);
            kill_all(&processes).await;
            return Err(error);
        }

        let members = MembershipControl::of(&spec.system);
        let state = ClusterState::new(processes, scratch, &observer, spec.patience);
        let state = ClusterState { net, members, _ports: ports, ..state };
        Ok(Cluster { observer, state: Arc::new(Mutex::new(state)) })
    }

    /// Starts one node of a cluster whose others run elsewhere, in the network of this process. Does not wait for it.
    ///
    /// # Errors
    /// It cannot be started.
    pub async fn alone(
        start: NodeStart,
        prepare: &BTreeSet<Preparation>,
        connect: Arc<dyn Connect>,
        start_timeout: Duration,
    ) -> Result<Cluster, ClusterError> {
        start.make_folders()?;
        let scratch = scratch(start.home().parent().expect("a node's folder lies in that of its agent"))?;
        let PlannedNode { start, disk, machine } = plan(start, &scratch, prepare).await?;

        let network = PathBuf::from("/proc/self/ns/net");
        let namespace = File::open(&network).map_err(|cause| ClusterError::Folder { path: network, cause })?;

        let observer = observer_of(std::slice::from_ref(&start), true, &connect);
        let process =
            NodeProcess::start(start, Some(namespace.into()), machine, disk, start_timeout, &observer).await?;
        let state = Arc::new(Mutex::new(ClusterState::new(vec![process], scratch, &observer, start_timeout)));
        Ok(Cluster { observer, state })
    }

    /// Returns for each node whether it runs and is not paused.
    pub async fn running(&self) -> Vec<bool> {
        self.state.lock().await.processes.iter().map(NodeProcess::is_running).collect()
    }

    /// Asks the first node for its version, if its system has `running-version`.
    pub async fn running_version(&self) -> Option<String> {
        let state = self.state.lock().await;
        let first = state.processes.first()?;
        let call = first.launcher.start.running_version.clone()?;
        let caller = first.caller();
        let limit = state.start_timeout;
        drop(state);

        caller.call(&call, 0, limit).await.inspect_err(|error| tracing::warn!("`running-version`: {error}")).ok()
    }

    /// Sets the client processes, which faults may hit.
    pub async fn set_clients(&self, clients: ClientPool) {
        self.state.lock().await.clients = Some(clients);
    }

    /// Returns the observer of its nodes.
    #[must_use]
    pub fn observer(&self) -> &NodeObserver {
        &self.observer
    }

    /// Returns the nodes, in order of their numbers.
    #[must_use]
    pub fn nodes(&self) -> &[Node] {
        self.observer.nodes()
    }

    /// Returns the node that reports to be the leader. If there are several, because one does not know yet that it was
    /// deposed, the first.
    pub async fn leader(&self) -> Option<Node> {
        let running = self.state.lock().await.running();
        let leaders = self.observer.leading(&running).await;
        leaders.first().map(|node| self.nodes()[*node].clone())
    }

    /// Returns the nodes that have crashed so far. Each crash is a finding against the system.
    #[must_use]
    pub fn crashes(&self) -> Vec<Crash> {
        self.observer.crashes()
    }

    /// Waits until a process of the harness has ended that the nodes depend on, and returns the reason.
    pub async fn lost(&self) -> String {
        // The futures are made under the lock and awaited without it.
        let mut lost_disks: FuturesUnordered<_> = {
            let state = self.state.lock().await;
            state.processes.iter().filter_map(|process| Some(Box::pin(process.disk.as_ref()?.lost()))).collect()
        };

        match lost_disks.next().await {
            Some(why) => why,
            None => pending().await,
        }
    }

    /// Kills all processes and removes the network.
    pub async fn down(self) {
        self.end().await;
    }

    /// Kills all processes and unmounts the disks. The cluster cannot be used afterwards.
    pub async fn end(&self) {
        let mut state = self.state.lock().await;

        // Background work could start a node again after it was killed.
        state.has_ended = true;
        state.attachments.shut_down().await;

        kill_all(&state.processes).await;

        // The disks are unmounted last, when no process uses them any more.
        let disks = state.processes.iter_mut().filter_map(|process| process.disk.take());
        join_all(disks.map(Disk::unmount)).await;
    }
}

impl ClusterState {
    fn new(
        processes: Vec<NodeProcess>,
        scratch: Scratch,
        observer: &NodeObserver,
        start_timeout: Duration,
    ) -> ClusterState {
        ClusterState {
            net: None,
            processes,
            attachments: Attachments::default(),
            members: None,
            _scratch: scratch,
            _ports: ReservedPorts::default(),
            clients: None,
            crashes: Arc::clone(&observer.crashes),
            start_timeout,
            has_ended: false,
        }
    }

    /// Returns true if a node has crashed, which ends the run.
    pub(crate) fn has_crashes(&self) -> bool {
        !self.crashes.lock().expect("the mutex is not poisoned").is_empty()
    }

    /// Returns the names of all nodes, in order.
    pub(crate) fn names(&self) -> Vec<String> {
        self.processes.iter().map(|process| process.node.name.clone()).collect()
    }

    /// Returns the names of these nodes.
    pub(crate) fn names_of(&self, nodes: &[usize]) -> Vec<String> {
        nodes.iter().map(|node| self.processes[*node].node.name.clone()).collect()
    }

    /// Returns the names of these nodes as one word: `n1+n3`.
    pub(crate) fn joined_names(&self, nodes: &[usize]) -> String {
        self.names_of(nodes).join("+")
    }

    /// Returns the nodes that run and are not paused.
    pub(crate) fn running(&self) -> Vec<usize> {
        (0..self.processes.len()).filter(|index| self.processes[*index].is_running()).collect()
    }
}

/// Returns the folders and addresses of nodes on this machine.
fn node_locations(spec: &ClusterSpec) -> Result<Vec<NodeLocation>, ClusterError> {
    let grudge = this_binary()?;
    let location = |index| {
        let folder = folder(&spec.dir.join("nodes").join(NodeId(index as u64 + 1).to_string()))?;
        Ok(NodeLocation { address: address(index), grudge: grudge.clone(), folder })
    };
    (0..spec.nodes).map(location).collect()
}

/// Returns the observer of nodes that are started like this. Only replicas of `built_in` protocols write events.
fn observer_of(starts: &[NodeStart], built_in: bool, connect: &Arc<dyn Connect>) -> NodeObserver {
    NodeObserver {
        poll: role_poll::RolePoll::default(),
        nodes: starts.iter().map(|start| start.node.clone()).collect(),
        connect: Arc::clone(connect),
        system: None,
        roles: Vec::new(),
        router: None,
        crashes: Crashes::default(),
        logs: starts.iter().map(|start| start.log.clone()).collect(),
        mask: starts.first().map(|start| start.mask.clone()).unwrap_or_default(),
        events: starts.iter().filter(|_| built_in).map(|start| start.events.clone()).collect(),
    }
}

/// Gives each machine its host name, and lets it and the clients resolve the names of the nodes.
fn publish_names<'a>(
    system: &System,
    nodes: &[Node],
    scratch: &mut Scratch,
    planned: impl Iterator<Item = &'a mut PlannedNode>,
) -> std::io::Result<()> {
    let addresses: Vec<_> = nodes.iter().map(|node| (node.name.clone(), node.address)).collect();
    scratch.publish_names(&system.roles.host_names(&addresses, &BTreeSet::new()))?;

    for PlannedNode { start: NodeStart { node, service, .. }, machine, .. } in planned {
        let name = service.host_name.as_ref().unwrap_or(&node.name);
        let mut known = system.roles.host_names(&addresses, &service.networks);

        // Several nodes may have this name, and a job is in no list. Each must find its own address under it.
        let own = (name.clone(), node.address);
        if known.iter().find(|(other, _)| other == name) != Some(&own) {
            known.insert(0, own);
        }
        machine.set_names(name.clone(), &known)?;
    }
    Ok(())
}

/// Creates the folder in memory for the machines of the nodes, below `parent`.
fn scratch(parent: &Path) -> Result<Scratch, ClusterError> {
    let path = parent.join("private");
    Scratch::new(path.clone()).map_err(|cause| ClusterError::Folder { path, cause })
}

/// Prepares the machine of a node, with the disk layer if the cluster is to have one.
async fn plan(
    start: NodeStart,
    scratch: &Scratch,
    prepare: &BTreeSet<Preparation>,
) -> Result<PlannedNode, ClusterError> {
    let home = start.home();
    let machine = scratch.machine(&start.node.name, home);
    let machine = machine.map_err(|cause| ClusterError::Folder { path: home.to_owned(), cause })?;
    let machine = Machine { project: start.project.clone(), ..machine };
    if !prepare.contains(&Preparation::DiskLayer) {
        return Ok(PlannedNode { start, disk: None, machine });
    }

    let disk = platform::current().disk(&start, &machine.disk()).await?;
    Ok(PlannedNode { start, disk: Some(disk), machine: Machine { has_disk_layer: true, ..machine } })
}

fn this_binary() -> Result<PathBuf, ClusterError> {
    std::env::current_exe().map_err(|cause| ClusterError::Folder { path: PathBuf::from("/proc/self/exe"), cause })
}

/// Kills all nodes and waits for their end.
async fn kill_all(processes: &[NodeProcess]) {
    for process in processes {
        if let Err(error) = process.signal(Signal::SIGKILL) {
            tracing::debug!("{error}");
        }
    }

    // All are signalled before any is waited for, so that they die together.
    join_all(processes.iter().map(NodeProcess::reaped)).await;
}
