//! Logs: operations with the times at which they began and ended, from any number of files, in any order.
//!
//! A [`Mapping`] says what the columns and values of a file mean. A log is kept in memory, in a few dozen bytes for each
//! operation, and is judged by [`log_check`](crate::log_check).

mod binding;
mod causes;
mod details;
mod file_reader;
mod further_expected;
mod further_result;
mod halves;
mod load;
mod mapping;
mod order;
mod otlp;
mod proposal;
mod result_evidence;
mod row;
mod store;
mod survey;
mod table;
mod timeline;
mod times;

use std::io::{self, Write};
use std::ops::Range;

pub use load::LogError;
pub use mapping::{Field, Mapping, Status, TimeUnit, ValueForm};
pub(crate) use store::NONE;
pub use survey::{Survey, WrittenRow, lacks_column, written_rows};
pub use table::{LogFile, Records};
pub(crate) use timeline::Timeline;

use self::causes::ResolvedCauses;
use self::details::{Detail, pack};
use self::store::{LoggedOp, Part, Store};
use self::table::TableKind;
use self::timeline::Converted;
use super::independent::extract_key;
use super::{Event, Format, Kind, Process, rules};
use crate::graph::OpId;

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
#[derive(Debug, Default)]
pub struct OperationLog {
    store: Store,
    files: Vec<FileInfo>,
    clients: Vec<Client>,
    causes: ResolvedCauses,
    /// True if only the name of a column, and numbers that may be ids by chance, say that it has causes.
    has_doubtful_causes: bool,
    nemesis: Vec<Event>,
    /// The fields that are about the whole history.
    declarations: Vec<(String, String)>,
    /// True if values are pairs of key and value.
    is_keyed: bool,
    is_in_order_of_rows: bool,
    /// The unit that times were taken to have, if nobody has named it.
    assumed_unit: Option<TimeUnit>,
    unused_columns: Vec<String>,
    /// What has had no effect, and what was left out.
    notes: Vec<String>,
    damage: Option<LogError>,
}

#[derive(Debug)]
struct FileInfo {
    name: String,
    kind: TableKind,
    ops: Range<OpId>,
}

