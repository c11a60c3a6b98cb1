//! The schedule of a run: the faults that were injected, and when. A seed fixes what is drawn; this file fixes what
//! happened.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use grudge_cluster::fault::Fault;
use grudge_store as store;
use jiff::fmt::serde::unsigned_duration::friendly::compact;
use serde::{Deserialize, Serialize};

use super::{Step, Trigger};

/// In a replay, a trigger may take this many times as long as in the recorded run.
const REPLAY_SLOWDOWN: u32 = 2;

/// In a replay, a fault whose trigger does not fire begins after 5/4 of the recorded wait, and this time.
const REPLAY_GRACE: Duration = Duration::from_millis(250);

/// The schedule of a run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Schedule {
    /// Its faults, in the order in which they were decided.
    #[serde(default, rename = "fault")]
    pub faults: Vec<RecordedFault>,
}

/// A fault in the schedule. Times are seconds of the run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, expecting = "struct Entry")]
pub struct RecordedFault {
    /// The time at which it was decided.
    pub start: f64,
    /// The time at which it was ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stop: Option<f64>,
    /// The intended duration; until the end of the run if absent.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "compact::optional")]
    pub hold: Option<Duration>,
    /// The time without faults after which its trigger was set, if the script had one.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "compact::optional")]
    pub gap: Option<Duration>,
    /// The time limit for its trigger, if the script set one.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "compact::optional")]
    pub within: Option<Duration>,
    /// The reason why it was not injected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// The node that reached its failpoint or met its condition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub here: Option<String>,
    /// Its trigger.
    pub when: Trigger,
    /// The trigger of its end.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub until: Option<Trigger>,
    /// The events before it, from which a replay can trigger it again.
    #[serde(default)]
    pub since: TriggerContext,
    /// The fault as it was drawn: `partition = "leader"`.
    pub drawn: Fault,
    /// The same fault with its exact targets.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub done: Option<Fault>,
}

/// The events since the last fault began; for the first fault, since the beginning of the run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields, expecting = "struct Since")]
pub struct TriggerContext {
    /// The time since then; absent for the first fault.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "compact::optional")]
    pub previous: Option<Duration>,
    /// Number of operations that succeeded for a client.
    #[serde(default)]
    pub acknowledged: u64,
    /// Number of times that a node became leader.
    #[serde(default)]
    pub leaders: u64,
    /// The time since the last of these; absent if there was none.
    #[serde(default, skip_serializing_if = "Option::is_none", with = "compact::optional")]
    pub leader: Option<Duration>,
}

/// The trigger of the faults in a replay. Failpoints and conditions are always waited for themselves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReplayTrigger {
    /// The time of the run: exact in simulation, where time depends on the seed only.
    Time,
    /// Events: a change of leader, the fault before it, or for the first fault the number of operations.
    Landmarks,
}

/// The targets of the faults in a replay.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetMode {
    /// The nodes that now have the role that was drawn: the leader may be another one.
    Drawn,
    /// The nodes that were hit.
    Done,
}

impl Schedule {
    /// Reads a schedule from a file.
    ///
    /// # Errors
    /// It cannot be read or is invalid.
    pub fn read(path: &Path) -> Result<Schedule> {
        let text = std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
        toml::from_str(&text).with_context(|| format!("{} is not a run's schedule", path.display()))
    }

    /// Writes the whole file, so that a crash loses nothing.
    ///
    /// # Errors
    /// It cannot be written.
    pub fn save(&self, path: &Path) -> Result<()> {
        let text = toml::to_string_pretty(self).context("cannot write the schedule as TOML")?;
        store::write(path, text.as_bytes())
    }

    /// Returns it as TOML without the layout of its file.
    pub fn to_compact_toml(&self) -> Result<String> {
        toml::to_string(self).context("cannot write the schedule as TOML")
    }

    /// Returns the script that repeats the injected faults in their order, in a run of this length.
    #[must_use]
    pub fn script(&self, trigger: ReplayTrigger, targets: TargetMode, time: Duration) -> Vec<Step> {
        let injected = self.faults.iter().enumerate().filter(|(_, entry)| entry.error.is_none());
        let mut previous = None;
        let steps = injected.map(|(index, entry)| {
            let step = entry.counted_from(previous.replace(entry)).step(trigger, targets, time);

            // A duration cannot say that a fault ends only after another has begun at the same instant.
            match self.handover(index).filter(|_| matches!(trigger, ReplayTrigger::Time)) {
                Some(until) => Step { until: Some(until), hold: entry.hold, anyway: true, ..step },
                None => step,
            }
        });
        steps.collect()
    }

    /// Returns the trigger that ends a fault with a later one, counted among those that were injected.
    fn handover(&self, index: usize) -> Option<Trigger> {
        let Some(Trigger::Next { nth, then }) = self.faults[index].until else { return None };
        let following = self.faults[index + 1..].get(..usize::try_from(nth).ok()?)?;

        if following.last()?.error.is_some() {
            return None;
        }

        let nth = following.iter().filter(|entry| entry.error.is_none()).count() as u64;
        Some(Trigger::Next { nth, then })
    }

    /// Records the decision to inject a fault, and returns its index.
    pub(super) fn decided(&mut self, now: Duration, step: &Step, since: TriggerContext, here: Option<&str>) -> usize {
        self.faults.push(RecordedFault {
            start: seconds(now),
            stop: None,
            hold: step.hold,
            gap: step.gap,
            within: step.within,
            error: None,
            here: here.map(str::to_owned),
            when: step.when.clone(),
            until: step.until.clone(),
            since: since.rounded(),
            drawn: step.fault.clone(),
            done: None,
        });
        self.faults.len() - 1
    }

