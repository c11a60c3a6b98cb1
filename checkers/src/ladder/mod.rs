//! Consistency levels: which of them a history of registers satisfies.
//!
//! | `f` | `value` of the call | `value` when `ok` | `version` when `ok` |
//! |---|---|---|---|
//! | `read` | | what was read | that of the write which put it there; none if nothing was there |
//! | `write` | what is written | | its own |
//! | `cas` | `[old, new]` | | its own |
//! | `delete` | | | its own, or the newest of all if the key was absent |
//!
//! Registers start empty unless [`RegisterRules`] say otherwise; each key is one register. Operations that failed did
//! not happen; those of unknown outcome may have happened, at any time after their call. An operation of another
//! name, except a client's `hop` to another node, leaves the verdict unknown. A *session* is a process, and one
//! operation comes before another in it if it succeeded and returned before the other was called.
//!
//! # The levels
//!
//! - *Linearizable*: there is a legal order of all operations that keeps their order in real time.
//! - *Sequential*: there is a legal order of all operations that keeps the order of each session (Lamport, 1979).
//! - The *session guarantees* (Terry et al., "Session guarantees for weakly consistent replicated data", 1994) and
//!   *monotonic per user* concern an order of the writes, old to new. The initial state comes before all writes of a
//!   key.
//!   - *Read your writes*: what a session reads of a key is not older than what it wrote there before.
//!   - *Monotonic reads*: what it reads of a key is not older than what it read there before.
//!   - *Monotonic writes*: its writes are in the order in which it made them.
//!   - *Writes follow reads*: a write is newer than all that its session read before; a compare-and-set is newer than
//!     the value it replaced.
//!   - *Monotonic per user*: monotonic reads, with all processes of a user as one session. The user is the column
//!     `user` of the call; a process without one is a user of its own.
//! - *Convergent*: a key's last update returned, and of all reads that were called after that, the last at each node
//!   agree. Without a node, each process counts as one.
//!
//! # Versions
//!
//! If any successful operation has a version, versions are part of the results: all levels but the last require an
//! order in which the writes of all keys are in the order of their versions, as in [`session`](grudge_checkers_invariants::session). That is
//! decided in O(n log n) ([`mod@version_order`]). A write that succeeded without a version has no place in that order,
//! so a level that compares it can be broken but cannot hold. A read without one has that of a write of its value
//! ([`mod@versions`]).
//!
//! Without versions any order of the writes is possible. Each guarantee is checked together with the stronger ones that
//! hold: so all guarantees that hold do so with *one* order of the writes, and of two that contradict each other the
//! weaker is reported as broken ([`guarantees`]). This requires values that were written once; reads of other values
//! are left out, and guarantees without a violation are then unknown. Finding a sequential order is NP-complete
//! (Gibbons and Korach, "Testing shared memories", 1997), even if values were written once: it is searched for, within
//! bounds ([`mod@sequential`]), and beyond them inferred from dependencies ([`as_transactions`]).
//!
//! # Implications
//!
//! A linearizable history satisfies all other levels, a sequential one satisfies the session guarantees. So a stronger
//! level that holds decides the weaker ones. Tests assert this for random histories, and each level by its definition.

mod as_transactions;
mod convergence;
mod guarantees;
mod level_check;
mod record;
mod sequential;
mod version_order;
mod versions;

use std::fmt;

use grudge_checkers_core::assumptions::Assumptions;
use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::History;
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_linearizability::model::RegisterRules;
use level_check::LevelCheck;
use record::RegisterRecord;

/// The operations that change no register and read none.
pub(crate) const PASSED_OVER: &[&str] = &["hop"];

/// The anomaly of a session guarantee that some order of the writes satisfies, but none that satisfies the stronger ones.
pub(crate) const CONFLICT: &str = "conflict of session guarantees";

/// A consistency level, from the strongest to the weakest as far as they can be compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Level {
    /// One order of all operations, in real time.
    Linearizable,
    /// One order of all operations, in the order of each session.
    Sequential,
    /// A session reads no older value than it wrote.
    ReadYourWrites,
    /// A session reads no older value than it read before.
    MonotonicReads,
    /// A session's writes are in its order.
    MonotonicWrites,
    /// A write is newer than what its session had read.
    WritesFollowReads,
    /// A user reads no older value than before, whatever process is used.
    MonotonicPerUser,
    /// In the end all nodes agree.
    Convergent,
}

