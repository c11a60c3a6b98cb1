//! Faults in a world in virtual time.
//!
//! Faults overlap, so the end of one undoes nothing by itself. The state of a node or a link is derived from all active
//! faults whenever one has begun or ended: see [`SimInjector::settle`] and [`SimInjector::update_links`].

use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use futures::FutureExt;
use grudge_linux::mutex;
use grudge_testbed::cluster::Crash;
use grudge_testbed::cluster::maelstrom::MessageRule;
use grudge_testbed::fault::simulation::{LinkFaults, NodeFaults, Outage};
use grudge_testbed::fault::targets::{ClientCandidates, ClusterView, Resolved};
use grudge_testbed::fault::{
    BackendKind, BegunFault, Evidence, Fault, FaultError, FaultKind, InjectedFault, NamedLink, Proof, Receipt,
    SimulatedEffect, Standing,
};
use grudge_testbed::nemesis::{Backend, FailpointStop, target_rng};
use rand_chacha::ChaCha8Rng;

use super::member::{Progress, Replacement};
use super::world::World;

/// A simulated cluster. Its faults take no time but for `member`. Its proofs, and the first one of `messages`, are pending
/// until the world has run.
pub(super) struct SimCluster(Mutex<SimInjector>);

impl SimCluster {
    pub(super) fn new(world: Box<dyn World>, seed: u64) -> SimCluster {
        let injector = SimInjector {
            names: world.names(),
            world,
            last_id: 0,
            rng: target_rng(seed),
            active: Vec::new(),
            everywhere: NodeFaults::default(),
            failpoint: None,
            replacement: None,
        };

        SimCluster(Mutex::new(injector))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, SimInjector> {
        mutex::lock(&self.0)
    }
}

#[async_trait]
impl Backend for SimCluster {
    async fn start(&self, fault: &Fault, _: &mut ChaCha8Rng) -> Result<InjectedFault, FaultError> {
        self.lock().start(fault).map_err(FaultError::Inapplicable)
    }

    async fn stop(&self, active: InjectedFault) -> Result<Receipt, FaultError> {
        Ok(self.lock().stop(active.id))
    }

    async fn begin(&self, fault: &Fault, rng: &mut ChaCha8Rng) -> Result<BegunFault, FaultError> {
        let InjectedFault { id, fault, receipt } = self.start(fault, rng).await?;
        let proof = self.lock().proof_of_beginning(id, receipt);
        Ok(BegunFault { id, fault, proof })
    }

    async fn end(&self, begun: BegunFault) -> Result<Proof, FaultError> {
        if !begun.fault.kind().about().may_wait_in_vain {
            begun.proof.receipt().await?;
        }
        self.lock().end(begun.id)
    }

    async fn heal_all(&self) -> Result<Vec<Receipt>, FaultError> {
        self.lock().world.heal();
        Ok(Vec::new())
    }

    /// Returns none, because the loop has the crashes from the events of the world.
    fn crashes(&self) -> Vec<Crash> {
        Vec::new()
    }

    async fn arm(&self, failpoint: &FailpointStop) -> Result<(), FaultError> {
        self.lock().arm(failpoint.clone());
        Ok(())
    }

    async fn disarm(&self) -> Result<(), FaultError> {
        self.lock().disarm();
        Ok(())
    }
}

/// A world with its active faults and its armed failpoint.
pub(super) struct SimInjector {
    pub(super) world: Box<dyn World>,
    /// The nodes' names, in order.
    pub(super) names: Vec<String>,
    last_id: u64,
    /// All faults draw their targets from it, since they begin one after the other.
    rng: ChaCha8Rng,
    /// In the order in which they began.
    active: Vec<SimFault>,
    /// The state that all nodes are to have beside the faults, on a branch.
    everywhere: NodeFaults,
    failpoint: Option<SimFailpoint>,
    /// The fault `member`, of which at most one is active.
    replacement: Option<Replacement>,
}

struct SimFailpoint {
    failpoint: FailpointStop,
    /// The node that has stopped there.
    stopped: Option<usize>,
}

struct SimFault {
    id: u64,
    /// With exact targets.
    fault: Fault,
    hit: Resolved,
    /// Present for the fault `messages`.
    rule: Option<MessageRule>,
}

impl SimFault {
    fn hits(&self, node: usize) -> bool {
        self.hit.nodes().contains(&node)
    }
}

impl SimInjector {
    /// Arms a failpoint.
    fn arm(&mut self, failpoint: FailpointStop) {
        self.world.arm(&failpoint);
        self.failpoint = Some(SimFailpoint { failpoint, stopped: None });
    }

