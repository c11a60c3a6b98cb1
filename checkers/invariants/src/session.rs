//! Session guarantees, by version (Terry et al., "Session guarantees for weakly consistent replicated data", 1994).
//!
//! | `f` | `value` | `version` when `ok` |
//! |---|---|---|
//! | `read` | the value that was read | the version of the write that put it there; none if nothing was there |
//! | `write` | the value that is written | its own version |
//! | `delete` | | a version above those that the key has had |
//!
//! A process is a session: it sees one state of the system, which may be old, and may move from server to server.
//! Versions come from the system and grow along one order of all writes: a zxid, a revision.
//!
//! - *Monotonic reads*: a session reads no version of a key older than one that it has read.
//! - *Read your writes*: it reads no version of a key older than one that it has written.
//! - *Monotonic writes*: its writes get growing versions.
//! - *Writes follow reads*: a write gets a version above all that it has read.
//!
//! Operations by other names (a client that connects to another server) are not judged; the last one before a violation
//! is shown with it. A successful operation without a version is not judged, unless a read found nothing. Nor is a read
//! that found nothing in a key that may have been deleted, unless it has the version of a write. The check takes n log n.

use std::collections::BTreeMap;
use std::hash::Hash;

use grudge_checkers_core::diagnosis::{Diagnosis, ViolationName};
use grudge_checkers_core::verdict::{Verdict, Witness};
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Action, Event, History, Operation, Outcome, Process};
use rustc_hash::{FxHashMap, FxHashSet};
use serde_json::Value;

/// Checks the session guarantees of each process.
///
/// A history that cannot be read, or without versions, is `unknown`.
#[must_use]
pub fn check(history: &History) -> Verdict {
    Diagnosis::of(history, diagnose).verdict
}

/// The same as [`check`] for a history that is already paired, with the name of the anomaly.
#[must_use]
pub fn diagnose(history: &PairedHistory<'_>) -> Diagnosis {
    let mut sessions: BTreeMap<Process, Session<Option<&str>, Operation<'_>>> = BTreeMap::new();
    let mut pending: BTreeMap<Process, Vec<(Operation<'_>, SessionStep)>> = BTreeMap::new();
    let mut has_versions = false;
    let deletions = deletions_of(history);

    for operation in history.operations().iter().filter(|operation| operation.outcome() == Outcome::Ok) {
        let Some(step) = SessionStep::of(operation, &operation.key(), &deletions) else { continue };
        has_versions |= step.has_version();

        // An operation joins the past of its session only when it has returned.
        let session = sessions.entry(operation.session()).or_default();
        let pending = pending.entry(operation.session()).or_default();
        for (earlier, step) in pending.extract_if(.., |(earlier, _)| earlier.ret < Some(operation.call)) {
            session.remember(earlier.key(), step, earlier);
        }
        pending.push((*operation, step));

        if let Some(violation) = session.check(&operation.key(), step, operation) {
            return violation.name().diagnosis(violation.witness(|operation| *operation));
        }
    }

    if !has_versions {
        return Diagnosis::unknown(NO_VERSIONS);
    }
    Diagnosis::valid()
}

fn deletions_of<'h>(history: &PairedHistory<'h>) -> Deletions<Option<&'h str>> {
    let lacks_values = lacks_values(history, |_, value| value.is_null());
    let mut deletions = Deletions { lacks_values, ..Deletions::default() };

    for operation in history.operations().iter().filter(|operation| operation.outcome() != Outcome::Fail) {
        deletions.called(operation.invoke, operation.call, || operation.key());
        deletions.ended(&operation.key(), operation);
    }
    deletions
}

/// Returns true if the values of a history were not recorded: it has a write, but all that is written or read is nothing.
#[doc(hidden)]
pub fn lacks_values<'h>(history: &PairedHistory<'h>, is_nothing: impl Fn(&Operation<'h>, &Value) -> bool) -> bool {
    let has_value = |operation: &Operation<'h>| {
        let answer = operation.success();
        let is_value = |event: &Event| match (operation.f(), &event.value) {
            ("cas", Value::Array(pair)) => !pair.iter().all(|value| is_nothing(operation, value)),
            (_, value) => !is_nothing(operation, value),
        };

        match operation.f() {
            "read" => answer.is_some_and(is_value),
            "write" | "cas" => is_value(operation.invoke) || answer.is_some_and(is_value),
            _ => false,
        }
    };
    let is_update = |operation: &Operation<'h>| matches!(operation.f(), "write" | "cas");

    !history.operations().iter().any(has_value) && history.operations().iter().any(is_update)
}

/// Returns true if an operation with this name and argument empties its key.
#[doc(hidden)]
#[must_use]
pub fn deletes(f: &str, argument: &Value) -> bool {
    match Action::of(f) {
        Some(Action::Delete) => true,
        Some(Action::Overwrite) => argument.is_null(),
        Some(Action::Swap) => argument[1].is_null(),
        _ => false,
    }
}

