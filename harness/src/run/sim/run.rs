//! A simulated run, from the start of the world to the checks.
//!
//! In each turn the nemesis does what is due, free workers get operations, the world runs until there is an event, and
//! the event is passed on. The run's time begins when the cluster is ready, as on real processes.

use std::collections::BTreeMap;
use std::sync::{Arc, PoisonError};
use std::time::Duration;

use anyhow::Result;
use futures::FutureExt;
use grudge_checkers::history::Kind;
use grudge_checkers::paired::PairedHistory;
use grudge_nodes::command::NodeArgs;
use grudge_nodes::kind::ReplicaKind;
use grudge_nodes::replica::{NodeId, ReplicaEvent, Time};
use grudge_nodes::runtime::sim::{Activity, Crash, Death, SimOptions, World};
use grudge_workloads::check::{Check, check_paired};
use grudge_workloads::generator::Generator;
use grudge_workloads::operation::Invocation;
use grudge_workloads::workload::Workload;

use super::clients::TimeLimits;
use super::conditions::Conditions;
use super::inject::{ReplacedNodes, SimCluster};
use super::memory_history::MemoryHistory;
use super::protocol::{SimReplica, SimWorkload};
use super::replica_check::replicas;
use super::workers::Workers;
use super::{Branch, SimulatedRun, Study};
use crate::console::exit::Failure;
use crate::console::simulated::contain;
use crate::nemesis::{
    Action, Decision, FaultExecutor, FaultLog, FaultTask, LeaderDiscovery, NemesisEvent, RunProgress, Step, Trigger,
    Wait,
};
use crate::run::known;
use crate::run::runner::checks::{self, CheckOptions};
use crate::run::runner::core::{RunnerCore, STEP, WIND_DOWN};
use crate::run::runner::monitor::ViolationMonitor;
use crate::run::runner::outcome::RunOutcome;
use crate::run::runner::recovery::Recovery;
use crate::spec::{self, TestSpec};
use crate::store::lanes::LaneEvent;

/// Time limit for a cluster to become ready. Afterwards the run begins anyway, and the history shows the consequences.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum time by which one step advances past the end of a phase while operations are pending.
const DRAIN_STEP: Duration = Duration::from_secs(30);
/// The time in which a reply reaches its client, and an fsync ends.
const STANDSTILL: Duration = Duration::from_millis(20);

/// Runs a test with replicas of one protocol. `config` gets the arguments of a process, and its machine's wall clock
/// at its start.
///
/// # Errors
/// The harness failed.
pub(super) fn play<P: SimReplica>(
    spec: &TestSpec,
    node: &NodeArgs,
    workload: Workload,
    study: Study,
    config: impl Fn(NodeArgs, Time) -> P::Config + Send + 'static,
) -> Result<SimulatedRun, Failure> {
    let clients = SimWorkload {
        name: spec.workload_info().map_or(workload.name, |info| info.operations()),
        program: workload.program,
        options: spec.options().clients,
        rest: workload.connect.rest(),
    };

    let args = node.clone();
    let replaced = ReplacedNodes::default();
    let joining = Arc::clone(&replaced);
    let configure = move |id: NodeId, _incarnation: u64, wall: Time| {
        let join = joining.lock().unwrap_or_else(PoisonError::into_inner).contains(&id);
        config(NodeArgs { id: id.0, join, ..args.clone() }, wall)
    };
    let world = contain(|| World::with_wall_clocks(spec.seed, configure, SimOptions::fast(spec.nodes as u64)));

    let mut main = workload.main;
    let mut liveness = workload.liveness;
    let mut checks = workload.checks;
    known::unwatch(&mut checks, &spec.known);
    let monitor = ViolationMonitor::new(&mut checks, spec.fail_fast);
    let mut run: SimRun<P> =
        SimRun::new(spec, node.protocol, SimCluster::new(world, spec.seed, replaced), clients, monitor);

    if node.protocol.info().has_leader {
        run.wait_until_ready();
    }

    let has_conditions = spec.script.iter().flat_map(Step::triggers).any(|when| matches!(when, Trigger::Observed(_)));
    if has_conditions || study.keeps_activity {
        run.cluster.lock().world.record_activity();
    }
    run.activity = study.keeps_activity.then(Vec::new);
    run.branch = study.branch;
    run.heal_at = study.branch.map_or(Duration::MAX, Branch::departure);

    run.main(&mut *main, spec::to_std(spec.time))?;
    let recovery = run.liveness(&mut *liveness, spec::to_std(spec.recovery))?;
    Ok(run.judge(spec, recovery, checks)?)
}

