//! Partitions: packets between some nodes, or between nodes and clients, are dropped.
//!
//! A partition is measured from the inside: exactly the links that it cuts must be silent.

use async_trait::async_trait;
use grudge_linux::net::{Links, Net};
use grudge_linux::sandbox;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::cluster::maelstrom::Router;
use crate::cluster::{Cluster, ClusterState, doctor};
use crate::fault::about::{About, BackendKind};
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Injection, Site};
use crate::fault::evidence::NamedLink;
use crate::fault::recovery::Recovery;
use crate::fault::simulation::LinkFaults;
use crate::fault::targets::{Resolved, arrow, ends};
use crate::fault::{Evidence, FaultError, PartitionShape, Receipt, mechanisms};

/// Number of links that an error lists.
const MAX_LISTED: usize = 6;

/// Packets over the links of this shape are dropped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
pub struct PartitionFault(pub PartitionShape);

impl Definition for PartitionFault {
    const ABOUT: &'static About = &About {
        on_hosts: true,
        simulated: Some("dropped"),
        by_default: true,
        at_failpoints: true,
        missing: || doctor::missing(doctor::partitions),
        ..About::new(
            "partition",
            "Drop all packets between some nodes, or between nodes and clients (the latter not for state machines)",
            (148, 103, 205),
        )
    };

    type Target = PartitionShape;

    fn target(&self) -> &PartitionShape {
        &self.0
    }

    fn target_mut(&mut self) -> &mut PartitionShape {
        &mut self.0
    }

    fn draw(shape: PartitionShape, _: &mut ChaCha8Rng) -> PartitionFault {
        PartitionFault(shape)
    }

    fn check_backend(&self, backend: BackendKind) -> Result<(), String> {
        match backend {
            BackendKind::Simulation if self.0.cuts_clients() => {
                Err(format!("a partition between nodes and clients {}", backend.lacks_it()))
            }
            _ => Ok(()),
        }
    }

    fn needs_two_nodes(&self) -> bool {
        !self.0.cuts_clients()
    }

    fn silenced(&self) -> Option<(Vec<&str>, &'static str)> {
        let PartitionShape::Links(cuts) = &self.0 else { return None };
        // A call takes a request and a response: one of the two directions is enough.
        let clients = crate::fault::CLIENTS;
        let deaf = cuts.iter().filter(|(_, senders)| senders.contains(clients)).map(|(node, _)| node.as_str());
        let mute = cuts.get(clients).into_iter().flatten().map(String::as_str);
        Some((deaf.chain(mute).collect(), "was cut off from the clients"))
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let links = hit.links().cloned().unwrap_or_default();
        let cut = async {
            let receipt = Partitions::of(site.cluster, site.state)?.cut(&links).await?;
            cut_messages(site.cluster, &site.state.faults().cut_links() | &links);
            Ok((CutLinks(links.clone()), receipt))
        };
        Injection::whole(cut.await)
    }

    fn affect_links(&self, hit: &Resolved, _: &[String], links: &mut LinkFaults) {
        links.cut.extend(hit.links().into_iter().flatten());
    }
}

/// Cuts exactly these links for the messages of Maelstrom's nodes, which pass through the harness and no firewall.
fn cut_messages(cluster: &Cluster, links: Links) {
    if let Some(router) = &cluster.observer.router {
        router.set_cut(links);
    }
}

/// The links of an active partition.
struct CutLinks(Links);

#[async_trait]
impl ActiveFault for CutLinks {
    async fn recover(self: Box<Self>, cluster: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        // The links are measured before they are healed, and the router may be all there is to measure.
        let healed = Partitions::of(cluster, state)?.heal(&self.0).await;
        cut_messages(cluster, state.faults().cut_links());
        healed.map(Recovery::from)
    }
}

/// A network whose links can be cut and measured.
#[async_trait]
pub trait LinkControl: Send + Sync {
    /// Cuts exactly these links.
    async fn cut(&self, links: &Links) -> Result<(), String>;

    /// Returns the links over which nothing arrives. Those expected to be silent are waited for only shortly; all
    /// others get time to deliver.
    async fn silent(&self, expected: &Links) -> Result<Links, String>;
}

