//! Checks of common Jepsen workloads, for histories of its tests and of tests like them.
//!
//! A new workload needs one file and one entry in the list below.

mod adya_g2;
pub mod atomic_commit;
mod bank;
mod causal_register;
mod causal_reverse;
mod eventual_set;
mod kafka;
mod long_fork;
mod monotonic;
mod pn_counter;
mod total_queue;
mod unordered_queue;

use serde_json::Value;

use self::bank::Overdraft;
use crate::diagnosis::{Diagnosis, ViolationName};
use crate::history::{History, Operation, by_key};
use crate::paired::PairedHistory;
use crate::verdict::{Verdict, Witness};

/// A workload with its check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Workload(usize);

struct WorkloadEntry {
    name: &'static str,
    title: &'static str,
    check: fn(&PairedHistory<'_>) -> Diagnosis,
}

const ALL: &[WorkloadEntry] = &[
    WorkloadEntry {
        name: "bank",
        title: "bank",
        check: |history| each_key(history, |all| bank::judge(all, Overdraft::Forbidden)),
    },
    WorkloadEntry {
        name: "bank-overdraft",
        title: "bank",
        check: |history| each_key(history, |all| bank::judge(all, Overdraft::Allowed)),
    },
    WorkloadEntry { name: "long-fork", title: "no long fork", check: |history| each_key(history, long_fork::judge) },
    WorkloadEntry { name: "adya-g2", title: "no G2 of predicates", check: |history| each_key(history, adya_g2::judge) },
    WorkloadEntry {
        name: "causal-register",
        title: "causal register",
        check: |history| each_key(history, causal_register::judge),
    },
    WorkloadEntry {
        name: "causal-reverse",
        title: "causal reverse",
        check: |history| each_key(history, causal_reverse::judge),
    },
    WorkloadEntry { name: "total-queue", title: "total queue", check: |history| each_key(history, total_queue::judge) },
    WorkloadEntry {
        name: "unordered-queue",
        title: "unordered queue",
        check: |history| each_key(history, unordered_queue::judge),
    },
    WorkloadEntry { name: "pn-counter", title: "pn-counter", check: |history| each_key(history, pn_counter::judge) },
    WorkloadEntry { name: "eventual-set", title: "eventual set", check: eventual_set::judge },
    WorkloadEntry { name: "kafka", title: "log", check: |history| each_key(history, kafka::judge) },
    WorkloadEntry {
        name: "atomic-commit",
        title: "atomic commit",
        check: |history| each_key(history, atomic_commit::judge),
    },
    WorkloadEntry {
        name: "monotonic",
        title: "monotonic counters",
        check: |history| each_key(history, monotonic::judge),
    },
];

/// Result of a check for the operations on one key.
#[derive(Default)]
struct WorkloadResult<'h> {
    /// Number of completions that could have shown a violation.
    checked: usize,
    violation: Option<WorkloadViolation<'h>>,
    /// Reason why the check is undecided, if there is no violation.
    undecided: Option<String>,
}

/// A violation, and the operations that show it.
#[derive(Clone)]
struct WorkloadViolation<'h> {
    name: ViolationName,
    reason: String,
    shown: Vec<Operation<'h>>,
}

impl Workload {
    /// Returns all workloads.
    pub fn all() -> impl Iterator<Item = Workload> {
        (0..ALL.len()).map(Workload)
    }

    /// Returns its name on the command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        ALL[self.0].name
    }

    /// Returns the title of the check in reports.
    #[must_use]
    pub fn title(self) -> &'static str {
        ALL[self.0].title
    }

    /// Checks a history. The verdict is `unknown` if it cannot be read or has no operation that could have shown a
    /// violation.
    #[must_use]
    pub fn check(self, history: &History) -> Verdict {
        Diagnosis::of(history, |history| self.diagnose(history)).verdict
    }

    /// The same as [`Workload::check`] for a history that is already paired, with the name of the anomaly.
    #[must_use]
    pub fn diagnose(self, history: &PairedHistory<'_>) -> Diagnosis {
        (ALL[self.0].check)(history)
    }
}

/// A check of the operations on one key.
type KeyCheck = for<'h> fn(&[Operation<'h>]) -> Result<WorkloadResult<'h>, String>;

/// Checks the operations of each key separately.
fn each_key(history: &PairedHistory<'_>, judge: KeyCheck) -> Diagnosis {
    let mut checked = 0;
    let mut undecided = None;
    for (key, operations) in by_key(history.operations().to_vec()) {
        let found = match judge(&operations) {
            Ok(found) => found,
            Err(reason) => return Diagnosis::unknown(reason),
        };

        if let Some(WorkloadViolation { name, reason, shown }) = found.violation {
            return name.diagnosis(Witness::of(key, reason, shown));
        }

        checked += found.checked;
        undecided = undecided.or(found.undecided);
    }

    match undecided {
        Some(reason) => Diagnosis::unknown(reason),
        None if checked == 0 => {
            Diagnosis::unknown("no answer could have shown a violation, so there was nothing to check")
        }
        None => Diagnosis::valid(),
    }
}

/// Formats a name or number as a key of a JSON object.
fn key_text(name: &Value) -> String {
    name.as_str().map_or_else(|| name.to_string(), str::to_owned)
}

/// Formats the error for an operation that a check does not know.
pub(crate) fn unexpected(operation: &Operation<'_>, known: &str) -> String {
    format!("{}: expected {known}, found `{}`", operation.events(), operation.f())
}

/// Formats the error for a value that a check does not expect.
fn malformed(operation: &Operation<'_>, expected: &str, found: &Value) -> String {
    format!("{}: expected {expected}, found `{found}`", operation.events())
}
