//! Turns the rows of one file into operations.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use rustc_hash::FxHashMap;
use serde_json::Value;

use super::LogReading;
use super::binding::{Binding, place};
use super::causes::Causes;
use super::details::{Detail, pack, pack_extra};
use super::mapping::{Field, IGNORE, Status, ValueForm};
use super::store::{LoggedOp, Names, Store};
use super::table::{Columns, TableKind, TableRow, ValueCell};
use super::times::{self, LATEST, TimeForms};
use crate::history::{Event, Kind, Process, ReadError, clients, csv, rules, spelling, text};

/// The most names of ignored rows that are counted one by one.
const MAX_IGNORED_NAMES: usize = 8;

/// What was read of one file.
#[derive(Debug, Default)]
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
    /// The number of rows that the mapping leaves out, by the names of their operations.
    pub(super) ignored: BTreeMap<String, usize>,
    /// The keys of the mapping's operations that a row has had.
    pub(super) used_operations: BTreeSet<String>,
}

/// A call whose completion has a row of its own.
struct PendingCall {
    op: LoggedOp,
    details: Vec<u8>,
    /// The number of its row's id.
    id: Option<u32>,
}

pub(super) struct FileReader<'r> {
    reading: &'r LogReading,
    binding: Binding,
    contents: FileContents,
    /// True if each row is an event, false if it is an operation. The first row of a client decides.
    has_events: Option<bool>,
    pending: FxHashMap<Box<str>, PendingCall>,
    /// The time of the last event, if events are ordered by their rows.
    last_time: i64,
    details: Vec<u8>,
}

