//! The interpreter: asks generators for operations, hands them to workers, and writes the history.
//!
//! It is one task, so generators need no locks and the history has one writer. An invocation is written, and handed to
//! the operating system, *before* its worker gets it; a completion is written after the worker has reported it. The
//! real interval of an operation therefore lies inside the recorded one, and any real-time order in the history is
//! sound.

use std::time::Duration;

use anyhow::{Result, anyhow};
use grudge_linux::tasks;
use grudge_testbed::cluster::client::Clients;
use grudge_testbed::console::stop::{Stop, Stopper};
use grudge_testbed::nemesis::NemesisRow;
use grudge_workloads::client::Target;
use grudge_workloads::generator::{Generator, Overtime, Worker};
use grudge_workloads::operation::{Declarations, Invocation};
use tokio::sync::mpsc;
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};

use super::caveats::AnswerTally;
use super::core::{Completion, Crew, HistoryWriter, Order, RunnerCore};
use super::history_file::HistoryFile;
use super::monitor::{DetectedViolation, ViolationMonitor};
use super::progress::ProgressLine;
use super::recovery::Recovery;
use super::worker::run_worker;

/// Interval between two checks that no worker has panicked.
const WORKER_CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// Time limit for pending operations when a violation ends the run.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(500);

/// The task of a worker, and the channel for its operations.
struct WorkerTask {
    /// None once the worker was told to close its client and to end.
    calls: Option<mpsc::Sender<Order>>,
    task: JoinHandle<()>,
}

/// The means to end a run at its first violation.
pub(crate) struct FailFast {
    pub(crate) monitor: ViolationMonitor,
    pub(crate) stopper: Stopper,
}

/// The clients of a run, and what they call.
pub(crate) struct Callers<'a> {
    pub(crate) clients: &'a Clients,
    /// The i-th worker is bound to target i modulo their number.
    pub(crate) targets: &'a [Target],
    pub(crate) workers: usize,
    pub(crate) declarations: Declarations,
}

/// Runs the phases of a test; see the module's documentation.
pub(crate) struct Interpreter {
    core: RunnerCore<HistoryFile>,
    workers: Vec<WorkerTask>,
    completions: mpsc::UnboundedReceiver<Completion>,
    rows: mpsc::UnboundedReceiver<NemesisRow>,
    progress: ProgressLine,
    /// Stops the run when a violation is detected.
    stopper: Stopper,
}

impl Interpreter {
    /// Starts the workers.
    pub(crate) fn new(
        history_file: HistoryFile,
        FailFast { monitor, stopper }: FailFast,
        Callers { clients, targets, workers: concurrency, declarations }: Callers<'_>,
        rows: mpsc::UnboundedReceiver<NemesisRow>,
        progress: ProgressLine,
    ) -> Interpreter {
        let (sender, completions) = mpsc::unbounded_channel();
        let nodes: Vec<String> = targets.iter().map(|target| target.node.clone()).collect();
        let workers = (0..concurrency)
            .map(|i| {
                let target = targets[i % targets.len()].clone();
                let (calls, inbox) = mpsc::channel(1);
                let task = tasks::spawn(run_worker(Worker(i), target, clients.of(i), inbox, sender.clone()));
                WorkerTask { calls: Some(calls), task }
            })
            .collect();

        let timeout = targets.iter().map(|target| target.timeout).max().unwrap_or_default();
        let crew = Crew { nodes, workers: concurrency, timeout, declarations };
        let core = RunnerCore::new(history_file, monitor, crew).announcing_caveats();
        Interpreter { core, workers, completions, rows, progress, stopper }
    }

    /// Returns the time since the start of the run.
    pub(crate) fn now(&self) -> Duration {
        self.core.history().now()
    }

    /// Returns the violation that ended the run early.
    pub(crate) fn violation(&self) -> Option<&DetectedViolation> {
        self.core.violation()
    }

    /// Returns the outcomes of the operations so far.
    pub(crate) fn answers(&self) -> &AnswerTally {
        self.core.answers()
    }