#[async_trait]
impl LinkControl for Net {
    async fn cut(&self, links: &Links) -> Result<(), String> {
        Net::cut(self, links).await.map_err(|error| error.to_string())
    }

    async fn silent(&self, expected: &Links) -> Result<Links, String> {
        Ok(Net::silent(self, expected).await)
    }
}

/// Without namespaces, the router is all the network that Maelstrom's nodes have. It cannot cut clients off.
#[async_trait]
impl LinkControl for Router {
    async fn cut(&self, links: &Links) -> Result<(), String> {
        self.set_cut(links.clone());
        Ok(())
    }

    async fn silent(&self, _: &Links) -> Result<Links, String> {
        Ok(self.silent_links())
    }
}

/// The partitions of one cluster, which may overlap.
pub struct Partitions<'a> {
    pub links: &'a dyn LinkControl,
    /// The nodes' names.
    pub names: Vec<String>,
    /// The links that the other active partitions cut.
    pub cut: Links,
}

impl Partitions<'_> {
    fn of<'a>(cluster: &'a Cluster, state: &'a ClusterState) -> Result<Partitions<'a>, FaultError> {
        let links: &dyn LinkControl = match &cluster.observer.router {
            Some(router) if sandbox::is_bare() => router,
            _ => mechanisms::current().links(state)?,
        };
        Ok(Partitions { links, names: state.names(), cut: state.faults().cut_links() })
    }

    /// Cuts these links beside those already cut, and measures.
    pub async fn cut(&self, links: &Links) -> Result<Receipt, FaultError> {
        let wanted: Links = self.cut.union(links).copied().collect();
        let fault = self.describe(links);
        self.links.cut(&wanted).await.map_err(|error| FaultError::failed(&fault, error))?;

        match self.measure(&wanted, &fault).await {
            Ok(evidence) => Ok(Receipt::new(ends(links, &self.names), evidence)),
            Err(error) => {
                // The partition is not recorded as active, so its links are restored here.
                if let Err(again) = self.links.cut(&self.cut).await {
                    tracing::error!("a partition could not be proven, and could not be healed either: {again}");
                }
                Err(error)
            }
        }
    }

    /// Checks that these links were silent to the end, heals them unless another partition cuts them too, and measures.
    pub async fn heal(&self, links: &Links) -> Result<Receipt, FaultError> {
        let fault = self.describe(links);
        let until_now: Links = self.cut.union(links).copied().collect();
        let lasted = self.measure(&until_now, &fault).await;

        let healing = format!("heal {fault}");
        self.links.cut(&self.cut).await.map_err(|error| FaultError::failed(&healing, error))?;

        let evidence = self.measure(&self.cut, &healing).await?;
        lasted?;
        Ok(Receipt::new(ends(links, &self.names), evidence))
    }

    fn describe(&self, links: &Links) -> String {
        format!("partition {}", PartitionShape::of(links, &self.names))
    }

    /// Returns the silent links, or an error unless they are exactly the expected ones.
    async fn measure(&self, expected: &Links, fault: &str) -> Result<Evidence, FaultError> {
        let names = &self.names;
        let silent = self.links.silent(expected).await.map_err(|error| FaultError::failed(fault, error))?;

        // The clients count as one more party.
        let parties = names.len() + 1;
        if silent == *expected {
            let passing = parties * (parties - 1) - silent.len();
            let silent = silent.iter().map(|link| NamedLink::of(*link, names)).collect();
            return Ok(Evidence::Links { silent, passing });
        }

        let mut seen = Vec::new();
        let open: Vec<String> = expected.difference(&silent).map(|link| arrow(*link, names)).collect();
        if !open.is_empty() {
            seen.push(format!("packets still arrive over {}", listed(&open)));
        }

        let closed: Vec<String> = silent.difference(expected).map(|link| arrow(*link, names)).collect();
        if !closed.is_empty() {
            seen.push(format!("packets are dropped on other links: {}", listed(&closed)));
        }

        Err(FaultError::no_receipt(fault, seen.join("; ")))
    }
}

fn listed(links: &[String]) -> String {
    let rest = links.len().saturating_sub(MAX_LISTED);
    let list = links[..links.len() - rest].join(", ");
    if rest == 0 { list } else { format!("{list} and {rest} more") }
}