/// What may have emptied each key. Keys are remembered as `K`.
#[doc(hidden)]
pub struct Deletions<K> {
    keys: FxHashMap<K, KeyDeletions>,
    /// True if the history is known to have only versions, so that a write without a value empties nothing.
    lacks_values: bool,
}

#[derive(Default)]
struct KeyDeletions {
    /// The position of the first call that may have emptied the key.
    first: Option<usize>,
    /// The versions of the writes of `null`.
    empty_writes: FxHashSet<i64>,
}

impl<K> Default for Deletions<K> {
    fn default() -> Self {
        Deletions { keys: FxHashMap::default(), lacks_values: false }
    }
}

impl<K: Eq + Hash> Deletions<K> {
    /// Takes a call at this position.
    pub fn called(&mut self, call: &Event, at: usize, key: impl FnOnce() -> K) {
        if !deletes(&call.f, &call.value) {
            return;
        }

        let of_key = self.keys.entry(key()).or_default();
        if !self.lacks_values || Action::of(&call.f) == Some(Action::Delete) {
            of_key.first.get_or_insert(at);
        }
    }

    /// Takes the end of a call.
    pub fn ended(&mut self, key: &K, operation: &Operation<'_>) {
        let is_empty_write = operation.f() == "write" && operation.invoke.value.is_null();
        let answer = operation.success();

        if is_empty_write && let Some(of_key) = self.keys.get_mut(key) {
            of_key.empty_writes.extend(answer.and_then(|answer| answer.version));
        }
    }

    /// Returns the number of keys and versions that it remembers.
    pub fn remembers(&self) -> usize {
        self.keys.values().map(|of_key| 1 + of_key.empty_writes.len()).sum()
    }

    /// Returns the step of a read that has no value, or none if its version does not show what it has seen.
    fn step_of_empty_read(&self, key: &K, read: &Operation<'_>, version: Option<i64>) -> Option<SessionStep> {
        let of_key = self.keys.get(key);
        let is_of_write = |version: &i64| of_key.is_some_and(|of_key| of_key.empty_writes.contains(version));
        if let Some(version) = version.filter(is_of_write) {
            return Some(if self.lacks_values { SessionStep::Read(version) } else { SessionStep::ReadNull(version) });
        }

        // Stores give a deleted key any version, such as 0.
        let may_be_emptied = of_key.and_then(|of_key| of_key.first).is_some_and(|first| Some(first) < read.ret);
        (!may_be_emptied).then_some(SessionStep::Read(version.unwrap_or(NOTHING)))
    }
}

/// The reason for `unknown` if no operation has a version.
#[doc(hidden)]
pub const NO_VERSIONS: &str = "no `read` or `write` that succeeded has a version, so the state that it saw is unknown";

/// A version below all others, for a read that found nothing.
const NOTHING: i64 = i64::MIN;

/// An operation of a session, by the version that it read or wrote.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[doc(hidden)]
pub enum SessionStep {
    /// A read of this version.
    Read(i64),
    /// A read of the `null` that a write has left with this version. It is not compared with deletions, since those
    /// may have found the key absent and changed nothing.
    ReadNull(i64),
    /// A write that got this version.
    Write(i64),
    /// A deletion that got this version. It is not judged itself, since that of an absent key gets no new version.
    Delete(i64),
    /// Another operation, which may have connected the session to another server.
    Other,
}

impl SessionStep {
    /// Returns the step of a successful operation; none if it is not judged.
    pub fn of<K: Eq + Hash>(operation: &Operation<'_>, key: &K, deletions: &Deletions<K>) -> Option<SessionStep> {
        let completion = operation.completion?;
        match (operation.f(), completion.version) {
            ("read", version) if completion.value.is_null() => deletions.step_of_empty_read(key, operation, version),
            ("read", Some(version)) => Some(SessionStep::Read(version)),
            ("write", Some(version)) => Some(SessionStep::Write(version)),
            ("delete", Some(version)) => Some(SessionStep::Delete(version)),
            ("read" | "write", None) => None,
            _ => Some(SessionStep::Other),
        }
    }

    pub fn has_version(self) -> bool {
        match self {
            SessionStep::Read(version) | SessionStep::ReadNull(version) | SessionStep::Write(version) => {
                version > NOTHING
            }
            SessionStep::Delete(_) | SessionStep::Other => false,
        }
    }
}

/// A version that was read or written, with its operation, which is remembered as `O`.
#[derive(Clone)]
struct SeenVersion<O> {
    operation: O,
    version: i64,
    is_write: bool,
}

impl<O> SeenVersion<O> {
    /// Returns the version of a step, or gives the operation back if it has none.
    fn of(step: SessionStep, operation: O) -> Result<SeenVersion<O>, O> {
        match step {
            SessionStep::Read(version) | SessionStep::ReadNull(version) => {
                Ok(SeenVersion { operation, version, is_write: false })
            }
            SessionStep::Write(version) | SessionStep::Delete(version) => {
                Ok(SeenVersion { operation, version, is_write: true })
            }
            SessionStep::Other => Err(operation),
        }
    }
}

