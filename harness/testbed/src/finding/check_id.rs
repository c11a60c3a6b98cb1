//! The checks by name: those that the harness makes of every run, and those of workloads.

use std::fmt;

use grudge_workloads::check::CheckRecord;

/// A check of a run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum CheckId {
    /// The replicas of a built-in protocol keep their invariants, or those of a system with a `[state]` agree.
    Replicas,
    /// No node has crashed.
    Processes,
    /// No node has logged a fatal line.
    Logs,
    /// The system has recovered.
    Liveness,
    /// Each fault was proven.
    Faults,
    /// The run has ended in order, and has done enough.
    Completeness,
    /// Any other check, by its name.
    Other(String),
}

impl CheckId {
    /// The checks that the harness treats in a way of their own.
    pub(crate) const OF_HARNESS: [CheckId; 6] = [
        CheckId::Replicas,
        CheckId::Processes,
        CheckId::Logs,
        CheckId::Liveness,
        CheckId::Faults,
        CheckId::Completeness,
    ];

    /// The name of the check that fails if a client program has.
    pub const CLIENTS: &str = "clients";
    /// The name of the check that has no verdict if the operations after the faults are missing or were cut off.
    pub const LAST_PHASE: &str = "last phase";

    /// Returns the check with that name.
    pub fn named(name: &str) -> CheckId {
        let own = CheckId::OF_HARNESS.into_iter().find(|check| check.name() == name);
        own.unwrap_or_else(|| CheckId::Other(name.to_owned()))
    }

    /// Returns its name in summaries and files.
    pub fn name(&self) -> &str {
        match self {
            CheckId::Replicas => "replicas",
            CheckId::Processes => "processes",
            CheckId::Logs => "logs",
            CheckId::Liveness => "liveness",
            CheckId::Faults => "faults",
            CheckId::Completeness => "completeness",
            CheckId::Other(name) => name,
        }
    }

    /// Returns true if it has made that record.
    pub fn made(&self, record: &CheckRecord) -> bool {
        record.checker == self.name()
    }

    /// Returns true if its violations mean that a node has given up, and not that one has answered wrongly.
    pub fn means_giving_up(&self) -> bool {
        matches!(self, CheckId::Processes | CheckId::Logs | CheckId::Liveness)
    }

    /// Returns true if its violations are causes, of which clients see something else in each run.
    pub fn is_cause(&self) -> bool {
        matches!(self, CheckId::Replicas | CheckId::Processes)
    }
}

impl From<&str> for CheckId {
    fn from(name: &str) -> CheckId {
        CheckId::named(name)
    }
}

impl fmt::Display for CheckId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}
