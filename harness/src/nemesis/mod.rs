//! The nemesis: injects faults while clients run, and records them.
//!
//! The [`FaultScheduler`] decides which fault begins and ends when, from random faults of a [`FaultGenerator`] or from
//! a script. This module is its driver for real processes. Every fault is four rows of the history: decided, active
//! (with the receipt as value), ending, ended. A fault that could not be injected, or not be proven, is a `fail`; in
//! the latter case the run proves nothing.
//!
//! Faults overlap: one that takes long to begin or to end does not delay the end of another.

use std::collections::BTreeMap;
use std::future::ready;
use std::path::PathBuf;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use anyhow::{Result, anyhow};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt, poll};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde_json::Value;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep_until};

use crate::fault::{Fault, FaultError, FaultKind, InjectedFault, ProcessState, Receipt};
use crate::names::value_name;
use crate::runner::stop::Stop;

mod backend;
mod fault_set;
mod generator;
mod row;
pub mod schedule;
pub mod scheduler;
pub mod script;
#[cfg(test)]
mod tests;

pub use crate::cluster::{FailpointStop, NodeCondition};
pub use backend::Backend;
pub use fault_set::{FaultSelector, FaultSet};
pub(crate) use generator::FaultGenerator;
pub use generator::LeaderDiscovery;
pub(crate) use row::{NemesisEvent, NemesisRow};
pub use schedule::Schedule;
pub(crate) use scheduler::FaultPeriod;
pub use scheduler::{Action, Decision, FaultScheduler, RunProgress, StepId, Wait};
pub use script::{Step, Trigger};

/// Streams of the seed. Each purpose has its own, so that further draws for one never change those of another.
const PLAN_STREAM: u64 = 1;
const TARGET_STREAM: u64 = 2;
/// Interval between two looks for crashed nodes.
const WATCH: Duration = Duration::from_millis(250);

/// The random generator for the targets of faults.
pub(crate) fn target_rng(seed: u64) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(TARGET_STREAM);
    rng
}

/// The result of a nemesis.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NemesisReport {
    /// Number of faults that were active, with a receipt.
    pub(crate) in_force: usize,
    /// The periods of these faults.
    pub(crate) periods: Vec<FaultPeriod>,
    /// Faults with an unknown effect, and those of a script that were not injected, in words.
    pub(crate) unproven: Vec<String>,
    /// The reason why faults may still be active.
    pub(crate) unhealed: Option<String>,
    /// The first failure of the harness in the middle of a fault, which may have left a node down or cut off.
    pub(crate) failure: Option<String>,
}

impl NemesisReport {
    pub(crate) fn add_unproven(&mut self, error: &FaultError) {
        if matches!(error, FaultError::Failed { .. }) {
            self.failure.get_or_insert_with(|| error.to_string());
        }
        self.unproven.push(error.to_string());
    }
}

/// The nemesis of one run.
pub(crate) struct Nemesis {
    pub(crate) cluster: Arc<dyn Backend>,
    pub(crate) scheduler: FaultScheduler,
    /// The file of the schedule.
    pub(crate) schedule: PathBuf,
    pub(crate) seed: u64,
    /// Receives its rows of the history.
    pub(crate) rows: mpsc::UnboundedSender<NemesisRow>,
    /// Number of operations acknowledged so far.
    pub(crate) acknowledged: watch::Receiver<u64>,
    /// The beginning of the run.
    pub(crate) start: Instant,
    /// The latest end of the run.
    pub(crate) end: Instant,
    /// A request to end earlier.
    pub(crate) stop: Stop,
}

/// The faults that a nemesis works on.
struct NemesisState {
    rng: ChaCha8Rng,
    in_force: BTreeMap<StepId, InjectedFault>,
    /// Injections and recoveries in progress.
    working: JoinSet<FaultTaskResult>,
    armed: Option<(StepId, FailpointStop)>,
    /// Conditions that are watched for; each returns the node that has met it.
    watched: FuturesUnordered<BoxFuture<'static, (StepId, String)>>,
    /// The node that has stopped at a failpoint.
    stopped_node: Option<(ProcessState, FailpointStop)>,
    /// Number of times that a node became leader.
    leaders: watch::Receiver<u64>,
    report: NemesisReport,
}

/// The result of an injection or recovery.
enum FaultTaskResult {
    /// A fault was injected or not. The node that has stopped at its failpoint is to be resumed now.
    Started {
        step: StepId,
        fault: Fault,
        stopped_node: Option<(ProcessState, FailpointStop)>,
        outcome: Result<Box<InjectedFault>, FaultError>,
    },
    Stopped {
        step: StepId,
        kind: FaultKind,
        outcome: Result<Receipt, FaultError>,
    },
}

