//! Explains contradictions between timestamps and reads.

use serde_json::Value;

use super::store::{TxnEnd, UnansweredTxn, VersionStore};
use super::value::CompactValue;
use super::versions::{Object, ObjectVersion, Time, VersionRead};
use super::violation::{TimestampViolation, TxnRef};
use crate::Kind;

/// Maximum number of elements shown, the last ones.
const MAX_SHOWN: usize = 12;

/// Formats a list, abbreviated to its end if it is long.
fn list(elements: impl ExactSizeIterator<Item = String>) -> String {
    let left_out = elements.len().saturating_sub(MAX_SHOWN);
    let dots = if left_out > 0 { Some("..".to_owned()) } else { None };
    format!("[{}]", dots.into_iter().chain(elements.skip(left_out)).collect::<Vec<_>>().join(" "))
}

/// Formats the state of a key that was read.
fn state(kind: Kind, read: &[Value]) -> String {
    match (kind, read.last()) {
        (Kind::ListAppend, _) => list(read.iter().map(ToString::to_string)),
        (Kind::RwRegister, last) => last.map_or_else(|| "null".to_owned(), ToString::to_string),
    }
}

/// Formats the state of a key from its stored version.
fn stored_state(kind: Kind, object: &Object, version: Option<&ObjectVersion>) -> String {
    match (kind, version) {
        (Kind::ListAppend, version) => {
            let length = version.and_then(|version| version.length).unwrap_or(0) as usize;
            list(object.list[..length.min(object.list.len())].iter().map(ToString::to_string))
        }
        (Kind::RwRegister, version) => {
            version.and_then(ObjectVersion::last).map_or_else(|| "null".to_owned(), ToString::to_string)
        }
    }
}

fn elements(version: &ObjectVersion) -> String {
    version.elements.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ")
}

/// Describes a read: `process 1 read x = 1 at timestamp 20 (events 4 and 5)`.
fn read(object: &Object, found: &str, reading: &VersionRead) -> String {
    let when = match reading.commit {
        Some(commit) => format!("before its commit at timestamp {commit}"),
        None => format!("at timestamp {}", reading.at),
    };
    let VersionRead { by, .. } = reading;
    format!("process {} read {} = {found} {when} ({})", by.process, object.name.name(), by.events())
}

/// Describes a write, and returns the transactions that show it: `process 0 wrote 2 at timestamp 15 (events 2 and 3)`.
fn written(store: &VersionStore, version: &ObjectVersion) -> (String, Vec<TxnRef>) {
    let ObjectVersion { by, at, .. } = version;
    let wrote = if store.kind == Kind::ListAppend { "appended" } else { "wrote" };
    let what = format!("process {} {wrote} {}", by.process, elements(version));
    match store.unanswered.get(&version.txn).filter(|_| !version.is_known) {
        None => (format!("{what} at timestamp {at} ({})", by.events()), vec![by.clone()]),
        Some(known) => {
            let mut shown = vec![by.clone()];
            shown.extend(known.because.iter().cloned());
            let seen = known.seen.as_ref().map_or_else(String::new, |(_, reading)| {
                format!(", since process {} read what it had written ({})", reading.by.process, reading.by.events())
            });
            (format!("{what} ({}, not answered) at timestamp {at} or before{seen}", by.events()), shown)
        }
    }
}

/// Reports a read of a version, or of the initial state, although a later version was committed by then.
pub(super) fn missed_version(
    store: &VersionStore,
    object: &Object,
    reading: &VersionRead,
    found: Option<&ObjectVersion>,
    version: &ObjectVersion,
) -> TimestampViolation {
    let (written, mut shown) = written(store, version);
    shown.push(reading.by.clone());
    let found = stored_state(store.kind, object, found);
    TimestampViolation::new(format!("{}, although {written}", read(object, &found, reading)), shown)
}

