//! Reads histories, row by row.

use std::io::Read;

use super::fields::Fields;
use super::layout;
use super::row_parser::RowParser;
use super::rows::{Row, Rows};
use crate::clients::Clients;
use crate::log::OperationLog;
use crate::reading::{FieldNames, Reading};
use crate::whole::keep_calls;
use crate::window::SourceWindow;
use crate::{Event, ReadError};

/// A stream of events from a CSV file. It ends at the end of the file or after the first error.
///
/// # One row for each operation
/// A file with columns `start` and `end` instead of `time` (both in nanoseconds) has one row for each operation, in
/// any order; `type` is its outcome, and `end` may be empty if that is unknown. Each row becomes two events, and such a
/// file is read as a whole before the first event. Events of the same time are ordered so that operations which touch
/// are concurrent, except those of one process, which makes one call at a time. Where no sequence of events expresses
/// that, this one orders more; `log_check` judges such files exactly.
#[derive(Debug)]
pub struct CsvReader<R: Read> {
    rows: Rows<SourceWindow<R>>,
    names: FieldNames,
    parser: RowParser,
    state: CsvState,
}

/// The progress of a reader.
#[derive(Debug)]
enum CsvState {
    /// Each row is an event.
    Events(IndexCounter),
    /// Each row is an operation; none was read yet.
    Spans,
    /// All operations were read.
    Buffered {
        events: std::vec::IntoIter<Event>,
        error: Option<ReadError>,
    },
    Done,
}

impl<R: Read> CsvReader<R> {
    /// Reads the first row, which names the columns.
    ///
    /// # Errors
    /// The file is empty or a required column is missing.
    pub fn new(source: R) -> Result<Self, ReadError> {
        let window = SourceWindow::new(source).map_err(|error| ReadError::source(1, error))?;
        Self::over(window, &Reading::default())
    }

    pub(crate) fn over(mut window: SourceWindow<R>, reading: &Reading) -> Result<Self, ReadError> {
        let names = FieldNames::new(reading);
        let layout = layout::find(&mut window, &names)?;
        let rows = Rows::new(window, layout, &names)?;
        let fields = Fields::find(&rows)?;
        let state = if fields.has_operations { CsvState::Spans } else { CsvState::Events(IndexCounter::of(&fields)) };
        let parser = RowParser { fields, clients: Clients::default(), separator: layout.separator };
        Ok(CsvReader { rows, names, parser, state })
    }

    pub(crate) fn names(&self) -> &FieldNames {
        &self.names
    }

    /// Returns true if the file has a column for keys: then values are not pairs of key and value.
    pub(crate) fn has_keys(&self) -> bool {
        self.parser.fields.key.is_some()
    }

    /// Reads the next event into the one that is given, and uses its memory again; false at the end. After an error
    /// there are no more events, and the content of the event means nothing.
    ///
    /// # Errors
    /// The row is damaged.
    pub fn refill(&mut self, event: &mut Event) -> Result<bool, ReadError> {
        // Rows that are whole operations may be in any order, so all are read before the first event.
        if let CsvState::Spans = self.state {
            self.state = self.read_spans();
        }

        let more = match &mut self.state {
            CsvState::Events(counter) => self.rows.next().and_then(|row| match row {
                Some(row) => read_event(&mut self.parser, &row, counter, event).map(|()| true),
                None => Ok(false),
            }),
            CsvState::Buffered { events, error } => match events.next() {
                Some(read) => {
                    *event = read;
                    Ok(true)
                }
                None => error.take().map_or(Ok(false), Err),
            },
            CsvState::Spans | CsvState::Done => Ok(false),
        };

        if !matches!(more, Ok(true)) {
            self.state = CsvState::Done;
        } else if self.rows.may_be_truncated() {
            // The last field is the version or a column that the schema does not know: the event is complete without
            // it.
            match event.extra.last_mut() {
                Some((_, last)) => last.clear(),
                None => event.version = None,
            }
        }

        more
    }

    /// Skips this number of events, without parsing them if each row is an event; false if there are fewer.
    ///
    /// # Errors
    /// The source's own.
    pub(crate) fn skip_events(&mut self, count: usize) -> Result<bool, ReadError> {
        for _ in 0..count {
            let more = match &mut self.state {
                CsvState::Events(counter) => {
                    counter.skip();
                    self.rows.skip()?
                }
                _ => self.refill(&mut Event::empty())?,
            };

            if !more {
                return Ok(false);
            }
        }

        Ok(true)
    }

    /// Returns true if an event got its index or process by counting from skipped rows, which may contain other ones.
    pub(crate) fn has_guessed(&self) -> bool {
        matches!(&self.state, CsvState::Events(counter) if counter.has_guessed || self.parser.clients.has_names())
    }

    /// Reads all operations and turns them into events.
    fn read_spans(&mut self) -> CsvState {
        let (mut events, error) = OperationLog::events_of_table(&mut self.rows);
        if error.is_some() {
            keep_calls(&mut events);
        }
        CsvState::Buffered { events: events.into_iter(), error }
    }
}

impl<R: Read> Iterator for CsvReader<R> {
    type Item = Result<Event, ReadError>;

    fn next(&mut self) -> Option<Self::Item> {
        let mut event = Event::empty();
        self.refill(&mut event).map(|more| more.then_some(event)).transpose()
    }
}

/// Counts the indexes of rows that have none.
#[derive(Debug)]
struct IndexCounter {
    /// The next event has this index, or a higher one.
    next: u64,
    /// True if the file has a column for them, so that most rows have one.
    has_column: bool,
    /// True if `next` is certain: no row was skipped since the last one with an index.
    is_exact: bool,
    has_guessed: bool,
}

impl IndexCounter {
    fn of(fields: &Fields) -> Self {
        IndexCounter { next: 0, has_column: fields.index.is_some(), is_exact: true, has_guessed: false }
    }

    fn skip(&mut self) {
        self.next += 1;
        self.is_exact = !self.has_column;
    }

    /// Returns the index of the next row, which is `written` if the row has one.
    fn take(&mut self, written: Option<u64>) -> u64 {
        self.has_guessed |= written.is_none() && !self.is_exact;
        self.is_exact |= written.is_some();
        let index = written.unwrap_or(self.next);
        self.next = index.saturating_add(1);
        index
    }
}

fn read_event(
    parser: &mut RowParser,
    row: &Row<'_>,
    counter: &mut IndexCounter,
    event: &mut Event,
) -> Result<(), ReadError> {
    let written = parser.read(row, event)?;
    if let Some(index) = written.filter(|&index| index < counter.next) {
        let next = counter.next;
        let problem = format!("expected {next} or more, found {index}: rows are in the order of their index");
        return Err(row.error(parser.fields.index, problem));
    }

    event.index = counter.take(written);
    Ok(())
}