impl NemesisState {
    /// Starts an injection or recovery and lets it go on in the background. It is polled once before this returns: the
    /// cluster serves requests in the order of their arrival, so a fault that is due to end does so before another
    /// begins.
    async fn begin(&mut self, work: impl Future<Output = FaultTaskResult> + Send + 'static) {
        let mut work = Box::pin(work);
        match poll!(&mut work) {
            Poll::Ready(done) => self.working.spawn(ready(done)),
            Poll::Pending => self.working.spawn(work),
        };
    }
}

impl Nemesis {
    /// Injects and ends faults until the end of the run, then heals everything. Ends early if a node crashes: the
    /// verdict is certain then.
    ///
    /// # Errors
    /// The schedule or the history cannot be written, which is a failure of the harness.
    pub(crate) async fn run(mut self) -> Result<NemesisReport> {
        let mut state = NemesisState {
            rng: target_rng(self.seed),
            in_force: BTreeMap::new(),
            working: JoinSet::new(),
            armed: None,
            watched: FuturesUnordered::new(),
            stopped_node: None,
            leaders: self.cluster.leaders(),
            report: NemesisReport::default(),
        };
        self.save()?;
        loop {
            let ending = Instant::now() >= self.end || self.stop.requested() || !self.cluster.crashes().is_empty();
            if ending {
                self.scheduler.end();
            }
            let progress =
                RunProgress { leaders: *state.leaders.borrow_and_update(), acknowledged: *self.acknowledged.borrow() };
            match self.scheduler.next(self.start.elapsed(), &progress) {
                Decision::Act(action) => self.act(action, &mut state).await?,
                // Waits only for work in progress.
                Decision::Wait(_) if ending => match state.working.join_next().await {
                    Some(done) => self.finish(done, &mut state).await?,
                    None => return Err(anyhow!("the nemesis waits for a fault that is lost; this is a bug in grudge")),
                },
                Decision::Wait(wait) => self.wait(wait, &mut state).await?,
                Decision::Done if ending => break,
                Decision::Done => self.wait(Wait::default(), &mut state).await?,
            }
        }
        if let Err(error) = self.cluster.heal_all().await {
            state.report.unhealed = Some(error.to_string());
        }
        state.report.periods = self.scheduler.into_periods();
        Ok(state.report)
    }

    async fn act(&mut self, action: Action, state: &mut NemesisState) -> Result<()> {
        match action {
            Action::Arm { step, failpoint } => match self.cluster.arm(&failpoint).await {
                Ok(()) => state.armed = Some((step, failpoint)),
                // No node will stop there, so the step is given up after its time limit.
                Err(error) => tracing::warn!("{error}"),
            },
            Action::Observe { step, condition } => {
                let sight = self.cluster.wait_for_condition(&condition);
                state.watched.push(sight.map(move |node| (step, node)).boxed());
            }
            Action::Start { step, fault, held } => {
                self.write(NemesisEvent::invoke("start", &fault)).await?;
                let stopped_node = state.stopped_node.clone().filter(|_| held.is_some());
                let cluster = Arc::clone(&self.cluster);
                // Each fault has its own generator: faults that begin together do not influence each other's draws.
                let mut rng = ChaCha8Rng::seed_from_u64(state.rng.random());
                let start = async move {
                    let outcome = cluster.start(&fault, &mut rng).await.map(Box::new);
                    FaultTaskResult::Started { step, fault, stopped_node, outcome }
                };
                state.begin(start).await;
            }
            Action::Stop { step } => {
                let active = state.in_force.remove(&step);
                let active = active.expect("the scheduler stops only what it was told is in force");
                let kind = active.fault.kind();
                self.write(NemesisEvent::invoke("stop", &active.fault)).await?;
                let cluster = Arc::clone(&self.cluster);
                state
                    .begin(async move { FaultTaskResult::Stopped { step, kind, outcome: cluster.stop(active).await } })
                    .await;
            }
            Action::Disarm => self.release(state).await,
            Action::GiveUp { step, fault, armed, why } => {
                if armed {
                    self.release(state).await;
                }
                tracing::info!("{fault}: {why}");
                if self.requires_every_fault() {
                    state.report.unproven.push(format!("{fault}: {why}"));
                }
                self.write(NemesisEvent::invoke("start", &fault)).await?;
                self.write(NemesisEvent::result("start", fault.kind(), self.scheduler.number(step), Err(why))).await?;
                self.save()?;
            }
        }
        Ok(())
    }

    /// Disarms the failpoint and resumes the node that has stopped there.
    async fn release(&self, state: &mut NemesisState) {
        (state.armed, state.stopped_node) = (None, None);
        if let Err(error) = self.cluster.disarm().await {
            tracing::warn!("{error}");
            state.report.add_unproven(&error);
        }
    }

