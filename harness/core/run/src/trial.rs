//! A trial of a client program: a few operations against one node or one application, without faults.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, anyhow};
use grudge_checkers::history::History;
use grudge_linux::sandbox::Network;
use grudge_testbed::cluster::client::{ClientConfig, ClientPool, Clients};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::stop::Stop;
use grudge_testbed::store::RunFolder;
use grudge_testbed::system::System;
use grudge_workloads::check::CheckRecord;
use grudge_workloads::client::{Asks, Peer, Target};
use grudge_workloads::client_binding::ClientBinding;
use grudge_workloads::registry;
use grudge_workloads::workload::{Options, Workload};
use jiff::Timestamp;

use super::runner::trial::{RECOVERY, TIME, TIMEOUT, Trial, TriedWorkload, WORKERS};
use super::{client_programs, session};

/// Operations a second.
const RATE: f64 = 20.0;

/// The node of a trial.
pub enum TrialNode {
    /// A node of this system, which is started for it.
    Started(Box<System>),
    /// A server that the user has started. It must be empty.
    Running(SocketAddr),
}

/// A client program that is tried.
pub struct ClientTrial {
    pub command: Vec<String>,
    pub workload: String,
    pub node: TrialNode,
    pub seed: u64,
}

/// The operations of a trial, and the results of their checks.
pub struct TrialResult {
    pub history: History,
    pub judgements: Vec<CheckRecord>,
    pub folder: RunFolder,
}

/// Returns the target in a cluster of one node.
fn only_node(address: SocketAddr) -> Target {
    let peer = Peer { node: "n1".to_owned(), address };
    Target { cluster: Arc::new([peer]), ..Target::new("n1", address, TIMEOUT) }
}

impl ClientTrial {
    /// Runs it with a folder below `store`. The conditions of [`super::test()`] apply.
    pub fn run(self, store: &Path) -> Result<TrialResult, Failure> {
        let workload = self.workload()?;
        let network = match &self.node {
            TrialNode::Started(system) => system.installation().check().map(|()| Network::Own)?,
            TrialNode::Running(_) => Network::Callers,
        };
        let folder = RunFolder::create(store, &format!("try-{}", self.workload), Timestamp::now())?;

        session::in_sandbox(network, |mut stop| async move {
            let system = match &self.node {
                TrialNode::Started(system) => system,
                TrialNode::Running(address) => {
                    return self.perform(workload, only_node(*address), folder, stop).await;
                }
            };

            // The services of an application need each other.
            let nodes = system.roles.fixed_size().unwrap_or(1);
            let cluster_spec = session::cluster_spec(system, nodes, &[], self.seed, BTreeSet::new(), &folder);
            let cluster = session::up(session::start_cluster(cluster_spec), &mut stop).await?;

            let target = session::targets(system, cluster.nodes(), TIMEOUT).remove(0);
            let result = self.perform(workload, target, folder, stop).await;
            cluster.down().await;
            result
        })
    }

    fn system(&self) -> Option<&System> {
        if let TrialNode::Started(system) = &self.node { Some(system) } else { None }
    }

    fn workload(&self) -> Result<Workload, Failure> {
        let options = Options {
            seed: self.seed,
            workers: WORKERS,
            rate: Some(RATE),
            time: TIME,
            recovery: Some(RECOVERY),
            nodes: Some(1),
            versions: self.system().and_then(|system| system.versions),
            ..Options::default()
        };

        // Only the system's own program can have a plan.
        let with_program = self.system().filter(|system| system.clients().has_program());
        let asks = with_program.map_or_else(|| Arc::new(Asks::default()) as _, |system| system.clients().asks());

        let binding = ClientBinding::External(vec![self.workload.clone()], asks);
        registry::find(&self.workload, binding, &options).map_err(|error| Failure::BadArguments(error.to_string()))
    }

    /// Starts the processes of the clients.
    async fn clients(&self, workload: &Workload, target: &Target, folder: &RunFolder) -> anyhow::Result<Clients> {
        let logs = folder.path().join("clients");
        let environment = self.system().map(|system| system.secrets.variables().clone()).unwrap_or_default();
        let config = ClientConfig {
            command: self.command.clone(),
            in_containers: false,
            workload: self.workload.clone(),
            logs: logs.clone(),
            environment,
            asks: Arc::clone(&workload.connect),
        };

        let pool = ClientPool::with_planner(config, WORKERS, workload.planner.clone())
            .with_context(|| format!("cannot write {}", logs.display()))?;
        pool.fill(std::slice::from_ref(target)).await.map_err(|error| {
            anyhow!("cannot start the clients: {error}; what they wrote to standard error is in {}", logs.display())
        })?;
        Ok(Clients::Processes(pool))
    }

    async fn perform(
        &self,
        workload: Workload,
        target: Target,
        folder: RunFolder,
        stop: Stop,
    ) -> Result<TrialResult, Failure> {
        let clients = self.clients(&workload, &target, &folder).await?;
        let mask = self.system().map(System::log_mask).unwrap_or_default();

        let trial = Trial { workload, clients: &clients, target, history: folder.history(), mask: mask.clone() };
        let TriedWorkload { history, mut judgements, liveness } = trial.execute(stop).await?;

        if let Some(pool) = clients.pool() {
            client_programs::judge(&history, pool, &mask, &mut judgements);
        }
        judgements.extend(liveness);

        Ok(TrialResult { history, judgements, folder })
    }
}
