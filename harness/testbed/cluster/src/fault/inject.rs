//! The injection of faults into the nodes of this machine, and their end.

use std::time::Instant;

use grudge_linux::net::Net;
use grudge_linux::tasks::join_all;
use rand_chacha::ChaCha8Rng;

use super::active::ActiveEntry;
use super::definition::{Injection, Site};
use super::recovery::Recovery;
use super::targets::{ClientCandidates, ClientTargets, ClusterView, choose_leader, without_other_leaders};
use super::{Fault, FaultError, Proof, Receipt, mechanisms};
use crate::cluster::{Cluster, ClusterState};
use crate::fault::kinds::client::until_held;
use crate::fault::kinds::kill::start_again;

/// A fault that was injected and proven.
#[derive(Clone, Debug, PartialEq)]
pub struct InjectedFault {
    /// Identifies it for [`Cluster::stop`]; unique in one cluster.
    pub id: u64,
    /// The fault with exact targets: injected again, it hits the same ones.
    pub fault: Fault,
    /// The proof.
    pub receipt: Receipt,
}

/// A fault that has acted. It must be ended even if its proof fails.
#[derive(Clone, Debug)]
pub struct BegunFault {
    /// Identifies it; unique in one cluster.
    pub id: u64,
    /// The fault with exact targets.
    pub fault: Fault,
    /// The proof, which may be pending.
    pub proof: Proof,
}

impl BegunFault {
    /// Waits for its proof. If there is none, ends the fault by `end`.
    pub async fn proven(
        self,
        end: impl Future<Output = Result<Proof, FaultError>>,
    ) -> Result<InjectedFault, FaultError> {
        let BegunFault { id, fault, proof } = self;
        match proof.receipt().await {
            Ok(receipt) => Ok(InjectedFault { id, fault, receipt }),
            Err(error) => {
                undo(&fault, end).await;
                Err(error)
            }
        }
    }
}

/// Ends a fault that has failed, of which a part may be active.
async fn undo(fault: &Fault, end: impl Future<Output = Result<Proof, FaultError>>) {
    let ended = async { end.await?.receipt().await };
    if let Err(again) = ended.await {
        tracing::warn!("{fault} failed, and so did its end: {again}");
    }
}

impl Cluster {
    /// Injects a fault and measures it.
    ///
    /// # Errors
    /// [`FaultError::Inapplicable`]: nothing was done. Otherwise the effect on the cluster is unknown.
    pub async fn start(&self, fault: &Fault, rng: &mut ChaCha8Rng) -> Result<InjectedFault, FaultError> {
        let begun = self.begin_fault(fault, rng).await?;
        let end = self.end_fault(begun.id);
        begun.proven(end).await
    }

    /// Ends a fault, and measures that it is gone and had lasted until then.
    ///
    /// # Errors
    /// It is not proven to be gone, or it was gone before.
    pub async fn stop(&self, injected: InjectedFault) -> Result<Receipt, FaultError> {
        self.end_fault(injected.id).await?.receipt().await
    }

    /// Injects a fault, and returns as soon as it has acted.
    pub async fn begin_fault(&self, fault: &Fault, rng: &mut ChaCha8Rng) -> Result<BegunFault, FaultError> {
        fault.check_backend(mechanisms::current().backend()).map_err(FaultError::Inapplicable)?;

        let leaders = self.look_for_targets(fault).await;
        let leader = match leaders.is_empty() {
            true => None,
            false => choose_leader(&leaders, self.state.lock().await.faults().iter().map(|entry| &entry.hit), rng),
        };
        let decided = Instant::now();

        let mut fault = fault.clone();
        let (mut state, hit) = loop {
            let state = self.state.lock().await;
            let names = state.names();
            let clients = state.clients.as_ref().map(ClientCandidates::of).unwrap_or_default();
            let running = without_other_leaders(state.candidates(&fault), &leaders, leader);
            let view = ClusterView { names: &names, roles: &self.observer.roles, leader, running: &running, clients };
            let others = state.faults().iter().map(|entry| (entry.about, &entry.hit)).collect();
            let (hit, exact) = fault.choose_targets(&view, others, rng).map_err(FaultError::Inapplicable)?;
            fault = exact;

            let Some(obstacle) = fault.obstacle(&hit, &state) else { break (state, hit) };
            drop(state);
            obstacle.await;
        };

        if let (Fault::Messages(fault), Some(router)) = (&mut fault, &self.observer.router) {
            fault.choose_type(router, hit.nodes(), rng);
        }

        let id = state.faults_mut().next_id();
        let site = &mut Site { cluster: self, state: &mut state, rng, id };
        let Injection { fault: active, proof } = mechanisms::current().inject(&fault, &hit, site).await;
        let proof = proof.map(|proof| proof.timed_from(decided));

        let is_active = active.is_some();
        if let Some(active) = active {
            let entry = ActiveEntry { about: fault.kind().about(), hit, fault: active, proof: proof.clone().ok() };
            state.faults_mut().insert(id, entry);
        }
        drop(state);

        // The caller will not end a fault that has not begun.
        if proof.is_err() && is_active {
            undo(&fault, self.end_fault(id)).await;
        }
        Ok(BegunFault { id, fault, proof: proof? })
    }

