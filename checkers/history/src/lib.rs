//! Histories: the operations of clients, their results and their times.
//!
//! An [`Event`] is one row; a call and its completion are an [`Operation`]. The order of the events is the order in
//! which they happened; times and indexes are only labels.

mod action;
#[doc(hidden)]
pub mod assumed;
mod by_key;
#[doc(hidden)]
pub mod by_number;
mod calls;
mod clients;
pub mod csv;
mod cursor;
pub mod edn;
mod effect;
mod event_builder;
pub mod foreign;
mod format;
mod independent;
pub mod json;
#[cfg(test)]
#[path = "../tests/schema/mod.rs"]
mod json_schema;
pub mod log;
mod numbers;
mod operation;
#[doc(hidden)]
pub mod order;
pub mod paired;
mod pairing;
mod process;
mod read_error;
mod reading;
mod recording;
#[doc(hidden)]
pub mod rules;
mod schema;
mod selected;
#[doc(hidden)]
pub mod shared_sort;
mod spelling;
mod tape;
mod text;
#[doc(hidden)]
pub mod time_jump;
mod utf16;
mod whole;
mod window;
mod written_values;

#[doc(hidden)]
pub use action::Action;
#[doc(hidden)]
pub use by_key::by_key;
pub use calls::Call;
#[doc(hidden)]
pub use clients::SESSION;
pub use effect::Effect;
pub use format::{Format, Reader};
pub use numbers::json as parse_json;
#[doc(hidden)]
pub use operation::possibly_last;
pub use operation::{HistoryError, Operation, Outcome};
pub use pairing::Pairing;
pub use process::Process;
pub use read_error::{Column, ReadError};
pub use reading::Reading;
pub use recording::Recording;
use serde::{Deserialize, Serialize};
use serde_json::Value;
pub use tape::Tape;

/// The fields beside those of the schema that readers or checkers use.
#[doc(hidden)]
pub const USED_EXTRAS: [&str; 9] = [
    "user",
    "snapshot",
    "final?",
    "seek-to-beginning?",
    "rebalance-log",
    "rules",
    "left-out",
    rules::RESOLUTION,
    clients::NAME,
];

/// Returns the form in which a name is compared with the keys of a map. A keyword of EDN has its colon only as a value.
#[doc(hidden)]
pub fn member_name(name: &str) -> &str {
    name.trim_start_matches(':')
}

/// Returns true for `false`, also as the text that it is in a log whose values are plain text.
#[inline]
#[doc(hidden)]
pub fn is_false(value: &Value) -> bool {
    match value {
        Value::Bool(flag) => !flag,
        Value::String(text) => text.eq_ignore_ascii_case("false"),
        _ => false,
    }
}

/// One row of a history: the call or the completion of an operation, or an action of the nemesis.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Position in the history, dense from 0.
    pub index: u64,
    /// Nanoseconds since the start of the run, monotonic.
    pub time: u64,
    /// The client or the nemesis.
    pub process: Process,
    /// A call, or the outcome of one.
    #[serde(rename = "type")]
    pub kind: Kind,
    /// The operation's or fault's name.
    pub f: String,
    /// The object, if the workload has several.
    pub key: Option<String>,
    /// Argument or result; `null` if there is none.
    pub value: Value,
    /// The node that got the request; in a completion, the one that answered.
    pub node: Option<String>,
    /// The reason for `fail` and `info`, as a short token.
    pub error: Option<String>,
    /// The system's own number for the order of operations: zxid, revision, fencing token.
    pub version: Option<i64>,
    /// Columns that the schema does not know, kept in their order.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extra: Vec<(String, String)>,
}

impl Event {
    /// Returns an event without content, to be filled: a call by client 0 at the beginning.
    #[must_use]
    pub fn empty() -> Event {
        Event {
            index: 0,
            time: 0,
            process: Process::Client(0),
            kind: Kind::Invoke,
            f: String::new(),
            key: None,
            value: Value::Null,
            node: None,
            error: None,
            version: None,
            extra: Vec::new(),
        }
    }

    /// Copies another event into its memory, which a derived `clone_from` does not do.
    #[doc(hidden)]
    pub fn copy_from(&mut self, other: &Event) {
        let Event { index, time, process, kind, f, key, value, node, error, version, extra } = self;
        *index = other.index;
        *time = other.time;
        *process = other.process;
        *kind = other.kind;
        *version = other.version;

        f.clone_from(&other.f);
        key.clone_from(&other.key);
        value.clone_from(&other.value);
        node.clone_from(&other.node);
        error.clone_from(&other.error);
        extra.clone_from(&other.extra);
    }

    /// Returns a field that the schema does not know, unless it is empty.
    #[doc(hidden)]
    pub fn extra_field(&self, name: &str) -> Option<&str> {
        self.extra.iter().find(|(field, text)| field == name && !text.is_empty()).map(|(_, text)| text.as_str())
    }

    /// Returns the name of its client, if the file has given it one.
    #[must_use]
    pub fn client_name(&self) -> Option<&str> {
        self.extra_field(clients::NAME)
    }

    /// Returns the process that stands for its client. A client of a [log] that has several calls pending at once needs
    /// several processes, and these share one session. Within a session, an operation precedes those that are called
    /// after it has returned.
    #[doc(hidden)]
    pub fn session(&self) -> Process {
        self.extra_field(SESSION).and_then(|first| first.parse().ok()).map_or(self.process, Process::Client)
    }

    /// Returns true if it is marked as one of the final reads, which decide about systems that only converge.
    #[doc(hidden)]
    pub fn is_final(&self) -> bool {
        self.extra_field("final?") == Some("true")
    }
}

/// The type of an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Kind {
    /// The call of an operation.
    Invoke,
    /// The operation succeeded.
    Ok,
    /// The operation certainly did not happen.
    Fail,
    /// The outcome is unknown.
    Info,
}

impl Kind {
    /// Returns its name in a file.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Kind::Invoke => "invoke",
            Kind::Ok => "ok",
            Kind::Fail => "fail",
            Kind::Info => "info",
        }
    }
}

impl std::fmt::Display for Kind {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.pad(self.name())
    }
}

/// A whole history, in order.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct History {
    /// Its events.
    pub events: Vec<Event>,
}

impl History {
    /// Checks the rules of the schema: indexes are dense from 0, times never go back, and calls pair with completions.
    ///
    /// Checkers do not demand the first two, so that a part of a file can still be judged.
    ///
    /// # Errors
    /// The first event that breaks a rule.
    pub fn check(&self) -> Result<(), HistoryError> {
        let mut time = 0;
        for (position, event) in self.events.iter().enumerate() {
            if event.index != position as u64 {
                return Err(HistoryError::Index { expected: position as u64, found: event.index });
            }
            if event.time < time {
                return Err(HistoryError::Time { index: event.index, before: time, found: event.time });
            }

            time = event.time;
        }

        self.operations().map(|_| ())
    }

    /// Returns the clients' calls, paired with their completions, in the order of the calls. The events of the nemesis
    /// are left out. A call without a completion has an unknown outcome.
    ///
    /// # Errors
    /// The first event that does not pair: a completion without a call, or a call while another is open.
    pub fn operations(&self) -> Result<Vec<Operation<'_>>, HistoryError> {
        operation::pair(&self.events)
    }
}

impl FromIterator<Event> for History {
    fn from_iter<I: IntoIterator<Item = Event>>(events: I) -> Self {
        History { events: events.into_iter().collect() }
    }
}
