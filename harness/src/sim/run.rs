//! A simulated run, from the start of the world to the checks.
//!
//! In each turn the nemesis does what is due, free workers get operations, the world runs until there is an event, and
//! the event is passed on. The run's time begins when the cluster is ready, as on real processes.

use std::collections::BTreeMap;
use std::time::Duration;

use anyhow::Result;
use grudge_checkers::history::Kind;
use grudge_nodes::command::NodeArgs;
use grudge_nodes::kind::ReplicaKind;
use grudge_nodes::replica::{NodeId, ReplicaEvent, Time};
use grudge_nodes::sim::{Death, SimOptions, World};
use grudge_workloads::check::{Check, check_all};
use grudge_workloads::generator::Generator;
use grudge_workloads::operation::Invocation;
use grudge_workloads::workload::Workload;
use serde_json::Value;

use super::SimulatedRun;
use super::clients::TimeLimits;
use super::inject::SimInjector;
use super::memory_history::MemoryHistory;
use super::panics::contain;
use super::protocol::{SimReplica, SimWorkload};
use super::replica_check::replicas;

use super::workers::Workers;
use crate::exit::Failure;
use crate::fault::Fault;
use crate::lanes::LaneEvent;
use crate::nemesis::{
    Action, Decision, FaultScheduler, LeaderDiscovery, NemesisEvent, NemesisReport, RunProgress, StepId, Wait,
};
use crate::runner::checks::{self, CheckOptions};
use crate::runner::core::{RunnerCore, STEP, UnrecoveredWorker, WIND_DOWN};
use crate::runner::monitor::ViolationMonitor;
use crate::runner::outcome::RunOutcome;
use crate::spec::{self, TestSpec};

/// Time limit for a cluster to become ready. Afterwards the run begins anyway, and the history shows the consequences.
const PATIENCE: Duration = Duration::from_secs(30);

/// Runs a test with replicas of one protocol. `config` gets the arguments of a process, and its machine's wall clock
/// at its start.
///
/// # Errors
/// The harness failed.
pub(super) fn play<P: SimReplica>(
    spec: &TestSpec,
    node: &NodeArgs,
    workload: Workload,
    config: impl Fn(NodeArgs, Time) -> P::Config + 'static,
) -> Result<SimulatedRun, Failure> {
    let clients = SimWorkload {
        name: workload.name,
        program: workload.program,
        options: spec.options().clients,
        rest: workload.connect.rest(),
    };
    let args = node.clone();
    let configure = move |id: NodeId, _life: u64, wall: Time| config(NodeArgs { id: id.0, ..args.clone() }, wall);
    let world = contain(|| World::with_wall_clocks(spec.seed, configure, SimOptions::fast(spec.nodes as u64)));
    let (mut main, mut liveness, mut checks) = (workload.main, workload.liveness, workload.checks);
    let monitor = ViolationMonitor::new(&mut checks, spec.fail_fast);
    let mut run: SimRun<P> = SimRun::new(spec, node.protocol, world, clients, monitor);
    if node.protocol.info().has_leader {
        run.wait_until_ready();
    }
    run.main(&mut *main, spec::to_std(spec.time))?;
    let unrecovered = run.liveness(&mut *liveness, spec::to_std(spec.recovery))?;
    Ok(run.judge(spec, unrecovered, checks))
}

struct SimRun<P: SimReplica> {
    world: World<P>,
    core: RunnerCore<MemoryHistory>,
    workers: Workers<P>,
    scheduler: FaultScheduler,
    injector: SimInjector,
    lanes: Vec<LaneEvent>,
    /// The conditions under which the scheduler is asked again.
    wait: Wait,
    /// Set if an event has happened after which the scheduler is always asked.
    has_event: bool,
    /// Set if the scheduler has no more actions.
    scheduler_done: bool,
    progress: RunProgress,
    report: NemesisReport,
    /// The beginning of the run.
    start: Time,
}

impl<P: SimReplica> SimRun<P> {
    fn new(
        spec: &TestSpec,
        kind: ReplicaKind,
        world: World<P>,
        workload: SimWorkload,
        monitor: ViolationMonitor,
    ) -> Self {
        let injector = SimInjector::new(spec.nodes, spec.seed);
        let leaders = if kind.info().has_leader { LeaderDiscovery::Known } else { LeaderDiscovery::Unknown };
        let limits = TimeLimits { operation: spec::to_std(spec.timeout), ttl: spec::to_std(spec.ttl) };
        SimRun {
            core: RunnerCore::new(MemoryHistory::default(), monitor, injector.names(), spec.concurrency),
            workers: Workers::new(workload, limits, world.ids(), injector.names(), spec.concurrency),
            scheduler: spec.scheduler(Some(kind), leaders),
            injector,
            lanes: Vec::new(),
            wait: Wait::default(),
            has_event: true,
            scheduler_done: false,
            progress: RunProgress::default(),
            report: NemesisReport::default(),
            start: Time::ZERO,
            world,
        }
    }