impl Level {
    /// All of them, in their order.
    pub const ALL: [Level; 8] = [
        Level::Linearizable,
        Level::Sequential,
        Level::ReadYourWrites,
        Level::MonotonicReads,
        Level::MonotonicWrites,
        Level::WritesFollowReads,
        Level::MonotonicPerUser,
        Level::Convergent,
    ];

    /// Returns its name on a command line.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Level::Linearizable => "linearizable",
            Level::Sequential => "sequential",
            Level::ReadYourWrites => "read-your-writes",
            Level::MonotonicReads => "monotonic-reads",
            Level::MonotonicWrites => "monotonic-writes",
            Level::WritesFollowReads => "writes-follow-reads",
            Level::MonotonicPerUser => "monotonic-per-user",
            Level::Convergent => "convergent",
        }
    }

    /// Returns its name in a sentence.
    #[must_use]
    pub fn words(self) -> &'static str {
        match self {
            Level::Linearizable => "linearizable",
            Level::Sequential => "sequential",
            Level::ReadYourWrites => "read your writes",
            Level::MonotonicReads => "monotonic reads",
            Level::MonotonicWrites => "monotonic writes",
            Level::WritesFollowReads => "writes follow reads",
            Level::MonotonicPerUser => "monotonic per user",
            Level::Convergent => "convergent",
        }
    }
}

/// The verdict on one level.
#[derive(Clone, Debug, PartialEq)]
pub struct Rung {
    /// The level.
    pub level: Level,
    /// Valid if it holds, invalid if it is broken.
    pub verdict: Verdict,
}

/// The verdicts on all levels.
#[derive(Clone, Debug, PartialEq)]
pub struct Ladder {
    /// One for each level, in the order of [`Level::ALL`].
    pub rungs: Vec<Rung>,
}

impl Ladder {
    /// Checks all levels, by the default rules.
    #[must_use]
    pub fn of(history: &History, limits: &Limits) -> Ladder {
        Ladder::of_with(&RegisterRules::usual(), history, limits)
    }

    /// Checks all levels. The searches for a linearization and for a sequential order share the limits; the latter also
    /// has a bound that does not depend on the machine.
    #[must_use]
    pub fn of_with(rules: &RegisterRules, history: &History, limits: &Limits) -> Ladder {
        let paired = PairedHistory::new(history).map_err(|error| error.to_string());
        match paired.and_then(|paired| RegisterRecord::read(&paired, rules)) {
            Ok(record) => LevelCheck::new(rules, history, &record).ladder(limits),
            Err(reason) => Ladder::uniform(&Verdict::Unknown { reason }),
        }
    }

    /// Gives all levels the same verdict.
    pub(crate) fn uniform(verdict: &Verdict) -> Ladder {
        let rung = |level| Rung { level, verdict: verdict.clone() };
        Ladder { rungs: Level::ALL.into_iter().map(rung).collect() }
    }

    /// Returns the verdict on one level.
    #[must_use]
    pub fn verdict(&self, level: Level) -> &Verdict {
        &self.rungs[level as usize].verdict
    }

    /// Returns the strongest level that holds.
    #[must_use]
    pub fn strongest(&self) -> Option<Level> {
        self.rungs.iter().find(|rung| rung.verdict == Verdict::Valid).map(|rung| rung.level)
    }

    /// Returns the strongest level that is broken, with the counterexample.
    #[must_use]
    pub fn first_broken(&self) -> Option<(Level, &Witness)> {
        self.rungs.iter().find_map(|rung| match &rung.verdict {
            Verdict::Invalid { witness } => Some((rung.level, witness)),
            Verdict::Valid | Verdict::Unknown { .. } => None,
        })
    }

    /// Returns the verdict on all levels together: invalid with the first that is broken, valid if all hold.
    #[must_use]
    pub fn overall(&self) -> Verdict {
        self.rungs.iter().fold(Verdict::Valid, |worst, rung| worst.worst(rung.verdict.clone()))
    }

    /// Returns the overall verdict. The anomaly is called after the strongest level that is broken: `not sequential`.
    pub(crate) fn diagnosis(&self) -> Diagnosis {
        let diagnosis = match self.first_broken() {
            Some((level, witness)) => Diagnosis::invalid(Some(&format!("not {}", level.name())), witness.clone()),
            None => Diagnosis::unnamed(self.overall()),
        };
        diagnosis.with_notes(self.lines())
    }