/// The versions that a session has seen. Keys are remembered as `K`, operations as `O`.
#[doc(hidden)]
pub struct Session<K, O> {
    /// The newest version of each key that it has read or written.
    newest: FxHashMap<K, SeenVersion<O>>,
    /// Its newest deletion of each key.
    deleted: FxHashMap<K, SeenVersion<O>>,
    /// The newest version of all keys.
    top: Option<SeenVersion<O>>,
    /// The last operation that may have connected it to another server.
    moved: Option<O>,
}

impl<K, O> Default for Session<K, O> {
    fn default() -> Self {
        Session { newest: FxHashMap::default(), deleted: FxHashMap::default(), top: None, moved: None }
    }
}

/// A violated guarantee, with the earlier and the later version.
#[doc(hidden)]
pub struct SessionViolation<O> {
    guarantee: &'static str,
    before: SeenVersion<O>,
    moved: Option<O>,
    seen: SeenVersion<O>,
}

impl<K: Eq + Hash, O: Clone> Session<K, O> {
    /// Returns the guarantee that an operation violates if it follows all that are remembered.
    pub fn check(&self, key: &K, step: SessionStep, operation: &O) -> Option<SessionViolation<O>> {
        // A write has to be newer than all that the session has seen of any key. A read must only not go back on its
        // own key.
        let before = match step {
            SessionStep::Write(version) => self.top.as_ref().filter(|before| version <= before.version)?,
            SessionStep::Read(version) => {
                let of_key = [self.deleted.get(key), self.newest.get(key)].into_iter().flatten();
                of_key.max_by_key(|before| before.version).filter(|before| version < before.version)?
            }
            SessionStep::ReadNull(version) => self.newest.get(key).filter(|before| version < before.version)?,
            SessionStep::Delete(_) | SessionStep::Other => return None,
        };

        let seen = SeenVersion::of(step, operation.clone()).ok()?;
        let guarantee = match (before.is_write, seen.is_write) {
            (false, false) => "monotonic reads",
            (true, false) => "read your writes",
            (true, true) => "monotonic writes",
            (false, true) => "writes follow reads",
        };
        Some(SessionViolation { guarantee, before: before.clone(), moved: self.moved.clone(), seen })
    }

    /// Adds an operation to the past of the session.
    pub fn remember(&mut self, key: K, step: SessionStep, operation: O) {
        let seen = match SeenVersion::of(step, operation) {
            Ok(seen) => seen,
            Err(other) => {
                self.moved = Some(other);
                return;
            }
        };

        let version = seen.version;
        if self.top.as_ref().is_none_or(|top| top.version < version) {
            self.top = Some(seen.clone());
        }

        let of_keys = if matches!(step, SessionStep::Delete(_)) { &mut self.deleted } else { &mut self.newest };
        let newest = of_keys.entry(key).or_insert_with(|| seen.clone());
        if newest.version < version {
            *newest = seen;
        }
    }

    /// Returns the number of keys and operations that it remembers.
    pub fn remembers(&self) -> usize {
        self.newest.len() + self.deleted.len() + usize::from(self.moved.is_some())
    }
}

impl<O> SessionViolation<O> {
    fn name(&self) -> ViolationName {
        match (self.before.is_write, self.seen.is_write) {
            (false, false) | (true, true) => ViolationName::Anomaly(self.guarantee),
            // These two were released without a name.
            (true, false) => ViolationName::Detail("violation of read-your-writes"),
            (false, true) => ViolationName::Detail("violation of writes-follow-reads"),
        }
    }

    /// Builds the counterexample: the two operations, and a change of server between them.
    pub fn witness<'o>(&'o self, operation: impl Fn(&'o O) -> Operation<'o>) -> Witness {
        let SessionViolation { guarantee, before, moved, seen } = self;
        let first = operation(&before.operation);
        let then = operation(&seen.operation);
        let moved = moved.as_ref().map(operation).filter(|moved| moved.call > first.call);
        let earlier = before.describe(&first);
        let later = seen.describe(&then);
        let mut reason = format!("{guarantee}: process {} {earlier}, and then {later}", then.process());

        if let Some(moved) = moved {
            let to = moved.completion.map_or(&Value::Null, |completion| &completion.value);
            reason.push_str(&format!("; between the two it did `{}` ({}): {to}", moved.f(), moved.events()));
        }

        let key = then.key().filter(|_| !seen.is_write);
        Witness::of(key, reason, [Some(first), moved, Some(then)].into_iter().flatten())
    }
}

impl<O> SeenVersion<O> {
    fn describe(&self, operation: &Operation<'_>) -> String {
        let value = operation.completion.map_or(&Value::Null, |completion| &completion.value);
        let did = if self.is_write { "wrote" } else { "read" };
        let events = operation.events();
        if self.version == NOTHING {
            return format!("{did} nothing ({events})");
        }

        if operation.f() == "delete" {
            return format!("deleted the key with version {:#x} ({events})", self.version);
        }

        format!("{did} {value} of version {:#x} ({events})", self.version)
    }
}
