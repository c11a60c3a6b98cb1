//! Rows of text, with the exact position of each field for any line ends.

use std::collections::VecDeque;
use std::io::{self, Read};

use super::COLUMNS;
use super::layout::Layout;
use crate::read_error::NOT_UTF8;
use crate::reading::FieldNames;
use crate::window::{MAX_EVENT_BYTES, too_long};
use crate::{Column, ReadError, text};

/// A row with as many fields as the first row.
#[derive(Debug)]
pub(crate) struct Row<'r> {
    /// The text of all fields, one after another.
    text: &'r str,
    record: &'r ::csv::ByteRecord,
    columns: &'r [String],
    line: u64,
    /// True if blanks around a field belong to it.
    is_exact: bool,
    /// True if blanks stand between all fields.
    is_spaced: bool,
}

/// The rows of a file, after the first.
#[derive(Debug)]
pub(crate) struct Rows<R> {
    csv: ::csv::Reader<LineCounter<R>>,
    columns: Vec<String>,
    layout: Layout,
    /// True if the first row is that of our own writer.
    is_own_format: bool,
    /// The first row as it was written. Files that were joined repeat it.
    header: ::csv::ByteRecord,
    /// The last row that was read.
    record: ::csv::ByteRecord,
    /// The line in which it ends.
    last_line: u64,
}

impl<R: Read> Rows<R> {
    /// Reads the first row, which names the columns.
    pub(crate) fn new(source: R, layout: Layout, names: &FieldNames) -> Result<Self, ReadError> {
        let mut builder = ::csv::ReaderBuilder::new();
        let csv = builder.has_headers(false).flexible(true).delimiter(layout.separator);
        let csv = csv.from_reader(LineCounter::new(source, layout));

        let columns = Vec::new();
        let record = ::csv::ByteRecord::new();
        let last_line = layout.lines_above + 1;
        let mut rows = Rows { csv, columns, layout, is_own_format: false, header: record.clone(), record, last_line };
        if !rows.skip()? {
            return Err(ReadError::new(1, None, "the file is empty; its first row names the columns"));
        }

        let row = rows.row()?;
        let is_own_format = row.record.iter().take(COLUMNS.len()).eq(COLUMNS.iter().map(|name| name.as_bytes()));
        let written = (0..row.record.len()).map(|at| row.get(at).trim_start_matches('\u{feff}').trim());
        let columns: Vec<String> = written.map(|name| names.field(name).to_owned()).collect();
        let line: u64 = row.line;

        rows.columns = columns;
        rows.header = rows.record.clone();
        rows.is_own_format = is_own_format;

        let is_duplicate = |at: usize| !rows.columns[at].is_empty() && rows.columns[..at].contains(&rows.columns[at]);
        if let Some(at) = (0..rows.columns.len()).find(|at| is_duplicate(*at)) {
            return Err(ReadError::new(line, Some(column(&rows.columns, at)), "duplicate column"));
        }
        if matches!(rows.csv.get_ref().tail, Tail::Text | Tail::InQuotes) {
            return Err(ReadError::new(line, None, "the first row has no line end: it is truncated"));
        }

        Ok(rows)
    }

    pub(crate) fn separator(&self) -> u8 {
        self.layout.separator
    }

    /// Returns the line with the columns' names.
    pub(crate) fn first_line(&self) -> u64 {
        self.layout.lines_above + 1
    }

    /// Returns true if the last field of the current row may be truncated: our own writer ends every row with a line
    /// feed, so it was killed here.
    pub(crate) fn may_be_truncated(&self) -> bool {
        self.is_own_format && self.csv.get_ref().tail == Tail::Text
    }

    /// Returns the place of the column with this name.
    pub(crate) fn place(&self, name: &str) -> Option<usize> {
        self.columns.iter().position(|column| column == name)
    }

    pub(crate) fn columns(&self) -> &[String] {
        &self.columns
    }