    /// Handles a node that has stopped at a failpoint. Returns true if a fault waits for it; otherwise it goes on.
    pub(super) fn halted(&mut self, name: &str) -> bool {
        let node = self.names.iter().position(|other| other == name).expect("a world names only its own nodes");
        if let Some(SimFailpoint { stopped: stopped @ None, .. }) = &mut self.failpoint {
            *stopped = Some(node);
            return true;
        }

        self.settle(node);
        false
    }

    /// Disarms the failpoint. A node that has stopped there goes on, unless a fault prevents that.
    fn disarm(&mut self) {
        let Some(SimFailpoint { failpoint, stopped }) = self.failpoint.take() else { return };
        self.world.disarm(&failpoint);
        if let Some(node) = stopped {
            self.settle(node);
        }
    }

    /// Gives all nodes this state, beside what the active faults want.
    pub(super) fn set_everywhere(&mut self, state: NodeFaults) {
        self.everywhere = state;
        for node in 0..self.names.len() {
            self.settle(node);
        }
    }

    /// Injects a fault. Returns it with exact targets.
    ///
    /// # Errors
    /// It has no target at the moment; nothing was done.
    fn start(&mut self, fault: &Fault) -> Result<InjectedFault, String> {
        fault.check_backend(BackendKind::Simulation)?;

        // As on real processes, a node that has stopped at a failpoint counts as running.
        let runs = |node: &usize| self.world.has_process(*node) && !self.faults_of(*node).paused;
        let running: Vec<usize> = (0..self.names.len()).filter(runs).collect();
        let view = ClusterView {
            names: &self.names,
            roles: &[],
            leader: self.world.leader(),
            running: &running,
            clients: ClientCandidates::default(),
        };

        let others = self.active.iter().map(|other| (other.fault.kind().about(), &other.hit)).collect();
        let (hit, exact) = fault.choose_targets(&view, others, &mut self.rng)?;
        let receipt = self.receipt(fault.kind().about().simulated.unwrap_or_default(), &hit);

        if fault.kind() == FaultKind::Restore {
            self.world.restore()?;
        }

        self.last_id += 1;
        if fault.kind() == FaultKind::Member {
            self.replacement = Some(self.plan_replacement(hit.nodes()[0])?);
        }
        let rule = if let Fault::Messages(messages) = &exact { Some(messages.rule(&hit)) } else { None };
        self.active.push(SimFault { id: self.last_id, fault: exact.clone(), hit: hit.clone(), rule });

        for node in hit.nodes().iter().copied() {
            self.settle(node);
        }

        self.update_links();
        Ok(InjectedFault { id: self.last_id, fault: exact, receipt })
    }

    /// Returns the proof that the fault of this number has acted. For most, that is the receipt of their injection.
    fn proof_of_beginning(&mut self, number: u64, receipt: Receipt) -> Proof {
        if let Some(rule) = self.active.iter().find(|active| active.id == number).and_then(|it| it.rule.as_ref()) {
            return Proof::Pending(rule.first_hit(receipt.nodes).boxed().shared());
        }

        match self.replacement_of(number) {
            Some(replacement) => replacement.seek(Standing::Absent, receipt),
            None => Proof::Complete(receipt),
        }
    }

