//! The fault scheduler: decides the next action of a nemesis, and when to ask again.
//!
//! It performs no actions and has no clock. A driver, real or simulated, calls [`FaultScheduler::next`] and performs
//! actions until it returns [`Decision::Wait`]. It reports the result of each action, and asks again when the time has
//! come, when the run has progressed, when a node has stopped at a failpoint, or when an action has ended. Actions may
//! take time: others are due meanwhile. The reported results are the run's [`Schedule`].
//!
//! The order is fixed: faults that are due to end are ended before any begins, newest first; steps begin in order. Only
//! one failpoint is armed at a time.

mod branching;
mod decision;
mod overtime;
mod triggers;

use std::time::Duration;

pub use branching::{OnStep, Prefix};
pub use decision::{Action, Decision, RunProgress, StepId, Wait};
use grudge_cluster::fault::{Fault, KillFault, PartitionFault, PartitionShape, PauseFault, PowerFault, Targets};

use super::repeat::unrolled;
use super::schedule::{Schedule, TriggerContext};
use super::{FaultGenerator, Step, Trigger};

/// The time limit of a trigger that is waited for as long as its fault lasts.
const NO_LIMIT: Duration = Duration::from_secs(u32::MAX as u64);

/// The time during which a fault was certainly active: from its proof until the first action to end it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FaultPeriod {
    /// The fault with exact targets.
    pub fault: Fault,
    pub from: Duration,
    pub until: Duration,
}

/// The state of a step.
#[derive(Clone, Debug, PartialEq)]
enum StepState {
    /// It waits for its trigger; the leader change or operation that it counts was seen at this time.
    Waiting { seen: Option<Duration> },
    /// Its failpoint is armed since this time.
    Armed { since: Duration },
    /// This node has stopped at its failpoint.
    Stopped { node: String },
    /// Its condition is watched for since this time.
    Observing { since: Duration },
    /// Its condition was met at this node.
    Observed { node: String },
    /// The driver injects its fault.
    Starting,
    /// Its fault is active and is to end at this time.
    InForce { until: Option<Duration> },
    /// The driver ends its fault.
    Stopping,
    /// It has ended a fault, and still holds a node.
    Holding,
    /// Its fault has ended, was refused or was given up.
    Over,
}

/// The point of the run from which the triggers of the next step count.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Baseline {
    /// The time at which the fault began or was refused.
    at: Duration,
    /// The progress when that was decided.
    progress: RunProgress,
}

#[derive(Debug)]
struct ScheduledStep {
    step: Step,
    /// The step from whose beginning its trigger counts; none for the first.
    previous: Option<usize>,
    /// Set if it is only the `until` of that step: its trigger ends that fault, and begins none.
    is_end: bool,
    state: StepState,
    decided: RunProgress,
    begun: Option<Baseline>,
    /// Its index in the schedule.
    record: Option<usize>,
}

impl ScheduledStep {
    /// Returns true if the only failpoint is armed for this step, or still holds a node for it.
    fn uses_failpoint(&self) -> bool {
        let waits = matches!(
            self.state,
            StepState::Armed { .. } | StepState::Stopped { .. } | StepState::Starting | StepState::Holding
        );
        waits && self.step.when.holds_node()
    }
}

/// A change of leader, as the scheduler saw it.
#[derive(Clone, Copy, Debug, Default)]
struct LeaderChange {
    /// Number of changes in the run, this one included.
    count: u64,
    at: Duration,
}

/// Decides which fault begins or ends when; see the module's documentation. The default one has no steps.
#[derive(Default)]
pub struct FaultScheduler {
    generator: Option<FaultGenerator>,
    entries: Vec<ScheduledStep>,
    /// The steps that are not over, in ascending order.
    open: Vec<usize>,
    ending: bool,
    /// The time at which the last step was over.
    calm_since: Duration,
    last_leader_change: LeaderChange,
    /// The beginning of the last fault that was active.
    last_in_force: Option<Baseline>,
    /// The periods of all faults that were active and are ending or have ended.
    periods: Vec<(StepId, FaultPeriod)>,
    /// The longest time for which a fault has taken the leader from its followers.
    longest_leader_outage: Option<Duration>,
    /// The longest time for which the script may go on after the planned end of the run.
    overtime: Duration,
    /// The time that a trigger may take beyond the usual limit, until one has used it up.
    spare_patience: Duration,
    schedule: Schedule,
    on_step: Option<OnStep>,
    departure: Option<crate::Departure>,
}

