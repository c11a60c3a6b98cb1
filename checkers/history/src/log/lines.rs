//! Logs that are read line by line: those of plain text, and those with stray lines among their rows.
//!
//! A row that is damaged is no stray line, since the operation that it had might explain a violation.

use std::io::{self, BufRead, BufReader, Read};

use memchr::memmem;
use serde_json::{Map, Value};

use super::mapping::{Field, Mapping};
use super::pattern::Pattern;
use crate::ReadError;
use crate::csv::Layout;
use crate::window::{MAX_EVENT_BYTES, too_long};

/// The most characters of a stray line that are shown.
const MAX_SHOWN: usize = 80;

/// The lines of a file that were passed over.
#[derive(Clone, Debug, Default)]
pub(super) struct StrayLines {
    count: usize,
    first_line: u64,
    first_text: String,
}

impl StrayLines {
    fn add(&mut self, line: u64, text: &[u8]) {
        if self.count == 0 {
            self.first_line = line;
            self.first_text = String::from_utf8_lossy(text.trim_ascii()).chars().take(MAX_SHOWN).collect();
        }
        self.count += 1;
    }

    pub(super) fn note(&self, file: &str) -> Option<String> {
        let StrayLines { count, first_line, first_text } = self;
        (*count > 0).then(|| {
            format!("stray lines of {file} that were passed over: {count}, such as line {first_line}: {first_text}")
        })
    }
}

/// A source with its current line.
struct Lines<R> {
    source: BufReader<R>,
    number: u64,
    text: Vec<u8>,
}

impl<R: Read> Lines<R> {
    fn new(source: R, lines_above: u64) -> Self {
        Lines { source: BufReader::new(source), number: lines_above, text: Vec::new() }
    }

    /// Reads the next line with its end; false at the end of the source.
    fn advance(&mut self) -> io::Result<bool> {
        self.number += 1;
        self.text.clear();
        match self.source.by_ref().take(MAX_EVENT_BYTES as u64).read_until(b'\n', &mut self.text)? {
            MAX_EVENT_BYTES => Err(too_long("a line")),
            length => Ok(length > 0),
        }
    }
}

/// Returns the record of each line of plain text, with the number of the line.
pub(super) fn records(
    source: impl Read,
    pattern: &Pattern,
    mapping: &Mapping,
    strays: &mut StrayLines,
) -> impl Iterator<Item = Result<(u64, Map<String, Value>), ReadError>> {
    let mut lines = Lines::new(source, 0);
    let mut next = move || {
        while lines.advance().map_err(|error| ReadError::source(lines.number, error))? {
            let text = String::from_utf8_lossy(&lines.text);
            match pattern.record(text.trim_end_matches(['\r', '\n'])) {
                _ if text.trim().is_empty() => {}
                Some(record) => return Ok(Some((lines.number, record))),
                None if mapping.skip_stray_lines && text.ends_with('\n') => strays.add(lines.number, &lines.text),
                None => return Err(ReadError::new(lines.number, None, "it does not match `line` of the mapping")),
            }
        }
        Ok(None)
    };
    std::iter::from_fn(move || next().transpose())
}

/// Returns true if the beginning of a file has a record of JSON, whatever stands before it.
pub(super) fn has_objects(beginning: &[u8], mapping: &Mapping) -> bool {
    let member = member(column_of_operations(mapping));
    let mut lines = beginning.split(|byte| *byte == b'\n');
    lines.any(|line| {
        line.starts_with(b"{\"") || line.trim_ascii_end() == b"{" || memmem::find(line, member.as_bytes()).is_some()
    })
}

fn column_of_operations(mapping: &Mapping) -> &str {
    mapping.columns.get(&Field::F).map_or("f", String::as_str)
}

/// Returns the text by which a row of JSON names a column.
fn member(column: &str) -> String {
    match column {
        path if path.contains('.') => format!("{}\":", path.rsplit('.').next().unwrap_or(path)),
        name => format!("\"{name}\":"),
    }
}

/// What tells rows from stray lines.
enum Syntax {
    Objects { members: Vec<String>, depth: usize },
    Table { separator: u8, columns: Option<usize>, is_in_quotes: bool },
}

/// A source whose stray lines are empty, so that all others keep their numbers.
pub(super) struct WithoutStrays<'a, R> {
    lines: Lines<R>,
    /// The number of bytes of the current line that are done.
    passed: usize,
    syntax: Syntax,
    mapping: &'a Mapping,
    strays: &'a mut StrayLines,
}