struct SimRun<P: SimReplica> {
    cluster: Arc<SimCluster<P>>,
    core: RunnerCore<MemoryHistory>,
    workers: Workers<P>,
    faults: FaultExecutor,
    /// The parts of faults that wait for the world.
    fault_tasks: Vec<FaultTask>,
    lanes: Vec<LaneEvent>,
    conditions: Conditions,
    /// All that the nodes have done, if that is kept.
    activity: Option<Vec<Activity>>,
    /// The branch that is still to be taken.
    branch: Option<Branch>,
    /// The time at which a branch ends the faults early.
    heal_at: Duration,
    /// The time at which a branch restarts all nodes, until it has.
    restart_at: Option<Duration>,
    /// The conditions under which the scheduler is asked again.
    wait: Wait,
    /// Set if an event has happened after which the scheduler is always asked.
    has_event: bool,
    /// Set if the scheduler has no more actions.
    scheduler_done: bool,
    progress: RunProgress,
    /// The beginning of the run.
    start: Time,
    /// The time of the world.
    time: Time,
}

impl<P: SimReplica> SimRun<P> {
    fn new(
        spec: &TestSpec,
        kind: ReplicaKind,
        cluster: SimCluster<P>,
        workload: SimWorkload,
        monitor: ViolationMonitor,
    ) -> Self {
        let cluster = Arc::new(cluster);
        let ids = cluster.lock().world.ids();
        let names = cluster.lock().names.clone();
        let leaders = if kind.info().has_leader { LeaderDiscovery::Known } else { LeaderDiscovery::Unknown };
        let limits = TimeLimits { operation: spec::to_std(spec.timeout), ttl: spec::to_std(spec.ttl) };

        SimRun {
            core: RunnerCore::new(MemoryHistory::default(), monitor, &names, spec.concurrency),
            workers: Workers::new(workload, limits, ids, &names, spec.concurrency),
            faults: FaultExecutor::new(cluster.clone(), spec.scheduler(Some(kind), leaders), spec.seed),
            fault_tasks: Vec::new(),
            lanes: Vec::new(),
            conditions: Conditions::default(),
            activity: None,
            branch: None,
            heal_at: Duration::MAX,
            restart_at: None,
            wait: Wait::default(),
            has_event: true,
            scheduler_done: false,
            progress: RunProgress::default(),
            start: Time::ZERO,
            time: Time::ZERO,
            cluster,
        }
    }

    /// Waits until every node is ready, as a real run does; the run's time begins then.
    fn wait_until_ready(&mut self) {
        let mut serving: BTreeMap<NodeId, bool> =
            self.cluster.lock().world.ids().into_iter().map(|id| (id, false)).collect();
        while self.time < READY_TIMEOUT && !serving.values().all(|serves| *serves) {
            for (_, node, event) in self.run_world(READY_TIMEOUT) {
                self.lanes.extend(LaneEvent::of_replica(Duration::ZERO, &node.to_string(), &event));
                serving.insert(node, matches!(event, ReplicaEvent::Leading { .. } | ReplicaEvent::Following { .. }));
            }
        }

        self.start = self.time;
    }

    /// Runs the world until there is an event, or until the limit, and returns the events of the replicas. The world
    /// records violations itself.
    fn run_world(&mut self, limit: Time) -> Vec<(Time, NodeId, ReplicaEvent)> {
        let world = &mut self.cluster.lock().world;
        let _recorded = contain(|| world.run_until_news(limit));
        self.time = world.now();
        world.take_notices()
    }

    fn now(&self) -> Duration {
        self.time - self.start
    }

    /// Runs clients and faults until the generator has no more operations and all faults have ended.
    fn main(&mut self, generator: &mut dyn Generator<Invocation>, time: Duration) -> Result<()> {
        let end = time + WIND_DOWN;
        let mut ending = false;
        self.core.begin();

        while self.now() < end {
            let violation = self.core.violation().is_some();

            // When the time is up or a violation is certain, the scheduler only ends the faults in force.
            if !ending && (violation || self.now() >= time.min(self.heal_at)) {
                self.faults.scheduler.end();
                ending = true;
                self.has_event = true;
            }

            self.run_nemesis(generator)?;
            let wake = if violation { end } else { self.dispatch(generator, end)? };
            if ending && self.scheduler_done && (violation || self.core.finished()) {
                break;
            }

            // The world must not run past the moment at which the faults are to end.
            let until = if ending { wake } else { wake.min(time).min(self.heal_at) };
            self.advance(until, generator)?;
        }

        self.cluster.lock().abandon_change();
        self.poll_fault_tasks(generator)?;

        self.await_calls(end, generator)?;
        expect_ready(self.faults.heal_all());
        Ok(())
    }

