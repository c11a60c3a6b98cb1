//! The deployment of a run's cluster: in namespaces of this machine, or on remote hosts.

use std::collections::BTreeSet;
use std::sync::Arc;

use grudge_linux::sandbox::Network;
use grudge_testbed::cluster::client::ClientPool;
use grudge_testbed::cluster::{self, Cluster, NodeObserver};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::fault::{BackendKind, FaultKind};
use grudge_testbed::host::inventory::Inventory;
#[cfg(feature = "hosts")]
use grudge_testbed::host::{RemoteCluster, provision_hosts};
use grudge_testbed::nemesis::Backend;
use ipnet::Ipv4Net;

use super::runner::caveats::Caveat;
use super::session;

/// The place where a cluster is started.
#[derive(Debug)]
#[non_exhaustive]
pub enum Deployment {
    /// Namespaces of this machine.
    Namespaces,
    /// Remote hosts, with one node each.
    Hosts {
        /// The hosts. Those beyond the test's number of nodes are not used.
        inventory: Inventory,
        /// The network that the nodes use. It is needed if the hosts share several.
        network: Option<Ipv4Net>,
    },
}

impl Deployment {
    /// Uses the hosts if there are any.
    ///
    /// # Errors
    /// A network is given without hosts.
    pub fn of(hosts: Option<Inventory>, network: Option<Ipv4Net>) -> Result<Deployment, Failure> {
        match (hosts, network) {
            (Some(inventory), network) => Ok(Deployment::Hosts { inventory, network }),
            (None, None) => Ok(Deployment::Namespaces),
            (None, Some(_)) => Err(Failure::BadArguments(
                "--network needs remote hosts: add --ssh-config FILE or --hosts H,…".to_owned(),
            )),
        }
    }

    /// Returns the backend for its faults.
    pub fn backend(&self) -> BackendKind {
        match self {
            Deployment::Namespaces => BackendKind::Processes,
            Deployment::Hosts { .. } => BackendKind::Hosts,
        }
    }

    /// Returns true if the nodes run on this machine.
    pub fn is_local(&self) -> bool {
        matches!(self, Deployment::Namespaces)
    }

    /// Returns the network of the harness.
    pub(crate) fn network(&self) -> Network {
        match self {
            Deployment::Namespaces => Network::Own,
            Deployment::Hosts { .. } => Network::Callers,
        }
    }

    /// Returns the number of hosts; `None` in namespaces.
    pub fn hosts(&self) -> Option<usize> {
        match self {
            Deployment::Namespaces => None,
            Deployment::Hosts { inventory, .. } => Some(inventory.hosts.len()),
        }
    }

    /// Drops the hosts that are not needed for so many nodes.
    ///
    /// # Errors
    /// There are fewer hosts than nodes.
    pub(crate) fn for_nodes(self, nodes: usize) -> Result<Deployment, Failure> {
        let Deployment::Hosts { mut inventory, network } = self else { return Ok(self) };
        let hosts = inventory.hosts.len();
        if hosts < nodes {
            return Err(Failure::BadArguments(format!(
                "{nodes} nodes need {nodes} hosts, but {hosts} are named: name more, or use --nodes {hosts}"
            )));
        }

        inventory.hosts.truncate(nodes);
        Ok(Deployment::Hosts { inventory, network })
    }

    /// Starts a cluster.
    #[cfg_attr(not(feature = "hosts"), allow(unused_variables))]
    pub(crate) async fn up(
        &self,
        spec: cluster::ClusterSpec,
        kinds: &BTreeSet<FaultKind>,
    ) -> Result<RunningCluster, Failure> {
        match self {
            Deployment::Namespaces => Ok(RunningCluster::Local(Arc::new(session::start_cluster(spec).await?))),

            #[cfg(not(feature = "hosts"))]
            Deployment::Hosts { .. } => Err(Failure::left_out("SSH", "hosts")),
            #[cfg(feature = "hosts")]
            Deployment::Hosts { inventory, network } => {
                let hosts = provision_hosts(inventory, *network).await?;
                let cluster = RemoteCluster::up(spec, kinds, hosts).await.map_err(anyhow::Error::from)?;
                Ok(RunningCluster::Remote(Arc::new(cluster)))
            }
        }
    }
}

/// A running cluster.
pub(crate) enum RunningCluster {
    /// In namespaces.
    Local(Arc<Cluster>),
    /// On hosts.
    #[cfg(feature = "hosts")]
    Remote(Arc<RemoteCluster>),
}

impl RunningCluster {
    /// Returns the observed state of its nodes.
    pub(crate) fn observer(&self) -> &NodeObserver {
        match self {
            RunningCluster::Local(cluster) => cluster.observer(),
            #[cfg(feature = "hosts")]
            RunningCluster::Remote(remote) => remote.observer(),
        }
    }

    /// Returns a warning if services have ended as if their work were done. Some do so when they cannot start.
    pub(crate) async fn completed_services(&self) -> Option<Caveat> {
        let nodes = match self {
            RunningCluster::Local(cluster) => cluster.completed_nodes().await,
            #[cfg(feature = "hosts")]
            RunningCluster::Remote(_) => Vec::new(),
        };

        Caveat::ended_services(&nodes)
    }

    /// Asks the first node for its version, if its system can be asked.
    pub(crate) async fn running_version(&self) -> Option<String> {
        match self {
            RunningCluster::Local(cluster) => cluster.running_version().await,
            #[cfg(feature = "hosts")]
            RunningCluster::Remote(_) => None,
        }
    }

    /// Registers the client processes, if faults can hit them there.
    pub(crate) async fn set_clients(&self, clients: ClientPool) {
        match self {
            RunningCluster::Local(cluster) => cluster.set_clients(clients).await,
            #[cfg(feature = "hosts")]
            RunningCluster::Remote(_) => {}
        }
    }

    /// Returns the backend that injects faults into it.
    pub(crate) fn fault_backend(&self) -> Arc<dyn Backend> {
        match self {
            RunningCluster::Local(cluster) => Arc::clone(cluster) as _,
            #[cfg(feature = "hosts")]
            RunningCluster::Remote(remote) => Arc::clone(remote) as _,
        }
    }

    /// Stops the cluster.
    pub(crate) async fn down(self) {
        let held = match self {
            RunningCluster::Local(cluster) => match Arc::into_inner(cluster) {
                Some(cluster) => return cluster.down().await,
                None => "cluster",
            },
            #[cfg(feature = "hosts")]
            RunningCluster::Remote(remote) => match Arc::into_inner(remote) {
                Some(remote) => return remote.down().await,
                None => "fleet",
            },
        };

        // The sandbox stops it when this program ends.
        tracing::error!("the {held} is still in use; this is a bug in grudge");
    }
}