    /// Runs the main phase until its generator has no more operations, `limit` and the overtime have passed, the run is
    /// stopped, or a violation is detected. Then waits for pending operations.
    ///
    /// # Errors
    /// The history cannot be written, or a worker has ended, which is a failure of the harness.
    pub(crate) async fn main_phase(
        &mut self,
        generator: &mut dyn Generator<Invocation>,
        limit: Duration,
        overtime: &Overtime,
        stop: &mut Stop,
    ) -> Result<()> {
        let end = self.now() + limit;
        self.core.begin();

        while !self.is_cut_short(stop) && !self.core.finished() && self.now() < end + overtime.get() {
            self.step(generator, end + overtime.get(), stop).await?;
        }
        self.drain(generator).await
    }

    /// Runs the recovery phase in the same way, but for as long as its workers make progress, and then its probe.
    ///
    /// # Errors
    /// As for the main phase.
    pub(crate) async fn recovery_phase(
        &mut self,
        generator: &mut dyn Generator<Invocation>,
        recovery: Duration,
        stop: &mut Stop,
    ) -> Result<Recovery> {
        self.progress.begin_recovery();
        self.core.begin_recovery(recovery);

        let mut has_stalled = false;
        while !self.is_cut_short(stop)
            && let Some(end) = self.core.recovery_deadline()
        {
            // A server may admit only so many connections, so idle workers must not keep the others out.
            has_stalled |= end.saturating_sub(self.now()) <= recovery * 3 / 4;
            if has_stalled {
                self.dismiss_workers_that_are_done();
            }

            // The stall has to be noticed well before the end, also if no event comes.
            self.step(generator, end.min(self.now() + recovery / 4), stop).await?;
            if self.core.recovery_deadline().is_none() {
                self.drain(generator).await?;
            }
        }

        self.drain(generator).await?;

        // A call of the probe may wait for minutes, so a run that is stopped does not wait for it.
        if !self.is_cut_short(stop) && self.core.begin_probe() {
            self.progress.begin_probe();

            while !self.is_cut_short(stop)
                && let Some(end) = self.core.recovery_deadline()
            {
                self.dismiss_workers_that_are_done();
                self.step(generator, end, stop).await?;
            }
        }

        Ok(self.core.end_recovery(generator))
    }

    fn dismiss_workers_that_are_done(&mut self) {
        for worker in self.core.done() {
            self.workers[worker.0].calls = None;
        }
    }

    /// Returns true if the run was stopped, and stops it if a violation was detected.
    fn is_cut_short(&self, stop: &Stop) -> bool {
        if self.violation().is_some() {
            self.stopper.stop();
        }
        self.violation().is_some() || stop.requested()
    }

    /// Hands out operations, and records what happens next, at the latest at `end`.
    async fn step(&mut self, generator: &mut dyn Generator<Invocation>, end: Duration, stop: &mut Stop) -> Result<()> {
        // No event tells of a worker that has panicked, or of a change of the overtime, so it wakes regularly.
        let wake = self.dispatch(generator, end.min(self.now() + WORKER_CHECK_INTERVAL)).await?;
        if self.core.finished() {
            return Ok(());
        }

        let wake = self.core.history().moment(wake);
        let mut ended = Vec::new();
        tokio::select! {
            () = stop.wait() => {}
            _ = self.completions.recv_many(&mut ended, self.workers.len()) => self.complete(&mut ended, generator)?,
            Some(row) = self.rows.recv() => self.nemesis(row, Some(&mut *generator))?,
            () = sleep_until(wake) => self.check_workers()?,
        }

        self.progress.tick(self.now());
        Ok(())
    }

