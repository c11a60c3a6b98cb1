//! Restarts: processes are killed and started again at once, one node after the other or repeatedly.
//!
//! A series of restarts takes time, and the nemesis has other work: the fault is active with the first deaths, and the
//! rest goes on in the background. The end of the fault ends the series where it stands: no further process is killed,
//! and every one that was started must accept clients. The receipt lists all restarts, and the number of those for
//! which there was no time.
//!
//! A node that another fault has paused or killed is not restarted before that fault has ended.

use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use grudge_clients::{Connect, Role};
use grudge_console::names::counted;
use grudge_linux::tasks::{self, join_all};
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep};

use crate::cluster::process::NodeProcess;
use crate::cluster::{Cluster, ClusterState, SharedState, doctor, roles};
use crate::fault::about::About;
use crate::fault::active::ActiveFault;
use crate::fault::definition::{Definition, Injection, Site};
use crate::fault::processes::kill_one;
use crate::fault::recovery::{Recovery, accepting_in_time};
use crate::fault::targets::Resolved;
use crate::fault::{Evidence, FaultError, ProcessState, Receipt, RestartedProcess, Targets};

/// Interval between two looks at a node that is waited for.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Random number of restarts of each process in a storm.
const DRAWN_TIMES: std::ops::RangeInclusive<u8> = 2..=5;

/// Processes are killed and started again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct RestartFault {
    /// The nodes.
    pub targets: Targets,
    /// Their order.
    pub manner: RestartPattern,
}

/// The order of a series of restarts.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RestartPattern {
    /// One node after the other, each once; the next when the last serves again.
    Rolling,
    /// All nodes at the same time, each this many times, as soon as it accepts clients again.
    Storm(u8),
}

impl Definition for RestartFault {
    const ABOUT: &'static About = &About {
        missing: || doctor::missing(doctor::stops),
        ..About::new("restart", "Kill and restart processes at once, one by one or repeatedly", (235, 110, 60))
    };

    type Target = Targets;

    fn target(&self) -> &Targets {
        &self.targets
    }

    fn target_mut(&mut self) -> &mut Targets {
        &mut self.targets
    }

    fn draw(targets: Targets, rng: &mut ChaCha8Rng) -> RestartFault {
        let manner = match rng.random() {
            true => RestartPattern::Rolling,
            false => RestartPattern::Storm(rng.random_range(DRAWN_TIMES)),
        };
        RestartFault { targets, manner }
    }

    fn check(&self) -> Result<(), &'static str> {
        match self.manner {
            RestartPattern::Storm(0) => Err("`storm` must be at least 1 restart"),
            RestartPattern::Storm(_) | RestartPattern::Rolling => Ok(()),
        }
    }

    fn fmt_parameters(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.manner {
            RestartPattern::Rolling => f.write_str(" one by one"),
            RestartPattern::Storm(times) => write!(f, " {}", counted(times, "time")),
        }
    }

    async fn inject(&self, hit: &Resolved, site: &mut Site<'_>) -> Injection {
        Injection::whole(begin(site.cluster, site.state, hit.nodes(), self.manner).await)
    }
}

/// A series of restarts that is under way.
struct RestartLoop {
    nodes: Vec<usize>,
    /// The planned number of restarts.
    wanted: usize,
    log: Arc<Mutex<RestartLog>>,
    task: JoinHandle<()>,
}

/// The restarts of a series so far.
#[derive(Default)]
struct RestartLog {
    restarts: Vec<RestartedProcess>,
    failure: Option<FaultError>,
}

/// The parts of a cluster that a series works with, for as long as the cluster exists.
#[derive(Clone)]
struct Restarter {
    cluster: SharedState,
    connect: Arc<dyn Connect>,

    fault: String,
    log: Arc<Mutex<RestartLog>>,
}

/// Restarts the first nodes, and the others in the background. The receipt is the first deaths.
async fn begin(
    cluster: &Cluster,
    state: &mut ClusterState,
    nodes: &[usize],
    pattern: RestartPattern,
) -> Result<(RestartLoop, Receipt), FaultError> {
    let log = Arc::new(Mutex::new(RestartLog::default()));
    let restarter = Restarter {
        cluster: cluster.shared(),
        connect: Arc::clone(&cluster.observer.connect),

        fault: format!("restart of {}", state.joined_names(nodes)),
        log: Arc::clone(&log),
    };

    let (first, times) = match pattern {
        RestartPattern::Rolling => (&nodes[..1], 1),
        RestartPattern::Storm(times) => (nodes, usize::from(times)),
    };

    // The first restarts happen here, under the lock, so that the fault begins with a receipt.
    let mut killed = Vec::new();
    for node in first {
        killed.push(restarter.restart(state, *node).await?);
    }

    let receipt = Receipt::new(state.names_of(nodes), Evidence::Killed(killed));

    let all = nodes.to_vec();
    let task = tasks::spawn(async move {
        match pattern {
            RestartPattern::Rolling => restarter.restart_in_turn(&all).await,
            RestartPattern::Storm(times) => {
                drop(join_all(all.iter().map(|node| restarter.restart_repeatedly(*node, times))).await);
            }
        }
    });

    Ok((RestartLoop { nodes: nodes.to_vec(), wanted: nodes.len() * times, log, task }, receipt))
}

