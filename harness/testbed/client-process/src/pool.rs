//! The client processes of a run, one slot per worker.

use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use grudge_clients::planner::Planner;
use grudge_clients::{Connect, Target};
use grudge_linux::mutex::lock;
use grudge_linux::tasks::try_join_all;
use tokio::sync::watch;

use super::slot::{ClientConfig, ClientSlot, ClientState, ReportedViolation, Shared};

/// The client processes of a run. Clones share them.
#[derive(Clone)]
pub struct ClientPool {
    slots: Arc<[ClientSlot]>,
    shared: Arc<Shared>,
}

impl ClientPool {
    /// Creates one slot per worker. Their processes are started when they are first needed.
    ///
    /// # Errors
    /// The folder for their logs cannot be created.
    pub fn new(config: ClientConfig, workers: usize) -> io::Result<ClientPool> {
        ClientPool::with_planner(config, workers, None)
    }

    /// Does the same for a workload that may have a planner, which is started with the clients.
    pub fn with_planner(
        config: ClientConfig,
        workers: usize,
        planner: Option<Arc<dyn Planner>>,
    ) -> io::Result<ClientPool> {
        std::fs::create_dir_all(&config.logs)?;

        let shared = Arc::new(Shared {
            config,
            planner,
            holders: Mutex::default(),
            failures: AtomicUsize::new(0),
            violation: OnceLock::new(),
        });
        let slot = |worker| ClientSlot::new(worker, Arc::clone(&shared));
        Ok(ClientPool { slots: (0..workers).map(slot).collect(), shared })
    }

    /// Starts a client in each slot, with target i modulo their number for worker i, so that faults find clients from
    /// the beginning.
    ///
    /// # Errors
    /// A client does not report that it is ready; the message has its number and a short token.
    pub async fn fill(&self, targets: &[Target]) -> Result<(), String> {
        let filled = self.slots.iter().enumerate().map(async |(worker, slot)| {
            let filled = slot.fill(&targets[worker % targets.len()]).await;
            filled.map_err(|token| format!("client {worker}: {token}"))
        });
        try_join_all(filled).await?;
        self.shared.planner.iter().try_for_each(|planner| planner.start())
    }

    /// Returns the connector of a worker.
    #[must_use]
    pub fn connect(&self, worker: usize) -> Arc<dyn Connect> {
        Arc::new(self.slots[worker].clone())
    }

    /// Returns the number of workers.
    pub fn workers(&self) -> usize {
        self.slots.len()
    }

    /// Returns the options on which the program says that it acts; none if it does not say.
    pub fn honours(&self) -> Option<Vec<String>> {
        self.slots.first()?.honours()
    }

    /// Returns how often a program has ended or broken the protocol, apart from the kills of faults.
    pub fn failures(&self) -> usize {
        self.shared.failures.load(Ordering::Relaxed)
    }

    /// Returns the first assertion of a program that has failed.
    pub fn violation(&self) -> Option<&ReportedViolation> {
        self.shared.violation.get()
    }

    /// Returns the file that has the standard error of a worker's processes.
    pub fn log(&self, worker: usize) -> PathBuf {
        self.shared.config.log(worker)
    }

    /// Returns the slot of a worker.
    pub fn slot(&self, worker: usize) -> &ClientSlot {
        &self.slots[worker]
    }

    /// Returns the workers whose clients are alive and neither paused nor killed.
    pub fn free_workers(&self) -> Vec<usize> {
        (0..self.slots.len()).filter(|worker| self.slots[*worker].is_free()).collect()
    }

    /// Returns the worker that most recently acquired a lock and has not used it; if there is none, the most recent
    /// that has not begun to release it.
    pub fn lock_holder(&self) -> Option<usize> {
        let holders = lock(&self.shared.holders);
        holders.fresh().or(holders.last()).map(|worker| worker.0)
    }

    /// Returns true if a client holds a lock and has not used it yet.
    pub fn has_fresh_holder(&self) -> bool {
        lock(&self.shared.holders).fresh().is_some()
    }
}

/// The clients of a run.
#[derive(Clone)]
pub enum Clients {
    /// Tasks in the harness.
    Tasks(Arc<dyn Connect>),
    /// Separate processes, which faults can hit.
    Processes(ClientPool),
}

impl Clients {
    /// Returns their processes, if they are any.
    pub fn pool(&self) -> Option<&ClientPool> {
        match self {
            Clients::Tasks(_) => None,
            Clients::Processes(pool) => Some(pool),
        }
    }

    /// Returns the connector of a worker, and the fault state of its client.
    pub fn of(&self, worker: usize) -> (Arc<dyn Connect>, watch::Receiver<ClientState>) {
        match self {
            Clients::Tasks(connect) => (Arc::clone(connect), watch::channel(ClientState::Free).1),
            Clients::Processes(pool) => (pool.connect(worker), pool.slot(worker).state()),
        }
    }
}
