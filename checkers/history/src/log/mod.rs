//! Logs: operations with the times at which they began and ended, from any number of files, in any order.
//!
//! A [`Mapping`] says what the columns and values of a file mean. A log is kept in memory, in a few dozen bytes for each
//! operation, and is judged by `log_check`.

mod binding;
mod bodies;
mod causes;
mod client_order;
mod conversion;
mod details;
mod file_contents;
mod file_reader;
mod halves;
mod late_files;
mod lines;
mod load;
mod mapping;
mod order;
mod otlp;
mod pattern;
mod proposal;
mod relays;
mod resolution;
mod row;
mod sessions;
mod store;
mod survey;
mod table;
mod timeline;
mod times;
mod totals;
mod units;
mod unlogged;
mod unnamed_columns;
mod widening;

use std::ops::Range;
use std::sync::{Arc, OnceLock};

#[doc(hidden)]
pub use client_order::ClientTrust;
pub use load::LogError;
pub use mapping::{ClockOwner, Field, Mapping, Resolution, Rule, Status, TimeUnit, ValueForm};
pub use pattern::Pattern;
#[doc(hidden)]
pub use proposal::KeyQuestion;
use serde_json::Value;
#[doc(hidden)]
pub use sessions::{EventTimes, WithSessions};
pub(crate) use store::NONE;
pub use survey::{Survey, WrittenRow, lacks_column, written_rows};
pub use table::{LogFile, Records};
#[doc(hidden)]
pub use timeline::Timeline;

use self::causes::ResolvedCauses;
use self::details::{Detail, pack};
use self::relays::Relay;
use self::store::{LoggedOp, Store};
use self::table::TableKind;
use self::units::UnitGuess;
use super::independent::extract_key;
use super::{Event, Process, clients, rules};
use crate::assumed::Assumed;
use crate::order::{ANY_SKEW, OpId};

/// The time of the writes that stand for unknown initial values: before all others, by any clock.
const BEFORE_ALL: i64 = i64::MIN / 2;

/// Options for reading a log.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct LogReading {
    /// What its columns and values mean.
    pub mapping: Mapping,
    /// True if events are ordered by their times. Otherwise a file with a row for each event is in their order.
    pub orders_by_time: bool,
    /// As [`Reading::keyed`](super::Reading::keyed).
    pub keyed: Option<bool>,
    /// True if the columns that no checker reads are kept, too.
    pub keeps_all_columns: bool,
}

/// The operations of one or more files.
#[derive(Clone, Debug, Default)]
pub struct OperationLog {
    store: Store,
    files: Vec<FileInfo>,
    clients: Vec<Client>,
    causes: ResolvedCauses,
    relays: Vec<Relay>,
    /// True if only the name of a column, and numbers that may be ids by chance, say that it has causes.
    has_doubtful_causes: bool,
    nemesis: Vec<Event>,
    /// The fields that are about the whole history.
    declarations: Vec<(String, String)>,
    /// True if values are pairs of key and value.
    is_keyed: bool,
    is_in_order_of_rows: bool,
    /// The completion at which that order contradicts the times.
    time_jump: Option<RowPlace>,
    /// Kept by [`OperationLog::first_start`].
    first_start: OnceLock<u64>,
    unit_guess: Option<UnitGuess>,
    /// The finest [resolution] of its times.
    tick: i64,
    /// As [`Mapping::sequential_clients`].
    sequential_clients: Option<bool>,
    /// Which doubtful [order of clients](client_order) counts.
    client_trust: ClientTrust,
    has_assumed_clocks: bool,
    /// True if a call and its completion are in different files.
    has_ops_across_files: bool,
    /// True if a write was taken for a `cas`.
    has_conditional_writes: bool,
    has_unlogged_writes: bool,
    unused_columns: Vec<String>,
    /// What its columns were taken to mean.
    assumed: Vec<Assumed>,
    /// What has had no effect, and what was left out.
    notes: Vec<String>,
    damage: Option<Arc<LogError>>,
}

#[derive(Clone, Debug)]
struct FileInfo {
    name: String,
    kind: TableKind,
    ops: Range<OpId>,
}

#[derive(Clone, Debug)]
struct Client {
    name: String,
    /// Its file, if another one has a client of the same name.
    file: Option<usize>,
    /// The number of its process.
    number: u64,
}

