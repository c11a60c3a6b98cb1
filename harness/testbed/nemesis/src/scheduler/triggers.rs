//! Advances each step towards its trigger.

use std::time::Duration;

use grudge_cluster::cluster::{FailpointStop, FileStop, NodeCondition};

use super::{Action, Baseline, FaultScheduler, RunProgress, ScheduledStep, StepId, StepState, TriggerNode, Wait};
use crate::Trigger;

impl FaultScheduler {
    /// Returns the next action of a step; if there is none, adds its conditions to `wait`.
    pub(super) fn advance(
        &mut self,
        step: usize,
        now: Duration,
        progress: &RunProgress,
        wait: &mut Wait,
    ) -> Option<Action> {
        match self.entries[step].state.clone() {
            StepState::InForce { until } => {
                wait.until = earlier(wait.until, until);
                None
            }

            StepState::Stopped { node } => {
                Some(self.start(step, now, progress, Some(TriggerNode { name: node, is_held: true })))
            }
            StepState::Observed { node } => {
                Some(self.start(step, now, progress, Some(TriggerNode { name: node, is_held: false })))
            }

            StepState::Armed { since } | StepState::Observing { since } => {
                let limit = since + self.patience(step);
                if now >= limit {
                    return Some(self.time_out(step, now, progress));
                }
                wait.until = earlier(wait.until, Some(limit));
                None
            }

            StepState::Waiting { .. } => self.wait(step, now, progress, wait),
            StepState::Starting | StepState::Stopping | StepState::Holding | StepState::Over => None,
        }
    }

    /// Advances a step that waits for its trigger; if it has no action, adds its conditions to `wait`.
    fn wait(&mut self, step: usize, now: Duration, progress: &RunProgress, wait: &mut Wait) -> Option<Action> {
        match self.due(step, now, progress) {
            Due::Blocked => {}
            Due::At(time) if time <= now => return Some(self.start(step, now, progress, None)),
            Due::At(time) => wait.until = earlier(wait.until, Some(time)),

            // The event did not come in time.
            Due::Unseen { limit, .. } if limit <= now => {
                let anyway = self.entries[step].step.anyway;
                return Some(match anyway {
                    true => self.start(step, now, progress, None),
                    false => self.time_out(step, now, progress),
                });
            }

            Due::Unseen { limit, acknowledged } => {
                wait.until = earlier(wait.until, Some(limit));
                wait.acknowledged = earlier(wait.acknowledged, acknowledged);
            }

            Due::Observe(condition) => {
                self.entries[step].state = StepState::Observing { since: now };
                return Some(Action::Observe { step: StepId(step), condition });
            }

            Due::WatchFiles(stop) => {
                self.entries[step].state = StepState::Armed { since: now };
                return Some(Action::WatchFiles { step: StepId(step), stop });
            }
            Due::Later(time) => wait.until = earlier(wait.until, Some(time)),
            Due::Arm(failpoint) => {
                self.entries[step].state = StepState::Armed { since: now };
                return Some(Action::Arm { step: StepId(step), failpoint });
            }
        }

        None
    }

    /// Returns the time or event that a waiting step needs next.
    fn due(&mut self, step: usize, now: Duration, progress: &RunProgress) -> Due {
        // A trigger counts from the beginning of the step before it, and cannot fire until that has begun.
        let ScheduledStep { previous, is_end, .. } = self.entries[step];
        let base = previous.map_or(Some(Baseline::default()), |previous| self.entries[previous].begun);
        let is_first = self.open.first() == Some(&step);
        match self.entries[step].step.gap {
            _ if is_end && base.is_none() => return Due::Blocked,
            Some(_) if !is_first => return Due::Blocked,
            Some(gap) if now < self.calm_since + gap => return Due::Later(self.calm_since + gap),
            _ => {}
        }

        let is_failpoint_used = || self.open.iter().any(|other| self.entries[*other].uses_failpoint());

        match (self.entries[step].step.when.clone(), base) {
            (Trigger::At(time), _) => Due::At(time),

            // The oldest open step is the one before which all are over.
            (Trigger::Calm(then), _) if is_first => Due::At(self.calm_since + then),
            (Trigger::Calm(_), _) | (_, None) => Due::Blocked,
            (Trigger::Previous(then), Some(base)) => Due::At(base.at + then),

            (Trigger::Next { nth, then }, Some(_)) => {
                let mut following = self.entries[step..].iter().filter(|entry| !entry.is_end);
                let next = usize::try_from(nth - 1).ok().and_then(|skipped| following.nth(skipped)?.begun);
                next.map_or(Due::Blocked, |next| Due::At(next.at + then))
            }

            // These two wait for a count, and then for a time.
            (Trigger::Leader { nth, then }, Some(base)) => {
                let seen = progress.leaders >= base.progress.leaders + nth;
                self.after_progress(step, base, seen.then_some(now), then, None)
            }

            (Trigger::Acknowledged { nth, then }, Some(base)) => {
                let target = base.progress.acknowledged + nth;
                let seen = progress.acknowledged >= target;
                self.after_progress(step, base, seen.then_some(now), then, Some(target))
            }

            (Trigger::Observed(condition), Some(_)) => Due::Observe(condition),

            // A node has only one file that arms a failpoint, so steps take turns.
            (Trigger::Point(_) | Trigger::File(_), Some(_)) if is_failpoint_used() => Due::Blocked,
            (Trigger::Point(failpoint), Some(_)) => Due::Arm(failpoint),
            (Trigger::File(stop), Some(_)) => Due::WatchFiles(stop),
        }
    }

    /// Returns when a step is due whose trigger is a count. `now_seen` is the present time if the count is reached.
    fn after_progress(
        &mut self,
        step: usize,
        base: Baseline,
        now_seen: Option<Duration>,
        then: Duration,
        acknowledged: Option<u64>,
    ) -> Due {
        let patience = self.patience(step);
        let entry = &mut self.entries[step];
        let StepState::Waiting { seen } = &mut entry.state else { return Due::Blocked };

        // The delay runs from the first time that the count was seen.
        *seen = seen.or(now_seen);

        match seen {
            Some(seen) => Due::At(*seen + then),
            None => Due::Unseen { limit: base.at + patience, acknowledged },
        }
    }
}

/// The time or event for which a waiting step waits.
enum Due {
    /// Another step comes first.
    Blocked,
    At(Duration),
    /// Its leader change or operation has not been seen. At the limit it is given up, or begins anyway.
    Unseen {
        limit: Duration,
        acknowledged: Option<u64>,
    },
    /// A node stops at this failpoint, which is not armed yet.
    Arm(FailpointStop),
    /// A node makes this call, which is not watched for yet.
    WatchFiles(FileStop),
    /// Its trigger is set at this time.
    Later(Duration),
    /// This condition, which is not watched for yet, is met.
    Observe(NodeCondition),
}

/// Returns the earlier of two times or counts; none stands for never.
fn earlier<T: Ord>(one: Option<T>, other: Option<T>) -> Option<T> {
    match (one, other) {
        (Some(one), Some(other)) => Some(one.min(other)),
        (one, other) => one.or(other),
    }
}