    /// Reads the next row, and checks that it is whole.
    pub(crate) fn next(&mut self) -> Result<Option<Row<'_>>, ReadError> {
        if !self.skip()? {
            return Ok(None);
        }
        let tail = self.csv.get_ref().tail;
        let row = self.row()?;
        row.check(tail).map(|()| Some(row))
    }

    /// Reads the next row without checking it; false at the end. Blank rows, comments and headers do not count.
    pub(crate) fn skip(&mut self) -> Result<bool, ReadError> {
        loop {
            let more = self.csv.read_byte_record(&mut self.record);
            let end = self.csv.position().byte();
            self.last_line = self.csv.get_mut().line_at(end.saturating_sub(1));
            if !more.map_err(|error| unreadable(self.last_line, error))? {
                return Ok(false);
            }

            // Nearly all rows begin with a digit, which rules out blank rows and comments at once.
            let is_row = self.record.as_slice().first().is_some_and(|first| first.is_ascii_digit());
            if is_row || !self.is_blank() && !self.is_comment() && !self.is_header() {
                return Ok(true);
            }
        }
    }

    fn is_blank(&self) -> bool {
        self.record.as_slice().iter().all(u8::is_ascii_whitespace)
    }

    fn is_header(&self) -> bool {
        let fields = self.record.iter().map(|field| field.strip_prefix("\u{feff}".as_bytes()).unwrap_or(field));
        fields.eq(&self.header)
    }

    /// Returns true if it begins with `#` and has no valid event type.
    fn is_comment(&self) -> bool {
        let kind =
            self.place("type").and_then(|at| self.record.get(at)).and_then(|kind| std::str::from_utf8(kind).ok());
        self.record.as_slice().trim_ascii_start().starts_with(b"#") && kind.is_none_or(|kind| text::kind(kind).is_err())
    }

    /// Returns the current row, if it is text.
    fn row(&self) -> Result<Row<'_>, ReadError> {
        let Rows { record, columns, .. } = self;
        let bytes = record.as_slice();

        // Nearly all rows are printable ASCII, which one pass without branches shows.
        let is_plain = bytes.iter().fold(true, |is_plain, byte| is_plain & (b' '..=b'~').contains(byte));

        // A quoted field may span several lines.
        let line = if is_plain { self.last_line } else { self.last_line - count_newlines(bytes) };

        // The fields are checked one by one, since the next field may complete a truncated character.
        let is_text = is_plain || record.iter().all(|field| std::str::from_utf8(field).is_ok());
        match std::str::from_utf8(bytes) {
            Ok(text) if is_text => {
                Ok(Row { text, record, columns, line, is_exact: self.is_own_format, is_spaced: self.layout.is_spaced })
            }
            _ => {
                let at = record.iter().position(|field| std::str::from_utf8(field).is_err()).unwrap_or(0);
                let before: u64 = record.iter().take(at).map(count_newlines).sum();
                Err(ReadError::new(line + before, Some(column(columns, at)), NOT_UTF8))
            }
        }
    }
}

impl<'r> Row<'r> {
    pub(crate) fn line(&self) -> u64 {
        self.line
    }

    #[inline]
    fn written(&self, at: usize) -> &'r str {
        self.record.range(at).map_or("", |field| &self.text[field])
    }

    /// Returns a field with the blanks that may be a part of its text.
    pub(crate) fn value(&self, at: usize) -> &'r str {
        if self.is_spaced { self.get(at) } else { self.written(at) }
    }

    /// Returns a field, without blanks around it that mean nothing.
    #[inline]
    pub(crate) fn get(&self, at: usize) -> &'r str {
        let field = self.written(at);
        let is_padded = matches!(field.as_bytes(), [b' ' | b'\t', ..] | [.., b' ' | b'\t']);
        if is_padded && !self.is_exact { trimmed(field) } else { field }
    }

    /// Creates an error in this row, in the column at this place.
    pub(crate) fn error(&self, at: Option<usize>, problem: impl Into<String>) -> ReadError {
        let line = self.line_of(at.unwrap_or(0));
        ReadError::new(line, at.map(|at| column(self.columns, at)), problem)
    }

    /// Returns the line in which the field begins.
    fn line_of(&self, at: usize) -> u64 {
        self.line + self.record.iter().take(at).map(count_newlines).sum::<u64>()
    }

    /// Checks that the row is complete. A file may lack the last line end, but no closing quote.
    fn check(&self, tail: Tail) -> Result<(), ReadError> {
        let found = self.record.len();
        let expected = self.columns.len();
        let error = |line_of, at, problem| {
            let line = self.line_of(line_of);
            Err(ReadError::new(line, Some(column(self.columns, at)), problem))
        };

        if found < expected {
            let cut = if tail == Tail::More { "" } else { ": it is truncated" };
            return error(found, found - 1, format!("the row ends after {found} of {expected} columns{cut}"));
        }

        // A spreadsheet may leave empty fields behind the last column.
        if let Some(at) = (expected..found).find(|at| !self.written(*at).trim().is_empty()) {
            let problem =
                format!("the row has {found} columns, the first row {expected}: a value with commas needs quotes");
            return error(expected, at.min(expected), problem);
        }

        match tail {
            Tail::More | Tail::Newline | Tail::Text => Ok(()),
            Tail::InQuotes => error(expected, expected - 1, "the row has no closing quote: it is truncated".to_owned()),
        }
    }
}

