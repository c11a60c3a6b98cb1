//! The runner: runs clients and a nemesis against a cluster, heals it, checks that it recovers, and checks the history.

use std::mem;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use futures::FutureExt;
use futures::future::BoxFuture;
use grudge_checkers::history::History;
use grudge_checkers::paired::OperationPositions;
use grudge_checkers::verdict::Verdict;
use grudge_linux::simulation::Handicaps;
use grudge_nodes::replica::NodeId;
use grudge_testbed::cluster::client::Clients;
use grudge_testbed::cluster::platform;
use grudge_testbed::cluster::recorder::{self, LiveState};
use grudge_testbed::console::status::StatusLine;
use grudge_testbed::console::stop::{self, Stop, Stopper};
use grudge_testbed::nemesis::{Backend, FaultScheduler, Nemesis, NemesisReport};
use grudge_testbed::spec::require::Require;
use grudge_testbed::store;
use grudge_workloads::check::{Check, CheckRecord, overall};
use grudge_workloads::client::Target;
use grudge_workloads::workload::Workload;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

pub(crate) mod assertions;
pub mod caveats;
pub mod check_outcome;
pub(crate) mod checks;
pub(crate) mod core;
pub mod disturbance;
mod exchange_journal;
mod failed_call;
#[cfg(test)]
pub(super) mod fake_register;
mod fatal_lines;
pub mod file_recorder;
pub mod history_file;
pub(crate) mod interpreter;
pub(crate) mod log_signature;
pub mod messages;
pub(crate) mod monitor;
pub(crate) mod outcome;
pub(crate) mod progress;
pub mod recovery;
mod silenced;
#[cfg(test)]
mod slow_store;
#[cfg(test)]
mod tests;
pub mod trial;
mod worker;

use caveats::Caveat;
use checks::CheckOptions;
use fatal_lines::LogWatch;
use history_file::HistoryFile;
use interpreter::{Callers, FailFast, Interpreter};
use monitor::ViolationMonitor;
use outcome::RunOutcome;
use progress::ProgressLine;

use self::core::WIND_DOWN;

/// A run, without its cluster.
pub struct Run {
    /// The operations of the clients.
    pub workload: Workload,
    /// The clients.
    pub clients: Clients,
    /// One for each node; worker i is bound to target i modulo their number.
    pub targets: Vec<Target>,
    /// Set if a client may contact other nodes than its own.
    pub roaming: bool,
    /// Number of workers.
    pub concurrency: usize,
    /// The scheduler of the faults.
    pub scheduler: FaultScheduler,
    /// The seed of the faults' random targets.
    pub seed: u64,
    /// Duration of the main phase.
    pub time: Duration,
    /// The time without progress, after the final heal, after which the system has not recovered.
    pub recovery: Duration,
    /// The minimum activity for a verdict of `valid`.
    pub require: Require,
    /// Ends the run as soon as a violation is certain.
    pub fail_fast: bool,
    /// Records the nodes' file operations beside the history. The cluster must have a disk layer.
    pub record_files: bool,
    /// The file of the history.
    pub history: PathBuf,
    /// The file of the schedule.
    pub schedule: PathBuf,
    /// The files of events that replicas of built-in protocols write.
    pub events: Vec<(NodeId, PathBuf)>,
    /// The nodes' names and folders, where their assertions are.
    pub folders: Vec<(String, PathBuf)>,
}

/// The history of a run and the results of its checks.
#[derive(Debug)]
pub struct RunResult {
    /// All events of clients and nemesis.
    pub history: History,
    /// The positions of its operations, which were paired for the checks.
    pub positions: OperationPositions,
    /// The results of the workload's checkers and the harness's own.
    pub judgements: Vec<CheckRecord>,
    /// The longest time for which the harness got no processor.
    pub longest_stall: Duration,
    /// Number of times that a node became leader during the main phase.
    pub leader_changes: u64,
}

/// A run that is over and not checked yet.
pub struct RecordedRun {
    checks: Vec<Check>,
    history: PathBuf,
    events: Vec<(NodeId, PathBuf)>,
    folders: Vec<(String, PathBuf)>,
    outcome: RunOutcome,
    logs: Option<LogWatch>,
    options: CheckOptions,
    longest_stall: Duration,
}

