//! Turns the rows of one file into operations.

use std::collections::{BTreeMap, BTreeSet};

use super::LogReading;
use super::binding::{Binding, place};
use super::causes::Causes;
use super::details::{Detail, pack};
use super::mapping::{Field, IGNORE, Status, name_if_absent};
use super::row::MappedRow;
use super::store::{LoggedOp, Names, Part, Store};
use super::table::{Columns, TableKind, TableRow};
use super::times::{LATEST, TimeForms};
use crate::history::{Event, Kind, Process, ReadError, rules};

/// The most names of ignored rows that are counted one by one.
const MAX_IGNORED_NAMES: usize = 8;

/// What was read of one file.
#[derive(Clone, Debug, Default)]
pub(super) struct FileContents {
    pub(super) kind: TableKind,
    pub(super) store: Store,
    pub(super) clients: Names,
    pub(super) causes: Causes,
    pub(super) nemesis: Vec<Event>,
    /// The fields of the first row that are about the whole history.
    pub(super) declarations: Vec<(String, String)>,
    pub(super) times: TimeForms,
    pub(super) columns: Columns,
    pub(super) has_keys: bool,
    /// True if the rows are events, and their times were adjusted to their order.
    pub(super) is_in_order_of_rows: bool,
    pub(super) unused_columns: BTreeSet<String>,
    /// The column `expected`, unless the mapping names it.
    pub(super) expected_column: Option<String>,
    /// True if a `cas` has its old value only there.
    pub(super) needs_expected: bool,
    /// The number of rows that the mapping leaves out, by the names of their operations.
    pub(super) ignored: BTreeMap<String, usize>,
    /// The keys of the mapping's operations that a row has had.
    pub(super) used_operations: BTreeSet<String>,
}

#[derive(Clone)]
pub(super) struct FileReader<'r> {
    reading: &'r LogReading,
    ignores_result: bool,
    binding: Binding,
    collector: Collector,
}

/// The operations so far.
#[derive(Clone, Default)]
struct Collector {
    contents: FileContents,
    /// True if each row is an event, false if it is an operation. The first row of a client decides.
    has_events: Option<bool>,
    /// The time of the last event, if events are ordered by their rows.
    last_time: Option<i64>,
    /// The details of the current row.
    details: Vec<u8>,
}

impl<'r> FileReader<'r> {
    pub(super) fn new(reading: &'r LogReading) -> FileReader<'r> {
        FileReader { reading, ignores_result: false, binding: Binding::default(), collector: Collector::default() }
    }

    /// Returns true if this row brings new columns, and `result` is among them with a `value` that is or may come.
    pub(super) fn gains_result(&self, row: &TableRow<'_>) -> bool {
        if self.binding.width == row.columns.len() {
            return false;
        }

        let binding = Binding::new(row.columns, &self.reading.mapping, row.kind);
        binding.get(Field::Result).is_some() && (binding.get(Field::Value).is_some() || row.kind != TableKind::Csv)
    }

    /// Returns a copy that takes `result` for a further column, from the next row with new columns on.
    pub(super) fn without_result(&self) -> FileReader<'r> {
        FileReader { ignores_result: true, ..self.clone() }
    }

    pub(super) fn mapped<'m>(&'m self, row: &'m TableRow<'m>) -> MappedRow<'m> {
        MappedRow { row, binding: &self.binding, reading: self.reading }
    }

    pub(super) fn push(&mut self, row: &TableRow<'_>) -> Result<(), ReadError> {
        let is_first = self.binding.width == 0;
        let has_new_columns = self.binding.width != row.columns.len();
        if has_new_columns {
            self.binding = Binding::new(row.columns, &self.reading.mapping, row.kind);
            if self.ignores_result {
                self.binding.ignore(Field::Result);
            }
        }

        let mapped = MappedRow { row, binding: &self.binding, reading: self.reading };
        if has_new_columns {
            self.collector.contents.note_columns(&mapped, is_first)?;
        }
        self.collector.push(&mapped)
    }

    pub(super) fn finish(self) -> FileContents {
        self.collector.contents
    }
}

