//! The interface of a kind of fault.

use std::fmt;
use std::time::Duration;

use futures::future::BoxFuture;
use grudge_linux::net::Links;
use grudge_system::System;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use super::about::{About, BackendKind};
use super::active::{ActiveFault, cut_links};
use super::calls::Job;
use super::simulation::{LinkFaults, NodeFaults};
use super::targets::{Resolved, Selector};
use super::{FaultError, Proof, Receipt};
use crate::cluster::{Cluster, ClusterState};

/// A kind of fault: its parameters, and all that the rest of the harness does with it.
pub(crate) trait Definition: Clone + Send + Sync + 'static {
    /// Facts that do not depend on parameters.
    const ABOUT: &'static About;

    /// Nodes, links or clients.
    type Target: Selector + fmt::Display;

    fn target(&self) -> &Self::Target;

    fn target_mut(&mut self) -> &mut Self::Target;

    /// Draws the other parameters, for random plans.
    fn draw(target: Self::Target, rng: &mut ChaCha8Rng) -> Self;

    /// Draws a fault from what follows its kind in a list of faults: usually its targets.
    ///
    /// # Errors
    /// A sentence that lists what there is.
    fn parse(text: &str, rng: &mut ChaCha8Rng) -> Result<Self, String> {
        Ok(Self::draw(Selector::parse(text)?, rng))
    }

    /// Returns the text from which [`Definition::parse`] makes it.
    fn selection(&self) -> String {
        self.target().to_string()
    }

    /// Draws anew what that text leaves open.
    fn redraw(&self, rng: &mut ChaCha8Rng) -> Self {
        Self::draw(self.target().clone(), rng)
    }

    /// Checks that a system declares what it needs.
    ///
    /// # Errors
    /// The end of a sentence that names what is missing.
    fn check_system(&self, _system: &System) -> Result<(), String> {
        Ok(())
    }

    /// Returns for how long its nodes may report failures because of it.
    fn harm(&self, _system: &System) -> Harm {
        Harm::None
    }

    /// Returns the targets for random plans, with their weights.
    fn likely_targets() -> Vec<(u32, Self::Target)> {
        Self::Target::likely()
    }

    /// Writes its other parameters after the targets, with a space before: ` slow by 20ms`.
    fn fmt_parameters(&self, _f: &mut fmt::Formatter<'_>) -> fmt::Result {
        Ok(())
    }

    /// Checks its parameters.
    ///
    /// # Errors
    /// A sentence with the limits.
    fn check(&self) -> Result<(), &'static str> {
        Ok(())
    }

    /// Checks that a backend that supports this kind of fault supports these parameters.
    ///
    /// # Errors
    /// A sentence that names the parameter.
    fn check_backend(&self, _backend: BackendKind) -> Result<(), String> {
        Ok(())
    }

    /// Returns true if it makes no sense in a cluster of one node.
    fn needs_two_nodes(&self) -> bool {
        false
    }

    /// Returns all nodes that it names.
    fn node_names(&self) -> Vec<&str> {
        self.target().node_names()
    }

    /// Renames the nodes that it names.
    fn rename_nodes(&mut self, rename: &dyn Fn(&str) -> String) {
        self.target_mut().rename_nodes(rename);
    }

    /// Returns simpler faults, for minimising a test.
    fn simpler(&self) -> Vec<Self> {
        self.with_simpler_targets()
    }

    /// Returns the same fault with less specific targets.
    fn with_simpler_targets(&self) -> Vec<Self> {
        let with = |target: Self::Target| {
            let mut fault = self.clone();
            *fault.target_mut() = target;
            fault
        };
        self.target().simpler().into_iter().map(with).collect()
    }

    /// Returns the reason why it cannot begin beside the faults that are active, if it cannot.
    fn conflict(&self, _hit: &Resolved, _active: &OtherFaults<'_>) -> Option<String> {
        None
    }

    /// Returns the nodes that cannot complete any request of a client while it is active, and their state in words. Its
    /// targets must be exact.
    fn silenced(&self) -> Option<(Vec<&str>, &'static str)> {
        None
    }

    /// Returns what it has to wait for before it can hit these targets, if anything. It is asked again afterwards.
    fn obstacle(&self, _hit: &Resolved, _state: &ClusterState) -> Option<BoxFuture<'static, ()>> {
        None
    }

    /// Injects it into real processes. The cluster's lock is held, so a measurement that takes more than milliseconds
    /// must be left [pending](Injection::pending).
    fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> impl Future<Output = Injection> + Send;

    /// Adds its part to the state of a simulated node that it hits.
    fn affect_node(&self, _node: &mut NodeFaults) {}

    /// Adds its part to the state of the simulated links.
    fn affect_links(&self, _hit: &Resolved, _names: &[String], _links: &mut LinkFaults) {}
}

