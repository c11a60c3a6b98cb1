//! Faults in a simulated world.
//!
//! Faults overlap, so the end of one undoes nothing by itself. The state of a node or a link is derived from all active
//! faults whenever one has begun or ended: see [`SimInjector::settle`] and [`SimInjector::update_links`].

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use grudge_nodes::replica::{NodeId, Time};
use grudge_nodes::runtime::sim::{Death, DirectedLink, World};
use rand_chacha::ChaCha8Rng;

use super::member::{Administrator, Progress, Replacement, Standing};
use super::protocol::SimReplica;
use crate::cluster::Crash;
use crate::console::simulated::contain;
use crate::fault::simulation::{LinkFaults, NodeFaults, simulated_packets};
use crate::fault::targets::{ClientCandidates, ClusterView, Resolved};
use crate::fault::{
    BackendKind, BegunFault, Evidence, Fault, FaultError, FaultKind, InjectedFault, NamedLink, Proof, Receipt,
    SimulatedEffect,
};
use crate::nemesis::{Backend, FailpointStop, target_rng};

/// The nodes that have lost their disks, and therefore start as members that join.
pub(super) type ReplacedNodes = Arc<Mutex<BTreeSet<NodeId>>>;

/// A simulated cluster. Its faults take no time but for `member`, whose proofs are pending until the world has run.
pub(super) struct SimCluster<P: SimReplica>(Mutex<SimInjector<P>>);