    /// Waits until the scheduler may have another action.
    async fn wait(&mut self, wait: Wait, state: &mut NemesisState) -> Result<()> {
        let until = wait.until.and_then(|until| self.start.checked_add(until));
        let until = until.unwrap_or(self.end).min(self.end).min(Instant::now() + WATCH);
        let target = wait.acknowledged.unwrap_or(u64::MAX);
        let done = tokio::select! {
            () = sleep_until(until) => None,
            () = self.stop.wait() => None,
            Ok(_) = self.acknowledged.wait_for(|count| *count >= target) => None,
            Ok(()) = state.leaders.changed() => None,
            done = state.working.join_next(), if !state.working.is_empty() => done,
            Some((step, node)) = state.watched.next() => {
                tracing::info!("{node}: trigger reached");
                self.scheduler.reached(step, &node);
                None
            }
            process = self.cluster.wait_until_stopped(), if state.stopped_node.is_none() => {
                if let Some((step, failpoint)) = state.armed.take() {
                    tracing::info!("{} stopped at failpoint {}", process.node, value_name(&failpoint.point));
                    self.scheduler.reached(step, &process.node);
                    state.stopped_node = Some((process, failpoint));
                }
                None
            }
        };
        match done {
            Some(done) => self.finish(done, state).await,
            None => Ok(()),
        }
    }

    /// Records the result of an injection or recovery.
    async fn finish(&mut self, done: Result<FaultTaskResult, JoinError>, state: &mut NemesisState) -> Result<()> {
        match done.map_err(|error| anyhow!("a fault's task panicked; this is a bug in grudge: {error}"))? {
            FaultTaskResult::Started { step, fault, stopped_node, outcome } => {
                let held = stopped_node.is_some();
                self.started(step, &fault, stopped_node, outcome, state).await?;
                if held {
                    self.release(state).await;
                }
            }
            FaultTaskResult::Stopped { step, kind, outcome } => {
                let result = match outcome {
                    Ok(gone) => Ok(receipt(&gone, None)?),
                    Err(error) => {
                        tracing::warn!("stop-{kind}: {error}");
                        state.report.add_unproven(&error);
                        Err(error.to_string())
                    }
                };
                let time = self.write(NemesisEvent::result("stop", kind, self.scheduler.number(step), result)).await?;
                self.scheduler.stopped(step, time);
            }
        }
        self.save()
    }

    async fn started(
        &mut self,
        step: StepId,
        fault: &Fault,
        stopped_node: Option<(ProcessState, FailpointStop)>,
        outcome: Result<Box<InjectedFault>, FaultError>,
        state: &mut NemesisState,
    ) -> Result<()> {
        let number = self.scheduler.number(step);
        let row = |result| NemesisEvent::result("start", fault.kind(), number, result);
        match outcome {
            Ok(active) => {
                tracing::info!("{fault}: injected");
                state.report.in_force += 1;
                let time = self.write(row(Ok(receipt(&active.receipt, stopped_node)?))).await?;
                self.scheduler.started(step, time, Ok(&active.fault));
                state.in_force.insert(step, *active);
            }
            Err(error) => {
                tracing::info!("{fault}: {error}");
                match &error {
                    FaultError::Inapplicable(why) if self.requires_every_fault() => {
                        state.report.unproven.push(format!("{fault}: {why}"));
                    }
                    FaultError::Inapplicable(_) => {}
                    error => state.report.add_unproven(error),
                }
                let time = self.write(row(Err(error.to_string()))).await?;
                self.scheduler.started(step, time, Err(&error.to_string()));
            }
        }
        Ok(())
    }

    /// Returns true if a fault that is not injected leaves something untested: one of a script does, unless the run was
    /// cut short, which is reported by itself.
    fn requires_every_fault(&self) -> bool {
        self.scheduler.is_scripted() && !self.stop.requested() && self.cluster.crashes().is_empty()
    }

    fn save(&self) -> Result<()> {
        self.scheduler.schedule().save(&self.schedule)
    }

    /// Has a row written, and returns its time.
    async fn write(&self, event: NemesisEvent) -> Result<Duration> {
        let (written, time) = oneshot::channel();
        let gone = || anyhow!("the task that writes the history has ended");
        self.rows.send(NemesisRow { event, written }).map_err(|_| gone())?;
        time.await.map_err(|_| gone())
    }
}

/// A receipt as the value of its row, with the process that was stopped at a failpoint when the fault was injected.
fn receipt(receipt: &Receipt, stopped_node: Option<(ProcessState, FailpointStop)>) -> Result<Value> {
    let mut value = serde_json::to_value(receipt)?;
    if let Some((process, failpoint)) = stopped_node {
        value["held"] = serde_json::json!({ "process": process, "point": failpoint.point });
    }
    Ok(value)
}