#[derive(Debug)]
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

    /// Returns the error at which the reading of a file has stopped.
    #[must_use]
    pub fn damage(&self) -> Option<&LogError> {
        self.damage.as_ref()
    }

    /// Returns true if Jepsen's rules apply to it.
    #[must_use]
    pub fn is_jepsen(&self) -> bool {
        self.declarations.iter().any(|(name, text)| name == rules::NAME && text == rules::JEPSEN)
    }

    /// Returns true if its values are split into key and value.
    #[must_use]
    pub fn is_keyed(&self) -> bool {
        self.is_keyed
    }

    /// Writes it as a history of events, which is judged as the log is.
    ///
    /// # Errors
    /// The sink's own, and `InvalidData` if its causes contradict its times.
    pub fn convert<W: Write>(&self, sink: W, to: Format) -> io::Result<()> {
        let order = if self.has_false_causes() { self.order_with(Vec::new(), 0) } else { self.happened_before(0) };
        let timeline = Timeline::tight(self, &order)
            .map_err(|_| io::Error::new(io::ErrorKind::InvalidData, "its causes contradict its times"))?;

        let is_timed = order.has_edges() || timeline.splits_clients();
        to.write(sink, &Converted { timeline, is_timed })
    }

    pub(crate) fn ops(&self) -> Range<OpId> {
        0..self.store.ops.len() as OpId
    }

    pub(crate) fn op(&self, op: OpId) -> &LoggedOp {
        &self.store.ops[op as usize]
    }

    /// Returns true if each operation of the files names its client.
    pub(crate) fn has_clients(&self) -> bool {
        self.store.ops[..self.operation_count()].iter().all(|op| op.client != NONE)
    }

    pub(crate) fn has_causes(&self) -> bool {
        !self.causes.edges.is_empty()
    }

    /// Returns true if times order its operations, and not the rows of a file of events.
    pub(crate) fn has_times(&self) -> bool {
        !self.is_in_order_of_rows
    }

    pub(crate) fn declarations(&self) -> &[(String, String)] {
        &self.declarations
    }

    pub(crate) fn notes(&self) -> &[String] {
        &self.notes
    }

    pub(crate) fn unused_columns(&self) -> &[String] {
        &self.unused_columns
    }

    /// Returns the unit that times were taken to have, if nobody has named it.
    pub(crate) fn assumed_unit(&self) -> Option<&'static str> {
        self.assumed_unit.map(TimeUnit::words)
    }

    /// Returns true if its times were taken for nanoseconds, but may count larger units from 1970.
    pub(crate) fn has_doubtful_unit(&self) -> bool {
        let starts = || self.store.ops.iter().map(|op| op.start);
        let (first, last) = starts().min().zip(starts().max()).unwrap_or_default();
        let is_far_from_zero = (1_000_000_000..100_000_000_000_000_000).contains(&first) && last - first < first / 100;
        self.assumed_unit == Some(TimeUnit::Nanoseconds) && is_far_from_zero
    }

    /// Makes an event the call or the completion of an operation, with the process of its client.
    pub(crate) fn fill(&self, op: OpId, is_completion: bool, event: &mut Event) {
        self.store.fill(op, is_completion, event);
        event.process =
            Process::Client(self.clients.get(self.op(op).client as usize).map_or(0, |client| client.number));
        if self.is_keyed && (op as usize) < self.operation_count() {
            extract_key(event);
        }
    }

    pub(crate) fn remove_earlier_writes(&mut self) {
        self.store.truncate(self.operation_count());
    }

    /// Adds a write that took effect before all operations of the files. Its value is given as JSON.
    pub(crate) fn add_earlier_write(&mut self, key: &str, value: &str) {
        let mut details = Vec::new();
        pack(&mut details, Detail::Value, value);

        let f = self.store.names.number("write");
        let key = self.store.keys.number(key);
        let (start, end, outcome) = (BEFORE_ALL, BEFORE_ALL, Kind::Ok);
        let op = LoggedOp {
            start,
            end,
            details_end: 0,
            client: NONE,
            clock: NONE,
            f,
            key,
            line: 0,
            outcome,
            part: Part::Whole,
        };
        self.store.push(op, &details);
    }

    pub(crate) fn client_name(&self, client: u32) -> Option<String> {
        let Client { name, file, .. } = self.clients.get(client as usize)?;
        Some(file.map_or_else(|| name.clone(), |file| format!("{name} of {}", self.files[file].name)))
    }

    fn file_of(&self, op: OpId) -> usize {
        self.files.partition_point(|file| file.ops.end <= op)
    }

    /// Returns the rows of an operation: its own, or those of its call and its completion.
    pub(crate) fn rows(&self, op: OpId) -> Vec<RowPlace> {
        let file = self.file_of(op);
        let end_line = self.store.detail(op, Detail::EndLine).and_then(|line| line.parse().ok());
        let lines = [u64::from(self.op(op).line)].into_iter().chain(end_line);
        lines.filter(|_| file < self.files.len()).map(|line| RowPlace { file, line }).collect()
    }

    /// Names the place of an operation: `line 3 of web-2.csv`.
    pub(crate) fn place(&self, op: OpId) -> String {
        let rows = self.rows(op);
        let Some(FileInfo { name, kind, .. }) = rows.first().map(|row| &self.files[row.file]) else {
            return "before the history began".to_owned();
        };

        let lines: Vec<String> = rows.iter().map(|row| row.line.to_string()).collect();
        let plural = if lines.len() > 1 { "s" } else { "" };
        let file = if self.files.len() > 1 { format!(" of {name}") } else { String::new() };
        format!("{}{plural} {}{file}", kind.unit(), lines.join(" and "))
    }
}