    /// Waits until every node is ready, as a real run does; the run's time begins then.
    fn wait_until_ready(&mut self) {
        let mut serving: BTreeMap<NodeId, bool> = self.world.ids().into_iter().map(|id| (id, false)).collect();
        while self.world.now() < PATIENCE && !serving.values().all(|serves| *serves) {
            self.run_world(PATIENCE);
            for (_, node, event) in self.world.take_notices() {
                self.lanes.extend(LaneEvent::of_replica(Duration::ZERO, &node.to_string(), &event));
                serving.insert(node, matches!(event, ReplicaEvent::Leading { .. } | ReplicaEvent::Following { .. }));
            }
        }
        self.start = self.world.now();
    }

    /// Runs the world until there is an event, or until the limit. The world records violations itself.
    fn run_world(&mut self, limit: Time) {
        let _kept = contain(|| self.world.run_until_news(limit));
    }

    fn now(&self) -> Duration {
        self.world.now() - self.start
    }

    /// Runs clients and faults until the generator has no more operations and all faults have ended.
    fn main(&mut self, generator: &mut dyn Generator<Invocation>, time: Duration) -> Result<()> {
        let end = time + WIND_DOWN;
        let mut ending = false;
        self.core.begin();
        while self.now() < end {
            let violation = self.core.violation().is_some();
            if !ending && (violation || self.now() >= time) {
                self.scheduler.end();
                (ending, self.has_event) = (true, true);
            }
            self.run_nemesis(generator)?;
            let wake = if violation { end } else { self.dispatch(generator, end)? };
            if ending && self.scheduler_done && (violation || self.core.finished()) {
                break;
            }
            self.advance(if ending { wake } else { wake.min(time) }, generator)?;
        }
        self.await_calls(end, generator)?;
        contain(|| self.world.calm());
        Ok(())
    }

    /// Lets every worker complete its operations after the final heal. Returns those that did not; none if a replica
    /// has failed for good or the run was cut short.
    fn liveness(
        &mut self,
        generator: &mut dyn Generator<Invocation>,
        recovery: Duration,
    ) -> Result<Option<Vec<UnrecoveredWorker>>> {
        if self.world.ids().into_iter().any(|node| self.world.death(node) == Some(Death::Broken)) {
            return Ok(None);
        }
        let end = self.now() + recovery;
        self.core.begin();
        while self.now() < end && self.core.violation().is_none() {
            let wake = self.dispatch(generator, end)?;
            if self.core.finished() {
                break;
            }
            self.advance(wake, generator)?;
        }
        let unrecovered = self.core.unrecovered();
        self.await_calls(end, generator)?;
        Ok(Some(unrecovered).filter(|_| self.core.violation().is_none()))
    }

    /// Waits for pending operations.
    fn await_calls(&mut self, end: Duration, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        while self.core.busy() {
            self.advance(end.max(self.now()) + PATIENCE, generator)?;
        }
        Ok(())
    }

    /// Hands out operations, and returns the latest time to ask again.
    fn dispatch(&mut self, generator: &mut dyn Generator<Invocation>, end: Duration) -> Result<Duration> {
        let round = self.core.dispatch(generator, end)?;
        for (worker, invocation) in round.calls {
            self.workers.start(&mut self.world, worker, invocation);
        }
        // An operation that needs no server has ended already, and its worker is free again.
        Ok(if self.complete(generator)? { round.wake.min(self.now() + STEP) } else { round.wake })
    }

    /// Runs the world until there is an event, or until the limit, and passes the event on.
    fn advance(&mut self, until: Duration, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        let until = self.wait.until.map_or(until, |wait| until.min(wait));
        let limit = (self.start + until).min(self.workers.wake());
        self.run_world(limit);
        let now = self.now();
        self.core.history_mut().set(now);
        for (_, node, event) in self.world.take_notices() {
            self.notice(node, &event);
        }
        for arrival in self.world.take_arrivals() {
            self.workers.arrive(&mut self.world, arrival);
        }
        self.workers.tick(&mut self.world);
        self.complete(generator).map(drop)
    }

    /// Records the operations that have ended. Returns true if there are any.
    fn complete(&mut self, generator: &mut dyn Generator<Invocation>) -> Result<bool> {
        let completions = self.workers.take_completions();
        let any = !completions.is_empty();
        for completion in completions {
            if self.core.complete(completion, generator)? == Kind::Ok {
                self.progress.acknowledged += 1;
            }
        }
        Ok(any)
    }

