//! The nemesis: injects faults while clients run, and records them.
//!
//! The [`FaultScheduler`] decides which fault begins and ends when, from random faults of a [`FaultGenerator`] or from
//! a script. The [`FaultExecutor`] carries that out on a [`Backend`]. This module drives both in real time, and
//! the simulator in simulated time. Every fault is four rows of the history: decided, active (with the receipt as
//! value), ending, ended. A fault that could not be injected, or not be proven, is a `fail`; in the latter case the run
//! proves nothing.
//!
//! Faults overlap: one that takes long to begin or to end does not delay the end of another.
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

use std::future::ready;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Result, anyhow};
use futures::future::{BoxFuture, poll_immediate};
use grudge_clients::worker::Overtime;
use grudge_cluster::fault::{BegunFault, FaultError};
use grudge_console::stop::Stop;
use rand::SeedableRng;
use rand_chacha::ChaCha8Rng;
use tokio::sync::{mpsc, oneshot, watch};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep_until};

mod backend;
mod departure;
pub mod episodes;
mod executor;
mod fault_set;
mod fault_times;
mod generator;
pub mod last_restart;
mod operations;
mod repeat;
pub mod row;
pub mod schedule;
pub mod scheduler;
pub mod script;
mod spellings;
#[cfg(test)]
mod tests;
mod time_range;
mod watches;

pub use backend::Backend;
use departure::PendingDeparture;
pub use departure::{Departure, LastCrash};
use executor::FaultTaskResult;
pub use executor::{FaultExecutor, FaultLog, FaultTask};
pub use fault_set::{FaultSelector, FaultSet, points};
pub use fault_times::FaultTimes;
pub use generator::FaultGenerator;
pub use grudge_cluster::cluster::{FailpointStop, NodeCondition};
use grudge_cluster::cluster::{Observation, platform};
pub use grudge_system::LeaderDiscovery;
pub use operations::OperationTriggers;
pub use repeat::{Repeat, unrolled};
pub use row::{NemesisEvent, NemesisRow};
pub use schedule::Schedule;
pub use scheduler::{Action, Decision, FaultPeriod, FaultScheduler, OnStep, Prefix, RunProgress, StepId, Wait};
pub use script::{Step, Trigger};
pub use time_range::TimeRange;
use watches::Watches;

/// Streams of the seed. Each purpose has its own, so that further draws for one never change those of another.
const PLAN_STREAM: u64 = 1;
const TARGET_STREAM: u64 = 2;
const EPISODE_STREAM: u64 = 3;
/// The number of the crash of a departure in the history. Those of the schedule begin with 1.
const UNSCHEDULED: usize = 0;
/// Interval between two looks for crashed nodes.
const CRASH_POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The time for which clients go on after a script that has ended late, so that they see what its last step has done.
const AFTERMATH: Duration = Duration::from_secs(2);
/// So long before the planned end it is decided whether the script needs overtime. The workers have to know by then.
const REVIEW_AHEAD: Duration = Duration::from_secs(1);
/// A shorter outage of the leader is not announced while the run goes on: few systems elect another so soon.
const MIN_ANNOUNCED_OUTAGE: Duration = Duration::from_secs(2);

/// Returns the random generator for the targets of faults.
pub fn target_rng(seed: u64) -> ChaCha8Rng {
    let mut rng = ChaCha8Rng::seed_from_u64(seed);
    rng.set_stream(TARGET_STREAM);
    rng
}

/// The result of a nemesis.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NemesisReport {
    /// Number of faults that were active, with a receipt.
    pub in_force: usize,
    /// Number of times that a node became leader.
    pub leader_changes: u64,
    /// The longest time for which the leader was out, if no node has become leader.
    pub outage_without_failover: Option<Duration>,
    /// The periods of the faults that were active.
    pub periods: Vec<FaultPeriod>,
    /// Faults with an unknown effect, and those of a script that were not injected, in words.
    pub unproven: Vec<String>,
    /// Set if one of those may have had an effect.
    pub has_unknown_effects: bool,
    /// The reason why faults may still be active.
    pub unhealed: Option<String>,
    /// The first failure of the harness in the middle of a fault, which may have left a node down or cut off.
    pub failure: Option<String>,
}

impl NemesisReport {
    pub fn add_unproven(&mut self, error: &FaultError) {
        if matches!(error, FaultError::Failed { .. }) {
            self.failure.get_or_insert_with(|| error.to_string());
        }
        self.has_unknown_effects = true;
        self.unproven.push(error.to_string());
    }
}

/// The nemesis of one run.
pub struct Nemesis {
    pub cluster: Arc<dyn Backend>,
    /// The file of the schedule.
    pub schedule: PathBuf,
    pub seed: u64,
    /// Receives its rows of the history.
    pub rows: mpsc::UnboundedSender<NemesisRow>,
    /// Number of operations acknowledged so far.
    pub acknowledged: watch::Receiver<u64>,
    pub operations: OperationTriggers,
    /// The beginning of the run.
    pub start: Instant,
    /// The planned end of the run.
    pub end: Instant,
    /// The time that the run may go on beyond that. It is lowered when the script is done.
    pub overtime: Overtime,
    /// Is called at most once, with the length of an outage of the leader after which no node has become leader.
    pub on_missed_failover: Option<fn(Duration)>,
    /// A request to end earlier.
    pub stop: Stop,
}