/// The row of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct RowPlace {
    /// The number of the file among those that were read.
    pub file: usize,
    /// The line, or the number of the row in a format without lines.
    pub line: u64,
}

impl OperationLog {
    /// Returns the number of operations.
    #[must_use]
    pub fn operation_count(&self) -> usize {
        self.files.last().map_or(0, |file| file.ops.end as usize)
    }

    /// Returns the error at which the reading of a file has stopped, or the reason why its rows are no history.
    #[must_use]
    pub fn damage(&self) -> Option<&LogError> {
        self.damage.as_deref()
    }

    /// Returns true if Jepsen's rules apply to it.
    #[must_use]
    pub fn is_jepsen(&self) -> bool {
        rules::are_among(rules::JEPSEN, &self.declarations)
    }

    /// Returns true if its values are split into key and value.
    #[must_use]
    pub fn is_keyed(&self) -> bool {
        self.is_keyed
    }

    #[doc(hidden)]
    pub fn ops(&self) -> Range<OpId> {
        0..self.store.ops.len() as OpId
    }

    #[doc(hidden)]
    pub fn op(&self, op: OpId) -> &LoggedOp {
        &self.store.ops[op as usize]
    }

    /// Returns true if each operation of the files names its client.
    #[doc(hidden)]
    pub fn has_clients(&self) -> bool {
        self.store.ops[..self.operation_count()].iter().all(|op| op.client != NONE)
    }

    #[doc(hidden)]
    pub fn has_causes(&self) -> bool {
        !self.causes.edges.is_empty()
    }

    /// Returns true if times order its operations, and not the rows of a file of events.
    #[doc(hidden)]
    pub fn has_times(&self) -> bool {
        !self.is_in_order_of_rows
    }

    #[doc(hidden)]
    pub fn declarations(&self) -> &[(String, String)] {
        &self.declarations
    }

    /// Returns what its columns and values were taken to mean, although nobody has said so.
    #[must_use]
    pub fn assumed(&self) -> &[Assumed] {
        &self.assumed
    }

    /// Returns true if its operations have both keys and versions.
    #[doc(hidden)]
    pub fn has_keyed_versions(&self) -> bool {
        let has_keys = self.is_keyed || self.store.keys.len() > 0;
        has_keys && self.has_versions()
    }

    /// Returns true if any of its operations has a version.
    #[doc(hidden)]
    pub fn has_versions(&self) -> bool {
        self.ops().any(|op| self.store.detail(op, Detail::Version).is_some())
    }

    /// Returns the operations that have the word `false` anywhere, without parsing their values.
    #[doc(hidden)]
    pub fn ops_with_false(&self) -> Vec<OpId> {
        let has_false = |bytes: &[u8]| {
            let mut words = memchr::memchr2_iter(b'f', b'F', bytes).filter_map(|at| bytes.get(at..at + 5));
            words.any(|word| word.eq_ignore_ascii_case(b"false"))
        };
        self.ops().filter(|op| has_false(self.store.details(*op))).collect()
    }

    /// Returns true if the row of an operation has one value, which stands for both its argument and its answer.
    #[doc(hidden)]
    pub fn has_one_value(&self, op: OpId) -> bool {
        !self.is_earlier_write(op) && details::has_one_value(self.store.details(op))
    }

    #[doc(hidden)]
    pub fn notes(&self) -> &[String] {
        &self.notes
    }

    #[doc(hidden)]
    pub fn unused_columns(&self) -> &[String] {
        &self.unused_columns
    }

    /// Names the completion at which the order of its rows contradicts their times.
    #[doc(hidden)]
    pub fn time_jump(&self) -> Option<String> {
        self.time_jump.map(|row| self.place_of(&[row]))
    }

    /// Makes an event the call or the completion of an operation, with the process of its client.
    #[doc(hidden)]
    pub fn fill(&self, op: OpId, is_completion: bool, event: &mut Event) {
        self.store.fill(op, is_completion, event);
        event.process =
            Process::Client(self.clients.get(self.op(op).client as usize).map_or(0, |client| client.number));

        // An earlier write has no time. One long before the log would stretch the axis of a drawing.
        if self.is_earlier_write(op) {
            event.time = self.first_start();
        } else if self.is_keyed {
            extract_key(event);
        }
    }

    /// Returns the time at which the first operation of the files began.
    fn first_start(&self) -> u64 {
        let starts = self.ops().take(self.operation_count()).map(|op| self.op(op).start);
        *self.first_start.get_or_init(|| starts.min().unwrap_or(0).max(0).unsigned_abs())
    }

