//! The way to a moment of a run, by which another run can get there again.

use std::ops::Range;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::cues::Cue;
use crate::{Schedule, Step};

/// The faults that led up to a cue.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Approach {
    /// The steps of its episode that had begun, or were given up, by then.
    pub steps: Vec<Step>,
    /// The indices of those whose fault was in force.
    pub(super) in_force: Vec<usize>,
    pub cue: Cue,
    /// The number of that occurrence of the cue, counted from the last step.
    pub(super) nth: u64,
    /// The time from the last step to it.
    pub(super) wait: Duration,
}

impl Approach {
    /// Returns the approach to the last of these times at which a run has shown a cue; none if no episode had begun.
    pub fn to(cue: &Cue, times: &[Duration], script: &[Step], schedule: &Schedule) -> Option<Approach> {
        let at = *times.last()?;
        let steps = begun_part_of_episode(at, script, schedule)?;
        let begun = &schedule.faults[steps.clone()];
        let since = begun.last()?.start_time();

        let is_in_force = |index: &usize| {
            begun[*index].done.is_some() && begun[*index].stop.is_none_or(|stop| stop > at.as_secs_f64())
        };
        Some(Approach {
            steps: script[steps].to_vec(),
            in_force: (0..begun.len()).filter(is_in_force).collect(),
            cue: cue.clone(),
            nth: times.iter().rev().take_while(|time| **time > since).count() as u64,
            wait: at - since,
        })
    }

    /// Returns true if it is nothing but the crash of a node.
    pub fn is_plain_crash(&self) -> bool {
        matches!(&self.steps[..], [only] if only.fault.kind().is_crash())
    }

    /// Returns false if the file that it was read from contradicts itself.
    pub fn is_whole(&self) -> bool {
        !self.steps.is_empty() && self.nth > 0 && self.in_force.iter().all(|index| *index < self.steps.len())
    }
}

/// Returns the steps of the last episode that had begun at a time of a run, if any had.
pub fn episode_at(at: Duration, script: &[Step], schedule: &Schedule) -> Option<Range<usize>> {
    let begun = begun_part_of_episode(at, script, schedule)?;
    let further = script[begun.end..].iter().take_while(|step| step.calm().is_none()).count();
    Some(begun.start..begun.end + further)
}

/// Returns those of these steps that had begun, or were given up, by then. The fault of a measuring run opens no episode:
/// it has a fixed time, and cannot be repeated later in a run.
fn begun_part_of_episode(at: Duration, script: &[Step], schedule: &Schedule) -> Option<Range<usize>> {
    let end = schedule.faults.partition_point(|fault| fault.start_time() < at);
    let first = script.get(..end)?.iter().rposition(|step| step.calm().is_some())?;
    Some(first..end)
}
