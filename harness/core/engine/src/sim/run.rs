//! The loop in virtual time: a run in any [`World`], from its start to the checks.
//!
//! In each turn the nemesis does what is due, free workers get operations, the world runs until there is an event, and
//! the event is passed on. The run's time begins when the cluster is ready, as on real processes.

#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::mem::{replace, take};
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use futures::FutureExt;
use grudge_checkers::history::Kind;
use grudge_linux::simulation::Handicaps;
use grudge_testbed::cluster::{Countdown, Crash, NodeEvent, NodeEventKind, Observation, ObservedRole};
use grudge_testbed::fault::simulation::{NodeFaults, Outage};
use grudge_testbed::nemesis::{
    Action, Decision, FaultExecutor, FaultLog, FaultScheduler, FaultTask, LeaderDiscovery, NemesisEvent, RunProgress,
    StepId, Wait,
};
use grudge_testbed::spec::{self, TestSpec};
use grudge_testbed::store::lanes::LaneEvent;
use grudge_workloads::check::Check;
use grudge_workloads::generator::Generator;
use grudge_workloads::operation::{Declarations, Invocation};
use grudge_workloads::workload::{DEFAULT_RECOVERY, Workload};

use super::inject::SimCluster;
use super::memory_history::MemoryHistory;
use super::world::{Inspection, World};
use super::{Branch, SimulatedRun, Study, Watcher};
use crate::known;
use crate::runner::RunResult;
use crate::runner::checks::CheckOptions;
use crate::runner::core::{Crew, RunnerCore, STEP, WIND_DOWN};
use crate::runner::monitor::ViolationMonitor;
use crate::runner::outcome::RunOutcome;
use crate::runner::recovery::Recovery;

/// Time limit for a cluster to become ready. Afterwards the run begins anyway, and the history shows the consequences.
const READY_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum time by which one step advances past the end of a phase while operations are pending.
const DRAIN_STEP: Duration = Duration::from_secs(30);
/// The time in which a reply reaches its client, and an fsync ends.
const STANDSTILL: Duration = Duration::from_millis(20);

/// A world whose nodes have started, and the operations that its clients can perform.
pub(super) struct Setup {
    pub(super) world: Box<dyn World>,
    pub(super) workload: Workload,
    /// The faults of the test, for nodes of this kind.
    pub(super) scheduler: FaultScheduler,
    /// If its nodes report roles, the run begins when all of them serve. Otherwise it begins at once.
    pub(super) leaders: LeaderDiscovery,
}

/// Runs a test in a world, and checks it.
///
/// # Errors
/// The harness failed.
pub(super) fn play(spec: &TestSpec, setup: Setup, study: Study, watcher: Watcher<'_>) -> Result<SimulatedRun> {
    let Setup { world, mut workload, scheduler, leaders } = setup;
    known::unwatch(&mut workload.checks, &spec.known);
    let monitor = ViolationMonitor::new(&mut workload.checks, spec.fail_fast);
    let mut run = SimRun::new(spec, world, scheduler, monitor, workload.declarations.clone(), study.branch);

    if study.audits_each_step {
        let world = &mut run.cluster.lock().world;
        world.audit_each_step();
        world.keep_activity();
    }
    if leaders == LeaderDiscovery::Known {
        run.wait_until_ready()?;
    }
    if study.keeps_activity {
        run.cluster.lock().world.keep_activity();
    }

    run.main_phase(&mut *workload.main, spec::to_std(spec.time), spec.time_to_recover(), watcher)?;
    let recovery = run.recovery_phase(&mut *workload.liveness, spec.time_to_recover())?;
    run.judge(spec, recovery, workload.checks, workload.declarations)
}

struct SimRun {
    cluster: Arc<SimCluster>,
    core: RunnerCore<MemoryHistory>,
    faults: FaultExecutor,
    /// The parts of faults that wait for the world.
    fault_tasks: Vec<FaultTask>,
    lanes: Vec<LaneEvent>,
    crashes: Vec<Crash>,
    /// The steps that wait for events of the nodes.
    triggers: Vec<(StepId, Countdown)>,
    /// The number of the history's rows that they have seen.
    rows_shown: usize,
    /// The events that the triggers have seen, and that are still to be handled. No time passes until they are.
    unhandled: Vec<NodeEvent>,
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
    /// Set if the watcher has ended the run early.
    is_interrupted: bool,
    progress: RunProgress,
    /// The beginning of the run.
    start: Duration,
    /// The time of the world.
    time: Duration,
}

