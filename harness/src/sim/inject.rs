//! Faults in a simulated world.
//!
//! Faults overlap, so the end of one undoes nothing by itself. The state of a node or a link is derived from all active
//! faults whenever one has begun or ended: see [`SimInjector::settle`] and [`SimInjector::update_links`].

use std::time::Duration;

use grudge_nodes::replica::NodeId;
use grudge_nodes::sim::{Death, DirectedLink, World};
use rand_chacha::ChaCha8Rng;

use super::protocol::SimReplica;
use crate::fault::simulation::{LinkFaults, NodeFaults};
use crate::fault::targets::{ClientCandidates, ClusterView, Resolved, arrow};
use crate::fault::{BackendKind, Evidence, Fault, Receipt};
use crate::nemesis::{FailpointStop, StepId, target_rng};

/// The active faults and the armed failpoint of a simulated cluster.
pub(super) struct SimInjector {
    names: Vec<String>,
    rng: ChaCha8Rng,
    /// In the order in which they began.
    active: Vec<SimFault>,
    links: LinkFaults,
    failpoint: Option<SimFailpoint>,
}

struct SimFailpoint {
    step: StepId,
    failpoint: FailpointStop,
    /// The node that has stopped there.
    stopped: Option<NodeId>,
}

struct SimFault {
    step: StepId,
    /// With exact targets.
    fault: Fault,
    hit: Resolved,
}

impl SimFault {
    fn hits(&self, node: usize) -> bool {
        self.hit.nodes().contains(&node)
    }
}

impl SimInjector {
    /// Creates the injector of a cluster with this number of nodes.
    pub(super) fn new(nodes: usize, seed: u64) -> SimInjector {
        let names = (1..=nodes).map(|id| NodeId(id as u64).to_string()).collect();
        SimInjector { names, rng: target_rng(seed), active: Vec::new(), links: LinkFaults::default(), failpoint: None }
    }

    /// The nodes' names, in order.
    pub(super) fn names(&self) -> &[String] {
        &self.names
    }

    /// Arms a failpoint.
    pub(super) fn arm<P: SimReplica>(&mut self, world: &mut World<P>, step: StepId, failpoint: FailpointStop) {
        let nth = u32::try_from(failpoint.nth).unwrap_or(u32::MAX);
        world.arm(failpoint.point, self.node_of(&failpoint), nth);
        self.failpoint = Some(SimFailpoint { step, failpoint, stopped: None });
    }

    /// Handles a node that has stopped at a failpoint. Returns the step that waits for it; without one, the node goes on.
    pub(super) fn halted<P: SimReplica>(&mut self, world: &mut World<P>, node: NodeId) -> Option<StepId> {
        if let Some(SimFailpoint { step, stopped: stopped @ None, .. }) = &mut self.failpoint {
            *stopped = Some(node);
            return Some(*step);
        }
        self.settle(world, index(node));
        None
    }

    /// Disarms the failpoint. A node that has stopped there goes on, unless a fault prevents that.
    pub(super) fn disarm<P: SimReplica>(&mut self, world: &mut World<P>) {
        let Some(SimFailpoint { failpoint, stopped, .. }) = self.failpoint.take() else { return };
        world.disarm(failpoint.point, self.node_of(&failpoint));
        if let Some(node) = stopped {
            self.settle(world, index(node));
        }
    }

    /// The node for which a failpoint is armed; none if it is armed for all.
    fn node_of(&self, failpoint: &FailpointStop) -> Option<NodeId> {
        let name = failpoint.node.as_ref()?;
        self.names.iter().position(|known| known == name).map(id)
    }