/// The faults that a nemesis works on.
struct NemesisState {
    executor: FaultExecutor,
    /// Injections and recoveries in progress.
    working: JoinSet<FaultTaskResult>,
    /// Measurements that begin when the scheduler has nothing left to do, and so has set the next trigger.
    deferred: Vec<FaultTask>,
    /// Set if the schedule has changed since it was written.
    is_unsaved: bool,
    watches: Watches,
    /// Set while the run has to wait for steps of its script.
    awaits_script: bool,
    /// Number of times that a node became leader.
    leaders: watch::Receiver<u64>,
    departure: PendingDeparture,
    /// The crash of the departure, until it has begun, and from then on until all other faults have ended.
    due_crash: Option<LastCrash>,
    last_crash: Option<BegunFault>,
}

impl Nemesis {
    /// Injects and ends faults until the end of the run, then heals everything. Ends early if a node crashes: the
    /// verdict is certain then.
    ///
    /// # Errors
    /// The schedule or the history cannot be written, which is a failure of the harness.
    pub fn run(self, scheduler: FaultScheduler) -> BoxFuture<'static, Result<NemesisReport>> {
        Box::pin(self.follow(scheduler))
    }

    async fn follow(mut self, mut scheduler: FaultScheduler) -> Result<NemesisReport> {
        let mut state = NemesisState {
            departure: PendingDeparture::new(scheduler.take_departure(), self.start),
            due_crash: None,
            last_crash: None,
            executor: FaultExecutor::new(Arc::clone(&self.cluster), scheduler, self.seed),
            working: JoinSet::new(),
            deferred: Vec::new(),
            is_unsaved: true,
            watches: Watches::default(),
            awaits_script: true,
            leaders: self.cluster.leaders(),
        };

        loop {
            // It comes first, since the end of another fault may let a disk save its data.
            if let Some(LastCrash { fault, seed }) = state.due_crash.take() {
                state.executor.reseed(seed);
                state.last_crash = state.executor.inject(UNSCHEDULED, &fault, &mut self).await?;
            }

            let ending = Instant::now() >= self.latest_end() || self.is_cut_short();
            if ending {
                state.executor.scheduler.end();
            }

            let progress =
                RunProgress { leaders: *state.leaders.borrow_and_update(), acknowledged: *self.acknowledged.borrow() };
            let decision = state.executor.scheduler.next(self.start.elapsed(), &progress);
            if !matches!(decision, Decision::Act(_)) {
                self.catch_up(&mut state)?;
                self.review(&mut state);
                self.pace_role_requests(&state.executor.scheduler);
            }

            match decision {
                Decision::Act(action) => self.act(action, &mut state).await?,
                // At the end of the run, only work in progress is waited for.
                Decision::Wait(_) if ending => match state.working.join_next().await {
                    Some(done) => self.finish(done, &mut state).await?,
                    None => return Err(anyhow!("the nemesis waits for a fault that is lost; this is a bug in grudge")),
                },
                Decision::Wait(wait) => self.wait(wait, &mut state).await?,
                Decision::Done if state.last_crash.is_some() => self.end_last_crash(&mut state).await?,
                Decision::Done if ending => break,

                // A script that is over early does not end the run.
                Decision::Done => self.wait(Wait::default(), &mut state).await?,
            }
        }

        if state.executor.heal_all().await {
            self.restart_after_disk_errors(&mut state.executor).await?;
        }
        Ok(state.executor.into_report())
    }

    async fn end_last_crash(&mut self, state: &mut NemesisState) -> Result<()> {
        if let Some(crash) = state.last_crash.take() {
            state.executor.end_injected(UNSCHEDULED, crash, self).await?;
        }
        Ok(())
    }

    /// Makes the [restarts](last_restart) that the system needs before it can recover.
    async fn restart_after_disk_errors(&mut self, executor: &mut FaultExecutor) -> Result<()> {
        let Some(system) = self.cluster.nodes_observer().and_then(|observer| observer.system.as_ref()) else {
            return Ok(());
        };

        let schedule = executor.scheduler.schedule();
        for (number, stop) in (schedule.faults.len() + 1..).zip(last_restart::stops(system, schedule)) {
            // No further node goes down while one has not come back.
            if self.is_cut_short() {
                break;
            }

            let Some(stop) = executor.inject(number, &stop, self).await? else { break };
            if !executor.end_injected(number, stop, self).await? {
                break;
            }
        }
        Ok(())
    }

    /// In a simulation, a request for a role costs more than an operation, so few are made unless a step needs them.
    fn pace_role_requests(&self, scheduler: &FaultScheduler) {
        if platform::current().skips_waits()
            && let Some(observer) = self.cluster.nodes_observer()
        {
            observer.poll.set_relaxed(!scheduler.counts_leaders_soon());
        }
    }

    fn latest_end(&self) -> Instant {
        self.end + self.overtime.get()
    }

    /// Gives up the overtime that the script does not need, and reports a failover that did not happen.
    fn review(&mut self, state: &mut NemesisState) {
        let scheduler = &state.executor.scheduler;
        let is_near_end = Instant::now() + REVIEW_AHEAD >= self.end;
        if state.awaits_script && is_near_end && !scheduler.has_steps_to_finish(self.end - self.start) {
            state.awaits_script = false;
            let needed =
                Instant::now().checked_duration_since(self.end).map_or(Duration::ZERO, |late| late + AFTERMATH);
            self.overtime.set(needed.min(self.overtime.get()));
        }

        if let Some(outage) = scheduler.outage_without_failover().filter(|outage| *outage >= MIN_ANNOUNCED_OUTAGE)
            && let Some(report) = self.on_missed_failover.take()
        {
            report(outage);
        }
    }

    /// Begins an action, and lets it go on in the background.
    async fn act(&mut self, action: Action, state: &mut NemesisState) -> Result<()> {
        let watcher = match action {
            Action::Observe { step, .. } | Action::WatchFiles { step, .. } => Some(step),
            _ => None,
        };
        state.is_unsaved |= matches!(action, Action::GiveUp { .. });
        let task = match action {
            Action::Observe { step, condition: condition @ NodeCondition { what: Observation::Operation(..), .. } } => {
                Some(self.operations.wait_for(step, condition))
            }
            action => state.executor.act(action, self).await?,
        };

        let Some(mut task) = task else { return Ok(()) };
        if let Some(step) = watcher {
            state.watches.add(step, task);
            return Ok(());
        }

        // The cluster serves requests in the order of their arrival. So after this poll, a fault that is due to end
        // does so before another begins.
        match poll_immediate(&mut task).await {
            Some(done) => state.working.spawn(ready(done)),
            None => state.working.spawn(task),
        };
        Ok(())
    }

    /// Waits until the scheduler may have another action.
    async fn wait(&mut self, wait: Wait, state: &mut NemesisState) -> Result<()> {
        // Nothing signals a crash, so every wait is short enough to notice one.
        let until = wait.until.and_then(|until| self.start.checked_add(until));
        let until = until.into_iter().fold(self.latest_end().min(Instant::now() + CRASH_POLL_INTERVAL), Instant::min);

        let target = wait.acknowledged.unwrap_or(u64::MAX);
        let done = tokio::select! {
            () = sleep_until(until) => None,
            () = self.stop.wait() => None,
            Ok(_) = self.acknowledged.wait_for(|count| *count >= target) => None,
            Ok(()) = state.leaders.changed() => None,
            done = state.working.join_next(), if !state.working.is_empty() => done,
            Some(observed) = state.watches.next() => Some(observed),
            crash = state.departure.come() => {
                state.executor.scheduler.end();
                state.due_crash = crash;
                None
            }
            process = self.cluster.wait_until_stopped(), if !state.executor.holds_process() => {
                state.executor.halted(&process.node, Some(&process));
                None
            }
        };

        match done {
            Some(done) => self.finish(done, state).await,
            None => Ok(()),
        }
    }

    async fn finish(&mut self, done: Result<FaultTaskResult, JoinError>, state: &mut NemesisState) -> Result<()> {
        let done = done.map_err(|error| anyhow!("a fault's task panicked; this is a bug in grudge: {error}"))?;

        state.is_unsaved |= !matches!(done, FaultTaskResult::Observed { .. } | FaultTaskResult::Held { .. });
        let measurement = state.executor.finish(done, self).await?;
        state.deferred.extend(measurement);
        Ok(())
    }

    /// Does what has been put off so that no action is late.
    fn catch_up(&self, state: &mut NemesisState) -> Result<()> {
        state.watches.retain(|step| state.executor.scheduler.watches_for(step));
        for measurement in state.deferred.drain(..) {
            state.working.spawn(measurement);
        }

        match std::mem::take(&mut state.is_unsaved) {
            true => state.executor.scheduler.schedule().save(&self.schedule),
            false => Ok(()),
        }
    }
}

impl FaultLog for Nemesis {
    async fn write(&mut self, event: NemesisEvent) -> Result<Duration> {
        let (written, time) = oneshot::channel();
        let gone = || anyhow!("the task that writes the history has ended");
        self.rows.send(NemesisRow { event, written }).map_err(|_| gone())?;
        time.await.map_err(|_| gone())
    }

    fn now(&self) -> Duration {
        self.start.elapsed()
    }

    fn is_cut_short(&self) -> bool {
        self.stop.requested() || !self.cluster.crashes().is_empty()
    }
}
