//! A few operations against one node, without faults.

mod enough;

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Result;
use futures::FutureExt;
use futures::future::LocalBoxFuture;
use grudge_checkers::history::History;
use grudge_linux::simulation::Handicaps;
use grudge_testbed::cluster::client::Clients;
use grudge_testbed::cluster::recorder::LiveState;
use grudge_testbed::console::stop::{self, Stop};
use grudge_testbed::finding::CheckId;
use grudge_testbed::system::SecretMask;
use grudge_workloads::check::{CheckRecord, check_all};
use grudge_workloads::client::Target;
use grudge_workloads::workload::Workload;
use tokio::sync::{mpsc, watch};

use self::enough::UntilEnough;
use super::check_outcome::CheckOutcome;
use super::history_file::{self, HistoryFile};
use super::interpreter::{Callers, FailFast, Interpreter};
use super::monitor::ViolationMonitor;
use super::progress::ProgressLine;
use super::recovery::Recovery;
use super::recovery::doubt::{self, Circumstances};
use super::recovery::liveness::{describe_wait, describe_workers};

/// Two workers are the fewest that can wait for each other.
pub const WORKERS: usize = 2;
/// The length of the main phase, if that is enough.
pub const TIME: Duration = Duration::from_secs(1);
/// The time limit of an operation. Without faults, a short one could only fail a system for being slow.
pub const TIMEOUT: Duration = Duration::from_secs(10);
/// The time for which the final operations may make no progress, if the main phase has needed no overtime.
pub const RECOVERY: Duration = Duration::from_secs(10);

/// A workload with its clients and its node, which is ready.
pub struct Trial<'a> {
    pub workload: Workload,
    pub clients: &'a Clients,
    pub target: Target,
    /// The file of the history.
    pub history: PathBuf,
    /// The secrets that must not get into that file.
    pub mask: SecretMask,
}

/// The operations of a trial, and the results of their checks.
pub struct TriedWorkload {
    pub history: History,
    pub judgements: Vec<CheckRecord>,
    /// The doubt that remains if a worker has not completed its final operations.
    pub liveness: Option<CheckRecord>,
}

impl<'a> Trial<'a> {
    /// Performs the operations, and checks their history.
    ///
    /// # Errors
    /// The harness failed; this says nothing about the system.
    pub fn execute(self, stop: Stop) -> LocalBoxFuture<'a, Result<TriedWorkload>> {
        self.perform(stop).boxed_local()
    }

    async fn perform(self, mut stop: Stop) -> Result<TriedWorkload> {
        let Trial { mut workload, clients, target, history, mask } = self;

        // There is no nemesis, no recorder and no check that could end the trial early.
        let (_nemesis, rows) = mpsc::unbounded_channel();
        let progress = ProgressLine::new(TIME, watch::channel(LiveState::default()).1);
        let fail_fast = FailFast { monitor: ViolationMonitor::new(&mut [], false), stopper: stop::pair().0 };
        let file = HistoryFile::create(&history, mask)?;

        let declarations = workload.declarations;
        let callers = Callers { clients, targets: &[target], workers: WORKERS, declarations };
        let mut interpreter = Interpreter::new(file, fail_fast, callers, rows, progress);

        let mut main = UntilEnough::new(workload.main, TIME, workload.overtime.clone());
        interpreter.main_phase(&mut main, TIME + RECOVERY, &workload.overtime, &mut stop).await?;

        let recovery = RECOVERY + workload.overtime.get();
        let ended = interpreter.recovery_phase(&mut *workload.liveness, recovery, &mut stop).await?;
        interpreter.finish().await?;

        let history = history_file::read(&history)?;
        let judgements = check_all(workload.checks, &history);

        let handicaps = &Handicaps::default();
        let run = Circumstances { harness_failure: None, handicaps, workers: WORKERS, recovery, timeout: TIMEOUT };
        let doubt = if stop.requested() { None } else { doubt::find(&history.events, &ended, run) };
        let liveness = doubt.or_else(|| unfinished(&ended)).map(|doubt| doubt.record(CheckId::Liveness));

        Ok(TriedWorkload { history, judgements, liveness })
    }
}

/// Without a fault, workers that do not finish are more likely to show a mistake of the client than of the server.
fn unfinished(recovery: &Recovery) -> Option<CheckOutcome> {
    if recovery.unrecovered.is_empty() {
        return None;
    }

    let workers = describe_workers(&recovery.unrecovered);
    let wait = describe_wait(recovery.ending);
    Some(CheckOutcome::Inconclusive(format!("these clients did not complete their final operations: {workers}{wait}")))
}