impl SimRun {
    fn new(
        spec: &TestSpec,
        world: Box<dyn World>,
        scheduler: FaultScheduler,
        monitor: ViolationMonitor,
        declarations: Declarations,
        branch: Option<Branch>,
    ) -> SimRun {
        let timeout = spec::to_std(spec.timeout);
        let crew = Crew { nodes: world.names(), workers: spec.concurrency, timeout, declarations };
        let core = RunnerCore::new(MemoryHistory::default(), monitor, crew);

        let time = world.now();
        let cluster = Arc::new(SimCluster::new(world, spec.seed));

        SimRun {
            core,
            faults: FaultExecutor::new(cluster.clone(), scheduler, spec.seed),
            fault_tasks: Vec::new(),
            lanes: Vec::new(),
            crashes: Vec::new(),
            triggers: Vec::new(),
            rows_shown: 0,
            unhandled: Vec::new(),
            branch,
            heal_at: branch.map_or(Duration::MAX, Branch::departure),
            restart_at: None,
            wait: Wait::default(),
            has_event: true,
            scheduler_done: false,
            is_interrupted: false,
            progress: RunProgress::default(),
            start: time,
            time,
            cluster,
        }
    }

    /// Waits until every node is ready, as a real run does; the run's time begins then.
    fn wait_until_ready(&mut self) -> Result<()> {
        let deadline = self.time + READY_TIMEOUT;
        let mut unready: BTreeSet<String> = self.cluster.lock().names.iter().cloned().collect();

        while self.time < deadline && !unready.is_empty() && self.crashes.is_empty() {
            self.run_world(deadline)?;
            for event in take(&mut self.unhandled) {
                self.lanes.extend(event.lane(self.time));
                match event.kind {
                    NodeEventKind::Role { role: ObservedRole::Looking, .. } | NodeEventKind::Unreachable => {
                        unready.insert(event.node);
                    }
                    NodeEventKind::Role { .. } => {
                        unready.remove(&event.node);
                    }
                    NodeEventKind::Crashed(crash) => self.crashes.push(*crash),
                    _ => {}
                }
            }
        }

        self.start = self.time;
        Ok(())
    }

    /// Runs the world until there is an event, or until the limit, and collects its events.
    fn run_world(&mut self, limit: Duration) -> Result<()> {
        if self.unhandled.is_empty() {
            let world = &mut self.cluster.lock().world;
            world.run_until(limit)?;

            let before = replace(&mut self.time, world.now());
            assert!(before <= self.time, "the time of a world never goes backwards");
        }

        self.collect_events();
        Ok(())
    }

    /// Returns true if the verdict is certain or no longer wanted, so that the main phase ends before its time.
    fn is_cut_short(&self) -> bool {
        self.is_interrupted || self.core.violation().is_some() || !self.crashes.is_empty()
    }

    fn now(&self) -> Duration {
        self.time - self.start
    }

    /// Runs clients and faults until the generator has no more operations and all faults have ended.
    fn main_phase(
        &mut self,
        generator: &mut dyn Generator<Invocation>,
        time: Duration,
        recovery: Duration,
        watcher: Watcher<'_>,
    ) -> Result<()> {
        let end = time + WIND_DOWN;
        let mut ending = false;
        let mut next_look = Duration::ZERO;
        self.core.begin();

        while self.now() < end {
            if self.now() >= next_look {
                next_look = self.now() + Duration::from_secs(1);
                self.is_interrupted |= watcher(self.now()).is_break();
            }
            let is_cut_short = self.is_cut_short();

            // When the time is up or the verdict is certain, the scheduler only ends the faults in force.
            if !ending && (is_cut_short || self.now() >= time.min(self.heal_at)) {
                self.faults.scheduler.end();
                ending = true;
                self.has_event = true;
            }

            self.run_nemesis(generator)?;
            let wake = if is_cut_short { end } else { self.dispatch(generator, end)? };
            if ending && self.scheduler_done && (is_cut_short || self.core.finished()) {
                break;
            }

            // The world must not run past the moment at which the faults are to end.
            let until = if ending { wake } else { wake.min(time).min(self.heal_at) };
            if !self.show_rows() {
                self.advance(until, generator)?;
                self.show_rows();
            }
        }

        self.await_members(time + recovery.max(DEFAULT_RECOVERY), generator)?;
        self.await_calls(end, generator)?;
        expect_ready(self.faults.heal_all());
        Ok(())
    }

