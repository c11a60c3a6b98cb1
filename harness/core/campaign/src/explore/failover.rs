//! Tells whether a system replaces a leader that is out.
//!
//! If it does not, the cluster may not be whole when a run begins, and the search knows no election time to fit its
//! faults to. So the search is inconclusive if no node is elected while the leader is out for a minute. If the leader was
//! out for only a few seconds, enough failovers in other runs make up for it.

use std::fmt;

use grudge_run::runner::caveats::NO_FAILOVER;
use grudge_testbed::console::interrupt;
use grudge_testbed::fault::Fault;
use grudge_testbed::system::System;
use serde::Serialize;

use super::recording::Essence;

/// No usual election timeout explains that nobody is elected for so many seconds.
const ENOUGH_SECONDS: f64 = 30.0;

/// An election that did not happen while the leader was out.
#[derive(Clone, Copy, Debug, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct MissedElection {
    /// The longest time for which it was waited for.
    pub(super) seconds: f64,
    /// Set if the system file has a `[leader]`. Some systems whose protocol tells the leader have no failover.
    pub(super) is_expected: bool,
}

/// What has come of the runs whose only fault has taken the leader out.
#[derive(Default)]
pub(super) struct Failover {
    has_elected: bool,
    missed: Option<MissedElection>,
}

impl Failover {
    pub(super) fn learn(&mut self, run: &Essence, deposition: Option<&Fault>, system: &System) {
        let [fault] = &run.schedule.faults[..] else { return };

        // A crash ends a run before it has waited, and so does an interruption.
        let has_waited = fault.done.is_some() && run.symptoms.is_empty() && !interrupt::requested();
        if Some(&fault.drawn) != deposition || !has_waited {
            return;
        }

        self.has_elected |= run.recoveries.iter().any(|recovery| recovery.has_election());

        let seconds = fault.stop.map_or(0.0, |stop| stop - fault.start);
        if self.missed.is_none_or(|longest| seconds > longest.seconds) {
            self.missed = Some(MissedElection { seconds, is_expected: system.leader.is_some() });

            if let Some(missed) = self.missed_election().filter(|missed| missed.had_enough_time()) {
                tracing::warn!("{missed}");
            }
        }
    }

    /// Returns the election that was waited for, if no such run has seen one.
    pub(super) fn missed_election(&self) -> Option<MissedElection> {
        self.missed.filter(|_| !self.has_elected)
    }
}

impl MissedElection {
    pub(super) fn had_enough_time(self) -> bool {
        self.seconds > ENOUGH_SECONDS
    }
}

impl fmt::Display for MissedElection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{NO_FAILOVER}: no node has become leader while the leader was out for {:.0} s; check that all nodes vote when \
             a run begins, and that each tells its role. If the system has no failover, name --faults that spare the leader",
            self.seconds
        )
    }
}