    fn plan_replacement(&mut self, node: usize) -> Result<Replacement, String> {
        assert!(self.replacement.is_none(), "a second fault `member` conflicts with the first");
        if self.world.membership().is_none() {
            return Err("this system has no dynamic membership".to_owned());
        }

        let name = self.names[node].clone();
        match self.names.len() {
            1 => Err(format!("{name} is the only member")),
            _ => Ok(Replacement::new(self.last_id, node, name)),
        }
    }

    fn replacement_of(&mut self, number: u64) -> Option<&mut Replacement> {
        self.replacement.as_mut().filter(|replacement| replacement.id == number)
    }

    /// Returns the latest time for the next call of [`SimInjector::change_members`].
    pub(super) fn wake(&self) -> Duration {
        self.replacement.as_ref().and_then(|replacement| replacement.wake(self.world.now())).unwrap_or(Duration::MAX)
    }

    /// Takes the next step of the fault `member`, if one is due.
    pub(super) fn change_members(&mut self) {
        let Some(replacement) = &mut self.replacement else { return };
        let Replacement { id: number, node, .. } = *replacement;

        let now = self.world.now();
        let members = self.world.membership().expect("a replacement is planned only where members can change");
        match replacement.advance(now, members) {
            Some(Progress::Changed) => self.settle(node),
            Some(Progress::Joined) => {
                self.replacement = None;
                self.stop(number);
            }
            None => {}
        }
    }

    pub(super) fn is_changing_members(&self) -> bool {
        self.replacement.is_some()
    }

    /// Gives up a change of members that is under way, so that its proof fails. That is a violation if the members have
    /// had their time, and no other fault.
    pub(super) fn abandon_change(&mut self, has_had_time: bool) {
        let Some(replacement) = self.replacement.take() else { return };

        let is_stuck = has_had_time && self.active.len() == 1 && !self.world.has_broken_node();
        if let Some((standing, members)) = replacement.sought().zip(self.world.membership()).filter(|_| is_stuck) {
            members.note_stuck(replacement.node, standing);
        }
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
        let SimFault { hit, rule, .. } = self.active.remove(position);
        for node in hit.nodes().iter().copied() {
            self.settle(node);
        }

        self.update_links();
        let healed = self.receipt("healed", &hit);
        match rule {
            Some(rule) => rule.into_receipt(healed.nodes),
            None => healed,
        }
    }

    /// Gives a node the state that all active faults together want.
    fn settle(&mut self, node: usize) {
        let wanted = self.faults_of(node);
        self.world.set_node(node, &wanted);
    }

    /// Returns the combined effect of all active faults on a node.
    fn faults_of(&self, node: usize) -> NodeFaults {
        let mut state = self.everywhere;
        for active in self.active.iter().filter(|active| active.hits(node)) {
            active.fault.affect_node(&mut state);
        }

        if self.replacement.as_ref().is_some_and(|replacement| replacement.node == node && replacement.is_down) {
            state.down.get_or_insert(Outage::Kill);
        }

        state.held = self.failpoint.as_ref().is_some_and(|failpoint| failpoint.stopped == Some(node));
        state
    }

    /// Gives all links the state that all active faults together want.
    fn update_links(&mut self) {
        let mut wanted = LinkFaults::default();
        for active in &self.active {
            active.fault.affect_links(&active.hit, &self.names, &mut wanted);
            wanted.messages.extend(active.rule.clone());
        }
        self.world.set_links(wanted);
    }

    /// Creates a receipt for an exact effect, which needs no measurement.
    fn receipt(&self, verb: &str, hit: &Resolved) -> Receipt {
        let links = hit.links().map(|links| links.iter().map(|link| NamedLink::of(*link, &self.names)).collect());
        let effect = SimulatedEffect { verb: verb.to_owned(), links };
        let nodes = hit.nodes().iter().map(|node| self.names[*node].clone()).collect();
        Receipt { nodes, evidence: Evidence::Simulated(effect), took: Duration::ZERO }
    }
}
