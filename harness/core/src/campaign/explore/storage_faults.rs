//! The faults of a run that have hit the nodes' storage.
//!
//! A program that never syncs its files must not hide that it also loses data by a mere kill, nor one that ignores a
//! failed write that it ignores a failed read, too. All of these have the same finding.

use std::collections::BTreeSet;
use std::fmt;

use grudge_testbed::console::names::listed;
use grudge_testbed::fault::{DiskDefect, DiskFault, Fault};
use grudge_testbed::nemesis::Schedule;

/// The loss of power and the defects of disks that a run has had, by their names.
#[derive(Clone, Default)]
pub(super) struct StorageFaults(BTreeSet<String>);

impl StorageFaults {
    pub(super) fn of(schedule: &Schedule) -> StorageFaults {
        let injected = schedule.faults.iter().filter_map(|fault| fault.done.as_ref());
        StorageFaults(injected.filter(|fault| fault.kind().loses_writes()).map(name).collect())
    }

    pub(super) fn count(&self) -> usize {
        self.0.len()
    }

    /// Returns true if a defect that has shown with these faults may be the cause of the same finding with the others.
    pub(super) fn may_explain(&self, others: &StorageFaults) -> bool {
        self.0.is_subset(&others.0)
    }
}

fn name(fault: &Fault) -> String {
    match fault {
        Fault::Disk(DiskFault { trouble: DiskDefect::Slow(_), .. }) => "`disk slow`".to_owned(),
        Fault::Disk(DiskFault { trouble, .. }) => format!("`disk {trouble}`"),
        other => format!("`{}`", other.kind().name()),
    }
}

impl fmt::Display for StorageFaults {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&listed(&Vec::from_iter(&self.0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KILL: &str = "kill = 'all'";
    const POWER: &str = "power = 'all'";
    const FULL: &str = "disk = { targets = 'all', trouble = 'full' }";
    const UNREADABLE: &str = "disk = { targets = 'all', trouble = 'read-error' }";

    fn of(faults: &[&str]) -> StorageFaults {
        let table = |fault| format!("[[fault]]\nstart = 1.0\nwhen.after = 'rename'\ndrawn.{fault}\ndone.{fault}");
        let tables: Vec<String> = faults.iter().map(table).collect();
        StorageFaults::of(&toml::from_str(&tables.join("\n")).expect("a schedule"))
    }

    #[test]
    fn a_finding_explains_only_runs_that_have_all_its_faults_of_storage() {
        let runs: [&[&str]; 4] = [&[FULL], &[FULL, POWER], &[UNREADABLE], &[KILL]];
        assert_eq!(runs.map(|run| of(&[FULL, KILL]).may_explain(&of(run))), [true, true, false, false]);
    }
}
