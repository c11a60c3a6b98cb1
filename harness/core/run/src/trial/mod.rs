//! A trial of a client program: a few operations against one node or one application, without faults.

mod enough;

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, anyhow};
use grudge_checkers::history::History;
use grudge_linux::sandbox::Network;
use grudge_linux::simulation::Handicaps;
use grudge_testbed::cluster::client::{ClientConfig, ClientPool, Clients};
use grudge_testbed::cluster::recorder::LiveState;
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::stop::{self, Stop};
use grudge_testbed::finding::CheckId;
use grudge_testbed::store::RunFolder;
use grudge_testbed::system::System;
use grudge_workloads::check::{CheckRecord, check_all};
use grudge_workloads::client::{Asks, Peer, Target};
use grudge_workloads::client_binding::ClientBinding;
use grudge_workloads::registry;
use grudge_workloads::workload::{Options, Workload};
use jiff::Timestamp;
use tokio::sync::{mpsc, watch};

use self::enough::UntilEnough;
use super::runner::check_outcome::CheckOutcome;
use super::runner::history_file::{self, HistoryFile};
use super::runner::interpreter::{Callers, FailFast, Interpreter};
use super::runner::monitor::ViolationMonitor;
use super::runner::progress::ProgressLine;
use super::runner::recovery::doubt::{self, Circumstances};
use super::runner::recovery::liveness::{describe_wait, describe_workers};
use super::{client_programs, session};

/// Two workers are the fewest that can wait for each other.
const WORKERS: usize = 2;
/// Operations a second.
const RATE: f64 = 20.0;
/// The length of the main phase, if that is enough.
const TIME: Duration = Duration::from_secs(1);
/// The time limit of an operation. Without faults, a short one could only fail a system for being slow.
const TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which the final operations may make no progress, if the main phase has needed no overtime.
const RECOVERY: Duration = Duration::from_secs(10);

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
        mut workload: Workload,
        target: Target,
        folder: RunFolder,
        mut stop: Stop,
    ) -> Result<TrialResult, Failure> {
        let clients = self.clients(&workload, &target, &folder).await?;

        // There is no nemesis, no recorder and no check that could end the trial early.
        let (_nemesis, rows) = mpsc::unbounded_channel();
        let progress = ProgressLine::new(TIME, watch::channel(LiveState::default()).1);
        let fail_fast = FailFast { monitor: ViolationMonitor::new(&mut [], false), stopper: stop::pair().0 };
        let file = HistoryFile::create(&folder.history(), self.system().map(System::log_mask).unwrap_or_default())?;

        let declarations = workload.declarations;
        let callers = Callers { clients: &clients, targets: &[target], workers: WORKERS, declarations };
        let mut interpreter = Interpreter::new(file, fail_fast, callers, rows, progress);

        let mut main = UntilEnough::new(workload.main, TIME, workload.overtime.clone());
        interpreter.main_phase(&mut main, TIME + RECOVERY, &workload.overtime, &mut stop).await?;

        let recovery = RECOVERY + workload.overtime.get();
        let ended = interpreter.recovery_phase(&mut *workload.liveness, recovery, &mut stop).await?;
        interpreter.finish().await?;

        let history = history_file::read(&folder.history())?;
        let mut judgements = check_all(workload.checks, &history);

        if let Some(pool) = clients.pool() {
            let mask = self.system().map(System::log_mask).unwrap_or_default();
            client_programs::judge(&history, pool, &mask, &mut judgements);
        }

        // Without a fault, workers that do not finish are more likely to show a mistake of the client than of the server.
        let unfinished = || {
            let workers = describe_workers(&ended.unrecovered);
            let reason = format!(
                "these workers did not complete their final operations: {workers}{}",
                describe_wait(ended.ending)
            );
            (!ended.unrecovered.is_empty()).then_some(CheckOutcome::Inconclusive(reason))
        };

        let handicaps = &Handicaps::default();
        let run = Circumstances { harness_failure: None, handicaps, workers: WORKERS, recovery, timeout: TIMEOUT };
        let doubt = doubt::find(&history.events, &ended, run).filter(|_| !stop.requested()).or_else(unfinished);
        judgements.extend(doubt.map(|doubt| doubt.record(CheckId::Liveness)));

        Ok(TrialResult { history, judgements, folder })
    }
}