    /// Waits until that time for a change of members that is under way.
    fn await_members(&mut self, deadline: Duration, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        while self.now() < deadline && !self.is_cut_short() && self.cluster.lock().is_changing_members() {
            self.run_nemesis(generator)?;
            self.advance(deadline, generator)?;
        }

        self.cluster.lock().abandon_change(!self.is_cut_short());
        self.poll_fault_tasks(generator)
    }

    /// Lets every worker complete its operations after the final heal. Returns none if a node has failed for good or
    /// the run was cut short.
    fn recovery_phase(
        &mut self,
        generator: &mut dyn Generator<Invocation>,
        recovery: Duration,
    ) -> Result<Option<Recovery>> {
        if self.is_interrupted || !self.crashes.is_empty() || self.cluster.lock().world.has_broken_node() {
            return Ok(None);
        }

        self.core.begin_recovery(recovery);
        self.run_until_recovery_deadline(generator)?;
        if self.core.begin_probe() {
            self.run_until_recovery_deadline(generator)?;
        }

        let ended = self.core.end_recovery(generator);
        let ended = self.core.violation().is_none().then_some(ended);
        if ended.as_ref().is_some_and(|ended| ended.unrecovered.is_empty()) {
            self.cluster.lock().world.await_rest(self.time + recovery.max(DEFAULT_RECOVERY));
        }
        Ok(ended)
    }

    /// Runs the load or the probe of the recovery phase to its end.
    fn run_until_recovery_deadline(&mut self, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        while let Some(end) = self.core.recovery_deadline() {
            let wake = self.dispatch(generator, end)?;
            if !self.core.finished() {
                self.advance(wake, generator)?;
            }

            if self.core.recovery_deadline().is_none() {
                self.await_calls(end, generator)?;
            }
        }
        Ok(())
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
        for (worker, order) in round.orders {
            self.cluster.lock().world.order(worker, order);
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
        let limit = (self.start + until).min(self.cluster.lock().wake());
        self.run_world(limit)?;

        let now = self.now();
        self.core.history_mut().set(now);
        self.handle_events();

        self.cluster.lock().world.serve_clients();
        self.cluster.lock().change_members();
        self.poll_fault_tasks(generator)?;
        self.complete(generator)?;
        Ok(())
    }

    /// Records the parts of faults that have ended, until all that are left wait for the world.
    fn poll_fault_tasks(&mut self, generator: &mut dyn Generator<Invocation>) -> Result<()> {
        let mut at = 0;
        while let Some(task) = self.fault_tasks.get_mut(at) {
            let Some(done) = task.now_or_never() else {
                at += 1;
                continue;
            };

            let _finished = self.fault_tasks.remove(at);
            self.has_event = true;

            let log =
                &mut SimLog { now: self.now(), has_crashes: !self.crashes.is_empty(), core: &mut self.core, generator };
            self.fault_tasks.extend(expect_ready(self.faults.finish(done, log))?);
        }
        Ok(())
    }

    /// Departs from the run of the test's own seed, once the time of the branch has passed.
    fn take_branch(&mut self) {
        let now = self.now();
        let Some(branch) = self.branch.take_if(|branch| branch.at < now) else { return };
        let mut cluster = self.cluster.lock();
        cluster.world.reseed(branch.seed);

        // The nodes stand still first, so that their last replies and writes count for the steps that made them.
        if branch.restarts {
            cluster.set_everywhere(NodeFaults { paused: true, ..NodeFaults::default() });
            self.restart_at = Some(now + STANDSTILL);
        }
    }

    /// Cuts the power of all nodes and starts them again, if a branch has asked for that by now.
    fn restart_if_due(&mut self) {
        let now = self.now();
        if self.restart_at.take_if(|at| *at <= now).is_some() {
            let mut cluster = self.cluster.lock();
            cluster.set_everywhere(NodeFaults { down: Some(Outage::PowerLoss), ..NodeFaults::default() });
            cluster.set_everywhere(NodeFaults::default());
        }
    }

    /// Takes the events of the world, and shows them to the steps that wait for one.
    fn collect_events(&mut self) {
        let events = self.cluster.lock().world.take_events();
        let waiting = self.triggers.len();

        for event in events {
            self.triggers.retain_mut(|(step, countdown)| {
                let is_met = countdown.count(&event.node, &event.kind);
                if is_met {
                    self.faults.scheduler.reached(*step, &event.node);
                }
                !is_met
            });

            // A message matters only to triggers.
            if !matches!(event.kind, NodeEventKind::Sent(_) | NodeEventKind::Received(_)) {
                self.unhandled.push(event);
            }
        }

        if self.triggers.len() < waiting {
            self.has_event = true;
            self.announce_triggers();
        }
    }

    /// Shows the new rows of the history to the steps that wait for an operation. Returns true if one has fired.
    fn show_rows(&mut self) -> bool {
        let rows = self.core.history().rows();
        let new = &rows[replace(&mut self.rows_shown, rows.len())..];
        let waiting = self.triggers.len();

        self.triggers.retain_mut(|(step, countdown)| {
            let node = new.iter().find_map(|row| countdown.count_row(row));
            node.inspect(|node| self.faults.scheduler.reached(*step, node)).is_none()
        });

        let has_fired = self.triggers.len() < waiting;
        self.has_event |= has_fired;
        has_fired
    }

    /// Tells the world what the steps wait for.
    fn announce_triggers(&self) {
        let observations: Vec<&Observation> =
            self.triggers.iter().map(|(_, countdown)| countdown.observation()).collect();
        self.cluster.lock().world.watch(&observations);
    }

    /// Records the events that were collected, and wakes the scheduler if a step may wait for one.
    fn handle_events(&mut self) {
        if self.unhandled.is_empty() {
            return;
        }

        for event in take(&mut self.unhandled) {
            self.lanes.extend(event.lane(self.start));
            match event.kind {
                NodeEventKind::Role { role: ObservedRole::Leader, .. } => {
                    self.progress.leaders += 1;
                    self.has_event = true;
                }
                NodeEventKind::Reached(_) if self.cluster.lock().halted(&event.node) => {
                    self.faults.halted(&event.node, None);
                    self.has_event = true;
                }
                NodeEventKind::Crashed(crash) => self.crashes.push(*crash),
                _ => {}
            }
        }

        // A node that no fault has waited for has gone on from its failpoint, and may have met a trigger since.
        self.collect_events();
    }

    /// Records the operations that have ended. Returns true if there are any.
    fn complete(&mut self, generator: &mut dyn Generator<Invocation>) -> Result<bool> {
        let completions = self.cluster.lock().world.take_completions();
        let any = !completions.is_empty();

        for completion in completions {
            if self.core.complete(completion, generator)? == Kind::Ok {
                self.progress.acknowledged += 1;
            }
        }

        Ok(any)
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
            self.collect_events();
            self.triggers.retain(|(step, _)| self.faults.scheduler.watches_for(*step));
            self.triggers.push((step, Countdown::new(condition)));
            self.announce_triggers();
            return Ok(());
        }

        let log =
            &mut SimLog { now: self.now(), has_crashes: !self.crashes.is_empty(), core: &mut self.core, generator };
        self.fault_tasks.extend(expect_ready(self.faults.act(action, log))?);
        self.poll_fault_tasks(generator)
    }