impl<'r> FileReader<'r> {
    pub(super) fn new(reading: &'r LogReading) -> FileReader<'r> {
        FileReader {
            reading,
            binding: Binding::default(),
            contents: FileContents::default(),
            has_events: None,
            pending: FxHashMap::default(),
            last_time: -1,
            details: Vec::new(),
        }
    }

    pub(super) fn push(&mut self, row: &TableRow<'_>) -> Result<(), ReadError> {
        if self.binding.width != row.columns.len() {
            self.bind(row)?;
        }

        let written = self.text(row, Field::F);
        let name = self.operation(row, &written)?;
        if name == IGNORE {
            self.ignore(row, &written);
            return Ok(());
        }

        let client = self.client(row);
        let status = self.status(row, &written)?;
        if client.trim_start_matches(':').eq_ignore_ascii_case("nemesis") {
            return self.push_nemesis(row, name, status);
        }

        match (*self.has_events.get_or_insert(status == Status::Invoke), status) {
            (true, _) => self.push_event(row, name, &client, status),
            (false, Status::Invoke) => {
                let problem = "expected `ok`, `fail` or `info`: with `start` and `end` a row is a whole operation";
                Err(row.error(self.binding.get(Field::Type), problem))
            }
            (false, _) => self.push_operation(row, name, &client, status),
        }
    }

    /// Returns the contents. Calls without a completion have an unknown outcome.
    pub(super) fn finish(mut self) -> FileContents {
        let mut pending: Vec<PendingCall> = self.pending.into_values().collect();
        pending.sort_by_key(|call| call.op.line);
        for PendingCall { op, details, id } in pending {
            let number = self.contents.store.push(op, &details);
            self.contents.causes.assign(id, number);
        }
        self.contents
    }

    fn bind(&mut self, row: &TableRow<'_>) -> Result<(), ReadError> {
        let mapping = &self.reading.mapping;
        let is_first = self.binding.width == 0;
        self.binding = Binding::new(row.columns, mapping, row.kind);

        // Records need not have all members, so theirs are known only at the end.
        let missing = mapping.columns.values().find(|name| place(row.columns, name).is_none());
        if let Some(name) = missing.filter(|_| row.kind == TableKind::Csv) {
            return Err(no_column(row, name));
        }

        let contents = &mut self.contents;
        contents.kind = row.kind;
        contents.columns.clone_from(row.columns);
        contents.has_keys |= self.binding.get(Field::Key).is_some() || row.kind == TableKind::Events;
        contents.unused_columns = self.binding.unused.iter().map(|at| row.columns[*at].clone()).collect();

        let extras = self.binding.extras.iter().map(|at| (row.columns[*at].clone(), row.text(*at).into_owned()));
        contents
            .declarations
            .extend(extras.filter(|(name, text)| is_first && rules::is_declaration(name) && !text.is_empty()));
        Ok(())
    }

    fn text<'t>(&self, row: &TableRow<'t>, field: Field) -> Cow<'t, str> {
        self.binding.get(field).map_or(Cow::Borrowed(""), |at| row.text(at))
    }

    fn client<'t>(&self, row: &TableRow<'t>) -> Cow<'t, str> {
        let name = self.binding.client_names.map(|at| row.text(at)).filter(|name| !name.is_empty());
        let name = name.unwrap_or_else(|| self.text(row, Field::Process));
        match text::natural(&name) {
            Some(_) => name,
            None if clients::is_missing(&name) => Cow::Borrowed(""),

            // A spreadsheet may have added a point to a number.
            None => name
                .strip_suffix(".0")
                .filter(|it| text::natural(it).is_some())
                .map(|it| it.to_owned().into())
                .unwrap_or(name),
        }
    }

    fn operation<'n>(&mut self, row: &TableRow<'_>, written: &'n str) -> Result<&'n str, ReadError>
    where
        'r: 'n,
    {
        let mapping = &self.reading.mapping;
        if let Some((key, name)) = mapping.operation(written) {
            if !self.contents.used_operations.contains(key) {
                self.contents.used_operations.insert(key.clone());
            }
            return Ok(name);
        }

        match self.binding.get(Field::F) {
            None => Err(no_column(row, mapping.columns.get(&Field::F).map_or("f", String::as_str))),
            at if written.is_empty() => Err(row.error(at, "the row names no operation")),
            _ => Ok(written),
        }
    }

    fn ignore(&mut self, row: &TableRow<'_>, written: &str) {
        let ignored = &mut self.contents.ignored;
        let name = if ignored.len() < MAX_IGNORED_NAMES || ignored.contains_key(written) { written } else { "…" };
        *ignored.entry(name.to_owned()).or_default() += 1;

        // A row that is no operation still passes on the order of its causes.
        self.add_causes(row);
    }

    fn status(&self, row: &TableRow<'_>, operation: &str) -> Result<Status, ReadError> {
        let mapping = &self.reading.mapping;
        let written = self.text(row, Field::Type);
        if let Some(status) = mapping.outcome(operation, &written) {
            return Ok(status);
        }

        match (text::kind(&written), self.binding.get(Field::Type), &*written) {
            (Ok(Kind::Invoke), ..) => Ok(Status::Invoke),
            (Ok(Kind::Ok), ..) => Ok(Status::Ok),
            (Ok(Kind::Fail), ..) => Ok(Status::Fail),
            (Ok(Kind::Info), ..) => Ok(Status::Info),
            (_, _, "unset") if row.kind == TableKind::Spans => Ok(Status::Ok),
            (_, _, "error") if row.kind == TableKind::Spans => Ok(Status::Info),
            (Err(_), None, _) => Err(no_column(row, mapping.columns.get(&Field::Type).map_or("type", String::as_str))),
            (Err(problem), at, _) => Err(row.error(at, problem + "; a mapping can name its outcome under [outcomes]")),
        }
    }

    fn push_operation(
        &mut self,
        row: &TableRow<'_>,
        name: &str,
        client: &str,
        status: Status,
    ) -> Result<(), ReadError> {
        let (start, end) = self.interval(row)?;
        if end.is_none() && status != Status::Info {
            let at = self.binding.get(Field::End).or(self.binding.get(Field::Duration));
            return Err(row.error(at, "expected the end of the operation, found nothing; only `info` may lack one"));
        }

        let (name, outcome) = self.meaning(row, name, status)?;
        self.details.clear();
        if status != Status::Absent {
            self.pack_values(row, name)?;
        }
        self.pack_others(row)?;

        let op = LoggedOp { end: end.unwrap_or(start), outcome, ..self.call(row, name, client, start) };
        let number = self.contents.store.push(op, &self.details);
        let id = self.add_causes(row);
        self.contents.causes.assign(id, number);
        Ok(())
    }

    fn push_event(&mut self, row: &TableRow<'_>, name: &str, client: &str, status: Status) -> Result<(), ReadError> {
        let time = self.event_time(row)?;
        let id = self.text(row, Field::Id);

        // Ids tell apart the calls that a client makes at once.
        let is_paired_by_id = self.reading.mapping.columns.contains_key(&Field::Id) || client.is_empty();
        let pair = if is_paired_by_id { &*id } else { client };
        self.details.clear();

        if status == Status::Invoke {
            self.pack_value(
                row,
                self.binding.get(Field::Argument).or(self.binding.get(Field::Value)),
                Detail::Argument,
            )?;
            self.pack_others(row)?;

            let call = PendingCall {
                op: self.call(row, name, client, time),
                details: self.details.clone(),
                id: self.add_causes(row),
            };
            return match self.pending.insert(pair.into(), call) {
                Some(open) => Err(row.error(
                    None,
                    format!("`{pair}` calls again while its call in {} {} is pending", row.kind.unit(), open.op.line),
                )),
                None => Ok(()),
            };
        }

        let Some(PendingCall { mut op, mut details, id }) = self.pending.remove(pair) else {
            return Err(row.error(None, format!("`{pair}` completes an operation, but has no pending call")));
        };
        if self.contents.store.names.name(op.f) != name {
            return Err(row.error(
                None,
                format!(
                    "`{pair}` completes `{name}`, but has called another operation in {} {}",
                    row.kind.unit(),
                    op.line
                ),
            ));
        }

        let (name, outcome) = self.meaning(row, name, status)?;
        if status != Status::Absent {
            self.pack_value(row, self.binding.get(Field::Result).or(self.binding.get(Field::Value)), Detail::Result)?;
        }
        self.pack_others(row)?;
        pack(&mut self.details, Detail::EndLine, &row.line.to_string());
        details.extend(&self.details);

        // Either of the two events may lack the key.
        op.key = op.key.min(self.contents.store.keys.number(&self.text(row, Field::Key)));
        let f = self.contents.store.names.number(name);
        let number = self.contents.store.push(LoggedOp { end: time.max(op.start), f, outcome, ..op }, &details);
        self.contents.causes.assign(id, number);
        Ok(())
    }

    fn push_nemesis(&mut self, row: &TableRow<'_>, name: &str, status: Status) -> Result<(), ReadError> {
        let mut event = Event { process: Process::Nemesis, f: name.to_owned(), ..Event::empty() };
        event.value = self.binding.get(Field::Value).and_then(|at| self.parsed(row, at).ok()).unwrap_or_default();

        let is_span = self.has_events != Some(true) && self.binding.get(Field::Start).is_some();
        let (start, end) = if is_span { self.interval(row)? } else { (self.event_time(row)?, None) };
        if end.is_some() {
            self.contents.nemesis.push(Event { time: start as u64, ..event.clone() });
        }

        let (_, kind) = self.meaning(row, name, status)?;
        self.contents.nemesis.push(Event { time: end.unwrap_or(start) as u64, kind, ..event });
        Ok(())
    }

    /// Returns the operation as it is called, with an unknown outcome.
    fn call(&mut self, row: &TableRow<'_>, name: &str, client: &str, start: i64) -> LoggedOp {
        let key = self.text(row, Field::Key);
        let clock = self.text(row, Field::Clock);
        let store = &mut self.contents.store;
        LoggedOp {
            start,
            end: start,
            details_end: 0,
            client: self.contents.clients.number(client),
            clock: store.clocks.number(&clock),
            f: store.names.number(name),
            key: store.keys.number(&key),
            line: u32::try_from(row.line).unwrap_or(u32::MAX),
            outcome: Kind::Info,
        }
    }

    /// Returns the name and the outcome that an operation has with this status.
    fn meaning<'n>(&self, row: &TableRow<'_>, name: &'n str, status: Status) -> Result<(&'n str, Kind), ReadError> {
        Ok(match (status, name) {
            (Status::Invoke, _) => (name, Kind::Invoke),
            (Status::Ok, _) => (name, Kind::Ok),
            (Status::Fail, _) => (name, Kind::Fail),
            (Status::Info, _) => (name, Kind::Info),

            // A deletion of nothing has only seen that the key is empty.
            (Status::Absent, "delete") => ("read", Kind::Ok),
            (Status::Absent, "write" | "put" | "cas" | "append" | "add") => {
                let entry = format!("\"{} {}\" = \"fail\"", self.text(row, Field::F), self.text(row, Field::Type));
                let problem =
                    format!("`absent` does not fit a `{name}`; give it an outcome of its own, such as {entry}");
                return Err(row.error(self.binding.get(Field::Type), problem));
            }
            (Status::Absent, _) => (name, Kind::Ok),
        })
    }

    fn time(&mut self, row: &TableRow<'_>, field: Field) -> Result<Option<i64>, ReadError> {
        let written = self.text(row, field);
        let unit = self.binding.unit(field);
        let time = match field {
            _ if written.is_empty() || written == "-" => return Ok(None),
            Field::Duration => times::duration(&written, unit, row.separator()),
            _ => self.contents.times.read(&written, unit, row.separator()),
        };
        time.map(Some).map_err(|problem| row.error(self.binding.get(field), problem))
    }

    /// Reads the start and the end of an operation, from any two of these and its duration.
    fn interval(&mut self, row: &TableRow<'_>) -> Result<(i64, Option<i64>), ReadError> {
        let has_start = self.binding.get(Field::Start).is_some() || self.binding.get(Field::Duration).is_none();
        let start_field = if has_start || self.binding.get(Field::End).is_some() { Field::Start } else { Field::Time };
        let start = self.time(row, start_field)?;
        let end = self.time(row, Field::End)?;

        let duration = if start.is_some() && end.is_some() { None } else { self.time(row, Field::Duration)? };
        if duration.is_some() && self.contents.times.has_bare_numbers {
            return Err(
                row.error(None, "to add a duration to a time that is a number, `--time-unit` has to name its unit")
            );
        }

        let start = start.or_else(|| Some((end? - duration?).max(0)));
        let Some(start) = start else {
            return Err(match self.binding.get(start_field) {
                None => no_column(row, "start"),
                at => row.error(at, "expected the start of the operation, found nothing"),
            });
        };

        match end.or(duration.map(|duration| start.saturating_add(duration).min(LATEST))) {
            Some(end) if end < start => {
                Err(row.error(self.binding.get(Field::End), "the operation ends before it starts"))
            }
            end => Ok((start, end)),
        }
    }

    /// Returns the time of an event. Unless the times order the events, it is adjusted so that the rows do.
    fn event_time(&mut self, row: &TableRow<'_>) -> Result<i64, ReadError> {
        let time = self.time(row, Field::Time)?;
        let is_timed = |(name, text): &(String, String)| name == rules::NAME && text == rules::INTERVALS;
        if self.reading.orders_by_time || self.contents.declarations.iter().any(is_timed) {
            // The events of other formats have no time where it is 0.
            let time = time.or((row.kind == TableKind::Events && row.line == 0).then_some(0));
            return time.ok_or_else(|| row.error(None, "the event has no `time` by which it could be ordered"));
        }

        self.contents.is_in_order_of_rows = true;
        self.last_time = time.unwrap_or(0).max(self.last_time + 1).min(LATEST);
        Ok(self.last_time)
    }

    fn pack_values(&mut self, row: &TableRow<'_>, name: &str) -> Result<(), ReadError> {
        let value = self.binding.get(Field::Value);
        let argument = self.binding.get(Field::Argument).or(value);
        let result = self.binding.get(Field::Result).or(value);

        if let (Some(expected), Some(new), "cas") = (self.binding.get(Field::Expected), argument, name) {
            let pair = Value::Array(vec![self.parsed(row, expected)?, self.parsed(row, new)?]);
            pack(&mut self.details, Detail::Value, &pair.to_string());
            return Ok(());
        }

        // What a service answers to a write is no value of the object.
        let is_write = argument.is_some() && matches!(name, "write" | "put" | "cas");
        if argument == result || is_write && self.binding.get(Field::Value).is_none() {
            return self.pack_value(row, argument, Detail::Value);
        }
        self.pack_value(row, argument, Detail::Argument)?;
        self.pack_value(row, result, Detail::Result)
    }

    fn pack_value(&mut self, row: &TableRow<'_>, at: Option<usize>, detail: Detail) -> Result<(), ReadError> {
        let Some(at) = at else { return Ok(()) };
        match (row.value(at), self.reading.mapping.values) {
            (ValueCell::Untyped("") | ValueCell::Typed(Value::Null), _) => {}
            (ValueCell::Typed(value), ValueForm::Json) => pack(&mut self.details, detail, &value.to_string()),
            (ValueCell::Untyped(written), ValueForm::Json) => {
                // Only what begins like a list, a map or a string can fail to be read.
                if written.trim_start().starts_with(['[', '{', '"']) {
                    self.parsed(row, at)?;
                }
                pack(&mut self.details, detail, written);
            }
            (cell, ValueForm::Text) => {
                let written =
                    if let ValueCell::Untyped(written) = cell { csv::unguard(written).into() } else { row.text(at) };
                pack(&mut self.details, Detail::PlainText, "");
                pack(&mut self.details, detail, &written);
            }
        }
        Ok(())
    }

    fn parsed(&self, row: &TableRow<'_>, at: usize) -> Result<Value, ReadError> {
        let mut value = Value::Null;
        match (row.value(at), self.reading.mapping.values) {
            (_, ValueForm::Text) => value = Some(row.text(at)).filter(|text| !text.is_empty()).into(),
            (ValueCell::Typed(typed), _) => value.clone_from(typed),
            (ValueCell::Untyped(written), _) => {
                text::refill_value(&mut value, written).map_err(|problem| row.error(Some(at), problem))?;
            }
        }
        Ok(value)
    }

    /// Packs the fields beside the values.
    fn pack_others(&mut self, row: &TableRow<'_>) -> Result<(), ReadError> {
        for (field, detail) in [(Field::Node, Detail::Node), (Field::Error, Detail::Error)] {
            let written = self.text(row, field);
            if !written.is_empty() {
                pack(&mut self.details, detail, &written);
            }
        }

        let version = self.text(row, Field::Version);
        if !version.is_empty() {
            let number = version
                .parse::<i64>()
                .ok()
                .or_else(|| spelling::whole(&version, row.separator()).ok()?.try_into().ok());
            let problem =
                || row.error(self.binding.get(Field::Version), format!("expected an integer, found `{version}`"));
            pack(&mut self.details, Detail::Version, &number.ok_or_else(problem)?.to_string());
        }

        let keeps_all = self.reading.keeps_all_columns;
        let kept: &[Field] = if keeps_all {
            &[Field::User, Field::Snapshot, Field::Clock, Field::Id, Field::After]
        } else {
            &[Field::User, Field::Snapshot]
        };
        let fields = kept.iter().filter_map(|field| Some((self.binding.get(*field)?, Cow::Owned(field.to_string()))));
        let others = self.binding.extras.iter().chain(self.binding.unused.iter().filter(|_| keeps_all));

        for (at, name) in fields.chain(others.map(|at| (*at, Cow::Borrowed(row.columns[*at].as_str())))) {
            let written = row.text(at);
            if !written.is_empty() && !rules::is_declaration(&name) {
                pack_extra(&mut self.details, &name, &written);
            }
        }
        Ok(())
    }

    /// Records the causes of a row, and returns the number of its id. Ids are kept only if the log can refer to them.
    fn add_causes(&mut self, row: &TableRow<'_>) -> Option<u32> {
        let may_refer = self.binding.get(Field::After).is_some()
            || row.kind != TableKind::Csv && self.binding.get(Field::Id).is_some();
        let id = self.text(row, Field::Id);
        let after = self.text(row, Field::After);
        (may_refer && !(id.is_empty() && after.is_empty())).then(|| self.contents.causes.add(&id, &after))
    }
}

fn no_column(row: &TableRow<'_>, name: &str) -> ReadError {
    let found: Vec<&str> = row.columns.iter().map(String::as_str).collect();
    let line = if row.kind == TableKind::Csv { 1 } else { row.line };
    ReadError::new(line, None, format!("no column `{name}`; the columns are: {}", found.join(", ")))
}