/// The time for which a correct node may give up, or panic, because of a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Harm {
    None,
    WhileActive,
    /// From its beginning on, since damage stays.
    Lasting,
}

/// The place of an injection into real processes.
pub(crate) struct Site<'a> {
    pub cluster: &'a Cluster,
    pub state: &'a mut ClusterState,
    /// The source of all random choices.
    pub rng: &'a mut ChaCha8Rng,
    /// The number that the fault gets.
    pub id: u64,
}

impl Site<'_> {
    /// Describes the work of the fault of that name on a node.
    pub(super) fn job(&self, name: &str, node: usize) -> Job {
        let fault = format!("{name} {}", self.state.processes[node].node.name);
        Job { cluster: self.cluster.shared(), id: self.id, node, fault }
    }
}

/// The result of an injection.
pub(crate) struct Injection {
    /// The part to be undone later; none if the fault was not injected or is undone already.
    pub fault: Option<Box<dyn ActiveFault>>,
    pub proof: Result<Proof, FaultError>,
}

impl Injection {
    /// Reports an injection that may have had an effect even without a receipt: it is undone in any case.
    pub(crate) fn partial(fault: impl ActiveFault, receipt: Result<Receipt, FaultError>) -> Injection {
        Injection { fault: Some(Box::new(fault)), proof: receipt.map(Proof::Complete) }
    }

    /// Reports an injection that undoes itself when it fails.
    pub(crate) fn whole<F: ActiveFault>(injected: Result<(F, Receipt), FaultError>) -> Injection {
        match injected {
            Ok((fault, receipt)) => Injection::partial(fault, Ok(receipt)),
            Err(error) => Injection::failed(error),
        }
    }

    /// Reports an injection whose measurement goes on without the cluster's lock. If that fails, the fault is ended.
    pub(crate) fn pending(
        fault: impl ActiveFault,
        measurement: impl Future<Output = Result<Receipt, FaultError>> + Send + 'static,
    ) -> Injection {
        Injection { fault: Some(Box::new(fault)), proof: Ok(Proof::pending(measurement)) }
    }

    /// Reports an injection whose `work` begins only when its proof is awaited. By then the trigger of the next step is
    /// set, which may wait for an effect of that work.
    pub(crate) fn deferred(
        fault: impl ActiveFault,
        work: impl Future<Output = Result<Receipt, FaultError>> + Send + 'static,
    ) -> Injection {
        Injection { fault: Some(Box::new(fault)), proof: Ok(Proof::deferred(work)) }
    }

    /// Reports an injection that has left nothing to undo.
    pub(crate) fn failed(error: FaultError) -> Injection {
        Injection { fault: None, proof: Err(error) }
    }

    /// Reports an injection that cannot begin now.
    pub(crate) fn refused(why: impl Into<String>) -> Injection {
        Injection::failed(FaultError::Inapplicable(why.into()))
    }
}

/// The faults that are active when another one begins, in any backend.
pub struct OtherFaults<'a> {
    pub names: &'a [String],
    pub active: Vec<(&'static About, &'a Resolved)>,
}

impl OtherFaults<'_> {
    /// Returns true if there is one of the same kind.
    pub(crate) fn any(&self, kind: &About) -> bool {
        self.active.iter().any(|(about, _)| about.name == kind.name)
    }

    /// Returns the name of the first of these nodes that has a fault of the same kind.
    pub(crate) fn hit_already(&self, kind: &About, hit: &Resolved) -> Option<&str> {
        let same = self.active.iter().filter(|(about, _)| about.name == kind.name);
        let node = same.flat_map(|(_, other)| other.nodes()).find(|node| hit.nodes().contains(node))?;
        Some(&self.names[*node])
    }

    /// Returns all links that partitions cut.
    pub(crate) fn cut_links(&self) -> Links {
        cut_links(self.active.iter().map(|(_, hit)| *hit))
    }
}

/// The longest delay of a disk, a packet or a strobing clock.
pub(crate) const MAX_DELAY: Duration = Duration::from_secs(60);

/// Draws one of several choices, each as often as its weight says.
pub(crate) fn weighted<T: Clone>(choices: &[(u32, T)], rng: &mut ChaCha8Rng) -> T {
    let total: u32 = choices.iter().map(|(weight, _)| weight).sum();
    let mut ticket = rng.random_range(0..total);

    for (weight, choice) in choices {
        if ticket < *weight {
            return choice.clone();
        }
        ticket -= weight;
    }

    unreachable!("a ticket is below the sum of all weights")
}