    /// Formats the strongest level that holds, and one line for each rung.
    #[must_use]
    pub fn lines(&self) -> Vec<String> {
        let strongest = match self.strongest() {
            Some(level) => format!("the strongest level that holds: {}", level.words()),
            None => "no level is known to hold".to_owned(),
        };
        std::iter::once(strongest).chain(self.rungs.iter().map(Rung::to_string)).collect()
    }
}

/// `monotonic reads: broken: process 1 read …`
impl fmt::Display for Rung {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: ", self.level.words())?;
        match &self.verdict {
            Verdict::Valid => f.write_str("holds"),
            Verdict::Unknown { reason } => write!(f, "unknown: {reason}"),
            Verdict::Invalid { witness } => write!(f, "broken: {}", witness.reason),
        }
    }
}

/// The lines, and the first contradiction below them.
impl fmt::Display for Ladder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.lines().join("\n"))?;
        match self.first_broken() {
            Some((level, witness)) => write!(f, "\nnot {}: {witness}", level.words()),
            None => Ok(()),
        }
    }
}

/// Checks one level, by the default rules.
#[must_use]
pub fn check(history: &History, level: Level, limits: &Limits) -> Verdict {
    check_with(&RegisterRules::usual(), history, level, limits)
}

/// Checks one level by its own rule. Stronger levels are checked only if that leaves the verdict unknown.
#[must_use]
pub fn check_with(rules: &RegisterRules, history: &History, level: Level, limits: &Limits) -> Verdict {
    let check = |paired: &PairedHistory<'_>| match RegisterRecord::read(paired, rules) {
        Ok(record) => Diagnosis::unnamed(LevelCheck::new(rules, history, &record).level(level, limits)),
        Err(reason) => Diagnosis::unknown(reason),
    };
    Diagnosis::of(history, check).verdict
}

/// Checks all levels.
pub(crate) fn diagnose(assumptions: &Assumptions, history: &PairedHistory<'_>, limits: &Limits) -> Diagnosis {
    let record = match RegisterRecord::assuming(assumptions, history) {
        Ok(record) => record,
        Err(reason) => return Ladder::uniform(&Verdict::Unknown { reason }).diagnosis(),
    };

    let check = LevelCheck::new(&assumptions.parameters().registers, history.history(), &record);
    let mut ladder = check.ladder(limits);
    if let Some(reason) = doubt_about_values(&record) {
        for rung in ladder.rungs.iter_mut().filter(|rung| rung.verdict == Verdict::Valid) {
            rung.verdict = Verdict::Unknown { reason: reason.clone() };
        }
    }
    ladder.diagnosis()
}

/// The weaker levels only compare what was read, and so do not notice a value that nobody wrote. Returns the reason why
/// none of them is known to hold if there is one.
fn doubt_about_values(record: &RegisterRecord<'_>) -> Option<String> {
    let read = record.describe(record.unwritten_read()?);
    Some(format!(
        "{read}, which nobody wrote; its write is missing, or came before the history, which `--unknown-initial` allows \
         for one value of each key"
    ))
}

/// Checks one level. Apart from a [`CONFLICT`], its anomalies have no names, since the name of the check already says
/// what is broken.
pub(crate) fn diagnose_level(
    assumptions: &Assumptions,
    history: &PairedHistory<'_>,
    level: Level,
    limits: &Limits,
) -> Diagnosis {
    let record = match RegisterRecord::assuming(assumptions, history) {
        Ok(record) => record,
        Err(reason) => return Diagnosis::unknown(reason),
    };

    let check = LevelCheck::new(&assumptions.parameters().registers, history.history(), &record);
    match check.level(level, limits) {
        Verdict::Valid => doubt_about_values(&record).map_or_else(Diagnosis::valid, Diagnosis::unknown),
        Verdict::Invalid { witness } => match guarantees::by_itself(&record, level) {
            None => Diagnosis::invalid(None, witness),
            Some(broken @ Verdict::Invalid { .. }) => Diagnosis::unnamed(broken),
            Some(Verdict::Valid | Verdict::Unknown { .. }) => Diagnosis::invalid(Some(CONFLICT), witness),
        },
        unknown @ Verdict::Unknown { .. } => Diagnosis::unnamed(unknown),
    }
}