#[async_trait]
impl ActiveFault for RestartLoop {
    /// Ends the series where it stands: every process that it has started must accept clients, and no node may have
    /// died otherwise.
    async fn recover(mut self: Box<Self>, _: &Cluster, state: &mut ClusterState) -> Result<Recovery, FaultError> {
        self.stop().await;

        let RestartLog { restarts, failure } =
            std::mem::take(&mut *self.log.lock().expect("the mutex is not poisoned"));
        if let Some(failure) = failure {
            return Err(failure);
        }

        // Only processes that this series has started are waited for; any other belongs to another fault.
        let processes = self.nodes.iter().map(|node| &state.processes[*node]);
        let last = |process: &&NodeProcess| restarts.iter().any(|restart| restart.pid == process.pid().as_raw());
        let starting = processes.filter(last).map(NodeProcess::present).collect();

        let left = self.wanted - restarts.len();
        let receipt = Receipt::new(state.names_of(&self.nodes), Evidence::Lives { lives: restarts, left });
        Ok(Recovery::with_restarts(receipt, starting))
    }

    fn delays_restarts(&self) -> bool {
        false
    }

    async fn abandon(mut self: Box<Self>) {
        self.stop().await;
    }
}

impl RestartLoop {
    /// Stops the background task. It kills and starts processes under the cluster's lock, which the caller holds: so it
    /// is between two restarts.
    async fn stop(&mut self) {
        self.task.abort();
        drop((&mut self.task).await);
    }
}

impl Drop for RestartLoop {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Restarter {
    /// Restarts every node once, the next when the last serves again.
    async fn restart_in_turn(&self, nodes: &[usize]) {
        for (index, node) in nodes.iter().enumerate() {
            // The first node was restarted when the fault began.
            if index > 0 && !self.restart_when_running(*node).await {
                return;
            }
            if !self.accepts(*node).await || !self.serves(*node).await {
                return;
            }
        }
    }

    /// Restarts one node this many times, each time as soon as it accepts clients.
    async fn restart_repeatedly(&self, node: usize, times: u8) {
        for time in 0..times {
            // The first restart happened when the fault began.
            if time > 0 && !self.restart_when_running(node).await {
                return;
            }
            if !self.accepts(node).await {
                return;
            }
        }
    }

    /// Kills a running node and starts it again.
    async fn restart(&self, state: &mut ClusterState, node: usize) -> Result<ProcessState, FaultError> {
        let killed = kill_one(&state.processes[node], &self.fault).await?;
        let started = state.restart(&[node]).await?;

        let restart = RestartedProcess {
            node: killed.node.clone(),
            killed: killed.pid,
            pid: started[0].pid().as_raw(),
            accepted: false,
        };
        self.log.lock().expect("the mutex is not poisoned").restarts.push(restart);
        Ok(killed)
    }

    /// Restarts a node once more as soon as it runs; returns false if the series is over.
    async fn restart_when_running(&self, node: usize) -> bool {
        loop {
            {
                let Ok(mut state) = self.cluster.lock().await else { return false };
                if state.processes[node].is_running() {
                    return self.log_failure(self.restart(&mut state, node).await);
                }
            }

            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits until the present process of a node accepts clients, or another fault has ended it.
    async fn accepts(&self, node: usize) -> bool {
        let Ok(present) = self.cluster.lock().await.map(|state| state.processes[node].present()) else { return false };

        let accepted = accepting_in_time(&present, &self.cluster).await;
        if let Ok(Some(process)) = &accepted {
            let mut log = self.log.lock().expect("the mutex is not poisoned");
            let restart = log.restarts.iter_mut().find(|restart| restart.pid == process.pid);
            restart.expect("every process was logged when it started").accepted = true;
        }

        self.log_failure(accepted)
    }

    /// Waits until a node leads or follows; a node that cannot be asked serves as soon as it accepts clients.
    async fn serves(&self, node: usize) -> bool {
        let Ok(node) = self.cluster.lock().await.map(|state| state.processes[node].node.clone()) else { return false };
        let began = Instant::now();

        loop {
            let roles = roles::roles(&[&node], self.connect.as_ref()).await;
            if matches!(roles[0], Ok(Role::Leader | Role::Follower | Role::Equal)) {
                return true;
            }
            roles::pause(began).await;
        }
    }

    /// Records the first failure of the series. Returns true if the series can go on.
    fn log_failure<T>(&self, outcome: Result<T, FaultError>) -> bool {
        match outcome {
            Ok(_) => true,
            Err(error) => {
                self.log.lock().expect("the mutex is not poisoned").failure.get_or_insert(error);
                false
            }
        }
    }
}
