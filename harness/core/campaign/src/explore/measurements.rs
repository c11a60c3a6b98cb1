//! The times by which a system lives. Each fault that comes alone shows some of them.

use std::collections::VecDeque;
use std::time::Duration;

use grudge_testbed::nemesis::episodes::TimeScale;
use grudge_testbed::spec::{self, TestSpec};
use serde::{Deserialize, Serialize};

/// The unit of faults for a system without elections, unless a restart takes longer. It is a guess at an election.
const DEFAULT_ELECTION: Duration = Duration::from_millis(500);
/// The smallest unit of faults. Many last only a fraction of it, and would be over before they have any effect.
const MIN_ELECTION: Duration = Duration::from_millis(100);
/// So many of the latest values of a time count. Older ones may be from a moment at which the machine was busy.
const LATEST_VALUES: usize = 15;

/// What was measured. Times are in seconds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct Measurements {
    /// From the start of a node's process until it accepts clients.
    pub(super) start: Option<f64>,
    /// From then until an operation succeeds there.
    pub(super) catch_up: Option<f64>,
    /// From cutting the leader off until another node leads.
    pub(super) election: Option<f64>,
    /// The number of successful operations from one snapshot to the next.
    pub(super) snapshot_every: Option<u64>,
}

impl Measurements {
    pub(super) fn scale(&self, spec: &TestSpec) -> TimeScale {
        let restart = Duration::from_secs_f64(self.start.unwrap_or_default() + self.catch_up.unwrap_or_default());

        // Nodes that do not tell their roles may still elect a leader, and then mostly do so before they serve again.
        let guess = if spec.nodes > 1 { DEFAULT_ELECTION.max(restart) } else { DEFAULT_ELECTION };
        let election = self.election.map_or(guess, Duration::from_secs_f64);
        TimeScale {
            election: election.max(MIN_ELECTION),
            restart,
            ttl: spec::to_std(spec.ttl),
            snapshot_every: self.snapshot_every,
        }
    }
}

/// The latest values of each measurement.
#[derive(Clone, Default)]
pub(super) struct MeasurementLog {
    start: Latest,
    catch_up: Latest,
    election: Latest,
    snapshot_every: Option<u64>,
}

#[derive(Clone, Default)]
struct Latest(VecDeque<f64>);

impl MeasurementLog {
    pub(super) fn add(&mut self, values: Measurements) {
        self.start.add(values.start);
        self.catch_up.add(values.catch_up);
        self.election.add(values.election);
        self.snapshot_every = values.snapshot_every.or(self.snapshot_every);
    }

    /// Returns the median of each time.
    pub(super) fn medians(&self) -> Measurements {
        Measurements {
            start: self.start.lower_median(),
            catch_up: self.catch_up.lower_median(),
            // An election that was under way when its fault began seems short. Faults that are fitted to it depose nobody.
            election: self.election.upper_median(),
            snapshot_every: self.snapshot_every,
        }
    }
}

impl Latest {
    /// Adds a number of seconds, unless no run can have measured it. A corpus may have been edited.
    fn add(&mut self, value: Option<f64>) {
        const MAX_SECONDS: f64 = 3_600.0;

        if let Some(value) = value.filter(|value| (0.0..MAX_SECONDS).contains(value)) {
            self.0.push_front(value);
            self.0.truncate(LATEST_VALUES);
        }
    }

    fn lower_median(&self) -> Option<f64> {
        self.sorted().get(self.0.len().checked_sub(1)? / 2).copied()
    }

    fn upper_median(&self) -> Option<f64> {
        self.sorted().get(self.0.len() / 2).copied()
    }

    fn sorted(&self) -> Vec<f64> {
        let mut values = Vec::from(self.0.clone());
        values.sort_by(f64::total_cmp);
        values
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_few_quick_starts_correct_any_number_of_slow_ones() {
        let mut log = MeasurementLog::default();
        for start in [[7.3; 100].as_slice(), &[0.2; 8]].concat() {
            log.add(Measurements { start: Some(start), ..Measurements::default() });
        }
        assert_eq!(log.medians(), Measurements { start: Some(0.2), ..Measurements::default() });
    }

    #[test]
    fn one_short_election_does_not_replace_the_measured_one() {
        let mut log = MeasurementLog::default();
        for election in [0.45, 0.09] {
            log.add(Measurements { election: Some(election), ..Measurements::default() });
        }
        assert_eq!(log.medians().election, Some(0.45));
    }
}