    /// Returns the call and the completion of an operation.
    #[doc(hidden)]
    pub fn events_of(&self, op: OpId) -> [Event; 2] {
        [false, true].map(|is_completion| {
            let mut event = Event::empty();
            self.fill(op, is_completion, &mut event);
            event
        })
    }

    #[doc(hidden)]
    pub fn remove_earlier_writes(&mut self) {
        self.store.truncate(self.operation_count());
    }

    /// Adds a write that took effect before all operations of the files. Its value is given as JSON.
    #[doc(hidden)]
    pub fn add_earlier_write(&mut self, key: &str, value: &str) {
        self.add_earlier("write", key, value, BEFORE_ALL);
    }

    /// Adds operations with these arguments, which took effect one after another and before all those of the files.
    #[doc(hidden)]
    pub fn add_earlier_sequence(&mut self, f: &str, key: &str, arguments: &[Value]) {
        // They lie as far apart as they can, so that no skew makes them concurrent.
        let gap = ANY_SKEW / 2 / arguments.len().max(1) as i64;
        for (number, argument) in (0..).zip(arguments) {
            self.add_earlier(f, key, &argument.to_string(), BEFORE_ALL + number * gap);
        }
    }

    fn add_earlier(&mut self, f: &str, key: &str, value: &str, time: i64) {
        let mut details = Vec::new();
        pack(&mut details, Detail::Value, value);

        let f = self.store.names.number(f);
        let key = self.store.keys.number(key);
        self.store.push(LoggedOp { f, key, ..LoggedOp::between(time, time) }, &details);
    }

    /// Returns true for a write that no row has, and that stands for the first value of its key.
    #[doc(hidden)]
    pub fn is_earlier_write(&self, op: OpId) -> bool {
        op as usize >= self.operation_count()
    }

    #[doc(hidden)]
    pub fn client_name(&self, client: u32) -> Option<String> {
        let Client { name, file, .. } = self.clients.get(client as usize)?;
        Some(file.map_or_else(|| name.clone(), |file| format!("{name} of {}", self.files[file].name)))
    }

    /// Returns a name that was taken for different clients in different files, if there is one.
    #[doc(hidden)]
    pub fn namesake(&self) -> Option<&str> {
        self.clients.iter().find(|client| client.file.is_some()).map(|client| client.name.as_str())
    }

    /// Gives an event the name of the client of an operation, unless that is the number of its process.
    #[doc(hidden)]
    pub fn name_client(&self, op: OpId, event: &mut Event) {
        let name = if self.is_earlier_write(op) {
            Some("before the log".to_owned())
        } else {
            self.client_name(self.op(op).client)
        };

        if let Some(name) = name.filter(|name| *name != event.process.to_string()) {
            event.extra.push((clients::NAME.to_owned(), name));
        }
    }

    fn file_of(&self, op: OpId) -> usize {
        self.files.partition_point(|file| file.ops.end <= op)
    }

    /// Returns the rows of an operation: its own, or those of its call and its completion.
    #[doc(hidden)]
    pub fn rows(&self, op: OpId) -> Vec<RowPlace> {
        if let Some(relay) = self.relay(op) {
            return vec![relay.row];
        }

        let file = self.file_of(op);
        let end_line = self.store.detail(op, Detail::EndLine).and_then(|line| line.parse().ok());
        let lines = [u64::from(self.op(op).line)].into_iter().chain(end_line);
        lines.filter(|_| file < self.files.len()).map(|line| RowPlace { file, line }).collect()
    }

    /// Names the place of an operation: `line 3 of web-2.csv`.
    #[doc(hidden)]
    pub fn place(&self, op: OpId) -> String {
        self.place_of(&self.rows(op))
    }

    fn place_of(&self, rows: &[RowPlace]) -> String {
        let Some(FileInfo { name, kind, .. }) = rows.first().map(|row| &self.files[row.file]) else {
            return "before the history began".to_owned();
        };

        let lines: Vec<String> = rows.iter().map(|row| row.line.to_string()).collect();
        let plural = if lines.len() > 1 { "s" } else { "" };
        let file = if self.files.len() > 1 { format!(" of {name}") } else { String::new() };
        format!("{}{plural} {}{file}", kind.unit(), lines.join(" and "))
    }
}
