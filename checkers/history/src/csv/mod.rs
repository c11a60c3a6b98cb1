//! Histories as CSV: the schema, written one event at a time and read back as a stream.
//!
//! The columns are `index,time,process,type,f,key,value,node,error,version`, and a row names them. Of a foreign file
//! only `process`, `type`, `f` and `value` are required: a missing `index` is counted and a missing `time` is 0.
//! Columns that the schema does not know are kept as text in [`Event::extra`] and written again.
//!
//! * `value` is JSON. An empty field is `null`; a bare word that is no JSON is read as a string.
//! * `key`, `node`, `error` and `version` are absent when their field is empty; an empty text is no text.
//! * A text that a spreadsheet would run as a formula is written after an apostrophe, which is not read back.
//! * A file with columns `start` and `end` has one row for each operation; see [`Reader`].
//!
//! Files that were changed by people and spreadsheets are read as well: commas, semicolons, tabs or bars between
//! columns, with or without blanks; names of columns in any case, below a title or comments; empty rows; clients with
//! names; and numbers and times in the spellings that [`spelling`](super::spelling) knows.
//!
//! A damaged file still gives every event before the damage: [`read`] returns both, [`Reader`] yields the events and
//! then the error.

mod fields;
mod formula;
mod layout;
mod reader;
mod row_parser;
mod rows;
mod writer;

use std::io;

pub use formula::{guard, unguard};
pub(super) use layout::{Layout, find_by as find_layout};
pub use reader::CsvReader as Reader;
pub(super) use rows::{Row, Rows};
pub use writer::Writer;

#[cfg(doc)]
use super::Event;
pub use super::schema::COLUMNS;
use super::whole::read_whole;
use super::{History, ReadError, Tape};

/// The columns that every file must have.
const REQUIRED: [&str; 4] = ["process", "type", "f", "value"];

/// Reads all events up to the end or the first error, and returns both.
pub fn read<R: io::Read>(source: R) -> (History, Option<ReadError>) {
    read_whole(Reader::new(source), Reader::has_keys)
}

/// Writes a whole history, with the extra columns of all its events.
///
/// # Errors
/// The sink's own.
pub fn write<W: io::Write>(sink: W, history: &History) -> io::Result<()> {
    write_tape(sink, history)
}

/// As [`write()`], for any tape, which is read twice.
pub(super) fn write_tape<W: io::Write>(sink: W, tape: &dyn Tape) -> io::Result<()> {
    // The first row must name all columns, so a first pass collects them.
    let mut extra: Vec<String> = Vec::new();

    // A read error stops the second pass, too, and is reported there.
    let _ = tape.play(&mut |event| {
        for (column, _) in &event.extra {
            if !extra.contains(column) {
                extra.push(column.clone());
            }
        }
    });

    let mut writer = Writer::with_extra(sink, extra)?;
    let mut written = Ok(());
    let played = tape.play(&mut |event| {
        if written.is_ok() {
            written = writer.append(event);
        }
    });

    written?;
    writer.finish()?;
    played.map_err(|error| io::Error::new(io::ErrorKind::InvalidData, error))
}