impl FileContents {
    fn note_columns(&mut self, mapped: &MappedRow<'_>, is_first: bool) -> Result<(), ReadError> {
        let MappedRow { row, binding, reading } = *mapped;

        // Records need not have all members, so theirs are known only at the end.
        let missing = reading.mapping.columns.values().find(|name| place(row.columns, name).is_none());
        if let Some(name) = missing.filter(|_| row.kind == TableKind::Csv) {
            return Err(mapped.no_column(name));
        }

        self.kind = row.kind;
        self.columns.clone_from(row.columns);
        self.has_keys |= binding.get(Field::Key).is_some() || row.kind == TableKind::Events;
        self.unused_columns = binding.unused.iter().map(|at| row.columns[*at].clone()).collect();

        let is_named = reading.mapping.columns.contains_key(&Field::Expected);
        self.expected_column = binding.get(Field::Expected).filter(|_| !is_named).map(|at| row.columns[at].clone());

        let extras = binding.extras.iter().map(|at| (row.columns[*at].clone(), row.text(*at).into_owned()));
        self.declarations
            .extend(extras.filter(|(name, text)| is_first && rules::is_declaration(name) && !text.is_empty()));
        Ok(())
    }

    /// Returns the name that the mapping gives to the operation of a row.
    fn operation<'n>(&mut self, mapped: &MappedRow<'n>, written: &'n str) -> Result<&'n str, ReadError> {
        if let Some((key, name)) = mapped.reading.mapping.operation(written) {
            if !self.used_operations.contains(key) {
                self.used_operations.insert(key.clone());
            }
            return Ok(name);
        }

        match mapped.binding.get(Field::F) {
            None => Err(mapped.no_column(mapped.reading.mapping.columns.get(&Field::F).map_or("f", String::as_str))),
            Some(_) => Ok(written),
        }
    }

    fn ignore(&mut self, mapped: &MappedRow<'_>, written: &str) {
        let is_counted = self.ignored.len() < MAX_IGNORED_NAMES || self.ignored.contains_key(written);
        *self.ignored.entry(if is_counted { written } else { "…" }.to_owned()).or_default() += 1;

        // A row that is no operation still passes on the order of its causes.
        self.add_causes(mapped);
    }

    /// Returns the operation of a row as it is called, with an unknown outcome.
    fn call(&mut self, mapped: &MappedRow<'_>, name: &str, client: &str, start: i64) -> LoggedOp {
        LoggedOp {
            start,
            end: start,
            details_end: 0,
            client: self.clients.number(client),
            clock: self.store.clocks.number(&mapped.text(Field::Clock)),
            f: self.store.names.number(name),
            key: self.store.keys.number(&mapped.text(Field::Key)),
            line: u32::try_from(mapped.row.line).unwrap_or(u32::MAX),
            outcome: Kind::Info,
            part: Part::Whole,
        }
    }

    /// Records the causes of a row, and returns its number among the rows that have an id or causes.
    fn add_causes(&mut self, mapped: &MappedRow<'_>) -> Option<u32> {
        // A later record may be the first with causes, while a table shows at once that it has none.
        if mapped.row.kind == TableKind::Csv && mapped.binding.get(Field::After).is_none() {
            return None;
        }

        let id = mapped.text(Field::Id);
        let after = mapped.text(Field::After);
        (!id.is_empty() || !after.is_empty()).then(|| self.causes.add(&id, &after))
    }

    fn add(&mut self, op: LoggedOp, details: &[u8], id: Option<u32>) {
        let number = self.store.push(op, details);
        self.causes.assign(id, number);
    }
}

impl Collector {
    fn push(&mut self, mapped: &MappedRow<'_>) -> Result<(), ReadError> {
        let written = mapped.text(Field::F);
        let name = self.contents.operation(mapped, &written)?;
        if name == IGNORE {
            self.contents.ignore(mapped, &written);
            return Ok(());
        }

        let client = mapped.client();
        let status = mapped.status(&written)?;
        if client.trim_start_matches(':').eq_ignore_ascii_case("nemesis") {
            return self.push_nemesis(mapped, name, status);
        }

        let has = |field| mapped.binding.get(field).is_some();
        let has_moments = || has(Field::Time) && ![Field::Start, Field::End, Field::Duration].into_iter().any(has);
        let has_events = *self.has_events.get_or_insert_with(|| status == Status::Invoke || has_moments());

        // Only a completion may leave the name to its call.
        if name.is_empty() && (!has_events || status == Status::Invoke) {
            return Err(mapped.row.error(mapped.binding.get(Field::F), "the row names no operation"));
        }

        self.details.clear();
        match (has_events, status) {
            (true, _) => self.push_event(mapped, name, &client, status),
            (false, Status::Invoke) => {
                let problem = "expected `ok`, `fail` or `info`: with `start` and `end` a row is a whole operation";
                Err(mapped.row.error(mapped.binding.get(Field::Type), problem))
            }
            (false, _) => self.push_operation(mapped, name, &client, status),
        }
    }

