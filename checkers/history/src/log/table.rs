//! The rows of a file of any format, as cells under named columns.

use std::borrow::Cow;
use std::io::{self, Read};
use std::ops::ControlFlow;

use indexmap::IndexSet;
use rustc_hash::FxBuildHasher;
use serde_json::{Map, Value};

use super::lines::{self, StrayLines, WithoutStrays};
use super::mapping::{Field, Mapping};
use super::otlp;
use crate::csv::{self, Row, Rows};
use crate::json::RawObjects;
use crate::reading::{FieldNames, Reading};
use crate::window::SourceWindow;
use crate::{Column, Event, Format, Process, ReadError, Recording, edn, foreign, rules};

/// The most columns of a file of records.
const MAX_COLUMNS: usize = 10_000;

/// The records of a file, each with its members by name.
pub type Records<'f> = Box<dyn Iterator<Item = io::Result<Map<String, Value>>> + 'f>;

/// A file of a log, which can be opened repeatedly.
pub trait LogFile: Sync {
    /// Returns its name in messages.
    fn name(&self) -> &str;

    /// Returns its format, unless that is to be detected from the content.
    fn format(&self) -> Option<Format>;

    /// Opens it.
    ///
    /// # Errors
    /// The file's own.
    fn open(&self) -> io::Result<Box<dyn Read + '_>>;

    /// Returns its rows if the caller decodes its format, as for Parquet.
    ///
    /// # Errors
    /// The file's own.
    fn records(&self) -> io::Result<Option<Records<'_>>> {
        Ok(None)
    }
}

/// The origin of rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum TableKind {
    #[default]
    Csv,
    Json,
    /// Plain text that a pattern splits into cells.
    Lines,
    /// The records of [`LogFile::records`].
    Decoded,
    /// The spans of OpenTelemetry.
    Spans,
    /// The events of EDN, or of another tester's file.
    Events,
}

impl TableKind {
    /// Returns what the numbers of its rows count.
    pub(super) fn unit(self) -> &'static str {
        match self {
            TableKind::Csv | TableKind::Json | TableKind::Lines => "line",
            TableKind::Decoded => "row",
            TableKind::Spans => "span",
            TableKind::Events => "event",
        }
    }
}

/// The names of columns, in the order in which they have appeared.
pub(super) type Columns = IndexSet<String, FxBuildHasher>;

/// One row. The columns of later rows may be more.
pub(super) struct TableRow<'r> {
    pub(super) kind: TableKind,
    pub(super) line: u64,
    pub(super) columns: &'r Columns,
    cells: Cells<'r>,
}

enum Cells<'r> {
    Csv(&'r Row<'r>, u8),
    /// The members by their columns, and the columns that this record has.
    Members(&'r [Value], &'r [usize]),
}

/// An argument or a result.
pub(super) enum ValueCell<'r> {
    /// Text that may stand for any value.
    Untyped(&'r str),
    Typed(&'r Value),
}

impl<'r> TableRow<'r> {
    /// Returns a cell as text, which is empty if the row has none.
    pub(super) fn text(&self, at: usize) -> Cow<'r, str> {
        match self.cells {
            Cells::Csv(row, _) => Cow::Borrowed(csv::unguard(row.get(at))),
            Cells::Members(members, _) => match &members[at] {
                Value::Null => Cow::Borrowed(""),
                Value::String(text) => Cow::Borrowed(text),
                other => Cow::Owned(other.to_string()),
            },
        }
    }

    pub(super) fn value(&self, at: usize) -> ValueCell<'r> {
        match self.cells {
            Cells::Csv(row, _) => ValueCell::Untyped(row.value(at)),
            Cells::Members(members, _) => match (&members[at], self.kind) {
                // A column has one type, so that values of several types are written as text.
                (Value::String(text), TableKind::Decoded | TableKind::Spans | TableKind::Lines) => {
                    ValueCell::Untyped(text)
                }
                (Value::String(text), _) if self.columns[at] == otlp::PRINTED_VALUE => ValueCell::Untyped(text),
                (value, _) => ValueCell::Typed(value),
            },
        }
    }

    /// Returns the columns in which it may have a cell.
    pub(super) fn filled(&self) -> Vec<usize> {
        match self.cells {
            Cells::Csv(..) => (0..self.columns.len()).collect(),
            Cells::Members(_, filled) => filled.to_vec(),
        }
    }

    /// Returns the separator of the columns, which tells how numbers are written.
    pub(super) fn separator(&self) -> Option<u8> {
        if let Cells::Csv(_, separator) = self.cells { Some(separator) } else { None }
    }

    pub(super) fn error(&self, at: Option<usize>, problem: impl Into<String>) -> ReadError {
        let column = at.map(|at| Column { number: at + 1, name: self.columns[at].clone() });
        match self.cells {
            Cells::Csv(row, _) => row.error(at, problem),
            Cells::Members(..) => ReadError::new(self.line, column, problem),
        }
    }
}