    /// Waits for pending operations, but after a violation only for [`DRAIN_TIMEOUT`].
    async fn drain(&mut self, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        let deadline = Instant::now() + DRAIN_TIMEOUT;
        let mut ended = Vec::new();

        while self.core.busy() {
            let cut_short = self.violation().is_some();
            tokio::select! {
                () = sleep_until(deadline), if cut_short => break,
                _ = self.completions.recv_many(&mut ended, self.workers.len()) => self.complete(&mut ended, generator)?,
                Some(row) = self.rows.recv() => self.nemesis(row, Some(&mut *generator))?,
                () = sleep(WORKER_CHECK_INTERVAL) => self.check_workers()?,
            }
        }

        Ok(())
    }

    /// Writes events of the nemesis until its task, the only one of `tasks`, has ended, and returns the task's result.
    ///
    /// # Errors
    /// The history cannot be written, or the task panicked.
    pub(crate) async fn listen<T: 'static>(&mut self, tasks: &mut JoinSet<T>) -> Result<T> {
        let ended = loop {
            tokio::select! {
                biased;
                Some(row) = self.rows.recv() => self.nemesis(row, None)?,
                ended = tasks.join_next() => break ended,
            }
        };

        // The task may have sent more rows just before it ended.
        while let Ok(row) = self.rows.try_recv() {
            self.nemesis(row, None)?;
        }

        let ended = ended.ok_or_else(|| anyhow!("the nemesis task is missing; this is a bug in grudge"))?;
        ended.map_err(|error| anyhow!("the nemesis task panicked; this is a bug in grudge: {error}"))
    }

    /// Closes all clients. If an operation is still pending, the workers are aborted instead.
    ///
    /// # Errors
    /// A worker panicked.
    pub(crate) async fn finish(mut self) -> Result<()> {
        self.core.history_mut().finish()?;

        let abandon = self.core.busy();
        let tasks: Vec<JoinHandle<()>> = self
            .workers
            .drain(..)
            .map(|worker| {
                // A worker closes its client and ends when its channel is closed.
                drop(worker.calls);
                if abandon {
                    worker.task.abort();
                }
                worker.task
            })
            .collect();

        for task in tasks {
            match task.await {
                Err(error) if error.is_panic() => {
                    return Err(anyhow!("a client panicked; this is a bug in its code: {error}"));
                }
                Ok(()) | Err(_) => {}
            }
        }

        Ok(())
    }

    /// Hands out operations, and returns the latest time to ask again.
    async fn dispatch(&mut self, generator: &mut dyn Generator<Invocation>, end: Duration) -> Result<Duration> {
        let round = self.core.dispatch(generator, end)?;
        // The invocations must be on disk before they are sent.
        self.core.history_mut().flush()?;

        for (worker, order) in round.orders {
            let calls = self.workers[worker.0].calls.as_ref().expect("only a worker that is done is dismissed");
            if calls.send(order).await.is_err() {
                self.check_workers()?;
            }
        }

        Ok(round.wake)
    }

    /// Records all operations that have ended by now, with one flush.
    fn complete(&mut self, ended: &mut Vec<Completion>, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        // `recv_many` returns nothing only if all senders are gone.
        if ended.is_empty() {
            return Err(anyhow!("all clients have panicked, so the run has no verdict"));
        }

        for mut completion in ended.drain(..) {
            self.core.history().hide_secrets(&mut completion);

            let kind = self.core.complete(completion, generator)?;
            self.progress.count(kind);
        }
        self.core.history_mut().flush()
    }

    fn check_workers(&self) -> Result<()> {
        match self.workers.iter().position(|worker| worker.calls.is_some() && worker.task.is_finished()) {
            None => Ok(()),
            Some(i) => Err(anyhow!("client {i} panicked; this is a bug in its code, see grudge.log")),
        }
    }

    fn nemesis(&mut self, row: NemesisRow, generator: Option<&mut (dyn Generator<Invocation> + '_)>) -> Result<()> {
        self.progress.nemesis(&row.event);
        let time = self.core.nemesis(row.event, generator)?;

        // The event must be on disk before the nemesis goes on.
        self.core.history_mut().flush()?;

        // A nemesis that has ended needs no answer.
        let _ = row.written.send(time);
        Ok(())
    }
}
