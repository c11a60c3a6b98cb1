//! The version that each call has written or read.
//!
//! A read of the initial value needs care. It may carry no version, or one that no write has: a history may begin when
//! its keys have versions already, and many stores give an absent key the version 0. And the value may have been written
//! again, as `null` is by a deletion.

use rustc_hash::FxHashSet;

use super::record::{RegisterAccess, RegisterCall, RegisterRecord};

/// The version of the initial state, which is older than every other.
pub(super) const NOTHING: i64 = i64::MIN;

/// What the writes of one key say about the reads of its initial value.
#[derive(Clone, Default)]
struct KeyWrites {
    lowest_version: Option<i64>,
    /// The position of the first call that writes the initial value again.
    first_reset: Option<usize>,
    /// The versions of all such calls.
    resets: FxHashSet<i64>,
}

impl KeyWrites {
    /// Returns the version of a read of the initial value, unless it may have several.
    fn version_of(&self, read: &RegisterCall<'_>) -> Option<i64> {
        let Some(first_reset) = self.first_reset else { return Some(NOTHING) };
        if read.version.is_some_and(|version| self.resets.contains(&version)) {
            return read.version;
        }

        let is_oldest = read.version.is_none_or(|version| Some(version) < self.lowest_version);
        let precedes_resets = read.ret().is_some_and(|ret| ret < first_reset);
        (is_oldest && precedes_resets).then_some(NOTHING)
    }
}

/// Returns the version of each call, where it is certain.
pub(super) fn of_calls(record: &RegisterRecord<'_>) -> Vec<Option<i64>> {
    let mut keys = vec![KeyWrites::default(); record.keys.len()];
    for call in &record.calls {
        let Some(value) = call.access.produces() else { continue };
        let writes = &mut keys[call.key];
        writes.lowest_version = writes.lowest_version.into_iter().chain(call.version).min();

        if value == record.initial {
            writes.first_reset.get_or_insert(call.operation.call);
            writes.resets.extend(call.version);
        }
    }

    let version = |call: &RegisterCall<'_>| match call.access {
        RegisterAccess::Read(value) if value == record.initial => keys[call.key].version_of(call),
        _ => call.version,
    };
    record.calls.iter().map(version).collect()
}