    /// Waits for a lock holder, or asks for the leaders, if the fault hits those. Returns the leaders.
    async fn look_for_targets(&self, fault: &Fault) -> Vec<usize> {
        let (clients, running) = {
            let state = self.state.lock().await;
            (state.clients.clone(), state.running())
        };

        if let (Fault::Client(fault), Some(clients)) = (fault, &clients)
            && fault.targets == ClientTargets::Holder
        {
            until_held(clients).await;
        }
        if fault.needs_leader() { self.observer.leaders_of(fault.role(), &running).await } else { Vec::new() }
    }

    /// Ends the fault of that number, and returns as soon as it no longer acts.
    pub async fn end_fault(&self, id: u64) -> Result<Proof, FaultError> {
        let lasted = self.check_lasted(id).await;

        let decided = Instant::now();
        let mut state = self.state.lock().await;
        let ended = || FaultError::Inapplicable("the fault has already ended".to_owned());
        let entry = state.faults_mut().remove(id).ok_or_else(ended)?;
        let proof = entry.fault.recover(self, &mut state).await?.into_proof(self).timed_from(decided);

        // A fault that did not last is ended all the same, and reported only afterwards.
        Ok(match lasted {
            Ok(()) => proof,
            Err(error) => Proof::pending(async { proof.receipt().await.and(Err(error)) }),
        })
    }

    /// Waits until a fault may end, and checks that it has lasted if that cannot be done under the cluster's lock.
    async fn check_lasted(&self, id: u64) -> Result<(), FaultError> {
        let unfinished = |entry: &ActiveEntry| entry.proof.clone().filter(|_| !entry.fault.may_end_unmeasured());
        let beginning = self.state.lock().await.faults().get(id).and_then(unfinished);

        // The failure of a beginning is reported as such.
        if let Some(beginning) = beginning
            && beginning.receipt().await.is_err()
        {
            return Ok(());
        }

        let check = {
            let state = self.state.lock().await;
            state.faults().get(id).and_then(|entry| entry.fault.check_lasted(self, &state))
        };
        match check {
            Some(check) => check.await,
            None => Ok(()),
        }
    }

    /// Ends every active fault, newest first.
    ///
    /// # Errors
    /// The first that is not proven to be gone; the others were ended nevertheless.
    pub async fn heal_all(&self) -> Result<Vec<Receipt>, FaultError> {
        // A node that stands at a failpoint would never recover, so failpoints are cleared first.
        let released = self.disarm().await;
        self.await_late_stops().await;

        // All are ended before any proof is awaited, since a node may need the others to accept clients.
        let all = self.state.lock().await.faults().ids();
        let mut ends = join_all(all.into_iter().rev().map(|id| self.end_fault(id))).await;
        if let Some(router) = &self.observer.router {
            router.end_delays();
        }

        let decided = Instant::now();
        let restarted = self.restart_exited_nodes(&mut *self.state.lock().await).await;
        ends.extend(restarted.map(|recovery| Ok(recovery?.into_proof(self).timed_from(decided))));

        let receipts = join_all(ends.into_iter().map(|proof| async { proof?.receipt().await })).await;
        self.await_end_of_restarts().await;

        released?;
        receipts.into_iter().collect()
    }

    /// Notes whether faults are active on other hosts, for which a node of this one may have to wait.
    pub async fn set_other_faults(&self, are_active: bool) {
        self.state.lock().await.faults_mut().has_others = are_active;
    }

    /// Starts nodes again that died of a fault after their turn to be started.
    async fn restart_exited_nodes(&self, state: &mut ClusterState) -> Option<Result<Recovery, FaultError>> {
        let all: Vec<usize> = (0..state.processes.len()).collect();
        let mut exited = state.to_be_started(&all).await;
        exited.retain(|node| state.processes[*node].exited_as_tolerated());
        if exited.is_empty() { None } else { Some(start_again(state, &exited).await) }
    }
}

impl ClusterState {
    /// Returns the nodes that a fault can hit.
    fn candidates(&self, fault: &Fault) -> Vec<usize> {
        // A node that is shutting down is hit only by name, since it may be gone at any moment.
        let disturbs_shutdown = matches!(fault, Fault::Kill(_) | Fault::Power(_) | Fault::Disk(_));
        let can_hit = |node: &usize| {
            let process = &self.processes[*node];
            let is_named = fault.node_names().contains(&process.node.name.as_str());
            process.is_running()
                || fault.kind().about().hits_dead_nodes
                || (disturbs_shutdown && is_named && process.is_leaving())
        };
        (0..self.processes.len()).filter(can_hit).collect()
    }

    /// Returns the network, or an error if faults cannot change it.
    pub(super) fn net(&self) -> Result<&Net, FaultError> {
        self.net.as_ref().ok_or_else(packet_faults_unsupported)
    }

    /// Returns the network to change it, or an error if faults cannot.
    pub(super) fn net_mut(&mut self) -> Result<&mut Net, FaultError> {
        self.net.as_mut().ok_or_else(packet_faults_unsupported)
    }
}

fn packet_faults_unsupported() -> FaultError {
    FaultError::Inapplicable("this network does not support packet faults".to_owned())
}
