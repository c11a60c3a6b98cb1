//! The circumstances of a run under which many systems lose data.
//!
//! A program that never syncs its files must not hide that it also loses data by a mere kill, nor one that loses its
//! latest writes that it loses old ones, too. All of these have the same finding.
//!
//! So a later run that lacks a circumstance of the first is kept, too: a power loss, a disk fault, a change of leader,
//! or a crash within 2 s of a successful operation. The run with the fewest is shrunk.

use std::collections::BTreeSet;
use std::fmt;
use std::time::Duration;

use grudge_checkers::history::Event;
use grudge_testbed::console::names::listed;
use grudge_testbed::fault::{DiskDefect, DiskFault, Fault, FaultKind};
use grudge_testbed::nemesis::Schedule;
use grudge_testbed::nemesis::episodes::IDLE_AFTER;

use super::recovery::{successes, time_of, within};
use super::timeline::Happening;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Circumstance {
    /// A fault of this kind, which takes writes away.
    Loss(FaultKind),
    SlowDisk,
    BrokenDisk(DiskDefect),
    /// A node has crashed soon after an operation had succeeded.
    CrashUnderLoad,
    /// Another node has become leader.
    Failover,
}

/// The circumstances that a run has had, each once.
#[derive(Clone, Default)]
pub(super) struct Circumstances(Vec<Circumstance>);

impl Circumstances {
    pub(super) fn of(schedule: &Schedule, events: &[Event], timeline: &[Happening]) -> Circumstances {
        let mut all = Circumstances::default();

        for recorded in &schedule.faults {
            let Some(fault) = &recorded.done else { continue };
            if fault.kind().loses_writes() {
                all.add(Circumstance::of_storage(fault));
            }

            let start = Duration::from_secs_f64(recorded.start);
            let recent = within(events, &(start.saturating_sub(IDLE_AFTER)..start), time_of);
            if fault.kind().is_crash() && successes(recent).next().is_some() {
                all.add(Circumstance::CrashUnderLoad);
            }
        }

        let leaders: BTreeSet<usize> = timeline.iter().filter(|it| it.is_election()).map(|it| it.node).collect();
        if leaders.len() > 1 {
            all.add(Circumstance::Failover);
        }
        all
    }

    fn add(&mut self, circumstance: Circumstance) {
        if !self.0.contains(&circumstance) {
            self.0.push(circumstance);
        }
    }

    /// Returns a key by which the run that is least easily excused comes first.
    pub(super) fn weight(&self) -> impl Ord + use<> {
        let is_of_storage = |it: &&Circumstance| !matches!(it, Circumstance::CrashUnderLoad | Circumstance::Failover);
        (self.0.iter().filter(is_of_storage).count(), self.0.len())
    }

    /// Returns true if a defect that has shown under these may be the cause of the same finding under the others.
    pub(super) fn may_explain(&self, others: &Circumstances) -> bool {
        self.0.iter().all(|it| others.0.contains(it))
    }
}

impl Circumstance {
    fn of_storage(fault: &Fault) -> Circumstance {
        match fault {
            Fault::Disk(DiskFault { trouble: DiskDefect::Slow(_), .. }) => Circumstance::SlowDisk,
            Fault::Disk(DiskFault { trouble, .. }) => Circumstance::BrokenDisk(*trouble),
            other => Circumstance::Loss(other.kind()),
        }
    }
}

impl fmt::Display for Circumstance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Circumstance::Loss(kind) => write!(f, "`{kind}`"),
            Circumstance::SlowDisk => f.write_str("`disk slow`"),
            Circumstance::BrokenDisk(defect) => write!(f, "`disk {defect}`"),
            Circumstance::CrashUnderLoad => f.write_str("a crash under load"),
            Circumstance::Failover => f.write_str("a change of leader"),
        }
    }
}

impl fmt::Display for Circumstances {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&listed(&Vec::from_iter(self.0.iter().map(ToString::to_string))))
    }
}

#[cfg(test)]
mod tests {
    use grudge_testbed::cluster::{Observation, ObservedRole};
    use grudge_testbed::nemesis::episodes::cues::Cue;

    use super::super::timeline::What;
    use super::*;

    const KILL: &str = "kill = 'all'";
    const POWER: &str = "power = 'all'";
    const FULL: &str = "disk = { targets = 'all', trouble = 'full' }";
    const UNREADABLE: &str = "disk = { targets = 'all', trouble = 'read-error' }";

    /// Returns a schedule whose faults all begin after 5 s.
    fn schedule(faults: &[&str]) -> Schedule {
        let table = |fault| format!("[[fault]]\nstart = 5.0\nwhen.after = 'rename'\ndrawn.{fault}\ndone.{fault}");
        let tables: Vec<String> = faults.iter().map(table).collect();
        toml::from_str(&tables.join("\n")).expect("a schedule")
    }

    #[test]
    fn a_finding_explains_only_runs_that_have_all_its_faults_of_storage() {
        let of = |faults: &[&str]| Circumstances::of(&schedule(faults), &[], &[]);

        let runs: [&[&str]; 4] = [&[FULL], &[FULL, POWER], &[UNREADABLE], &[KILL]];
        assert_eq!(runs.map(|run| of(&[FULL, KILL]).may_explain(&of(run))), [true, true, false, false]);
    }

    #[test]
    fn a_leader_that_is_elected_again_is_no_failover() {
        let elected = |node| {
            let cue = Cue::Observed(Observation::Role(ObservedRole::Leader));
            Happening { at: Duration::ZERO, node, what: What::Cue(cue) }
        };
        let of = |leaders: [usize; 2]| Circumstances::of(&schedule(&[POWER]), &[], &leaders.map(elected)).to_string();

        assert_eq!(of([1, 1]), "`power`");
        assert_eq!(of([1, 2]), "`power` and a change of leader");
    }
}
