//! What a store owes its clients at every level of consistency.
//!
//! - [`Durability`]: acknowledged writes are there in the end, at every node.
//! - [`written_values`]: no value is read that was not written.
//! - [`versions`](mod@versions): the numbers that a system gives to its writes are unique and ordered.
//!
//! An isolation level promises none of them. A serial order may put a lost transaction last, or a final read first.

mod access;
#[doc(hidden)]
pub mod any_shape;
mod durability;
mod logs;
mod sums;
mod tolerance;
mod unique;
mod versions;
mod written;

pub use access::{Found, Key, Shape, Update, Written};
pub use durability::Durability;
use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::paired::PairedHistory;
pub use versions::{VersionScope, versions};
#[doc(hidden)]
pub use written::polled;
pub use written::written_values;

/// Replaces a `valid` diagnosis if a read shows a value that nobody wrote. Checks that only compare what was read do
/// not notice one.
#[doc(hidden)]
pub fn unless_invented(diagnosis: Diagnosis, shape: Shape, history: &PairedHistory<'_>) -> Diagnosis {
    if diagnosis.verdict != Verdict::Valid {
        return diagnosis;
    }

    let invented = written_values(shape, history);
    if invented.anomaly.is_some() { invented } else { diagnosis }
}