    /// Lets every worker complete its operations after the final heal. Returns none if a replica has failed for good
    /// or the run was cut short.
    fn liveness(&mut self, generator: &mut dyn Generator<Invocation>, recovery: Duration) -> Result<Option<Recovery>> {
        let nodes = self.cluster.lock().world.ids();
        if nodes.into_iter().any(|node| self.cluster.lock().world.death(node) == Some(Death::Broken)) {
            return Ok(None);
        }

        self.core.begin_recovery(recovery);
        while let Some(end) = self.core.recovery_deadline() {
            let wake = self.dispatch(generator, end)?;
            if !self.core.finished() {
                self.advance(wake, generator)?;
            }

            if self.core.recovery_deadline().is_none() {
                self.await_calls(end, generator)?;
            }
        }

        let recovery = self.core.end_recovery(generator);
        Ok(Some(recovery).filter(|_| self.core.violation().is_none()))
    }

    /// Waits for pending operations.
    fn await_calls(&mut self, end: Duration, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        while self.core.busy() {
            self.advance(end.max(self.now()) + DRAIN_STEP, generator)?;
        }
        Ok(())
    }

    /// Hands out operations, and returns the latest time to ask again.
    fn dispatch(&mut self, generator: &mut dyn Generator<Invocation>, end: Duration) -> Result<Duration> {
        let round = self.core.dispatch(generator, end)?;
        for (worker, invocation) in round.calls {
            self.workers.start(&mut self.cluster.lock().world, worker, invocation);
        }

        // An operation that needs no server has ended already, and its worker is free again.
        Ok(if self.complete(generator)? { round.wake.min(self.now() + STEP) } else { round.wake })
    }

    /// Runs the world until there is an event, or until the limit, and passes the event on.
    fn advance(&mut self, until: Duration, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        // The world stops as soon as the generator, the scheduler or a client has something to do.
        let until = self.wait.until.map_or(until, |wait| until.min(wait));
        self.take_branch();
        self.restart_if_due();
        let until = self.restart_at.map_or(until, |at| until.min(at));
        let until = self.branch.map_or(until, |branch| until.min(branch.departure()));
        let limit = (self.start + until).min(self.workers.wake()).min(self.cluster.lock().wake());
        let notices = self.run_world(limit);
        let now = self.now();
        self.core.history_mut().set(now);

        for (_, node, event) in notices {
            self.notice(node, &event);
        }

        self.observe();

        let mut cluster = self.cluster.lock();
        for arrival in cluster.world.take_arrivals() {
            self.workers.arrive(&mut cluster.world, arrival);
        }

        self.workers.tick(&mut cluster.world);
        contain(|| cluster.change_members());
        drop(cluster);

        self.poll_fault_tasks(generator)?;
        self.complete(generator).map(drop)
    }

    /// Records the parts of faults that have ended, until all that are left wait for the world.
    fn poll_fault_tasks(&mut self, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        let mut at = 0;
        while let Some(task) = self.fault_tasks.get_mut(at) {
            let Some(done) = task.now_or_never() else {
                at += 1;
                continue;
            };

            drop(self.fault_tasks.remove(at));
            self.has_event = true;

            let log = &mut SimLog { now: self.now(), core: &mut self.core, generator };
            self.fault_tasks.extend(expect_ready(self.faults.finish(done, log))?);
        }
        Ok(())
    }

    /// Departs from the run of the test's own seed, once the time of the branch has passed.
    fn take_branch(&mut self) {
        let now = self.now();
        let Some(branch) = self.branch.take_if(|branch| branch.at < now) else { return };
        let world = &mut self.cluster.lock().world;
        world.reseed(branch.seed);

        // The nodes stand still first, so that their last replies and writes count for the steps that made them.
        if branch.restarts {
            world.ids().into_iter().for_each(|node| world.pause(node));
            self.restart_at = Some(now + STANDSTILL);
        }
    }

    /// Cuts the power of all nodes and starts them again, if a branch has asked for that by now.
    fn restart_if_due(&mut self) {
        let now = self.now();
        if self.restart_at.take_if(|at| *at <= now).is_some() {
            let world = &mut self.cluster.lock().world;
            world.ids().into_iter().for_each(|node| world.crash(node, Crash::PowerLoss));
            world.ids().into_iter().for_each(|node| contain(|| world.restart(node)));
        }
    }

