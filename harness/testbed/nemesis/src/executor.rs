//! Carries out the actions of a scheduler on any [`Backend`], and records them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures::FutureExt;
use futures::future::BoxFuture;
use grudge_cluster::fault::{BegunFault, Fault, FaultError, FaultKind, HeldCall, ProcessState, Proof, Receipt};
use grudge_console::names::value_name;
use grudge_linux::disk::FileEvent;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::row::{HeldAt, HeldProcess, InterruptedCall, Measured, Phase};
use super::{Action, Backend, FailpointStop, FaultScheduler, NemesisEvent, NemesisReport, StepId, target_rng};

/// The run in which faults are recorded.
#[expect(async_fn_in_trait, reason = "its futures are never sent to another thread by generic code")]
pub trait FaultLog {
    /// Writes a row of the history, and returns its time.
    async fn write(&mut self, event: NemesisEvent) -> Result<Duration>;

    /// Returns the present time of the run.
    fn now(&self) -> Duration;

    /// Returns true if the run ends before its time, which is reported by itself.
    fn is_cut_short(&self) -> bool;
}

/// The part of an action that may take long. Its result goes to [`FaultExecutor::finish`].
pub type FaultTask = BoxFuture<'static, FaultTaskResult>;

/// The result of a [`FaultTask`].
pub enum FaultTaskResult {
    /// A node has met the condition of a step.
    Observed { step: StepId, node: String },
    /// A node is held at the file operation that a step waits for.
    Held { step: StepId, call: HeldCall },
    /// A fault was injected or not. A node that is `held` at its failpoint is to be resumed now.
    Started { step: StepId, fault: Fault, held: bool, outcome: Result<Box<BegunFault>, FaultError> },
    /// A fault was ended or not.
    Stopped { step: StepId, kind: FaultKind, outcome: Result<Proof, FaultError> },
    /// The beginning or the end of a fault was measured, some time after it has acted.
    Measured { step: StepId, measured: Measured },
}

/// A failpoint at which no node has stopped yet, and the step that waits for it.
struct ArmedFailpoint {
    step: StepId,
    failpoint: FailpointStop,
}

/// A call for which the disks watch, and the step that waits for it.
struct WatchedCall {
    step: StepId,
    event: FileEvent,
}

/// Injects and ends the faults of a scheduler, and keeps those that are in force.
pub struct FaultExecutor {
    pub scheduler: FaultScheduler,
    backend: Arc<dyn Backend>,
    rng: ChaCha8Rng,
    in_force: BTreeMap<StepId, BegunFault>,
    /// The steps whose beginning is still measured, with the end if that was measured first.
    unmeasured: BTreeMap<StepId, Option<Measured>>,
    armed: Option<ArmedFailpoint>,
    watching: Option<WatchedCall>,
    /// The process that has stopped at the failpoint, as the receipt of its fault shows it.
    held: Option<HeldProcess>,
    report: NemesisReport,
}

impl FaultExecutor {
    pub fn new(backend: Arc<dyn Backend>, scheduler: FaultScheduler, seed: u64) -> FaultExecutor {
        FaultExecutor {
            scheduler,
            backend,
            rng: target_rng(seed),
            in_force: BTreeMap::new(),
            unmeasured: BTreeMap::new(),
            armed: None,
            watching: None,
            held: None,
            report: NemesisReport::default(),
        }
    }

