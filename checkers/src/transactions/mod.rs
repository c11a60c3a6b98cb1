//! Infers isolation anomalies from histories of transactions (Kingsbury and Alvaro, "Elle: inferring isolation
//! anomalies from experimental observations", 2020; the anomalies are those of Adya, "Weak consistency", 1999).
//!
//! An operation is a transaction, and its `value` a list of micro-operations; `f` makes no difference.
//!
//! | micro-operation | lists | registers |
//! |---|---|---|
//! | write | `["append", key, element]` | `["w", key, value]` |
//! | read, as called | `["r", key, null]` | `["r", key, null]` |
//! | read, as answered | `["r", key, [elements]]`; `null` is the empty list | `["r", key, value]`; `null` is nothing |
//!
//! An `ok` transaction committed, and its reads count; a `fail` did not commit. An indeterminate one (`info`) counts as
//! committed if one of its writes was read. Each element or value is written once per key: if one is written twice, the
//! key cannot be checked and the verdict is `unknown`, except with few registers, where all orders are tried.
//!
//! The reads imply write-write, write-read and read-write dependencies; process order and real-time order are added. A
//! cycle of some of these, or a read that no order explains, is an anomaly and rules out every level that forbids it.
//!
//! A level may be violated without an anomaly: reads do not show the order of writes to a register, nor that of appends
//! that no read returned. The constraints that the level puts on that order are then propagated, and a search decides
//! the rest. So `valid` means that some order explains the history, and `unknown` that none was found within the limits
//! of time and memory.
//!
//! The search for anomalies takes time linear in the history, all reads included, and memory for each transaction,
//! micro-operation and list, but not for each read of a list. The levels up to causal consistency cost the same, causal
//! itself times the number of processes. The others are NP-complete (Papadimitriou, "The serializability of concurrent
//! database updates", 1979), but histories of real systems are mostly decided at once.
//!
//! ```
//! use grudge_checkers::transactions::{Isolation, Promise};
//!
//! let promise: Promise = "list-append:snapshot-isolation".parse().unwrap();
//! assert_eq!(promise.level, Isolation::SnapshotIsolation);
//! assert_eq!(promise.name(), "list-append:snapshot-isolation");
//! ```

mod repeated;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::judgement::Checking;
use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::Tape;
#[doc(inline)]
pub use grudge_checkers_transactions::*;

/// Begins a check that takes the history event by event.
#[must_use]
pub fn begin(promise: Promise) -> Box<dyn Checking> {
    begin_within(promise, &Limits::default())
}

/// The same as [`begin`] with these limits for a search, should one be necessary.
#[must_use]
pub fn begin_within(promise: Promise, limits: &Limits) -> Box<dyn Checking> {
    begin_with(promise, limits, repeated::decide)
}

/// Checks a promise. The notes name the strongest level that holds, and the anomaly that breaks the next. Each other
/// level than the promised one gets an eighth of the time.
pub fn check_with_strongest(tape: &dyn Tape, promise: Promise, limits: &Limits) -> (Verdict, Vec<String>) {
    let Diagnosis { verdict, notes, .. } = diagnose(tape, promise, limits);
    (verdict, notes)
}

/// Does the same, and names the anomaly.
#[doc(hidden)]
pub fn diagnose(tape: &dyn Tape, promise: Promise, limits: &Limits) -> Diagnosis {
    diagnose_with(tape, promise, limits, repeated::decide)
}