    /// Records that the fault at this index was injected.
    pub(super) fn in_force(&mut self, index: usize, done: &Fault) {
        self.faults[index].done = Some(done.clone());
    }

    /// Records that the fault at this index was not injected.
    pub(super) fn refused(&mut self, index: usize, error: &str) {
        self.faults[index].error = Some(error.to_owned());
        self.faults[index].done = None;
    }

    /// Records that the fault at this index was ended.
    pub(super) fn stopped(&mut self, index: usize, now: Duration) {
        self.faults[index].stop = Some(seconds(now));
    }
}

impl RecordedFault {
    /// Returns the step as it was drawn or scripted.
    pub fn as_drawn(&self) -> Step {
        let RecordedFault { when, gap, within, drawn: fault, hold, until, .. } = self.clone();
        Step { when, gap, within, anyway: until.is_some(), fault, hold, until, repeat: None }
    }

    /// Returns it with a context that counts from the fault before it. One that was decided while that fault was still
    /// being injected has recorded the events since an earlier one, and would wait for them a second time.
    fn counted_from(&self, previous: Option<&RecordedFault>) -> RecordedFault {
        let baseline = self.since.previous.map(|waited| self.start - waited.as_secs_f64());
        let is_simultaneous = previous.is_some_and(|previous| baseline.is_none_or(|at| at < previous.start - 1e-6));

        let at_once = TriggerContext { previous: Some(Duration::ZERO), ..TriggerContext::default() };
        RecordedFault { since: if is_simultaneous { at_once } else { self.since.clone() }, ..self.clone() }
    }

    /// Returns the step as it was drawn. If the next step has ended it, it lasts as long as it did, since a replay
    /// may leave that step out.
    fn self_contained(&self) -> Step {
        let Some(Trigger::Next { .. }) = self.until else { return self.as_drawn() };

        let lasted = self.stop.map(|stop| Duration::from_secs_f64((stop - self.start).max(0.0)));
        Step { hold: lasted.or(self.hold), until: None, ..self.as_drawn() }
    }

    /// Returns the step that repeats this fault in a run of this length.
    fn step(&self, trigger: ReplayTrigger, targets: TargetMode, time: Duration) -> Step {
        let when = self.replay_trigger(trigger);

        let fault = match (&self.done, targets) {
            // The node that reaches the failpoint is the target.
            (Some(done), TargetMode::Done) if !self.drawn.is_at_trigger() => done.clone(),
            _ => self.drawn.clone(),
        };

        // If the leader does not change this time, the fault is injected all the same.
        let anyway = matches!(when, Trigger::Leader { .. } | Trigger::Acknowledged { .. });
        let step = Step { when, anyway, fault, ..self.self_contained() };

        // The trigger was waited for since the previous fault. Its time limit must leave room for a slower replay.
        let waited = self.since.previous.unwrap_or(self.start_time());
        let min_limit = REPLAY_SLOWDOWN * Duration::from_secs(waited.as_secs() + 1);
        match step.when {
            _ if anyway => Step { within: Some(waited + self.delay(waited, time)), ..step },
            Trigger::At(_) | Trigger::Previous(_) | Trigger::Calm(_) => step,
            _ if min_limit <= step.patience() => step,
            _ => Step { within: Some(min_limit), ..step },
        }
    }

    /// Chooses the trigger of this fault in a replay.
    fn replay_trigger(&self, trigger: ReplayTrigger) -> Trigger {
        let TriggerContext { previous, acknowledged, leaders, leader } = self.since;

        match (&self.when, trigger) {
            (Trigger::Point(_) | Trigger::Observed(_) | Trigger::File(_), _) => self.when.clone(),
            (_, ReplayTrigger::Time) => Trigger::At(self.start_time()),

            // A change of leader comes first: it says most about the state that the fault found.
            (_, ReplayTrigger::Landmarks) => match (leader, previous) {
                (Some(then), _) => Trigger::Leader { nth: leaders, then },
                (None, Some(previous)) => Trigger::Previous(previous),
                (None, None) if acknowledged > 0 => Trigger::Acknowledged { nth: acknowledged, then: Duration::ZERO },
                (None, None) => Trigger::At(self.start_time()),
            },
        }
    }

    /// Returns the time of the run at which it was decided.
    pub fn start_time(&self) -> Duration {
        Duration::from_secs_f64(self.start.max(0.0))
    }

    /// Returns the time of the run at which it was over; none if it lasted to the end.
    pub fn stop_time(&self) -> Option<Duration> {
        self.stop.map(|stop| Duration::from_secs_f64(stop.max(0.0)))
    }

    /// Returns the delay after which it begins without its trigger. A slow machine may not reach the trigger before the
    /// run ends, so half of the time that is left after the fault stays free.
    fn delay(&self, waited: Duration, time: Duration) -> Duration {
        let end = self.start_time() + self.hold.unwrap_or_default();
        (waited / 4 + REPLAY_GRACE).min(time.saturating_sub(end) / 2)
    }
}

impl TriggerContext {
    /// Rounds to milliseconds: the file is for people, and the events are not timed more exactly.
    fn rounded(self) -> TriggerContext {
        let round = |time: Duration| Duration::from_millis(time.as_millis().try_into().unwrap_or(u64::MAX));
        TriggerContext { previous: self.previous.map(round), leader: self.leader.map(round), ..self }
    }
}

/// Converts a time to seconds, exact to the nanosecond for the first days of a run.
fn seconds(time: Duration) -> f64 {
    (time.as_secs_f64() * 1e9).round() / 1e9
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_survives_its_conversion_to_seconds() {
        for nanos in [1, 999_999_999, 30_000_000_001, 86_399_123_456_789] {
            let time = Duration::from_nanos(nanos);
            assert_eq!(Duration::from_secs_f64(seconds(time)), time);
        }
    }
}