    /// Begins an action, and returns the rest of it as a task if it may take long.
    pub async fn act(&mut self, action: Action, log: &mut impl FaultLog) -> Result<Option<FaultTask>> {
        let backend = Arc::clone(&self.backend);
        match action {
            Action::Arm { step, failpoint } => match backend.arm(&failpoint).await {
                Ok(()) => self.armed = Some(ArmedFailpoint { step, failpoint }),
                // No node will stop there, so the step is given up after its time limit.
                Err(error) => tracing::warn!("{error}"),
            },

            Action::WatchFiles { step, stop } => match backend.watch_files(&stop).await {
                Ok(held) => {
                    self.watching = Some(WatchedCall { step, event: stop.event.clone() });
                    return Ok(Some(held.map(move |call| FaultTaskResult::Held { step, call }).boxed()));
                }
                Err(error) => self.report.add_unproven(&error),
            },
            Action::Observe { step, condition } => {
                let met = backend.wait_for_condition(&condition);
                return Ok(Some(met.map(move |node| FaultTaskResult::Observed { step, node }).boxed()));
            }

            Action::Start { step, fault, held } => {
                log.write(NemesisEvent::invoke(Phase::Start, &fault)).await?;

                // Each fault has its own generator: faults that begin together do not influence each other's draws.
                let mut rng = ChaCha8Rng::seed_from_u64(self.rng.random());
                return Ok(Some(Box::pin(async move {
                    let outcome = backend.begin(&fault, &mut rng).await.map(Box::new);
                    FaultTaskResult::Started { step, fault, held: held.is_some(), outcome }
                })));
            }

            Action::Stop { step } => {
                let active = self.in_force.remove(&step).expect("the scheduler stops only faults that are in force");
                log.write(NemesisEvent::invoke(Phase::Stop, &active.fault)).await?;
                return Ok(Some(Box::pin(async move {
                    FaultTaskResult::Stopped { step, kind: active.fault.kind(), outcome: backend.end(active).await }
                })));
            }

            Action::Disarm => self.release().await,
            Action::MissEnd { armed, why } => {
                if armed {
                    self.release().await;
                }
                self.report.unproven.extend(why.filter(|_| !log.is_cut_short()));
            }

            Action::GiveUp { step, fault, armed, why } => {
                if armed {
                    self.release().await;
                }
                log.write(NemesisEvent::invoke(Phase::Start, &fault)).await?;
                self.record_refusal(step, &fault, FaultError::Inapplicable(why), log).await?;
            }
        }

        Ok(None)
    }

    /// Handles the result of a task, and returns the measurement that is left.
    pub async fn finish(&mut self, done: FaultTaskResult, log: &mut impl FaultLog) -> Result<Option<FaultTask>> {
        match done {
            FaultTaskResult::Observed { step, node } => {
                tracing::info!("{node}: trigger reached");
                self.scheduler.reached(step, &node);
                Ok(None)
            }
            FaultTaskResult::Held { step, call: HeldCall { process, file } } => {
                // The step may have been given up meanwhile, and the node released.
                if let Some(WatchedCall { event, .. }) = self.watching.as_ref().filter(|call| call.step == step) {
                    tracing::info!("{} is held at a call on {}", process.node, file.display());
                    self.scheduler.reached(step, &process.node);
                    let at = HeldAt::Call(InterruptedCall { moment: event.moment, call: event.call, file });
                    self.held = Some(HeldProcess { process, at });
                }
                Ok(None)
            }
            FaultTaskResult::Started { step, fault, held, outcome } => {
                let measurement = match outcome {
                    Ok(begun) => {
                        tracing::info!("{fault}: injected");
                        self.begun(step, *begun, held, log).await?
                    }
                    Err(error) => {
                        let why = error.to_string();
                        let time = self.record_refusal(step, &fault, error, log).await?;
                        self.scheduler.started(step, time, Err(&why));
                        None
                    }
                };

                // The node is resumed only now, so that the fault hits it exactly at the failpoint.
                if held {
                    self.release().await;
                }
                Ok(measurement)
            }
            FaultTaskResult::Stopped { step, kind, outcome } => {
                let outcome = match outcome {
                    Ok(Proof::Complete(receipt)) => Ok(receipt),
                    Ok(pending) => return Ok(Some(measurement(step, Phase::Stop, kind, None, pending, log.now()))),
                    Err(error) => Err(error),
                };
                self.record_end(step, Measured::at_once(Phase::Stop, kind, outcome), log).await.map(|()| None)
            }
            FaultTaskResult::Measured { step, measured } => match measured.phase {
                Phase::Start => self.record_late_start(step, measured, log).await.map(|()| None),
                Phase::Stop => self.record_end(step, measured, log).await.map(|()| None),
            },
        }
    }

