//! The numbers that a system gives to its writes, such as etcd's revisions and ZooKeeper's zxids.
//!
//! No two acknowledged writes have the same version, a write has a higher one than all that were acknowledged before it
//! began, and a read of a register has the version of the write that it found. The check takes O(n log n).

pub use grudge_checkers_core::assumptions::VersionScope;
use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Action, Operation};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::access::{Found, Key, Shape, Written};

/// A successful operation that has a version.
#[derive(Clone, Copy)]
struct Versioned<'h> {
    operation: Operation<'h>,
    version: i64,
    /// The key among whose writes its version counts; none for all.
    scope: Option<&'h str>,
}

/// Checks the versions of a history. Returns none if no acknowledged write has one.
#[must_use]
pub fn versions(scope: VersionScope, history: &PairedHistory<'_>) -> Option<Diagnosis> {
    let versioned = history.operations().iter().filter_map(|operation| {
        let version = operation.success()?.version?;
        let scope = operation.key().filter(|_| scope == VersionScope::PerKey);
        Some(Versioned { operation: *operation, version, scope })
    });

    let is_write = |it: &Versioned<'_>| Action::of(it.operation.f()).is_some_and(Action::gets_version);
    let (mut writes, reads): (Vec<_>, Vec<_>) = versioned.partition(is_write);
    if writes.is_empty() {
        return None;
    }

    writes.sort_by_key(|write| (write.scope, write.version));
    let violations = [duplicate(&writes), disorder(&writes), misread(&writes, &reads)];
    Some(Diagnosis::of_all(violations.into_iter().flatten()))
}

/// Finds versions that several writes have. The writes are in the order of their versions.
fn duplicate(writes: &[Versioned<'_>]) -> Option<Diagnosis> {
    let equal = writes.chunk_by(|one, next| (one.scope, one.version) == (next.scope, next.version));
    let shared: Vec<_> = equal.filter(|writes| writes.len() > 1).collect();
    let [one, other, ..] = shared.first()? else { return None };

    let subject =
        if shared.len() == 1 { "1 version was".to_owned() } else { format!("{} versions were", shared.len()) };
    let reason = format!(
        "{subject} given to several acknowledged writes: {} to that of {} and to that of {}",
        one.version,
        one.operation.events(),
        other.operation.events()
    );
    Some(Diagnosis::invalid(Some("duplicate"), Witness::of(one.scope, reason, [one.operation, other.operation])))
}

/// Finds a write that was acknowledged before one with a lower version began.
fn disorder(writes: &[Versioned<'_>]) -> Option<Diagnosis> {
    writes.chunk_by(|one, next| one.scope == next.scope).find_map(|writes| {
        // Among the writes with lower versions, this one began last.
        let mut latest = writes[0];
        let earlier = writes.iter().find(|write| {
            if write.operation.call > latest.operation.call {
                latest = **write;
            }
            write.operation.ret < Some(latest.operation.call)
        })?;

        let reason = format!(
            "versions went back: the write of {} got {}, and the later one of {} got {}",
            earlier.operation.events(),
            earlier.version,
            latest.operation.events(),
            latest.version
        );
        let witness = Witness::of(earlier.scope, reason, [earlier.operation, latest.operation]);
        Some(Diagnosis::invalid(Some("went back"), witness))
    })
}

/// Finds a read of a register with another version than the write of its value has.
fn misread<'h>(writes: &[Versioned<'h>], reads: &[Versioned<'h>]) -> Option<Diagnosis> {
    // A value that was written twice identifies no write.
    let mut by_value: FxHashMap<(Key<'h>, &Value), Option<Versioned<'h>>> = FxHashMap::default();
    for write in writes {
        let Operation { invoke, .. } = write.operation;
        for Written { key, value, .. } in Shape::Registers.writes(&invoke.f, write.operation.key(), &invoke.value) {
            by_value.entry((key, value)).and_modify(|first| *first = None).or_insert(Some(*write));
        }
    }

    reads.iter().find_map(|Versioned { operation, version, .. }| {
        let result = &operation.completion?.value;
        let Found { key, values } = Shape::Registers.reads(operation.f(), operation.key(), result).pop()?;
        let write = (*by_value.get(&(key, values.first()?))?).filter(|write| write.version != *version)?;

        let reason = format!(
            "the read of {} found {result} with version {version}, but its write ({}) got {}",
            operation.events(),
            write.operation.events(),
            write.version
        );
        let witness = Witness::of(operation.key(), reason, [write.operation, *operation]);
        Some(Diagnosis::invalid(Some("changed"), witness))
    })
}
