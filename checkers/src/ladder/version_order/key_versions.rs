//! The versions that the calls have reported for a key, each with its value.

use std::collections::BTreeMap;

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_linearizability::model::Datum;

use crate::ladder::record::{RegisterAccess, RegisterRecord};
use crate::ladder::versions::Versions;

/// One version of a key.
#[derive(Clone, Copy)]
pub(super) struct KnownVersion {
    pub(super) value: Datum,
    /// The call that shows it: its write, or else a read.
    pub(super) shown: usize,
    /// Its write, if it is known.
    pub(super) write: Option<usize>,
}

/// The versions of one key.
#[derive(Default)]
pub(super) struct KeyVersions {
    pub(super) known: BTreeMap<i64, KnownVersion>,
}

impl KeyVersions {
    /// Collects the versions of all keys.
    ///
    /// # Errors
    /// The proof that a version stands for two writes or two values.
    pub(super) fn of_each_key(record: &RegisterRecord<'_>, inferred: &Versions<'_, '_>) -> Result<Vec<Self>, Witness> {
        let mut keys = Vec::from_iter(record.keys.iter().map(|_| KeyVersions::default()));

        for (at, call) in record.calls.iter().enumerate() {
            if let (Some(value), Some(version)) = (call.access.produces(), call.version) {
                keys[call.key].add_write(record, at, value, version)?;
            }
        }

        for (at, call) in record.calls.iter().enumerate() {
            if let (RegisterAccess::Read(value), Some(version)) = (call.access, inferred.believed(at)) {
                keys[call.key].add_read(record, at, value, version)?;
            }
        }

        Ok(keys)
    }

    /// Notes the version that a write has made.
    fn add_write(&mut self, record: &RegisterRecord<'_>, at: usize, value: Datum, version: i64) -> Result<(), Witness> {
        let new = KnownVersion { value, shown: at, write: Some(at) };
        let known = self.known.entry(version).or_insert(new);
        let other = known.shown;

        if other == at {
            return Ok(());
        }

        // Of the writes that have emptied a key with one version, all but one are deletions that have found it absent.
        if record.calls[at].is_empty && record.calls[other].is_empty {
            if record.calls[at].is_deletion() {
                return Ok(());
            }
            if record.calls[other].is_deletion() {
                *known = new;
                return Ok(());
            }
        }

        let one = record.describe(other);
        let two = record.describe(at);
        Err(record.witness(format!("two writes have the same version: {one}, and {two}"), [other, at]))
    }

    /// Notes the version of a read, whose write may have reported none. All who show a version must agree on its value.
    fn add_read(&mut self, record: &RegisterRecord<'_>, at: usize, value: Datum, version: i64) -> Result<(), Witness> {
        let known = *self.known.entry(version).or_insert(KnownVersion { value, shown: at, write: None });
        if known.value == value {
            return Ok(());
        }

        let one = record.describe(known.shown);
        let other = record.describe(at);
        Err(record.witness(format!("one version has two values: {one}, and {other}"), [known.shown, at]))
    }

    /// Removes the versions of deletions that have found the key absent.
    pub(super) fn forget_idle_deletions(&mut self, record: &RegisterRecord<'_>) {
        let mut before: Option<usize> = None;

        self.known.retain(|_, version| {
            let was_absent = before.map_or(version.value == record.initial, |before| record.calls[before].is_empty);
            before = Some(version.shown);
            !(was_absent && record.calls[version.shown].is_deletion())
        });
    }
}
