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
mod snapshots;
mod total_queue;
mod unordered_queue;

use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_core::diagnosis::{Diagnosis, ViolationName};
use grudge_checkers_core::profile::{OrderUse, Profile};
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{History, Operation, by_key, member_name};
use serde_json::Value;

#[doc(hidden)]
pub use self::bank::accounts;
use self::kafka::LogRules;
pub use self::kafka::have_messages_ceased;

/// A workload with its check.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Workload(usize);

struct WorkloadEntry {
    name: &'static str,
    title: &'static str,
    profile: Profile,
    check: Method,
}

/// The way in which a workload is checked.
#[derive(Clone, Copy)]
enum Method {
    EachKey(KeyCheck),
    Whole(fn(&PairedHistory<'_>) -> Diagnosis),
}

const fn entry(name: &'static str, title: &'static str, profile: Profile, check: KeyCheck) -> WorkloadEntry {
    WorkloadEntry { name, title, profile, check: Method::EachKey(check) }
}

const ALL: &[WorkloadEntry] = &[
    entry("bank", "bank", bank::PROFILE, bank::judge::<false, false>),
    entry("bank-overdraft", "bank", bank::WITH_OVERDRAFT, bank::judge::<true, false>),
    entry("long-fork", "no long fork", long_fork::PROFILE, |all, _| long_fork::judge(all)),
    entry("adya-g2", "no G2 of predicates", adya_g2::PROFILE, |all, _| adya_g2::judge(all)),
    entry("causal-register", "causal register", causal_register::PROFILE, causal_register::judge),
    entry("causal-reverse", "causal reverse", causal_reverse::PROFILE, |all, _| causal_reverse::judge(all)),
    entry("total-queue", "total queue", total_queue::PROFILE, |all, _| total_queue::judge(all)),
    entry("unordered-queue", "unordered queue", unordered_queue::PROFILE, |all, _| unordered_queue::judge(all)),
    entry("pn-counter", "pn-counter", pn_counter::PROFILE, pn_counter::judge),
    WorkloadEntry {
        name: "eventual-set",
        title: "eventual set",
        profile: Profile { shows_all: false, ..Profile::OF_SETS.using(OrderUse::Both).allowing_overlaps() },
        check: Method::Whole(eventual_set::judge),
    },
    entry("kafka", "log", kafka::PROFILE, |all, given| kafka::judge(all, given, LogRules::Jepsen)),
    entry("atomic-commit", "atomic commit", atomic_commit::PROFILE, |all, _| atomic_commit::judge(all)),
    entry("monotonic", "monotonic counters", monotonic::PROFILE, |all, _| monotonic::judge(all)),
    entry("bank+fresh-reads", "bank", bank::PROFILE, bank::judge::<false, true>),
    entry("bank-overdraft+fresh-reads", "bank", bank::WITH_OVERDRAFT, bank::judge::<true, true>),
    entry("kafka+ordered-sends", "log", kafka::PROFILE, |all, given| kafka::judge(all, given, LogRules::OrderedSends)),
    entry("log", "log", kafka::PROFILE, |all, given| kafka::judge(all, given, LogRules::OwnWorkload)),
    WorkloadEntry {
        name: "set-full",
        title: "set-full with stale reads",
        profile: Profile { compares_calls: true, ..Profile::OF_SETS },
        check: Method::Whole(crate::set::diagnose_allowing_stale),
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
    #[doc(hidden)]
    #[must_use]
    pub fn check(self, history: &History) -> Verdict {
        Diagnosis::of(history, |history| self.diagnose(history)).verdict
    }

    /// The same as [`Workload::check`] for a history that is already paired, with the name of the anomaly.
    #[doc(hidden)]
    #[must_use]
    pub fn diagnose(self, history: &PairedHistory<'_>) -> Diagnosis {
        self.diagnose_assuming(history, &Assumptions::default())
    }

    #[doc(hidden)]
    pub fn diagnose_assuming(self, history: &PairedHistory<'_>, assumptions: &Assumptions) -> Diagnosis {
        match ALL[self.0].check {
            Method::EachKey(judge) => each_key(history, assumptions, judge),
            Method::Whole(judge) => judge(history),
        }
    }

    #[doc(hidden)]
    pub fn profile(self) -> Profile {
        ALL[self.0].profile
    }
}

/// A check of the operations on one key.
type KeyCheck = for<'h> fn(&[Operation<'h>], &Assumptions) -> Result<WorkloadResult<'h>, String>;

/// Checks the operations of each key separately.
fn each_key(history: &PairedHistory<'_>, assumptions: &Assumptions, judge: KeyCheck) -> Diagnosis {
    let mut checked = 0;
    let mut undecided = None;
    for (key, operations) in by_key(history.operations().to_vec()) {
        let found = match judge(&operations, assumptions) {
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
#[doc(hidden)]
pub fn key_text(name: &Value) -> String {
    name.as_str().map_or_else(|| name.to_string(), |name| member_name(name).to_owned())
}

/// Formats the error for an operation that a check does not know.
#[doc(hidden)]
pub fn unexpected(operation: &Operation<'_>, known: &str) -> String {
    format!("{}: expected {known}, found `{}`", operation.events(), operation.f())
}

/// Formats the error for a value that a check does not expect.
fn malformed(operation: &Operation<'_>, expected: &str, found: &Value) -> String {
    format!("{}: expected {expected}, found `{found}`", operation.events())
}