    fn notice(&mut self, node: NodeId, event: &ReplicaEvent) {
        self.lanes.extend(LaneEvent::of_replica(self.now(), &node.to_string(), event));
        match event {
            ReplicaEvent::Leading { .. } => {
                self.progress.leaders += 1;
                self.has_event = true;
            }
            ReplicaEvent::Reached(_) => {
                if let Some(step) = contain(|| self.injector.halted(&mut self.world, node)) {
                    self.scheduler.reached(step, &node.to_string());
                    self.has_event = true;
                }
            }
            _ => {}
        }
    }

    /// Performs all actions of the scheduler that are due.
    fn run_nemesis(&mut self, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        let now = self.now();
        let due = self.wait.until.is_some_and(|until| until <= now)
            || self.wait.acknowledged.is_some_and(|count| count <= self.progress.acknowledged);
        if !due && !self.has_event {
            return Ok(());
        }
        self.has_event = false;
        loop {
            match self.scheduler.next(now, &self.progress) {
                Decision::Act(action) => self.act(action, generator)?,
                Decision::Wait(wait) => {
                    (self.wait, self.scheduler_done) = (wait, false);
                    return Ok(());
                }
                Decision::Done => {
                    (self.wait, self.scheduler_done) = (Wait::default(), true);
                    return Ok(());
                }
            }
        }
    }

    fn act(&mut self, action: Action, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        match action {
            Action::Arm { step, failpoint } => self.injector.arm(&mut self.world, step, failpoint),
            // Tests with such triggers were refused before.
            Action::Observe { condition, .. } => {
                tracing::warn!("this trigger is not supported in simulation: {condition}")
            }
            Action::Start { step, fault, held } => {
                self.core.nemesis(NemesisEvent::invoke("start", &fault), Some(generator))?;
                match contain(|| self.injector.start(&mut self.world, step, &fault)) {
                    Ok((exact, receipt)) => {
                        self.report.in_force += 1;
                        let time =
                            self.record("start", step, &fault, Ok(serde_json::to_value(&receipt)?), generator)?;
                        self.scheduler.started(step, time, Ok(&exact));
                    }
                    Err(why) => {
                        let time = self.record("start", step, &fault, Err(why.clone()), generator)?;
                        self.scheduler.started(step, time, Err(&why));
                    }
                }
                if held.is_some() {
                    contain(|| self.injector.disarm(&mut self.world));
                }
            }
            Action::Stop { step } => {
                let (fault, receipt) = contain(|| self.injector.stop(&mut self.world, step));
                self.core.nemesis(NemesisEvent::invoke("stop", &fault), Some(generator))?;
                let time = self.record("stop", step, &fault, Ok(serde_json::to_value(&receipt)?), generator)?;
                self.scheduler.stopped(step, time);
            }
            Action::Disarm => contain(|| self.injector.disarm(&mut self.world)),
            Action::GiveUp { step, fault, armed, why } => {
                if armed {
                    contain(|| self.injector.disarm(&mut self.world));
                }
                self.core.nemesis(NemesisEvent::invoke("start", &fault), Some(generator))?;
                self.record("start", step, &fault, Err(why), generator)?;
            }
        }
        Ok(())
    }

    /// Records the result of a step, and returns its time. A fault of a script that was not injected leaves something
    /// untested, unless the run was cut short.
    fn record(
        &mut self,
        verb: &str,
        step: StepId,
        fault: &Fault,
        result: Result<Value, String>,
        generator: &mut dyn Generator<Invocation>,
    ) -> Result<Duration> {
        if self.scheduler.is_scripted() && self.core.violation().is_none() {
            self.report.unproven.extend(result.as_ref().err().map(|why| format!("{fault}: {why}")));
        }
        let event = NemesisEvent::result(verb, fault.kind(), self.scheduler.number(step), result);
        self.core.nemesis(event, Some(generator))
    }

    fn judge(self, spec: &TestSpec, unrecovered: Option<Vec<UnrecoveredWorker>>, checks: Vec<Check>) -> SimulatedRun {
        let wanted = !self.scheduler.is_empty();
        let schedule = self.scheduler.schedule().clone();
        let simulated = self.world.now();
        let violations = self.world.violations().to_vec();
        let violation = self.core.violation().cloned();
        let history = self.core.into_history().into_history();
        let report = NemesisReport { periods: self.scheduler.into_periods(), ..self.report };
        let outcome = RunOutcome { nemesis: report, crashes: Vec::new(), unrecovered, interrupted: false, violation };
        let options =
            CheckOptions { faults: wanted, recovery: spec::to_std(spec.recovery), require: spec.require, any_of: None };
        let mut judgements = check_all(checks, &history);
        judgements.push(replicas(&violations));
        judgements.extend(checks::harness(&history, &outcome, options));
        SimulatedRun { history, judgements, lanes: self.lanes, schedule, violations, simulated, wall: Duration::ZERO }
    }
}