/// The receiver of rows.
pub(super) type EachRow<'e> = dyn FnMut(&TableRow<'_>) -> Result<ControlFlow<()>, ReadError> + 'e;

/// How much of a file is wanted.
#[derive(Clone, Copy)]
pub(super) enum Extent {
    /// Its first rows. A file that can only be read as a whole then has none.
    Beginning,
    /// All rows, with the values split into key and value as [`Reading::keyed`] says.
    Whole { keyed: Option<bool> },
}

/// Passes the rows of a file to `each`, until that ends it.
pub(super) fn read(
    file: &dyn LogFile,
    mapping: &Mapping,
    extent: Extent,
    each: &mut EachRow<'_>,
) -> Result<(), ReadError> {
    read_counting(file, mapping, extent, &mut StrayLines::default(), each)
}

/// Does the same, and counts the lines that the mapping lets it pass over.
pub(super) fn read_counting(
    file: &dyn LogFile,
    mapping: &Mapping,
    extent: Extent,
    strays: &mut StrayLines,
    each: &mut EachRow<'_>,
) -> Result<(), ReadError> {
    let failed = |error| ReadError::source(1, error);
    let mut members = Members { mapping, columns: Columns::default(), cells: Vec::new(), filled: Vec::new(), each };

    if let Some(records) = file.records().map_err(failed)? {
        let numbered =
            (1..).zip(records).map(|(row, it)| Ok((row, it.map_err(|error| ReadError::source(row, error))?)));
        return members.pass_all(TableKind::Decoded, numbered);
    }

    let mut window = file.open().and_then(SourceWindow::new).map_err(failed)?;
    if let Some(pattern) = &mapping.line {
        return members.pass_all(TableKind::Lines, lines::records(window, pattern, mapping, strays));
    }

    let is_foreign = foreign::Reader::recognizes(&mut window);
    let skips = mapping.skip_stray_lines && !is_foreign;
    let format =
        file.format().or_else(|| (skips && lines::has_objects(window.rest(), mapping)).then_some(Format::JsonLines));

    match (format.unwrap_or_else(|| Format::of_content(window.rest())), extent) {
        (_, Extent::Beginning) if is_foreign => Ok(()),

        // A host that has had no request has an empty log.
        _ if skips && matches!(window.rest(), b"" | b"\n" | b"\r\n") => Ok(()),
        (Format::Csv, _) if skips => {
            let layout = csv::find_layout(&mut window, &|names| is_header(names, mapping))?;
            let rows = WithoutStrays::of_table(window, layout, mapping, strays);
            read_csv(&mut Rows::new(rows, layout, &FieldNames::default())?, members.each)
        }
        (Format::JsonLines, _) if skips => {
            let objects = SourceWindow::new(WithoutStrays::of_objects(window, mapping, strays)).map_err(failed)?;
            read_json(RawObjects::over(objects), &mut members)
        }
        (Format::Csv, _) if !is_foreign => {
            let layout = csv::find_layout(&mut window, &|names| is_header(names, mapping))?;
            read_csv(&mut Rows::new(window, layout, &FieldNames::default())?, members.each)
        }
        (Format::JsonLines, _) if !is_foreign => read_json(RawObjects::over(window), &mut members),
        (_, Extent::Beginning) => {
            let events = edn::Reader::over(window, &Reading::default());
            members.pass_all(TableKind::Events, events.map(|event| event.map(|it| (it.index, record_of(&it, None)))))
        }
        (_, Extent::Whole { keyed }) => read_events(file, keyed, &mut members),
    }
}

/// Returns true if a line has the names of the columns, unlike a title above them.
fn is_header(names: &[&str], mapping: &Mapping) -> bool {
    let has = |field: Field| {
        let name = mapping.columns.get(&field).cloned().unwrap_or_else(|| field.to_string());
        names.iter().any(|found| found.trim_start_matches(':').eq_ignore_ascii_case(&name))
    };
    has(Field::F) && [Field::Type, Field::Start, Field::End].into_iter().any(has)
}

pub(super) fn read_csv<R: Read>(rows: &mut Rows<R>, each: &mut EachRow<'_>) -> Result<(), ReadError> {
    // Several columns may lack a name.
    let name = |(at, name): (usize, &String)| if name.is_empty() { " ".repeat(at + 1) } else { name.clone() };
    let columns: Columns = rows.columns().iter().enumerate().map(name).collect();
    let separator = rows.separator();

    while let Some(row) = rows.next()? {
        let cells = Cells::Csv(&row, separator);
        if each(&TableRow { kind: TableKind::Csv, line: row.line(), columns: &columns, cells })?.is_break() {
            break;
        }
    }
    Ok(())
}