impl FaultScheduler {
    /// Creates a scheduler that follows a script. Its repetitions must have been checked.
    #[must_use]
    pub fn scripted(script: &[Step]) -> FaultScheduler {
        let mut scheduler = FaultScheduler::default();
        for step in unrolled(script).unwrap_or_else(|_| script.to_vec()) {
            scheduler.push(step);
        }
        scheduler
    }

    /// Creates a scheduler that follows random faults.
    pub fn planned(generator: FaultGenerator) -> FaultScheduler {
        FaultScheduler { generator: Some(generator), ..FaultScheduler::default() }
    }

    /// Returns true if there is no step and never will be.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty() && self.generator.as_ref().is_none_or(FaultGenerator::is_empty)
    }

    /// Returns true if it follows a script. Then every fault is required; a random one that is missed is replaced by
    /// others.
    #[must_use]
    pub fn is_scripted(&self) -> bool {
        self.generator.is_none()
    }

    /// Returns the faults until now.
    #[must_use]
    pub fn schedule(&self) -> &Schedule {
        &self.schedule
    }

    /// Returns the number of times that a node has become leader so far.
    pub(crate) fn leader_changes(&self) -> u64 {
        self.last_leader_change.count
    }

    /// Returns the longest time for which the leader was out, if no node has become leader so far.
    pub(crate) fn outage_without_failover(&self) -> Option<Duration> {
        self.longest_leader_outage.filter(|_| self.leader_changes() == 0)
    }

    /// Returns the periods in which faults were active, once all are over.
    pub(crate) fn into_periods(self) -> Vec<FaultPeriod> {
        self.periods.into_iter().map(|(_, period)| period).collect()
    }

    /// Returns the number of a fault that was decided or given up: its position in the schedule, from 1.
    #[must_use]
    pub fn number(&self, step: StepId) -> usize {
        self.entries[step.0].record.expect("a step is recorded when it is decided or given up") + 1
    }

    /// Returns true if the trigger of a step is set, and has neither fired nor been given up.
    pub fn watches_for(&self, step: StepId) -> bool {
        matches!(self.entries[step.0].state, StepState::Armed { .. } | StepState::Observing { .. })
    }

    /// Returns true if a step counts changes of leader, or will as soon as one more has begun.
    pub(crate) fn counts_leaders_soon(&self) -> bool {
        let open = self.open.iter().map(|step| &self.entries[*step]);
        let mut counting = open.filter(|it| it.begun.is_none() && matches!(it.step.when, Trigger::Leader { .. }));

        let before = |entry: &ScheduledStep| Some(&self.entries[entry.previous?]);
        counting.any(|entry| before(entry).and_then(before).is_none_or(|earlier| earlier.begun.is_some()))
    }

    /// Ends the run: no further fault begins, and active ones end.
    pub fn end(&mut self) {
        self.ending = true;
    }

    /// Decides the next action at this time of the run, or the conditions to wait for.
    pub fn next(&mut self, now: Duration, progress: &RunProgress) -> Decision {
        if progress.leaders != self.last_leader_change.count {
            self.last_leader_change = LeaderChange { count: progress.leaders, at: now };
        }

        // Faults end before any begins, newest first, so that a fault never meets one that is overdue.
        let is_due = |step: &usize| match self.entries[*step].state {
            StepState::InForce { until } => self.ending || until.is_some_and(|until| until <= now),
            _ => false,
        };
        if let Some(step) = self.open.iter().rev().copied().find(is_due) {
            return Decision::Act(self.stop(step, now));
        }

        if let Some(action) = self.close_ends(now) {
            return Decision::Act(action);
        }

        if self.ending {
            return self.abandon(now, progress);
        }

        self.draw();

        // The first step with an action wins. If none has one, the earliest of their conditions is waited for.
        let mut wait = Wait::default();
        for step in self.open.clone() {
            if let Some(action) = self.advance(step, now, progress, &mut wait) {
                return Decision::Act(action);
            }
        }

        if self.open.is_empty() { Decision::Done } else { Decision::Wait(wait) }
    }

    /// Closes the triggers of ends that are no longer needed. Returns the next action that this takes.
    fn close_ends(&mut self, now: Duration) -> Option<Action> {
        for end in self.open.clone() {
            let entry = &self.entries[end];
            let Some(of) = entry.previous.filter(|_| entry.is_end) else { continue };
            let was_active = || self.periods.iter().any(|(step, _)| *step == StepId(of));
            let of = &self.entries[of];

            let action = match (&entry.state, &of.state) {
                (StepState::Holding, _) => Some(Action::Disarm),
                // A fault that has not begun is reported by itself.
                (StepState::Waiting { .. }, StepState::Over) if !was_active() => None,
                (_, StepState::Stopping | StepState::Over) => {
                    let why = format!("{}: its end was not reached in time: {}", of.step.fault, entry.step.when);
                    Some(Action::MissEnd { armed: entry.uses_failpoint(), why: (!of.step.anyway).then_some(why) })
                }
                _ => continue,
            };

            self.over(end, now);
            if action.is_some() {
                return action;
            }
        }
        None
    }

    fn stop(&mut self, step: usize, now: Duration) -> Action {
        let entry = &mut self.entries[step];
        entry.state = StepState::Stopping;

        // The period ends now, when the driver begins to end the fault: afterwards it is not certainly active.
        let done = entry.record.and_then(|record| self.schedule.faults[record].done.clone());
        if let (Some(fault), Some(Baseline { at: from, .. })) = (done, entry.begun) {
            self.periods.push((StepId(step), FaultPeriod { fault, from, until: now }));
            if deposes_leader(&entry.step.fault) {
                self.longest_leader_outage = self.longest_leader_outage.max(Some(now.saturating_sub(from)));
            }
        }

        Action::Stop { step: StepId(step) }
    }

    /// Reports that a node has stopped at the failpoint of a step, or has met its condition.
    pub fn reached(&mut self, step: StepId, node: &str) {
        let state = &mut self.entries[step.0].state;
        let node = node.to_owned();
        match state {
            StepState::Armed { .. } => *state = StepState::Stopped { node },
            StepState::Observing { .. } => *state = StepState::Observed { node },
            // The step has been given up meanwhile.
            _ => {}
        }
    }

    /// Reports that a fault is active, with its exact targets, or the reason why it is not.
    pub fn started(&mut self, step: StepId, now: Duration, outcome: Result<&Fault, &str>) {
        let entry = &mut self.entries[step.0];

        // Progress counts from the decision, since the fault may cause an election before its receipt arrives. A fault
        // that is refused is a baseline too, so that the next step is not blocked.
        let baseline = Baseline { at: now, progress: entry.decided };
        entry.begun = Some(baseline);

        let record = entry.record.expect("a step is recorded before it starts");
        match outcome {
            Ok(done) => {
                entry.state = StepState::InForce { until: entry.step.hold.map(|hold| now + hold) };
                self.last_in_force = Some(baseline);
                self.schedule.in_force(record, done);
            }
            Err(why) => {
                self.schedule.refused(record, why);
                self.over(step.0, now);
            }
        }
    }

    /// Reports that the measurement does not show a fault that was reported as active. It is ended at once.
    pub fn disproved(&mut self, step: StepId, why: &str) {
        let entry = &mut self.entries[step.0];
        if let StepState::InForce { until } = &mut entry.state {
            *until = Some(Duration::ZERO);
        }

        self.periods.retain(|(of, _)| *of != step);
        self.schedule.refused(entry.record.expect("an active fault has a record"), why);
    }

    /// Reports that a fault was ended as far as possible.
    pub fn stopped(&mut self, step: StepId, now: Duration) {
        let record = self.entries[step.0].record.expect("an active fault has a record");
        self.schedule.stopped(record, now);
        self.over(step.0, now);
    }

    /// Gives up all steps that have not begun, one with each call. Random steps are dropped without a record.
    fn abandon(&mut self, now: Duration, progress: &RunProgress) -> Decision {
        for step in self.open.clone() {
            match self.entries[step].state {
                // The driver is at work on it, and will report the result.
                StepState::Starting | StepState::Stopping => {}
                // It is closed with the fault that it was to end.
                _ if self.entries[step].is_end => {}

                StepState::Waiting { .. } if self.generator.is_some() => self.over(step, now),
                StepState::Armed { .. } | StepState::Stopped { .. } if self.generator.is_some() => {
                    self.over(step, now);
                    return Decision::Act(Action::Disarm);
                }

                // Every fault of a script is required, so one that never began is reported.
                _ => {
                    let why = format!("trigger not reached before the run ended: {}", self.entries[step].step.when);
                    return Decision::Act(self.give_up(step, now, progress, why));
                }
            }
        }

        // A step that was dropped leaves its `until` behind.
        if let Some(action) = self.close_ends(now) {
            return Decision::Act(action);
        }

        if self.open.is_empty() { Decision::Done } else { Decision::Wait(Wait::default()) }
    }

    /// Draws the next random step once all before it have begun.
    fn draw(&mut self) {
        let begun = |step: &usize| self.entries[*step].is_end || self.entries[*step].begun.is_some();
        if !self.open.iter().all(begun) {
            return;
        }

        let Some(generator) = &mut self.generator else { return };
        if let Some(step) = generator.next() {
            let gap = matches!(step.when, Trigger::File(_)).then(|| generator.draw_gap());
            self.push(Step { gap, ..step });
        }
    }

    fn push(&mut self, step: Step) {
        let end = step.until.clone().map(|when| Step {
            when,
            gap: None,
            within: Some(NO_LIMIT),
            anyway: false,
            ..step.clone()
        });
        for (step, is_end) in [(step, false)].into_iter().chain(end.map(|end| (end, true))) {
            let previous = self.entries.iter().rposition(|entry| !entry.is_end);
            self.open.push(self.entries.len());
            self.entries.push(ScheduledStep {
                step,
                previous,
                is_end,
                state: StepState::Waiting { seen: None },
                decided: RunProgress::default(),
                begun: None,
                record: None,
            });
        }
    }

    /// Decides to inject the fault of a step, or to end that of which it is the end.
    /// `here` is the node at which its trigger fired, if any.
    fn start(&mut self, step: usize, now: Duration, progress: &RunProgress, here: Option<TriggerNode>) -> Action {
        if let Some(of) = self.entries[step].previous.filter(|_| self.entries[step].is_end) {
            match here.is_some_and(|node| node.is_held) {
                true => self.entries[step].state = StepState::Holding,
                false => self.over(step, now),
            }
            return self.stop(of, now);
        }

        self.offer_branch(step);

        let record = self.record(step, now, progress, here.as_ref().map(|node| node.name.as_str()));
        let entry = &mut self.entries[step];
        entry.state = StepState::Starting;
        entry.record = Some(record);
        entry.decided = *progress;

        let fault = match &here {
            Some(node) => entry.step.fault.at_node(&node.name),
            None => entry.step.fault.clone(),
        };

        let held = here.filter(|node| node.is_held).map(|node| node.name);
        Action::Start { step: StepId(step), fault, held }
    }

    fn time_out(&mut self, step: usize, now: Duration, progress: &RunProgress) -> Action {
        // Other scripts with this trigger would wait for it in vain, too.
        if !self.entries[step].is_end {
            self.offer_branch(step);
        }

        let patience = self.patience(step);
        let timed_out = &self.entries[step].step;
        let why = format!("trigger not reached within {patience:?}: {}", timed_out.when);

        // The run is `unknown` now, so later triggers need not be waited for any longer than usual.
        self.spare_patience = Duration::ZERO;
        self.give_up(step, now, progress, why)
    }

    fn give_up(&mut self, step: usize, now: Duration, progress: &RunProgress, why: String) -> Action {
        let record = self.record(step, now, progress, None);
        self.schedule.refused(record, &why);

        let entry = &mut self.entries[step];
        entry.record = Some(record);

        let armed = matches!(entry.state, StepState::Armed { .. } | StepState::Stopped { .. });
        let fault = entry.step.fault.clone();
        entry.begun = Some(Baseline { at: now, progress: *progress });
        self.over(step, now);
        Action::GiveUp { step: StepId(step), fault, armed, why }
    }

    /// Records a decision and the context from which a replay can trigger it again.
    fn record(&mut self, step: usize, now: Duration, progress: &RunProgress, here: Option<&str>) -> usize {
        // A replay leaves out refused faults, so the context counts from the last fault that was active.
        let last = self.last_in_force;
        let base = last.unwrap_or_default();
        let leaders = progress.leaders - base.progress.leaders;
        let since = TriggerContext {
            previous: last.map(|baseline| now.saturating_sub(baseline.at)),
            acknowledged: progress.acknowledged - base.progress.acknowledged,
            leaders,
            leader: (leaders > 0).then(|| now.saturating_sub(self.last_leader_change.at)),
        };
        self.schedule.decided(now, &self.entries[step].step, since, here)
    }

    /// Closes a step.
    fn over(&mut self, step: usize, now: Duration) {
        self.entries[step].state = StepState::Over;
        self.open.retain(|other| *other != step);
        self.calm_since = self.calm_since.max(now);
    }
}

/// Returns true if a fault keeps the leader from its followers, so that one of them should replace it.
fn deposes_leader(fault: &Fault) -> bool {
    matches!(
        fault,
        Fault::Partition(PartitionFault(PartitionShape::Leader | PartitionShape::LeaderMute))
            | Fault::Kill(KillFault(Targets::Leader))
            | Fault::Pause(PauseFault(Targets::Leader))
            | Fault::Power(PowerFault(Targets::Leader))
    )
}

/// The node at which a step was triggered.
struct TriggerNode {
    name: String,
    /// Set if it is stopped at a failpoint; otherwise it runs.
    is_held: bool,
}

#[cfg(test)]
mod tests;