/// Reports a read of a value that was not current.
pub(super) fn unexpected_value(
    store: &VersionStore,
    object: &Object,
    found: &[Value],
    reading: &VersionRead,
    current: Option<&ObjectVersion>,
    wanted: Option<&Value>,
) -> TimestampViolation {
    let what = read(object, &state(store.kind, found), reading);
    let is_wanted = |last: Option<&CompactValue>| last.zip(wanted).is_some_and(|(last, value)| last.is(value));
    let known = object.versions.iter().rev().find(|version| is_wanted(version.last()));

    // Name the most specific cause: an aborted write, a later write, a missed write, or no write at all.
    if let Some((_, by)) = object.aborted.iter().find(|(value, _)| known.is_none() && is_wanted(Some(value))) {
        return aborted(&what, &reading.by, by);
    }

    if let Some(later) = known.filter(|version| version.at > reading.at) {
        let (written, mut shown) = written(store, later);
        shown.push(reading.by.clone());
        return TimestampViolation::new(format!("{what}, but {written}, which is later"), shown);
    }

    match current {
        Some(current) if known.is_some() || wanted.is_none() || object.is_truncated => {
            let (written, mut shown) = written(store, current);
            shown.push(reading.by.clone());
            let is_there = |value: &Value| current.last().is_some_and(|last| last.is(value));
            let after = match wanted {
                Some(last) if store.kind == Kind::ListAppend && found.iter().any(is_there) => format!(", after {last}"),
                _ => String::new(),
            };
            TimestampViolation::new(format!("{what}, although {written}{after}"), shown)
        }
        _ => TimestampViolation::new(format!("{what}, which no transaction had left there"), [reading.by.clone()]),
    }
}

/// Reports a read of a failed transaction's write.
fn aborted(what: &str, reader: &TxnRef, by: &TxnRef) -> TimestampViolation {
    let reason = format!("{what}, which process {} wrote in a transaction that failed ({})", by.process, by.events());
    TimestampViolation::new(reason, [reader.clone(), by.clone()])
}

/// Reports a read of a write whose failure became known only afterwards.
pub(super) fn read_of_failed(
    kind: Kind,
    object: &Object,
    reading: &VersionRead,
    value: &CompactValue,
    by: &TxnRef,
) -> TimestampViolation {
    let found = if kind == Kind::ListAppend { format!("[.. {value}]") } else { value.to_string() };
    aborted(&read(object, &found, reading), &reading.by, by)
}

/// Reports two lists, neither of which is a prefix of the other.
pub(super) fn diverging_lists(object: &Object, found: &[Value], reading: &VersionRead) -> TimestampViolation {
    let what = read(object, &state(Kind::ListAppend, found), reading);
    let known = list(object.list.iter().map(ToString::to_string));
    let (whose, other) = match &object.longest {
        Some(by) => (format!("process {} read {known} ({})", by.process, by.events()), Some(by.clone())),
        None => (format!("the commits make it {known}"), None),
    };

    let shown = other.into_iter().chain([reading.by.clone()]);
    TimestampViolation::new(format!("{what}, but {whose}, and neither is the beginning of the other"), shown)
}

/// Reports a read of only some of a transaction's appends.
pub(super) fn partial_append(
    name: &CompactValue,
    found: &[Value],
    reading: &VersionRead,
    version: &ObjectVersion,
) -> TimestampViolation {
    let ObjectVersion { by, .. } = version;
    let reason = format!(
        "process {} read {} = {} ({}), which is only a part of what process {} did there: it appended {} ({})",
        reading.by.process,
        name.name(),
        state(Kind::ListAppend, found),
        reading.by.events(),
        by.process,
        elements(version),
        by.events()
    );
    TimestampViolation::new(reason, [reading.by.clone(), by.clone()])
}

