//! Builds events from the named members of EDN maps and JSON objects.

use std::collections::HashSet;

use serde_json::Value;

use super::clients::{self, Clients};
use super::reading::FieldNames;
use super::{Event, Process, spelling, text};

/// Fills an event member by member. The memory of the event before is used again.
#[derive(Debug)]
pub(super) struct EventBuilder<'e> {
    pub(super) event: &'e mut Event,
    pub(super) index: Option<u64>,
    pub(super) has: PresentMembers,
    /// The error of a version that is no integer. It counts only for a client, and the process may come later.
    version_error: Option<String>,
}

/// The members that the event has so far.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct PresentMembers {
    pub(super) kind: bool,
    pub(super) f: bool,
    /// Also true if the key is null.
    pub(super) key: bool,
    pub(super) value: bool,
    pub(super) node: bool,
    pub(super) error: bool,
}

/// The properties of a file so far on which later events depend.
#[derive(Debug, Default)]
pub(super) struct FileContext {
    pub(super) clients: Clients,
    pub(super) names: FieldNames,
    /// The index of the next event if it has none of its own.
    pub(super) next: u64,
    /// True if events are lines of a log, false if they are lines of a `history.txt`.
    pub(super) is_logged: Option<bool>,
}

/// The operation of events without `f`, as in Elle's examples.
const TRANSACTION: &str = "txn";

impl<'e> EventBuilder<'e> {
    pub(super) fn new(event: &'e mut Event) -> Self {
        let mut builder = EventBuilder { event, index: None, has: PresentMembers::default(), version_error: None };
        builder.restart();
        builder
    }

    /// Removes all members.
    pub(super) fn restart(&mut self) {
        let event = &mut *self.event;
        event.time = 0;
        event.process = Process::Client(0);
        event.version = None;
        event.extra.clear();

        self.index = None;
        self.has = PresentMembers::default();
        self.version_error = None;
    }

    /// Returns true if it is an event of a client with a member `key`. The members of the nemesis mean nothing.
    pub(super) fn has_client_key(&self) -> bool {
        self.has.key && self.event.process != Process::Nemesis
    }

    /// Takes one member.
    ///
    /// # Errors
    /// A sentence with the expected value.
    pub(super) fn fill(&mut self, name: &str, value: Value, context: &mut FileContext) -> Result<(), String> {
        let event = &mut *self.event;
        let has = &mut self.has;
        match context.names.field(name) {
            "index" => self.index = optional(&value, |number| u64::try_from(number).ok(), "a whole number from 0")?,
            "time" => event.time = time(&value)?,
            "process" if value.is_null() => {}
            "process" => self.process(&as_text(value), context)?,
            "type" => {
                has.kind = true;
                event.kind = text::kind(&as_text(value))?;
            }
            "f" => {
                has.f = !value.is_null();
                event.f = as_text(value);
            }
            "key" => {
                has.key = true;
                event.key = some_text(value);
            }
            "value" => {
                has.value = true;
                event.value = value;
            }
            "node" => {
                has.node = true;
                event.node = some_text(value);
            }
            "error" => {
                has.error = true;
                event.error = some_text(value);
            }
            "version" => match optional(&value, |number| i64::try_from(number).ok(), "an integer") {
                Ok(version) => event.version = version,
                Err(problem) => self.version_error = Some(format!("{name}: {problem}")),
            },
            // As in CSV, where a comma at the end of the header makes a column without a name.
            "" => {}
            other => event.extra.push((other.to_owned(), as_text(value))),
        }

        Ok(())
    }

    /// Sets the process, as it is written in the file.
    ///
    /// # Errors
    /// The text is neither a number nor a name.
    pub(super) fn process(&mut self, written: &str, context: &mut FileContext) -> Result<(), String> {
        let (process, is_name) = context.clients.find(written, None)?;
        self.event.process = process;
        if is_name {
            self.event.extra.push((clients::NAME.to_owned(), written.to_owned()));
        }
        Ok(())
    }

    /// Ends the event. It gets the next index if it has none of its own.
    ///
    /// # Errors
    /// It has no type, or its index is lower than that of the event before.
    pub(super) fn finish(self, context: &mut FileContext) -> Result<(), String> {
        let EventBuilder { event, index, has, version_error } = self;
        if let Some(problem) = version_error.filter(|_| event.process != Process::Nemesis) {
            return Err(problem);
        }
        if !has.kind {
            return Err("the event has no `type`".to_owned());
        }

        let expected = context.next;
        if let Some(index) = index.filter(|&index| index < expected) {
            return Err(format!(
                "expected an index of {expected} or more, found {index}: events are in the order of their index"
            ));
        }

        event.index = index.unwrap_or(expected);
        context.next = event.index.saturating_add(1);
        keep_last(&mut event.extra);

        // The event's memory is reused, so absent members still hold the values of the previous event.
        if !has.f {
            text::refill(&mut event.f, TRANSACTION);
        }

        if !has.value {
            event.value = Value::Null;
        }

        for (has, field) in [(has.key, &mut event.key), (has.node, &mut event.node), (has.error, &mut event.error)] {
            if !has {
                *field = None;
            }
        }

        Ok(())
    }
}

/// Keeps the last of several members with one name, as for the members of the schema.
fn keep_last(extra: &mut Vec<(String, String)>) {
    // Nearly all events have few, which are faster to compare than to hash.
    let few = extra.len() <= 8;
    if few && extra.iter().enumerate().all(|(place, (name, _))| extra[..place].iter().all(|(other, _)| other != name)) {
        return;
    }

    // `retain` keeps the first of each name, so the list is reversed around it.
    let mut seen = HashSet::with_capacity(extra.len());
    extra.reverse();
    extra.retain(|(name, _)| seen.insert(name.clone()));
    extra.reverse();
}

/// Reads nanoseconds, or a date with a time. Jepsen gives operations without a time the time -1.
fn time(value: &Value) -> Result<u64, String> {
    if let Some(moment) = value.as_str().and_then(spelling::moment) {
        return Ok(moment);
    }
    let nanoseconds = |number| if number == -1 { Some(0) } else { u64::try_from(number).ok() };
    Ok(optional(value, nanoseconds, "a whole number of nanoseconds or a date with a time")?.unwrap_or(0))
}

/// Reads an integer in any spelling and converts it with `read`; none if the value is null or blank.
fn optional<T>(value: &Value, read: impl Fn(i128) -> Option<T>, expected: &str) -> Result<Option<T>, String> {
    let number = match value {
        Value::Null => return Ok(None),
        Value::Number(number) => number.as_i64().map(i128::from).or(number.as_u64().map(i128::from)).ok_or(""),
        Value::String(text) if text.trim().is_empty() => return Ok(None),
        Value::String(text) => spelling::whole(text, None),
        _ => Err(""),
    };

    let problem = match number.map(read) {
        Ok(Some(number)) => return Ok(Some(number)),
        Ok(None) | Err("") => String::new(),
        Err(problem) => format!(": {problem}"),
    };
    Err(format!("expected {expected}, found `{value}`{problem}"))
}

/// Returns a text as it is, and any other value as JSON.
pub(super) fn as_text(value: Value) -> String {
    match value {
        Value::String(text) => text,
        Value::Null => String::new(),
        other => other.to_string(),
    }
}

fn some_text(value: Value) -> Option<String> {
    Some(as_text(value)).filter(|text| !text.is_empty())
}