    /// Passes on what the nodes have done to the steps that wait for it.
    fn observe(&mut self) {
        let world = &mut self.cluster.lock().world;
        let mut any_met = false;
        for activity in world.take_activity() {
            for step in self.conditions.met_by(&activity) {
                self.faults.scheduler.reached(step, &activity.node.to_string());
                any_met = true;
            }

            if let Some(kept) = &mut self.activity {
                kept.push(Activity { at: activity.at - self.start, ..activity });
            }
        }

        if any_met {
            self.has_event = true;
            world.await_messages(self.conditions.messages());
        }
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

    /// Records an event of a replica, and wakes the scheduler if a trigger may wait for it.
    fn notice(&mut self, node: NodeId, event: &ReplicaEvent) {
        self.lanes.extend(LaneEvent::of_replica(self.now(), &node.to_string(), event));
        match event {
            ReplicaEvent::Leading { .. } => {
                self.progress.leaders += 1;
                self.has_event = true;
            }
            ReplicaEvent::Reached(_) if contain(|| self.cluster.lock().halted(node)) => {
                self.faults.halted(&node.to_string(), None);
                self.has_event = true;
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

        loop {
            self.has_event = false;
            match self.faults.scheduler.next(now, &self.progress) {
                Decision::Act(action) => self.act(action, generator)?,
                Decision::Wait(wait) => {
                    self.wait = wait;
                    self.scheduler_done = false;
                    return Ok(());
                }
                Decision::Done => {
                    self.wait = Wait::default();
                    self.scheduler_done = true;
                    return Ok(());
                }
            }
        }
    }

    /// Performs an action of the scheduler, as far as it takes no time.
    fn act(&mut self, action: Action, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        if let Action::Observe { step, condition } = action {
            // What has happened before does not count for it.
            self.observe();
            self.conditions.add(step, condition);
            self.cluster.lock().world.await_messages(self.conditions.messages());
            return Ok(());
        }

        let log = &mut SimLog { now: self.now(), core: &mut self.core, generator };
        self.fault_tasks.extend(expect_ready(self.faults.act(action, log))?);
        self.poll_fault_tasks(generator)
    }

    /// Checks the history of the finished run.
    fn judge(self, spec: &TestSpec, recovery: Option<Recovery>, checks: Vec<Check>) -> Result<SimulatedRun> {
        let has_faults = !self.faults.scheduler.is_empty();
        let schedule = self.faults.scheduler.schedule().clone();
        let simulated = self.time;
        let violations = self.cluster.lock().world.violations().to_vec();
        let violation = self.core.violation().cloned();
        let history = self.core.into_history().into_history();

        let report = self.faults.into_report();
        let outcome = RunOutcome { nemesis: report, crashes: Vec::new(), recovery, interrupted: false, violation };
        let options = CheckOptions {
            faults: has_faults,
            recovery: spec::to_std(spec.recovery),
            require: spec.require,
            any_of: None,
            nodes: spec.nodes,
            workers: spec.concurrency,
            timeout: spec::to_std(spec.timeout),
        };

        let paired = PairedHistory::new(&history)?;
        let mut judgements = check_paired(checks, &paired);
        judgements.push(replicas(&violations));
        judgements.extend(checks::harness(&paired, &outcome, options));
        let judgements = known::set_aside(judgements, &spec.known);

        let positions = paired.into_positions();
        Ok(SimulatedRun {
            leader_changes: outcome.nemesis.leader_changes,
            history,
            positions,
            judgements,
            lanes: self.lanes,
            schedule,
            violations,
            activity: self.activity.unwrap_or_default(),
            simulated,
            wall: Duration::ZERO,
        })
    }
}

/// The history of a simulated run, with the generator that sees its rows.
struct SimLog<'a> {
    now: Duration,
    core: &'a mut RunnerCore<MemoryHistory>,
    generator: &'a mut dyn Generator<Invocation>,
}

impl FaultLog for SimLog<'_> {
    async fn write(&mut self, event: NemesisEvent) -> Result<Duration> {
        self.core.nemesis(event, Some(self.generator))
    }

    fn now(&self) -> Duration {
        self.now
    }

    fn is_cut_short(&self) -> bool {
        self.core.violation().is_some()
    }
}

/// Returns the output of a future that never waits.
fn expect_ready<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("only the tasks of faults take time")
}