impl<'a, R: Read> WithoutStrays<'a, R> {
    pub(super) fn of_objects(source: R, mapping: &'a Mapping, strays: &'a mut StrayLines) -> Self {
        let columns = mapping.field_columns().map(String::as_str).chain([column_of_operations(mapping)]);
        let syntax = Syntax::Objects { members: columns.map(member).collect(), depth: 0 };
        WithoutStrays { lines: Lines::new(source, 0), passed: 0, syntax, mapping, strays }
    }

    pub(super) fn of_table(source: R, layout: Layout, mapping: &'a Mapping, strays: &'a mut StrayLines) -> Self {
        let syntax = Syntax::Table { separator: layout.separator, columns: None, is_in_quotes: false };
        WithoutStrays { lines: Lines::new(source, layout.lines_above), passed: 0, syntax, mapping, strays }
    }

    /// Returns the place in the current line at which a row begins or goes on; none for a stray line.
    fn row_start(&mut self) -> Option<usize> {
        let line = &self.lines.text[..];
        match &mut self.syntax {
            _ if line.trim_ascii().is_empty() => Some(0),
            Syntax::Objects { members, depth } => {
                let begins_record = match line.trim_ascii() {
                    // Python prints its dictionaries so, on the same output as its spans.
                    [b'{', b'\'', ..] | [b'[', b'{', b'\'', ..] => false,
                    trimmed => matches!(trimmed, [b'{', ..] | [b'['] | [b'[', b'{', ..]),
                };
                let start = if *depth > 0 || begins_record {
                    0
                } else {
                    // Syslog puts a date and a name before each record.
                    let member = members.iter().find_map(|member| memmem::find(line, member.as_bytes()));
                    let member = member.or(is_fragment(line).then_some(0))?;
                    memchr::memchr(b'{', &line[..member]).unwrap_or(0)
                };
                *depth = depth_after(&line[start..], *depth);
                Some(start)
            }
            Syntax::Table { separator, columns, is_in_quotes } => {
                let mut cells = line.split(|byte| byte == separator);
                let count = cells.clone().count();
                let is_row = *is_in_quotes
                    || 2 * count > *columns.get_or_insert(count)
                    || !line.ends_with(b"\n")
                    || cells.any(|cell| cell.starts_with(b"\"") || is_part_of_row(cell.trim_ascii(), self.mapping));

                *is_in_quotes ^= is_row && memchr::memchr_iter(b'"', line).count() % 2 == 1;
                is_row.then_some(0)
            }
        }
    }
}

impl<R: Read> Read for WithoutStrays<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.passed == self.lines.text.len() {
            self.passed = 0;
            self.lines.advance()?;

            match self.row_start() {
                Some(start) => self.passed = start,
                None => {
                    self.strays.add(self.lines.number, &self.lines.text);
                    self.lines.text = vec![b'\n'];
                }
            }
        }

        let count = (&self.lines.text[self.passed..]).read(buffer)?;
        self.passed += count;
        Ok(count)
    }
}

/// Returns true if a line has only the beginning or only the end of a record. A brace by itself is no sign of that, since
/// error messages and stack traces have braces, too.
fn is_fragment(line: &[u8]) -> bool {
    let has = |text: &[u8]| memmem::find(line, text).is_some();
    match memchr::memchr(b'{', line).map(|start| &line[start..]) {
        Some(record @ [_, b'"', letter, ..]) if letter.is_ascii_alphabetic() => depth_after(record, 0) > 0,
        Some(_) => false,
        None => (has(b"\"}") || has(b"\":") && has(b"}")) && !has(b"\"}\""),
    }
}

/// Returns true for a number, an operation or an outcome.
fn is_part_of_row(cell: &[u8], mapping: &Mapping) -> bool {
    let is_number = !cell.is_empty() && cell.iter().all(u8::is_ascii_digit);
    let mut names = mapping.operations.keys().map(String::as_str).chain(["read", "write", "invoke", "ok", "info"]);
    is_number || names.any(|name| name.as_bytes() == cell)
}

/// Returns the number of brackets that are open after a line of JSON.
fn depth_after(line: &[u8], mut depth: usize) -> usize {
    let mut is_in_string = false;
    let mut bytes = line.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => is_in_string ^= true,
            b'\\' => _ = bytes.next(),
            b'{' | b'[' if !is_in_string => depth += 1,
            b'}' | b']' if !is_in_string => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    depth
}