/// Is kept out of line, so that reading a field without blanks is short enough to be inlined.
#[cold]
fn trimmed(field: &str) -> &str {
    field.trim()
}

fn column(columns: &[String], at: usize) -> Column {
    Column { number: at + 1, name: columns.get(at).cloned().unwrap_or_default() }
}

fn count_newlines(bytes: &[u8]) -> u64 {
    memchr::memchr_iter(b'\n', bytes).count() as u64
}

fn unreadable(line: u64, error: ::csv::Error) -> ReadError {
    match error.into_kind() {
        ::csv::ErrorKind::Io(error) => ReadError::source(line, error),
        other => ReadError::new(line, None, format!("cannot be read: {other:?}")),
    }
}

/// A source that keeps track of its line ends and of the end of the file. The csv crate counts lines too, but it is one
/// behind after CR LF.
#[derive(Debug)]
struct LineCounter<R> {
    source: R,
    layout: Layout,
    /// True if the last byte was within quotes.
    in_quotes: bool,
    offset: u64,
    /// The offset of the end of the last row.
    row: u64,
    /// The offsets of the line feeds behind that row.
    newlines: VecDeque<u64>,
    passed: u64,
    last: u8,
    tail: Tail,
}

/// The end of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Tail {
    /// The end has not been reached.
    More,
    Newline,
    Text,
    InQuotes,
}

impl<R> LineCounter<R> {
    fn new(source: R, layout: Layout) -> Self {
        LineCounter {
            source,
            layout,
            in_quotes: false,
            offset: 0,
            row: 0,
            newlines: VecDeque::new(),
            passed: layout.lines_above,
            last: b'\n',
            tail: Tail::More,
        }
    }

    /// Removes the blanks behind separators, so that a quote behind them opens a field. Returns the length of the rest.
    fn remove_blanks(&mut self, read: &mut [u8]) -> usize {
        let mut kept = 0;
        for at in 0..read.len() {
            let byte = read[at];
            let begins_field = self.last == self.layout.separator || self.last == b'\n';
            if byte == b' ' && begins_field && !self.in_quotes {
                continue;
            }

            self.in_quotes ^= byte == b'"';
            self.last = byte;
            read[kept] = byte;
            kept += 1;
        }

        kept
    }

    /// Returns the line of the byte at this offset, from 1. Offsets must increase from call to call.
    fn line_at(&mut self, offset: u64) -> u64 {
        self.row = offset;
        while self.newlines.front().is_some_and(|&newline| newline < offset) {
            self.newlines.pop_front();
            self.passed += 1;
        }
        self.passed + 1
    }
}

impl<R: Read> Read for LineCounter<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.offset - self.row > MAX_EVENT_BYTES as u64 {
            return Err(too_long("a row"));
        }

        let mut count = self.source.read(buffer)?;
        let is_end = count == 0 && !buffer.is_empty();

        if self.layout.is_spaced {
            let read = count;
            count = self.remove_blanks(&mut buffer[..read]);

            // A count of 0 would be taken for the end of the file.
            if count == 0 && read > 0 {
                return self.read(buffer);
            }
        } else {
            // An escaped quote is doubled, so the parity of all quotes tells whether a field is open.
            self.in_quotes ^= memchr::memchr_iter(b'"', &buffer[..count]).count() % 2 == 1;
            self.last = buffer[..count].last().copied().unwrap_or(self.last);
        }

        self.newlines.extend(memchr::memchr_iter(b'\n', &buffer[..count]).map(|at| self.offset + at as u64));
        self.offset += count as u64;

        if is_end {
            self.tail = match (self.in_quotes, self.last) {
                (true, _) => Tail::InQuotes,
                (false, b'\n') => Tail::Newline,
                (false, _) => Tail::Text,
            };
        }

        Ok(count)
    }
}