impl<P: SimReplica> SimCluster<P> {
    pub(super) fn new(world: World<P>, seed: u64, replaced: ReplacedNodes) -> Self {
        let names = world.ids().iter().map(NodeId::to_string).collect();
        let injector = SimInjector {
            world,
            names,
            last_id: 0,
            rng: target_rng(seed),
            active: Vec::new(),
            links: LinkFaults::default(),
            failpoint: None,
            administrator: P::administrator(),
            replacement: None,
            replaced,
        };

        SimCluster(Mutex::new(injector))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, SimInjector<P>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl<P: SimReplica> Backend for SimCluster<P> {
    async fn start(&self, fault: &Fault, _: &mut ChaCha8Rng) -> Result<InjectedFault, FaultError> {
        contain(|| self.lock().start(fault)).map_err(FaultError::Inapplicable)
    }

    async fn stop(&self, active: InjectedFault) -> Result<Receipt, FaultError> {
        Ok(contain(|| self.lock().stop(active.id)))
    }

    async fn begin(&self, fault: &Fault, rng: &mut ChaCha8Rng) -> Result<BegunFault, FaultError> {
        let InjectedFault { id, fault, receipt } = self.start(fault, rng).await?;
        let proof = match self.lock().replacement_of(id) {
            Some(replacement) => replacement.seek(Standing::Absent, receipt),
            None => Proof::Complete(receipt),
        };
        Ok(BegunFault { id, fault, proof })
    }

    async fn end(&self, begun: BegunFault) -> Result<Proof, FaultError> {
        begun.proof.receipt().await?;
        contain(|| self.lock().end(begun.id))
    }

    async fn heal_all(&self) -> Result<Vec<Receipt>, FaultError> {
        contain(|| self.lock().world.calm());
        Ok(Vec::new())
    }

    /// Returns none, because the world reports a replica that has failed as a violation.
    fn crashes(&self) -> Vec<Crash> {
        Vec::new()
    }

    async fn arm(&self, failpoint: &FailpointStop) -> Result<(), FaultError> {
        self.lock().arm(failpoint.clone());
        Ok(())
    }

    async fn disarm(&self) -> Result<(), FaultError> {
        contain(|| self.lock().disarm());
        Ok(())
    }
}

/// A world with its active faults and its armed failpoint.
pub(super) struct SimInjector<P: SimReplica> {
    pub(super) world: World<P>,
    /// The nodes' names, in order.
    pub(super) names: Vec<String>,
    last_id: u64,
    /// All faults draw their targets from it, since they begin one after the other.
    rng: ChaCha8Rng,
    /// In the order in which they began.
    active: Vec<SimFault>,
    links: LinkFaults,
    failpoint: Option<SimFailpoint>,
    administrator: Option<Box<dyn Administrator<P>>>,
    /// The fault `member`, of which at most one is active.
    replacement: Option<Replacement>,
    replaced: ReplacedNodes,
}

struct SimFailpoint {
    failpoint: FailpointStop,
    /// The node that has stopped there.
    stopped: Option<NodeId>,
}

struct SimFault {
    id: u64,
    /// With exact targets.
    fault: Fault,
    hit: Resolved,
}

impl SimFault {
    fn hits(&self, node: usize) -> bool {
        self.hit.nodes().contains(&node)
    }
}

impl<P: SimReplica> SimInjector<P> {
    /// Arms a failpoint.
    fn arm(&mut self, failpoint: FailpointStop) {
        let nth = u32::try_from(failpoint.nth).unwrap_or(u32::MAX);
        self.world.arm(failpoint.point, self.node_of(&failpoint), nth);
        self.failpoint = Some(SimFailpoint { failpoint, stopped: None });
    }

    /// Handles a node that has stopped at a failpoint. Returns true if a fault waits for it; otherwise it goes on.
    pub(super) fn halted(&mut self, node: NodeId) -> bool {
        if let Some(SimFailpoint { stopped: stopped @ None, .. }) = &mut self.failpoint {
            *stopped = Some(node);
            return true;
        }
        self.settle(index(node));
        false
    }

    /// Disarms the failpoint. A node that has stopped there goes on, unless a fault prevents that.
    fn disarm(&mut self) {
        let Some(SimFailpoint { failpoint, stopped, .. }) = self.failpoint.take() else { return };
        self.world.disarm(failpoint.point, self.node_of(&failpoint));
        if let Some(node) = stopped {
            self.settle(index(node));
        }
    }

    /// Returns the node for which a failpoint is armed, or `None` if it is armed for all.
    fn node_of(&self, failpoint: &FailpointStop) -> Option<NodeId> {
        let name = failpoint.node.as_ref()?;
        self.names.iter().position(|other| other == name).map(id)
    }

    /// Injects a fault. Returns it with exact targets.
    ///
    /// # Errors
    /// It has no target at the moment; nothing was done.
    fn start(&mut self, fault: &Fault) -> Result<InjectedFault, String> {
        fault.check_backend(BackendKind::Simulation)?;

        // As on real processes, a node that has stopped at a failpoint counts as running.
        let runs = |node: &usize| self.world.replica(id(*node)).is_some() && !self.faults_of(*node).paused;
        let running: Vec<usize> = (0..self.names.len()).filter(runs).collect();
        let leader = self.world.leader().map(index);
        let view = ClusterView {
            names: &self.names,
            roles: &[],
            leader,
            running: &running,
            clients: ClientCandidates::default(),
        };

        let others = self.active.iter().map(|other| (other.fault.kind().about(), &other.hit)).collect();
        let (hit, exact) = fault.choose_targets(&view, others, &mut self.rng)?;
        let receipt = self.receipt(fault.kind().about().simulated.unwrap_or_default(), &hit);

        self.last_id += 1;
        if fault.kind() == FaultKind::Member {
            self.replacement = Some(self.plan_replacement(id(hit.nodes()[0]))?);
        }
        self.active.push(SimFault { id: self.last_id, fault: exact.clone(), hit: hit.clone() });

        for node in hit.nodes().iter().copied() {
            fault.begin_simulated(id(node), &mut self.world);
            self.settle(node);
        }

        self.update_links();
        Ok(InjectedFault { id: self.last_id, fault: exact, receipt })
    }

    fn plan_replacement(&mut self, node: NodeId) -> Result<Replacement, String> {
        self.administrator.as_ref().ok_or("this system has no dynamic membership")?;

        match self.names.len() {
            1 => Err(format!("{node} is the only member")),
            _ => Ok(Replacement::new(self.last_id, node)),
        }
    }

    fn replacement_of(&mut self, number: u64) -> Option<&mut Replacement> {
        self.replacement.as_mut().filter(|replacement| replacement.id == number)
    }

    /// Returns the latest time for the next call of [`SimInjector::change_members`].
    pub(super) fn wake(&self) -> Time {
        self.replacement.as_ref().and_then(|replacement| replacement.wake(self.world.now())).unwrap_or(Time::MAX)
    }

    /// Takes the next step of the fault `member`, if one is due.
    pub(super) fn change_members(&mut self) {
        let (Some(replacement), Some(administrator)) = (&mut self.replacement, &mut self.administrator) else { return };
        let Replacement { id: number, node, .. } = *replacement;

        match replacement.advance(&mut self.world, administrator.as_mut()) {
            Some(Progress::Removed) => {
                self.world.replace_disk(node);
                self.replaced.lock().unwrap_or_else(PoisonError::into_inner).insert(node);
                self.settle(index(node));
            }
            Some(Progress::Added) => self.settle(index(node)),
            Some(Progress::Joined) => {
                self.replacement = None;
                self.stop(number);
            }
            None => {}
        }
    }

    /// Gives up a change of members that is under way, so that its proof fails.
    pub(super) fn abandon_change(&mut self) {
        self.replacement = None;
    }

    /// Ends the fault of this number, or begins to.
    fn end(&mut self, number: u64) -> Result<Proof, FaultError> {
        let member = self.active.iter().find(|active| active.id == number && active.fault.kind() == FaultKind::Member);
        let Some(receipt) = member.map(|member| self.receipt("joined", &member.hit)) else {
            return Ok(Proof::Complete(self.stop(number)));
        };

        let replacement =
            self.replacement_of(number).ok_or_else(|| FaultError::no_receipt("member", "the run is over"))?;
        Ok(replacement.seek(Standing::Listed, receipt))
    }

    /// Ends the fault of this number at once.
    fn stop(&mut self, number: u64) -> Receipt {
        let position = self.active.iter().position(|other| other.id == number);
        let position = position.expect("the scheduler stops only active faults");
        let SimFault { fault, hit, .. } = self.active.remove(position);
        for node in hit.nodes().iter().copied() {
            fault.end_simulated(id(node), &mut self.world);
            self.settle(node);
        }

        self.update_links();
        self.receipt("healed", &hit)
    }

    /// Gives a node the state that all active faults together want.
    fn settle(&mut self, node: usize) {
        let wanted = self.faults_of(node);
        self.world.disk(id(node), wanted.disk);

        if wanted.paused {
            self.world.pause(id(node));
        } else if !self.is_stopped_at_failpoint(node) {
            self.world.resume(id(node));
        }

        let stays_down = match self.world.death(id(node)) {
            // A node would die of the same cause again.
            Some(Death::FsyncFailed) => wanted.disk.fsync_error,
            Some(Death::DiskUnreadable) => wanted.disk.read_error,
            _ => false,
        };

        if !stays_down && !wanted.down {
            self.world.restart(id(node));
        }
    }

    /// Returns the combined effect of all active faults on a node.
    fn faults_of(&self, node: usize) -> NodeFaults {
        let mut state = NodeFaults::default();
        for active in self.active.iter().filter(|active| active.hits(node)) {
            active.fault.affect_node(&mut state);
        }

        state.down |= self.replacement.as_ref().is_some_and(|it| it.node == id(node) && it.is_down);
        state
    }

    fn is_stopped_at_failpoint(&self, node: usize) -> bool {
        self.failpoint.as_ref().is_some_and(|failpoint| failpoint.stopped == Some(id(node)))
    }

    /// Gives all links the state that all active faults together want.
    fn update_links(&mut self) {
        let mut wanted = LinkFaults::default();
        for active in &self.active {
            active.fault.affect_links(&active.hit, &self.names, &mut wanted);
        }

        let link = |(from, to): (usize, usize)| DirectedLink { from: id(from), to: id(to) };

        // The world is only touched if something has changed. Its links are then reset and set anew.
        if wanted.cut != self.links.cut {
            self.world.heal();
            self.world.cut(wanted.cut.iter().copied().map(link));
        }

        if wanted.packets != self.links.packets {
            self.world.packets(None);
            for (ends, conditions) in &wanted.packets {
                self.world.packets_on([link(*ends)], Some(simulated_packets(conditions)));
            }
        }

        self.links = wanted;
    }

    /// Creates a receipt for an exact effect, which needs no measurement.
    fn receipt(&self, verb: &str, hit: &Resolved) -> Receipt {
        let links = hit.links().map(|links| links.iter().map(|link| NamedLink::of(*link, &self.names)).collect());
        let effect = SimulatedEffect { verb: verb.to_owned(), links };
        let nodes = hit.nodes().iter().map(|node| self.names[*node].clone()).collect();
        Receipt { nodes, evidence: Evidence::Simulated(effect), took: Duration::ZERO }
    }
}

/// Converts an index, which counts from 0, to a node id, which counts from 1.
fn id(index: usize) -> NodeId {
    NodeId(index as u64 + 1)
}

fn index(node: NodeId) -> usize {
    usize::try_from(node.0).unwrap_or(usize::MAX) - 1
}