    /// Injects a fault. Returns it with exact targets.
    ///
    /// # Errors
    /// It has no target at the moment; nothing was done.
    pub(super) fn start<P: SimReplica>(
        &mut self,
        world: &mut World<P>,
        step: StepId,
        fault: &Fault,
    ) -> Result<(Fault, Receipt), String> {
        fault.check_backend(BackendKind::Simulation)?;
        // As on real processes, a node that has stopped at a failpoint counts as running.
        let runs = |node: &usize| world.replica(id(*node)).is_some() && !self.state_of(*node).paused;
        let running: Vec<usize> = (0..self.names.len()).filter(runs).collect();
        let leader = world.leader().map(index);
        let view = ClusterView { names: &self.names, leader, running: &running, clients: ClientCandidates::default() };
        let others = self.active.iter().map(|other| (other.fault.kind().about(), &other.hit)).collect();
        let (hit, exact) = fault.choose_targets(&view, others, &mut self.rng)?;
        let receipt = self.receipt(fault.kind().about().simulated.unwrap_or_default(), &hit);
        self.active.push(SimFault { step, fault: exact.clone(), hit: hit.clone() });
        for node in hit.nodes().iter().copied() {
            fault.begin_simulated(id(node), world);
            self.settle(world, node);
        }
        self.update_links(world);
        Ok((exact, receipt))
    }

    /// Ends a fault, and returns it.
    pub(super) fn stop<P: SimReplica>(&mut self, world: &mut World<P>, step: StepId) -> (Fault, Receipt) {
        let place = self.active.iter().position(|other| other.step == step);
        let place = place.expect("the scheduler stops only active faults");
        let SimFault { fault, hit, .. } = self.active.remove(place);
        for node in hit.nodes().iter().copied() {
            fault.end_simulated(id(node), world);
            self.settle(world, node);
        }
        self.update_links(world);
        let receipt = self.receipt("healed", &hit);
        (fault, receipt)
    }

    /// Gives a node the state that all active faults together want.
    fn settle<P: SimReplica>(&self, world: &mut World<P>, node: usize) {
        let wanted = self.state_of(node);
        world.disk(id(node), wanted.disk);
        if wanted.paused {
            world.pause(id(node));
        } else if !self.is_stopped_at_failpoint(node) {
            world.resume(id(node));
        }
        let stays_down = match world.death(id(node)) {
            // A node would die of the same cause again.
            Some(Death::FsyncFailed) => wanted.disk.fsync_error,
            Some(Death::DiskUnreadable) => wanted.disk.read_error,
            _ => false,
        };
        if !stays_down && !wanted.down {
            world.restart(id(node));
        }
    }

    fn state_of(&self, node: usize) -> NodeFaults {
        let mut state = NodeFaults::default();
        for active in self.active.iter().filter(|active| active.hits(node)) {
            active.fault.affect_node(&mut state);
        }
        state
    }

    fn is_stopped_at_failpoint(&self, node: usize) -> bool {
        self.failpoint.as_ref().is_some_and(|failpoint| failpoint.stopped == Some(id(node)))
    }

    /// Gives all links the state that all active faults together want.
    fn update_links<P: SimReplica>(&mut self, world: &mut World<P>) {
        let mut wanted = LinkFaults::default();
        for active in &self.active {
            active.fault.affect_links(&active.hit, &self.names, &mut wanted);
        }
        let link = |(from, to): (usize, usize)| DirectedLink { from: id(from), to: id(to) };
        if wanted.cut != self.links.cut {
            world.heal();
            world.cut(wanted.cut.iter().copied().map(link));
        }
        if wanted.packets != self.links.packets {
            world.packets(None);
            for (links, packets) in &wanted.packets {
                world.packets_on(links.iter().copied().map(link), Some(*packets));
            }
        }
        self.links = wanted;
    }

    /// A receipt for an exact effect, which needs no measurement.
    fn receipt(&self, verb: &str, hit: &Resolved) -> Receipt {
        let links = hit.links().map(|links| links.iter().map(|link| arrow(*link, &self.names)).collect::<Vec<_>>());
        let done = links.map_or_else(|| verb.to_owned(), |links| format!("{verb} {}", links.join(" ")));
        let nodes = hit.nodes().iter().map(|node| self.names[*node].clone()).collect();
        Receipt { nodes, evidence: Evidence::Simulated(done), took: Duration::ZERO }
    }
}

fn id(index: usize) -> NodeId {
    NodeId(index as u64 + 1)
}

fn index(node: NodeId) -> usize {
    usize::try_from(node.0).unwrap_or(usize::MAX) - 1
}
