//! Faults in a cluster of hosts: resolves their targets, and has the agent of each target inject its part.

use std::collections::BTreeMap;
use std::sync::MutexGuard;
use std::time::Instant;

use async_trait::async_trait;
use futures::future::BoxFuture;
use grudge_cluster::cluster::{Crash, NodeObserver};
use grudge_cluster::fault::targets::{ClientCandidates, ClusterView, Resolved, choose_leader, without_other_leaders};
use grudge_cluster::fault::{
    BackendKind, BegunFault, Evidence, Fault, FaultError, InjectedFault, Partitions, Proof, Receipt,
};
use grudge_linux::mutex;
use grudge_linux::net::Links;
use grudge_linux::tasks::{join_all, try_join_all};
use grudge_nemesis::{Backend, NodeCondition};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use tokio::sync::watch;

use super::super::HostError;
use super::super::agent_client::Agent;
use super::super::messages::{AgentCommand, AgentResponse};
use super::{ActiveRemoteFault, RemoteCluster, RemoteFaultState, first_lost};

/// The name of these faults in errors.
const ON_A_HOST: &str = "a fault on a host";

/// The part of a fault that has begun or ended on one host.
struct Part {
    node: usize,
    /// The number that the agent has given the fault.
    id: u64,
    proof: Proof,
}

#[async_trait]
impl Backend for RemoteCluster {
    async fn start(&self, fault: &Fault, rng: &mut ChaCha8Rng) -> Result<InjectedFault, FaultError> {
        let begun = self.begin(fault, rng).await?;
        let end = self.end_fault(begun.id);
        begun.proven(end).await
    }

    async fn stop(&self, active: InjectedFault) -> Result<Receipt, FaultError> {
        self.end_fault(active.id).await?.receipt().await
    }

    async fn begin(&self, fault: &Fault, rng: &mut ChaCha8Rng) -> Result<BegunFault, FaultError> {
        fault.check_backend(BackendKind::Hosts).map_err(FaultError::Inapplicable)?;
        let running = self.running().await.map_err(|error| FaultError::failed(&fault.to_string(), error))?;
        let leaders = match fault.needs_leader() {
            true => self.observer.leaders_of(fault.role(), &running).await,
            false => Vec::new(),
        };
        let leader = choose_leader(&leaders, self.state().active.values().map(|other| &other.hit), rng);
        let running = if fault.kind().about().hits_dead_nodes { (0..self.agents.len()).collect() } else { running };
        let running = without_other_leaders(running, &leaders, leader);

        let decided = Instant::now();
        let names = self.observer.names();
        let roles = &self.observer.roles;
        let view =
            ClusterView { names: &names, roles, leader, running: &running, clients: ClientCandidates::default() };
        let (id, hit, exact) = {
            let mut state = self.state();
            let others = state.active.values().map(|other| (other.about, &other.hit)).collect();
            let (hit, exact) = fault.choose_targets(&view, others, rng).map_err(FaultError::Inapplicable)?;
            state.last_id += 1;
            (state.last_id, hit, exact)
        };

        let (proof, parts) = match hit.links() {
            Some(links) => (Proof::Complete(self.cut(id, links).await?), BTreeMap::new()),
            None => {
                let parts = self.inject(&exact, hit.nodes(), rng).await?;
                let ids = parts.iter().map(|part| (part.node, part.id)).collect();
                (merged_proof(parts), ids)
            }
        };

        self.state().active.insert(id, ActiveRemoteFault { about: fault.kind().about(), hit, parts });
        self.announce_faults().await;
        Ok(BegunFault { id, fault: exact, proof: proof.timed_from(decided) })
    }

    async fn end(&self, begun: BegunFault) -> Result<Proof, FaultError> {
        self.end_fault(begun.id).await
    }