/// Reports an element of a list that was not appended before the next one.
pub(super) fn out_of_order(
    object: &Object,
    found: &[Value],
    end: usize,
    reading: &VersionRead,
    latest: Time,
) -> TimestampViolation {
    let what = read(object, &state(Kind::ListAppend, found), reading);
    let element = &found[end - 1];
    let late = object.versions.iter().find(|version| version.elements.iter().any(|known| known.is(element)));
    let mut shown = vec![reading.by.clone()];
    let why = match late.filter(|version| version.at > latest) {
        Some(ObjectVersion { by, at, .. }) => {
            shown.push(by.clone());
            let behind = found.get(end).map_or_else(String::new, |next| format!(", after {next}, which is behind it"));
            format!("process {} appended {element} at timestamp {at} ({}){behind}", by.process, by.events())
        }
        None => format!("no transaction had left {element} there"),
    };
    TimestampViolation::new(format!("{what}, but {why}"), shown)
}

/// Reports a list that shows two appends in another order than that of their commits, or only the later one.
pub(super) fn order_differs(
    store: &VersionStore,
    object: &Object,
    before: &ObjectVersion,
    version: &ObjectVersion,
) -> TimestampViolation {
    let (one, mut shown) = written(store, before);
    let (other, more) = written(store, version);
    shown.extend(more);
    shown.extend(object.longest.clone());

    let known = list(object.list.iter().map(ToString::to_string));
    let reader = object.longest.as_ref().map_or_else(String::new, |by| {
        let how = if before.length.is_some() { "in another order" } else { "without the first of them" };
        format!(", and process {} read {known} ({}), {how}", by.process, by.events())
    });
    TimestampViolation::new(format!("of {}, {one}, then {other}{reader}", object.name.name()), shown)
}

/// Reports two overlapping writers of the same key.
pub(super) fn lost_update(
    object: &Object,
    before: &ObjectVersion,
    version: &ObjectVersion,
    snapshot: Time,
) -> TimestampViolation {
    let one = &before.by;
    let other = &version.by;
    let name = object.name.name();
    let reason = format!(
        "lost update: process {} wrote {name} at timestamp {} ({}), and process {} did at {} ({}), with a snapshot \
         taken at {snapshot}, which does not have the first write",
        one.process,
        before.at,
        one.events(),
        other.process,
        version.at,
        other.events()
    );
    TimestampViolation::new(reason, [one.clone(), other.clone()])
}

/// Reports a read of a value that its transaction did not commit.
pub(super) fn never_committed(object: &Object, version: &ObjectVersion, by: &TxnRef) -> TimestampViolation {
    let reader = version.read.as_ref().map(|reading| reading.by.clone());
    let who = reader.as_ref().map_or(by, |reader| reader);
    let name = object.name.name();
    let reason = format!(
        "process {} read {name} = {} ({}), which process {} did not leave there ({})",
        who.process,
        elements(version),
        who.events(),
        by.process,
        by.events()
    );
    TimestampViolation::new(reason, reader.into_iter().chain([by.clone()]))
}

/// Reports a transaction that committed later than reads of it allow.
pub(super) fn committed_too_late(
    objects: &[Object],
    known: &UnansweredTxn,
    at: Time,
    latest: Time,
    by: &TxnRef,
) -> TimestampViolation {
    let what = format!("process {} committed at timestamp {at} ({})", by.process, by.events());
    let reason = match &known.seen {
        Some((key, reading)) if reading.at < at => {
            let reader = &reading.by;
            let name = objects[*key as usize].name.name();
            let process = reader.process;
            let events = reader.events();
            format!("{what}, but process {process} read what it wrote to {name} at timestamp {} ({events})", reading.at)
        }
        _ => format!("{what}, but what others read shows that it had committed by {latest}"),
    };
    TimestampViolation::new(reason, known.because.iter().cloned().chain([by.clone()]))
}

/// Reports an indeterminate transaction that would have committed before one that it has to follow.
pub(super) fn committed_too_early(known: &UnansweredTxn, latest: Time, after: &TxnEnd) -> TimestampViolation {
    let one = &known.by;
    let other = &after.by;
    let reason = format!(
        "what others read shows that process {} committed by timestamp {latest} ({}), but it began after process {} \
         had ended at {} ({})",
        one.process,
        one.events(),
        other.process,
        after.at,
        other.events()
    );
    TimestampViolation::new(reason, known.because.iter().cloned().chain([one.clone(), other.clone()]))
}

