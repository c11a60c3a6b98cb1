//! The way to a moment of a run, by which another run can get there again.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::cues::Cue;
use crate::nemesis::{Schedule, Step};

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
    /// Returns the approach to the last of these times at which a run has shown a cue; none if no step came before.
    pub fn to(cue: &Cue, times: &[Duration], script: &[Step], schedule: &Schedule) -> Option<Approach> {
        let at = *times.last()?;
        let begun = &schedule.faults[..schedule.faults.partition_point(|fault| fault.start_time() < at)];
        let since = begun.last()?.start_time();

        let steps = script.get(..begun.len())?;
        let first = steps.iter().rposition(|step| step.calm().is_some()).unwrap_or(0);
        let begun = &begun[first..];

        let is_in_force = |index: &usize| {
            begun[*index].done.is_some() && begun[*index].stop.is_none_or(|stop| stop > at.as_secs_f64())
        };
        Some(Approach {
            steps: steps[first..].to_vec(),
            in_force: (0..begun.len()).filter(is_in_force).collect(),
            cue: cue.clone(),
            nth: times.iter().rev().take_while(|time| **time > since).count() as u64,
            wait: at - since,
        })
    }

    /// Returns false if the file that it was read from contradicts itself.
    pub fn is_whole(&self) -> bool {
        !self.steps.is_empty() && self.nth > 0 && self.in_force.iter().all(|index| *index < self.steps.len())
    }
}