    fn push_operation(
        &mut self,
        mapped: &MappedRow<'_>,
        name: &str,
        client: &str,
        status: Status,
    ) -> Result<(), ReadError> {
        let (start, end) = mapped.interval(&mut self.contents.times)?;
        if end.is_none() && status != Status::Info {
            let at = mapped.binding.get(Field::End).or(mapped.binding.get(Field::Duration));
            return Err(mapped
                .row
                .error(at, "expected the end of the operation, found nothing; only `info` may lack one"));
        }

        let name = match status {
            Status::Absent => {
                name_if_absent(name).map_err(|why| mapped.row.error(mapped.binding.get(Field::Type), why))?
            }
            _ => mapped.pack_values(&mut self.details, name).map(|()| name)?,
        };
        mapped.pack_others(&mut self.details)?;

        // A `cas` that has failed may have been logged without its values.
        let may_have_acted = status.kind() != Kind::Fail;
        self.contents.needs_expected = self.contents.needs_expected || may_have_acted && mapped.needs_expected(name);

        let is_refused = status == Status::Ok && mapped.is_refused_cas(name);
        let op = LoggedOp {
            end: end.unwrap_or(start),
            outcome: if is_refused { Kind::Fail } else { status.kind() },
            ..self.contents.call(mapped, name, client, start)
        };
        let id = self.contents.add_causes(mapped);
        self.contents.add(op, &self.details, id);
        Ok(())
    }

    fn push_event(
        &mut self,
        mapped: &MappedRow<'_>,
        name: &str,
        client: &str,
        status: Status,
    ) -> Result<(), ReadError> {
        let time = self.event_time(mapped)?;
        let (part, column, detail) = match status {
            Status::Invoke => (Part::Call, mapped.value_column(Field::Argument), Detail::Argument),
            Status::Absent => (Part::Absence, None, Detail::Result),
            _ => (Part::Completion, mapped.value_column(Field::Result), Detail::Result),
        };

        mapped.pack_value(&mut self.details, column, detail)?;
        mapped.pack_others(&mut self.details)?;
        if let Some(id) = mapped.bond(client) {
            pack(&mut self.details, Detail::Bond, &id);
        }

        // A call keeps its unknown outcome unless a completion is found.
        let call = self.contents.call(mapped, name, client, time);
        let op = if part == Part::Call {
            LoggedOp { part, ..call }
        } else {
            LoggedOp { part, outcome: status.kind(), ..call }
        };
        let id = if part == Part::Call { self.contents.add_causes(mapped) } else { None };
        self.contents.add(op, &self.details, id);
        Ok(())
    }

    fn push_nemesis(&mut self, mapped: &MappedRow<'_>, name: &str, status: Status) -> Result<(), ReadError> {
        let mut event = Event { process: Process::Nemesis, f: name.to_owned(), ..Event::empty() };
        event.value = mapped.binding.get(Field::Value).and_then(|at| mapped.parsed(at).ok()).unwrap_or_default();

        let is_span = self.has_events != Some(true) && mapped.binding.get(Field::Start).is_some();
        let (start, end) =
            if is_span { mapped.interval(&mut self.contents.times)? } else { (self.event_time(mapped)?, None) };
        if end.is_some() {
            self.contents.nemesis.push(Event { time: start as u64, ..event.clone() });
        }

        self.contents.nemesis.push(Event { time: end.unwrap_or(start) as u64, kind: status.kind(), ..event });
        Ok(())
    }

    /// Returns the time of an event. Unless the times order the events, it is adjusted so that the rows do.
    fn event_time(&mut self, mapped: &MappedRow<'_>) -> Result<i64, ReadError> {
        let time = mapped.time(&mut self.contents.times, Field::Time)?;
        let is_timed = |(name, text): &(String, String)| name == rules::NAME && text == rules::INTERVALS;
        if mapped.reading.orders_by_time || self.contents.declarations.iter().any(is_timed) {
            // The events of other formats have no time where it is 0.
            let time = time.or((mapped.row.kind == TableKind::Events && mapped.row.line == 0).then_some(0));
            return time.ok_or_else(|| mapped.row.error(None, "the event has no `time` by which it could be ordered"));
        }

        let time = time.unwrap_or(0).max(self.last_time.map_or(0, |last| last + 1)).min(LATEST);
        self.contents.is_in_order_of_rows = true;
        self.last_time = Some(time);
        Ok(time)
    }
}