impl RecordedRun {
    /// Reads the history, which is not kept in memory, and checks it.
    ///
    /// # Errors
    /// The harness failed; this says nothing about the system.
    pub async fn judge(mut self) -> Result<RunResult> {
        // Checkers are busy for long, while the tasks of clients and cluster must go on.
        tokio::task::spawn_blocking(move || {
            let status = StatusLine::new("reading the history");
            let history = history_file::read(&self.history)?;
            status.set_step(format!("checking {} events", history.events.len()));

            if let Some(logs) = &self.logs {
                for crash in &mut self.outcome.crashes {
                    logs.add_fatal_line(crash);
                }
            }

            let mut of_nodes = Vec::from_iter(checks::replicas(&self.events));
            of_nodes.extend(assertions::judge(&self.folders));

            let handicaps = &self.options.handicaps;
            let mut result = self.outcome.judge(history, self.checks, of_nodes, &self.options)?;
            result.judgements.extend(self.logs.and_then(|logs| logs.judge(&self.outcome, handicaps)));

            if let (Some(limitations), Verdict::Invalid { .. }) = (&handicaps.limitations, overall(&result.judgements))
            {
                Caveat::refused_call(limitations).add_to(&mut result.judgements);
            }
            Ok(RunResult { longest_stall: self.longest_stall, ..result })
        })
        .await
        .context("a check has panicked, so the run has no verdict; the history is kept")?
    }
}

