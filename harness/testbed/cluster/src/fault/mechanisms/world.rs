//! The faults that a simulated world makes itself, because it has the network, the clocks and the order of threads.
//!
//! All other faults act there as they do on real processes, by signals, containers and the commands of a disk.

use std::io;
use std::time::Duration;

use async_trait::async_trait;
use grudge_linux::clock::ClockSettings;
use grudge_linux::net::{Links, Resets};
use grudge_linux::simulation::{self, Request, StallPoint, StalledThread};
use grudge_linux::tasks::try_join_all;
use rand::seq::IndexedRandom;
use tokio::time::sleep;

use super::Mechanisms;
use crate::cluster::platform::{Kernel, World};
use crate::cluster::{Cluster, ClusterState};
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Injection, Site};
use crate::fault::kinds::client::HitClient;
use crate::fault::recovery::Recovery;
use crate::fault::simulation::LinkFaults;
use crate::fault::targets::Resolved;
use crate::fault::{BackendKind, Evidence, Fault, FaultError, LinkControl, Receipt, SimulatedEffect};

/// The points of which a fault `thread` draws one.
const STALL_POINTS: [StallPoint; 4] = [StallPoint::Lock, StallPoint::Lock, StallPoint::Fsync, StallPoint::Send];

/// The interval between two looks for a stalled thread, and their number for the drawn point and then for any call.
const STALL_POLL_INTERVAL: Duration = Duration::from_millis(10);
const STALL_LOOKS: usize = 50;

#[async_trait]
impl Mechanisms for World {
    fn backend(&self) -> BackendKind {
        BackendKind::Programs
    }

    async fn inject(&self, fault: &Fault, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        let nodes = hit.nodes();
        match fault {
            Fault::Packets(_) => {
                let treated = TreatedLinks { fault: fault.clone(), hit: hit.clone() };
                let applied = treat_links(site.state, Some(&treated));
                Injection::partial(treated, begun(fault, applied, site.state, nodes))
            }
            Fault::Clock(clock) => {
                let applied = set_clocks(nodes, clock.settings());
                Injection::partial(WrongClocks(nodes.to_vec()), begun(fault, applied, site.state, nodes))
            }
            Fault::Thread(_) => stall_threads(nodes.to_vec(), site),
            _ => Kernel.inject(fault, hit, site).await,
        }
    }

    fn links<'s>(&self, _state: &'s ClusterState) -> Result<&'s dyn LinkControl, FaultError> {
        Ok(&WorldLinks)
    }

    async fn reset_nodes(&self, _state: &ClusterState, nodes: &[usize], fault: &str) -> Result<Resets, FaultError> {
        reset(&Request::ResetNodes(nodes.to_vec()), fault)
    }

    async fn reset_client(&self, _state: &ClusterState, client: &HitClient, fault: &str) -> Result<Resets, FaultError> {
        let pids = client.slot.process().and_then(|process| process.pids().ok()).unwrap_or_default();
        reset(&Request::ResetProcesses(pids), fault)
    }

    fn unplug(&self, node: usize) -> io::Result<()> {
        // A machine without power says nothing to its peers.
        simulation::tell(&Request::Unplug(node))
    }
}

/// Reports the beginning of a fault of these nodes.
fn begun(fault: &Fault, applied: io::Result<()>, state: &ClusterState, nodes: &[usize]) -> Result<Receipt, FaultError> {
    applied.map_err(|error| FaultError::failed(&fault.to_string(), error))?;
    Ok(receipt(fault.kind().about().simulated.unwrap_or_default(), state.names_of(nodes)))
}

/// Creates the receipt of an exact effect, which needs no measurement.
pub(in crate::fault) fn receipt(verb: &str, nodes: Vec<String>) -> Receipt {
    Receipt::new(nodes, Evidence::Simulated(SimulatedEffect { verb: verb.to_owned(), links: None }))
}