fn read_json<R: Read>(mut objects: RawObjects<R>, members: &mut Members<'_, '_>) -> Result<(), ReadError> {
    let mut spans = 0;
    while let Some((line, object)) = objects.next()? {
        if !otlp::has_spans(&object) {
            if members.pass(TableKind::Json, line, object)?.is_break() {
                return Ok(());
            }
            continue;
        }

        for span in otlp::spans(&object) {
            spans += 1;
            if members.pass(TableKind::Spans, spans, span)?.is_break() {
                return Ok(());
            }
        }
    }
    Ok(())
}

fn read_events(file: &dyn LogFile, keyed: Option<bool>, members: &mut Members<'_, '_>) -> Result<(), ReadError> {
    let recording = Recording::with(|| file.open(), file.format(), Reading { keyed, ..Reading::default() })?;
    let mut rules = recording.is_jepsen().then_some(rules::JEPSEN);

    let mut passed = Ok(ControlFlow::Continue(()));
    recording.play_while(&mut |event| {
        passed = members.pass(TableKind::Events, event.index, record_of(event, rules.take()));
        *passed.as_ref().unwrap_or(&ControlFlow::Break(()))
    })?;
    passed.map(drop)
}

fn record_of(event: &Event, rules: Option<&str>) -> Map<String, Value> {
    let process =
        if let Process::Client(number) = event.process { number.into() } else { event.process.to_string().into() };
    let fields: [(&str, Value); 10] = [
        ("time", Some(event.time).filter(|time| *time > 0).into()),
        ("process", process),
        ("type", event.kind.name().into()),
        ("f", event.f.as_str().into()),
        ("key", event.key.as_deref().into()),
        ("value", event.value.clone()),
        ("node", event.node.as_deref().into()),
        ("error", event.error.as_deref().into()),
        ("version", event.version.into()),
        (rules::NAME, rules.into()),
    ];

    let present =
        fields.into_iter().filter(|(_, value)| !value.is_null()).map(|(name, value)| (name.to_owned(), value));
    present.chain(event.extra.iter().map(|(name, text)| (name.clone(), text.as_str().into()))).collect()
}

/// Turns records into rows.
struct Members<'a, 'e> {
    mapping: &'a Mapping,
    columns: Columns,
    cells: Vec<Value>,
    /// The columns that the current record has.
    filled: Vec<usize>,
    each: &'a mut EachRow<'e>,
}

impl Members<'_, '_> {
    fn pass_all(
        &mut self,
        kind: TableKind,
        records: impl Iterator<Item = Result<(u64, Map<String, Value>), ReadError>>,
    ) -> Result<(), ReadError> {
        for record in records {
            let (line, record) = record?;
            if self.pass(kind, line, record)?.is_break() {
                break;
            }
        }
        Ok(())
    }

    fn pass(&mut self, kind: TableKind, line: u64, record: Map<String, Value>) -> Result<ControlFlow<()>, ReadError> {
        self.filled.drain(..).for_each(|at| self.cells[at] = Value::Null);
        record.into_iter().for_each(|(name, value)| self.add(name, value));
        if self.columns.len() > MAX_COLUMNS {
            return Err(ReadError::new(
                line,
                None,
                format!("the records have more than {MAX_COLUMNS} different members"),
            ));
        }

        (self.each)(&TableRow { kind, line, columns: &self.columns, cells: Cells::Members(&self.cells, &self.filled) })
    }

    /// Adds a member. Those of an object become columns of their own, unless the object is wanted as a whole.
    fn add(&mut self, name: String, value: Value) {
        if let Value::Object(inner) = &value {
            let mapped = || self.mapping.field_columns().chain(self.mapping.rule_columns());
            let is_whole = ["value", "argument", "result", "expected", "key", "error"]
                .contains(&name.to_lowercase().as_str())
                || mapped().any(|column| column.eq_ignore_ascii_case(&name));

            if !is_whole || mapped().any(|column| column.strip_prefix(&name).is_some_and(|rest| rest.starts_with('.')))
            {
                inner.iter().for_each(|(member, value)| self.add(format!("{name}.{member}"), value.clone()));
            }
            if !is_whole {
                return;
            }
        }

        let (at, _) = self.columns.insert_full(name);
        self.cells.resize(self.columns.len(), Value::Null);
        self.cells[at] = value;
        self.filled.push(at);
    }
}