/// Reports a transaction that read a state older than the end of an earlier one.
pub(super) fn stale_state(reading: &VersionRead, after: &TxnEnd) -> TimestampViolation {
    let VersionRead { by, .. } = reading;
    let TxnEnd { at: before, by: other } = after;
    let but = match reading.commit {
        Some(commit) => format!("committed at {commit}"),
        None => format!("read the state at {}", reading.at),
    };

    let reason = format!(
        "process {} began ({}) after process {} had ended at timestamp {before} ({}), but {but}",
        by.process,
        by.events(),
        other.process,
        other.events()
    );
    TimestampViolation::new(reason, [by.clone(), other.clone()])
}

/// Reports a transaction that missed its own write.
pub(super) fn internal(
    kind: Kind,
    object: &Object,
    found: &[Value],
    own: &[CompactValue],
    by: &TxnRef,
) -> TimestampViolation {
    let wrote = if kind == Kind::ListAppend { "appended" } else { "written" };
    let own = own.iter().map(ToString::to_string).collect::<Vec<_>>().join(" and ");
    let name = object.name.name();
    let found = state(kind, found);
    let reason = format!("process {} read {name} = {found} after it had {wrote} {own} ({})", by.process, by.events());
    TimestampViolation::new(reason, [by.clone()])
}

/// Reports a transaction that read a key twice with different results.
pub(super) fn unrepeatable(
    kind: Kind,
    object: &Object,
    one: &[Value],
    other: &[Value],
    by: &TxnRef,
) -> TimestampViolation {
    let name = object.name.name();
    let one = state(kind, one);
    let other = state(kind, other);
    let reason =
        format!("process {} read {name} = {one}, then {other} in one transaction ({})", by.process, by.events());
    TimestampViolation::new(reason, [by.clone()])
}

/// Reports a snapshot that is later than the commit.
pub(super) fn snapshot_after_commit(by: &TxnRef, snapshot: Time, commit: Time) -> TimestampViolation {
    let process = by.process;
    let events = by.events();
    let reason =
        format!("process {process} took its snapshot at timestamp {snapshot}, after its commit at {commit} ({events})");
    TimestampViolation::new(reason, [by.clone()])
}

/// Explains that a value written twice leaves the source of a read undecided.
pub(super) fn repeated_value(object: &Object, value: Option<&CompactValue>) -> String {
    let name = object.name.name();
    let value = value.map_or_else(|| "a value".to_owned(), ToString::to_string);
    format!("key {name}: {value} was written twice, and whose it is that was read is not certain")
}

/// Explains that equal commit times leave the order of two transactions undecided.
pub(super) fn same_time(object: &Object, one: &TxnRef, other: &TxnRef, at: Time) -> String {
    format!(
        "key {}: the transactions of process {} ({}) and of process {} ({}) both committed at timestamp {at}, so \
         which came first is not known",
        object.name.name(),
        one.process,
        one.events(),
        other.process,
        other.events()
    )
}

/// Explains that a value may come from a transaction whose writes are unknown.
pub(super) fn unknown_writer(object: &Object, found: &[Value], reading: &VersionRead) -> String {
    let name = object.name.name();
    let by = &reading.by;
    let found = found.last().map_or_else(|| "null".to_owned(), ToString::to_string);
    let who = format!("process {} read {found} ({})", by.process, by.events());
    format!("key {name}: {who}, which may be of a transaction that was lost and of which nobody knows what it wrote")
}

/// Explains that the search for an indeterminate transaction's commit time was given up.
pub(super) fn no_commit_time(by: &TxnRef) -> String {
    format!(
        "the answer of process {} was lost ({}), and no time was found at which it can have committed",
        by.process,
        by.events()
    )
}