    /// Checks the history of the finished run.
    fn judge(
        self,
        spec: &TestSpec,
        recovery: Option<Recovery>,
        checks: Vec<Check>,
        declarations: Declarations,
    ) -> Result<SimulatedRun> {
        let has_faults = !self.faults.scheduler.is_empty();
        let schedule = self.faults.scheduler.schedule().clone();
        let Inspection { judgements: of_nodes, violations, activity } = self.cluster.lock().world.inspect();

        let outcome = RunOutcome {
            nemesis: self.faults.into_report(),
            crashes: self.crashes,
            recovery,
            interrupted: self.is_interrupted,
            violation: self.core.violation().cloned(),
            answers: self.core.answers().clone(),
        };
        let options = CheckOptions {
            faults: has_faults,
            recovery: spec.time_to_recover(),
            require: spec.require,
            any_of: None,
            nodes: spec.nodes,
            workers: spec.concurrency,
            timeout: spec::to_std(spec.timeout),
            declarations,
            handicaps: Handicaps::default(),
        };

        let history = self.core.into_history().into_history();
        let RunResult { history, positions, judgements, leader_changes, .. } =
            outcome.judge(history, checks, of_nodes, &options)?;

        Ok(SimulatedRun {
            leader_changes,
            history,
            positions,
            judgements: known::set_aside(judgements, &spec.known),
            lanes: self.lanes,
            schedule,
            violations,
            activity,
            start: self.start,
            simulated: self.time,
            wall: Duration::ZERO,
        })
    }
}

/// The history of a simulated run, with the generator that sees its rows.
struct SimLog<'a> {
    now: Duration,
    has_crashes: bool,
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
        self.core.violation().is_some() || self.has_crashes
    }
}

/// Returns the output of a future that never waits.
fn expect_ready<T>(work: impl Future<Output = T>) -> T {
    work.now_or_never().expect("only the tasks of faults take time")
}