    async fn heal_all(&self) -> Result<Vec<Receipt>, FaultError> {
        let all: Vec<u64> = self.state().active.keys().rev().copied().collect();
        let ended = all.into_iter().map(|id| async move { self.end_fault(id).await?.receipt().await });
        let mut healed = join_all(ended).await;

        // Agents also start nodes again that have died of a fault after its end.
        let left = self.agents.iter().map(|agent| async { receipts(agent.ask(AgentCommand::HealAll).await) });
        for receipts in join_all(left).await {
            match receipts {
                Ok(receipts) => healed.extend(receipts.into_iter().map(Ok)),
                Err(error) => healed.push(Err(error)),
            }
        }
        healed.into_iter().collect()
    }

    fn nodes_observer(&self) -> Option<&NodeObserver> {
        Some(&self.observer)
    }

    fn crashes(&self) -> Vec<Crash> {
        self.observer.crashes()
    }

    async fn lost(&self) -> String {
        let mut unwritten = self.unwritten.clone();
        tokio::select! {
            lost = first_lost(&self.agents) => lost.to_string(),
            Ok(why) = unwritten.wait_for(Option::is_some) => why.clone().unwrap_or_default(),
        }
    }

    fn leaders(&self) -> watch::Receiver<u64> {
        self.observer.leaders()
    }

    fn wait_for_condition(&self, condition: &NodeCondition) -> BoxFuture<'static, String> {
        self.observer.wait_for_condition(condition)
    }
}

impl RemoteCluster {
    /// Returns the nodes that run and are not paused.
    async fn running(&self) -> Result<Vec<usize>, HostError> {
        let asked = self.agents.iter().map(|agent| async move {
            match agent.ask(AgentCommand::Runs).await? {
                AgentResponse::Runs(runs) => Ok(runs),
                other => Err(agent.unexpected(&other)),
            }
        });

        let runs = try_join_all(asked).await?;
        Ok((0..runs.len()).filter(|node| runs[*node]).collect())
    }