impl Run {
    /// Runs against a cluster that is ready, and checks the history. The cluster is healed afterwards, or the results
    /// give the reason why not.
    ///
    /// # Errors
    /// The harness failed; this says nothing about the system.
    pub fn execute(self, cluster: Arc<dyn Backend>, stop: Stop) -> BoxFuture<'static, Result<RunResult>> {
        self.execute_with(cluster, stop, std::future::ready(()).boxed())
    }

    /// Does the same, and awaits `last_look` when the history has ended. Simulated nodes answer nobody after that.
    ///
    /// # Errors
    /// The harness failed; this says nothing about the system.
    // The body of an `async fn` is compiled in the crate that awaits it, which is not optimized.
    pub fn execute_with(
        self,
        cluster: Arc<dyn Backend>,
        stop: Stop,
        last_look: BoxFuture<'static, ()>,
    ) -> BoxFuture<'static, Result<RunResult>> {
        let run = async move {
            let mut recorded = self.record(&cluster, stop).await?;
            last_look.await;

            recorded.options.handicaps = platform::current().end_history()?;
            recorded.judge().await
        };
        run.boxed()
    }

    /// Runs like [`Run::execute`], but without the checks. The history is left in its file.
    ///
    /// # Errors
    /// The harness failed; this says nothing about the system.
    pub async fn record(mut self, cluster: &Arc<dyn Backend>, mut stop: Stop) -> Result<RecordedRun> {
        let faults = !self.scheduler.is_empty();
        let (live, last) = watch::channel(LiveState::default());
        let logs = cluster.nodes_observer().and_then(LogWatch::of);
        let outcome = self.drive(cluster, &mut stop, live, logs.as_ref()).await?;
        let longest_stall = last.borrow().longest_stall;

        let nodes = self.nodes();
        let timeout = self.targets.iter().map(|target| target.timeout).max().unwrap_or_default();
        let Run { workload, recovery, require, concurrency: workers, history, events, folders, .. } = self;
        let any_of = self.roaming.then_some(self.targets.len());
        let options = CheckOptions {
            faults,
            recovery,
            require,
            any_of,
            nodes,
            workers,
            timeout,
            declarations: workload.declarations,
            handicaps: Handicaps::default(),
        };

        Ok(RecordedRun { checks: workload.checks, history, events, folders, outcome, logs, options, longest_stall })
    }

    /// Returns the number of nodes, also of those that serve no clients.
    fn nodes(&self) -> usize {
        self.targets.len().max(self.folders.len())
    }

    /// Starts the nemesis, the recorder and the workers, and runs them until the run ends or the harness fails.
    async fn drive(
        &mut self,
        cluster: &Arc<dyn Backend>,
        stop: &mut Stop,
        live: watch::Sender<LiveState>,
        logs: Option<&LogWatch>,
    ) -> Result<RunOutcome> {
        let (rows, inbox) = mpsc::unbounded_channel();
        let mask = cluster.nodes_observer().map(|observer| observer.mask.clone()).unwrap_or_default();
        let history_file = HistoryFile::create(&self.history, mask)?;
        platform::current().begin_history()?;

        // The run is cut short by a request from outside, or by the first violation.
        let (cutter, mut cut) = stop::pair();
        stop.forward(cutter.clone());

        self.workload.overtime.set(self.scheduler.overtime());
        let warn: fn(Duration) = |outage| Caveat::no_failover(outage).announce();
        let nemesis = Nemesis {
            cluster: Arc::clone(cluster),
            schedule: self.schedule.clone(),
            seed: self.seed,
            rows,
            acknowledged: history_file.acknowledged(),
            operations: history_file.triggers.clone(),
            start: history_file.moment(Duration::ZERO),
            end: history_file.moment(self.time),
            overtime: self.workload.overtime.clone(),
            on_missed_failover: (self.nodes() > 1).then_some(warn),
            stop: cut.clone(),
        };

        // The main phase also halts if the nemesis fails or a node crashes.
        let (halt, halted) = stop::pair();
        cut.forward(halt.clone());

        let mut tasks = JoinSet::new();
        tasks.spawn(run_nemesis(nemesis, mem::take(&mut self.scheduler), Arc::clone(cluster), halt));

        let progress = ProgressLine::new(self.time, live.subscribe());
        let lanes = self.history.with_file_name(store::LANES);
        let start = history_file.moment(Duration::ZERO);
        if let Some(router) = cluster.nodes_observer().and_then(|observer| observer.router.as_ref()) {
            router.begin(start.into_std());
        }

        let recording = async {
            match cluster.nodes_observer() {
                Some(observer) => recorder::record(observer, &lanes, start, live).await,
                None => std::future::pending().await,
            }
        };

        let files = self.record_files.then(|| self.history.with_file_name(store::file_calls::FILE_NAME));
        let recording_files = async {
            match &files {
                Some(path) => file_recorder::record(cluster, path, start).await,
                None => std::future::pending().await,
            }
        };

        let reading = async {
            match logs {
                Some(logs) => logs.follow(start).await,
                None => std::future::pending().await,
            }
        };

        let monitor = ViolationMonitor::new(&mut self.workload.checks, self.fail_fast);
        let fail_fast = FailFast { monitor, stopper: cutter };
        let callers = Callers {
            clients: &self.clients,
            targets: &self.targets,
            workers: self.concurrency,
            declarations: self.workload.declarations.clone(),
        };
        let interpreter = Interpreter::new(history_file, fail_fast, callers, inbox, progress);

        let history = self.history.display().to_string();
        let lost = cluster.lost();
        let ended = tokio::select! {
            // A lost machine or process also ends nodes, which is no crash of theirs.
            biased;
            why = lost => Err(anyhow!("{why}; the history until then is in {history}")),
            Err(error) = recording => Err(error),
            Err(error) = recording_files => Err(error),
            never = reading => match never {},
            ended = self.phases(interpreter, &mut tasks, cluster, halted, &mut cut) => ended,
        };

        // After a failure the nemesis, which holds the cluster, may wait for a row of the history that is never
        // written.
        tasks.shutdown().await;

        if let Some(logs) = logs {
            logs.read_rest(start.elapsed());
        }
        ended
    }

    /// Runs the main phase beside the nemesis, and the recovery phase.
    async fn phases(
        &mut self,
        mut interpreter: Interpreter,
        nemesis: &mut JoinSet<Result<NemesisReport>>,
        cluster: &Arc<dyn Backend>,
        mut halted: Stop,
        stop: &mut Stop,
    ) -> Result<RunOutcome> {
        let Workload { main, overtime, liveness, .. } = &mut self.workload;
        interpreter.main_phase(&mut **main, self.time + WIND_DOWN, overtime, &mut halted).await?;
        let report = interpreter.listen(nemesis).await??;

        // Recovery can be demanded only of a cluster that is healed and has all of its nodes.
        let recovery = if stop.requested() || !cluster.crashes().is_empty() || report.unhealed.is_some() {
            None
        } else {
            Some(interpreter.recovery_phase(&mut **liveness, self.recovery, stop).await?)
        };

        let violation = interpreter.violation().cloned();
        let interrupted = stop.requested() && violation.is_none();
        let answers = interpreter.answers().clone();
        interpreter.finish().await?;

        let crashes = cluster.crashes();

        // A node that crashed because this machine ran out of disk space has shown no defect.
        if let Some(first) = crashes.first() {
            store::ensure_free_space(&self.history)
                .with_context(|| format!("{} crashed ({}) on a full disk", first.node, first.status))?;
        }

        // A recovery phase that was stopped early proves nothing.
        let recovery = recovery.filter(|_| !stop.requested());
        Ok(RunOutcome { nemesis: report, crashes, recovery, interrupted, violation, answers })
    }
}

/// Runs the nemesis, and stops the workers if it failed or a node has crashed.
async fn run_nemesis(
    nemesis: Nemesis,
    scheduler: FaultScheduler,
    cluster: Arc<dyn Backend>,
    halt: Stopper,
) -> Result<NemesisReport> {
    let report = nemesis.run(scheduler).await;
    if report.is_err() || !cluster.crashes().is_empty() {
        halt.stop();
    }
    report
}