/// Reports the end of a fault of these nodes.
fn healed(undone: io::Result<()>, state: &ClusterState, nodes: &[usize]) -> Result<Recovery, FaultError> {
    undone.map_err(|error| FaultError::failed("the end of a fault", error))?;
    Ok(receipt("healed", state.names_of(nodes)).into())
}

/// The links of the world.
struct WorldLinks;

#[async_trait]
impl LinkControl for WorldLinks {
    async fn cut(&self, links: &Links) -> Result<(), String> {
        simulation::tell(&Request::Cut(links.clone())).map_err(|error| error.to_string())
    }

    async fn silent(&self, _: &Links) -> Result<Links, String> {
        simulation::ask(&Request::CutLinks).map_err(|error| error.to_string())
    }
}

/// Resets the connections that a request names.
fn reset(request: &Request, fault: &str) -> Result<Resets, FaultError> {
    let destroyed = simulation::ask(request).map_err(|error| FaultError::failed(fault, error))?;
    Ok(Resets { destroyed, left: Vec::new() })
}

struct TreatedLinks {
    fault: Fault,
    hit: Resolved,
}

/// Gives the links the sum of the active packet faults, and of one that begins.
fn treat_links(state: &ClusterState, new: Option<&TreatedLinks>) -> io::Result<()> {
    let names = state.names();
    let mut wanted = LinkFaults::default();
    for TreatedLinks { fault, hit } in state.faults().all().chain(new) {
        fault.affect_links(hit, &names, &mut wanted);
    }
    simulation::tell(&Request::Treat(wanted.packets.into_iter().collect()))
}

#[async_trait]
impl ActiveFault for TreatedLinks {
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        healed(treat_links(state, None), state, self.hit.nodes())
    }
}

struct WrongClocks(Vec<usize>);

fn set_clocks(nodes: &[usize], settings: ClockSettings) -> io::Result<()> {
    nodes.iter().try_for_each(|node| simulation::tell(&Request::SetClocks(*node, settings)))
}

#[async_trait]
impl ActiveFault for WrongClocks {
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        healed(set_clocks(&self.0, ClockSettings::RIGHT), state, &self.0)
    }
}

struct StalledNodes(Vec<usize>);

/// Holds one thread of each node where that does most harm: at a lock, an fsync or a send.
fn stall_threads(nodes: Vec<usize>, site: &mut Site<'_>) -> Injection {
    let names = site.state.names_of(&nodes);
    let fault = format!("thread {}", names.join("+"));
    let points = nodes.iter().map(|node| (*node, *STALL_POINTS.choose(site.rng).expect("there are points")));
    let points: Vec<(usize, StallPoint)> = points.collect();

    Injection::pending(StalledNodes(nodes), async move {
        let stalled = try_join_all(points.into_iter().map(|(node, point)| stall(node, point))).await;
        let stalled = stalled.map_err(|error| FaultError::failed(&fault, error))?;

        let described: Vec<String> =
            stalled.into_iter().flatten().map(|it| format!("`{}` at `{}`", it.name, it.call)).collect();
        if described.is_empty() {
            return Err(FaultError::Inapplicable(format!("no thread of {} has made a call", names.join("+"))));
        }
        Ok(receipt(&format!("stalled thread {} on", described.join(" and ")), names))
    })
}

/// Waits until a thread of a node is held at a point, or else at any call.
async fn stall(node: usize, point: StallPoint) -> io::Result<Option<StalledThread>> {
    for point in [point, StallPoint::Any] {
        simulation::tell(&Request::Stall(node, point))?;
        for _ in 0..STALL_LOOKS {
            sleep(STALL_POLL_INTERVAL).await;
            if let Some(thread) = simulation::ask(&Request::Stalled(node))? {
                return Ok(Some(thread));
            }
        }
    }
    simulation::tell(&Request::Release(node)).map(|()| None)
}

#[async_trait]
impl ActiveFault for StalledNodes {
    async fn recover(self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        healed(self.0.iter().try_for_each(|node| simulation::tell(&Request::Release(*node))), state, &self.0)
    }
}