    fn state(&self) -> MutexGuard<'_, RemoteFaultState> {
        mutex::lock(&self.state)
    }

    /// Tells each agent whether faults are active elsewhere: its node may be unable to start until they end.
    async fn announce_faults(&self) {
        let _in_order = self.announcement.lock().await;
        let told = self.agents.iter().enumerate().map(|(node, agent)| {
            let are_active = self.state().active.values().any(|fault| fault.hit.nodes() != [node]);
            agent.tell(AgentCommand::OtherFaults { are_active })
        });

        // A host that is lost ends the run by itself.
        drop(join_all(told).await);
    }

    /// Returns the means to change links beside these partitions.
    fn partitions(&self, others: &BTreeMap<u64, Links>) -> Result<Partitions<'_>, FaultError> {
        let unprepared = || FaultError::failed("partition", "the hosts were started without support for it");
        let links = self.links.as_ref().ok_or_else(unprepared)?;
        Ok(Partitions { links, names: self.observer.names(), cut: others.values().flatten().copied().collect() })
    }

    async fn cut(&self, id: u64, links: &Links) -> Result<Receipt, FaultError> {
        let mut partitions = self.partitions.lock().await;
        let receipt = self.partitions(&partitions)?.cut(links).await?;
        partitions.insert(id, links.clone());
        Ok(receipt)
    }

    async fn heal(&self, id: u64, links: &Links) -> Result<Receipt, FaultError> {
        let mut partitions = self.partitions.lock().await;
        partitions.remove(&id);
        self.partitions(&partitions)?.heal(links).await
    }

    /// Injects a fault at these nodes, or at none of them.
    async fn inject(&self, fault: &Fault, nodes: &[usize], rng: &mut ChaCha8Rng) -> Result<Vec<Part>, FaultError> {
        let parts = nodes.iter().map(|node| {
            // Each agent runs a cluster of one, so it gets the fault with its own node as the only target.
            let part = fault.exactly(&Resolved::Nodes(vec![*node]), &self.observer.names());
            self.act(*node, AgentCommand::Fault { fault: part, seed: rng.random() })
        });

        let mut begun = Vec::new();
        let mut why = None;
        for part in join_all(parts).await {
            match part {
                Ok(part) => begun.push(part),
                // A real failure outranks a part that merely had no target.
                Err(error) if matches!(why, None | Some(FaultError::Inapplicable(_))) => why = Some(error),
                Err(_) => {}
            }
        }
        let Some(why) = why else { return Ok(begun) };

        let ids = begun.iter().map(|part| (part.node, part.id)).collect();
        if !begun.is_empty()
            && let Err(error) = async { self.end_parts(&ids).await?.receipt().await }.await
        {
            tracing::error!(
                "a fault that could not be injected on every host could not be healed on the others: {error}"
            );
        }

        // `Inapplicable` promises that nothing was done, which is false once any part has begun.
        Err(match why {
            FaultError::Inapplicable(why) if !begun.is_empty() => FaultError::no_receipt(&fault.to_string(), why),
            error => error,
        })
    }

    async fn end_fault(&self, id: u64) -> Result<Proof, FaultError> {
        let ended = || FaultError::Inapplicable("the fault has already ended".to_owned());
        let fault = self.state().active.remove(&id).ok_or_else(ended)?;

        let decided = Instant::now();
        let proof = match fault.hit.links() {
            Some(links) => self.heal(id, links).await.map(Proof::Complete),
            None => self.end_parts(&fault.parts).await,
        };
        self.announce_faults().await;
        Ok(proof?.timed_from(decided))
    }

    /// Ends all parts of a fault, even if one fails.
    async fn end_parts(&self, parts: &BTreeMap<usize, u64>) -> Result<Proof, FaultError> {
        let ended = parts.iter().map(|(node, id)| self.act(*node, AgentCommand::Stop { id: *id }));
        let parts = join_all(ended).await.into_iter().collect::<Result<_, _>>()?;
        Ok(merged_proof(parts))
    }

    /// Has the agent of a node begin or end its part of a fault.
    async fn act(&self, node: usize, command: AgentCommand) -> Result<Part, FaultError> {
        let agent = &self.agents[node];
        match agent.ask(command).await.map_err(|error| failed(&error))? {
            AgentResponse::Acted { id, proof } => {
                Ok(Part { node, id, proof: Proof::pending(prove(agent.clone(), proof)) })
            }
            AgentResponse::NoFault(error) => Err(error),
            other => Err(failed(&agent.unexpected(&other))),
        }
    }
}

/// Waits for an agent's proof of that number.
async fn prove(agent: Agent, proof: u64) -> Result<Receipt, FaultError> {
    receipts(agent.ask(AgentCommand::Prove { proof }).await)?.pop().ok_or_else(no_measurement)
}

fn no_measurement() -> FaultError {
    FaultError::no_receipt(ON_A_HOST, "no host measured anything")
}

fn failed(error: &HostError) -> FaultError {
    FaultError::failed(ON_A_HOST, error)
}

fn receipts(answered: Result<AgentResponse, HostError>) -> Result<Vec<Receipt>, FaultError> {
    match answered {
        Ok(AgentResponse::Receipts(receipts)) => Ok(receipts),
        Ok(AgentResponse::NoFault(error)) => Err(error),
        Ok(other) => Err(FaultError::failed(ON_A_HOST, format!("unexpected answer {other:?}"))),
        Err(error) => Err(failed(&error)),
    }
}

/// Merges the proofs of all parts into one.
fn merged_proof(parts: Vec<Part>) -> Proof {
    Proof::pending(async {
        let mut nodes = Vec::new();
        let mut seen: Option<Evidence> = None;
        for receipt in join_all(parts.into_iter().map(|part| part.proof.receipt())).await {
            let receipt = receipt?;
            nodes.extend(receipt.nodes);

            let joined = match seen {
                None => Some(receipt.evidence),
                Some(before) => before.and(receipt.evidence),
            };
            let differ = || FaultError::no_receipt(ON_A_HOST, "the hosts measured different things");
            seen = Some(joined.ok_or_else(differ)?);
        }
        Ok(Receipt::new(nodes, seen.ok_or_else(no_measurement)?))
    })
}
