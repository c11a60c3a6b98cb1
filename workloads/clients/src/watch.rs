//! The arguments of the workload `watch`, as the clients of each protocol read them.

use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use crate::operation::Invocation;

pub(super) const ROOT: &str = "/grudge/watch";
/// The time for which a `watch` waits for events.
pub(super) const WAIT: Duration = Duration::from_millis(40);
/// The error of a `watch` whose next revision is compacted.
pub const COMPACTED: &str = "compacted";

/// An operation.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum WatchCall {
    /// Keys with their new values, `null` to delete.
    Write(Vec<(u64, Value)>),
    /// Collects the events of the first `keys` keys from the revision `from` on, and asks for a progress notification
    /// if `progress` is set.
    Watch { from: i64, keys: u64, progress: bool },
    /// Discards the history before this revision.
    Compact(i64),
}

impl WatchCall {
    /// Parses an invocation. Returns none if it is not an operation of this workload.
    pub(super) fn of(invocation: &Invocation) -> Option<WatchCall> {
        // Serde expects an enum as an object whose only key is the name of the variant.
        let tagged = Value::from_iter([(invocation.f, invocation.value.clone())]);
        serde_json::from_value(tagged).ok()
    }
}

pub(super) fn path(key: u64) -> String {
    format!("{ROOT}/{key}")
}