    /// Handles a node that has stopped at the failpoint. A simulated one has no process.
    pub fn halted(&mut self, node: &str, process: Option<&ProcessState>) {
        if let Some(ArmedFailpoint { step, failpoint }) = self.armed.take() {
            tracing::info!("{node} stopped at failpoint {}", value_name(&failpoint.point));
            self.scheduler.reached(step, node);
            self.held = process
                .map(|process| HeldProcess { process: process.clone(), at: HeldAt::Point { point: failpoint.point } });
        }
    }

    /// Returns true while a process is stopped at the failpoint.
    pub(super) fn holds_process(&self) -> bool {
        self.held.is_some()
    }

    /// Ends whatever faults are left. Returns true if that has succeeded.
    pub async fn heal_all(&mut self) -> bool {
        self.report.unhealed = self.backend.heal_all().await.err().map(|error| error.to_string());
        self.report.unhealed.is_none()
    }

    /// Lets another seed decide the targets and effects of all later faults.
    pub(super) fn reseed(&mut self, seed: u64) {
        self.rng = target_rng(seed);
    }

    /// Injects a fault that is not in the schedule, and waits for its proof. Returns none if it has not begun.
    pub(super) async fn inject(
        &mut self,
        number: usize,
        fault: &Fault,
        log: &mut impl FaultLog,
    ) -> Result<Option<BegunFault>> {
        log.write(NemesisEvent::invoke(Phase::Start, fault)).await?;
        let (begun, outcome) = match self.backend.begin(fault, &mut self.rng).await {
            Ok(begun) => {
                let receipt = begun.proof.clone().receipt().await;
                (Some(begun), receipt)
            }
            Err(error) => (None, Err(error)),
        };

        self.record_as(number, &Measured::at_once(Phase::Start, fault.kind(), outcome), log).await?;
        Ok(begun)
    }

    /// Ends such a fault. Returns false if it has not ended as it should.
    pub(super) async fn end_injected(
        &mut self,
        number: usize,
        begun: BegunFault,
        log: &mut impl FaultLog,
    ) -> Result<bool> {
        let kind = begun.fault.kind();
        log.write(NemesisEvent::invoke(Phase::Stop, &begun.fault)).await?;

        let end = async { self.backend.end(begun).await?.receipt().await }.await;
        let has_ended = end.is_ok();

        self.record_as(number, &Measured::at_once(Phase::Stop, kind, end), log).await?;
        Ok(has_ended)
    }

    pub fn into_report(self) -> NemesisReport {
        let leader_changes = self.scheduler.leader_changes();
        let outage_without_failover = self.scheduler.outage_without_failover();
        NemesisReport { leader_changes, outage_without_failover, periods: self.scheduler.into_periods(), ..self.report }
    }

    /// Disarms the failpoint and resumes the node that has stopped there.
    async fn release(&mut self) {
        self.armed = None;
        self.watching = None;
        self.held = None;

        if let Err(error) = self.backend.disarm().await {
            tracing::warn!("{error}");
            self.report.add_unproven(&error);
        }
    }

    /// Handles a fault that has acted, and returns its measurement if that is pending.
    async fn begun(
        &mut self,
        step: StepId,
        begun: BegunFault,
        is_held: bool,
        log: &mut impl FaultLog,
    ) -> Result<Option<FaultTask>> {
        let kind = begun.fault.kind();
        let held = self.held.clone().filter(|_| is_held);
        let (time, pending) = match begun.proof.clone() {
            Proof::Complete(receipt) => {
                let measured = Measured { held, ..Measured::at_once(Phase::Start, kind, Ok(receipt)) };
                (self.record(step, &measured, log).await?, None)
            }
            pending => {
                self.unmeasured.insert(step, None);
                let now = log.now();
                (now, Some(measurement(step, Phase::Start, kind, held, pending, now)))
            }
        };

        self.scheduler.started(step, time, Ok(&begun.fault));
        self.in_force.insert(step, begun);
        Ok(pending)
    }

    /// Records the measurement of a fault that has begun earlier, and its end if that has come meanwhile.
    async fn record_late_start(&mut self, step: StepId, measured: Measured, log: &mut impl FaultLog) -> Result<()> {
        self.record(step, &measured, log).await?;
        if let Err(error) = &measured.outcome {
            self.scheduler.disproved(step, &error.to_string());
        }

        match self.unmeasured.remove(&step).flatten() {
            Some(end) => self.record_end(step, end, log).await,
            None => Ok(()),
        }
    }

    /// Records the end of a fault, but not before its beginning.
    async fn record_end(&mut self, step: StepId, measured: Measured, log: &mut impl FaultLog) -> Result<()> {
        if let Some(waiting) = self.unmeasured.get_mut(&step) {
            *waiting = Some(Measured { acted: measured.acted.or(Some(log.now())), ..measured });
            return Ok(());
        }

        let time = self.record(step, &measured, log).await?;
        self.scheduler.stopped(step, time);
        Ok(())
    }

    /// Records a fault that has not begun, and returns the time.
    async fn record_refusal(
        &mut self,
        step: StepId,
        fault: &Fault,
        error: FaultError,
        log: &mut impl FaultLog,
    ) -> Result<Duration> {
        // A script without one of its faults leaves something untested.
        if let FaultError::Inapplicable(why) = &error {
            tracing::info!("{fault}: {why}");
            if self.scheduler.is_scripted() && !log.is_cut_short() {
                self.report.unproven.push(format!("{fault}: {why}"));
            }
        }
        self.record(step, &Measured::at_once(Phase::Start, fault.kind(), Err(error)), log).await
    }

    /// Counts a measurement and writes its row. Returns the time of the row.
    async fn record(&mut self, step: StepId, measured: &Measured, log: &mut impl FaultLog) -> Result<Duration> {
        self.record_as(self.scheduler.number(step), measured, log).await
    }

    /// Does the same for the fault with this number.
    async fn record_as(&mut self, number: usize, measured: &Measured, log: &mut impl FaultLog) -> Result<Duration> {
        match (&measured.outcome, measured.phase) {
            (Ok(_), Phase::Start) => self.report.in_force += 1,
            (Ok(_), Phase::Stop) => {}
            (Err(FaultError::Inapplicable(_)), Phase::Start) if measured.acted.is_none() => {}
            // A fault that has waited in vain for a message or a call has done nothing, like a fault without a target.
            (Err(error @ FaultError::Inapplicable(_)), Phase::Start) if measured.kind.about().may_wait_in_vain => {
                if self.scheduler.is_scripted() {
                    self.report.unproven.push(error.to_string());
                }
            }
            (Err(error), phase) => {
                tracing::warn!("{phase}-{}: {error}", measured.kind);
                self.report.add_unproven(error);
            }
        }
        log.write(measured.row(number)?).await
    }
}

/// Returns the task that waits for the proof of what has `acted` at that time.
fn measurement(
    step: StepId,
    phase: Phase,
    kind: FaultKind,
    held: Option<HeldProcess>,
    proof: Proof,
    acted: Duration,
) -> FaultTask {
    let measured = move |outcome: Result<Receipt, FaultError>| {
        let measured = Measured { phase, kind, outcome, acted: Some(acted), held };
        FaultTaskResult::Measured { step, measured }
    };
    proof.receipt().map(measured).boxed()
}
