//! Parses rows as events.

use super::fields::Fields;
use super::rows::Row;
use super::unguard;
use crate::clients::{self, Clients};
use crate::{Event, Process, ReadError, spelling, text};

/// Parses rows. It knows the columns and the clients so far.
#[derive(Debug)]
pub(super) struct RowParser {
    pub(super) fields: Fields,
    pub(super) clients: Clients,
    /// The separator of the columns.
    pub(super) separator: u8,
}

const NANOSECONDS: &str = "a whole number of nanoseconds";
const TIME: &str = "a whole number of nanoseconds or a date with a time";

impl RowParser {
    /// Reads all of an event but its index, which it returns if the row has one.
    pub(super) fn read(&mut self, row: &Row<'_>, event: &mut Event) -> Result<Option<u64>, ReadError> {
        // The index is the first field of most files, so that the error for a row that is no event names it.
        let index = self.number(row, self.fields.index, "a whole number from 0")?;
        event.time = self.time(row, self.fields.time)?.unwrap_or(0);

        let RowParser { fields, clients, separator } = self;
        let error = |at: usize, problem| row.error(Some(at), problem);
        let text_of = |at: Option<usize>| at.map_or("", |at| unguard(row.get(at)));

        event.extra.resize_with(fields.extra.len(), Default::default);
        for ((at, name), (column, value)) in fields.extra.iter().zip(&mut event.extra) {
            text::refill(column, name);
            text::refill(value, unguard(row.get(*at)));
        }

        let written = row.get(fields.process);
        let found = clients.find(written, Some(*separator));
        let (process, is_name) = found.map_err(|problem| error(fields.process, problem))?;
        event.process = process;

        if is_name && !event.extra.iter().any(|(column, _)| column == clients::NAME) {
            event.extra.push((clients::NAME.to_owned(), written.to_owned()));
        }

        event.kind = text::kind(row.get(fields.kind)).map_err(|problem| error(fields.kind, problem))?;
        text::refill(&mut event.f, unguard(row.get(fields.f)));
        text::refill_optional(&mut event.key, text_of(fields.key));
        text::refill_value(&mut event.value, row.value(fields.value))
            .map_err(|problem| error(fields.value, problem))?;
        text::refill_optional(&mut event.node, text_of(fields.node));
        text::refill_optional(&mut event.error, text_of(fields.error));

        // The nemesis may write anything there, such as the release that it installs.
        let version = self.number(row, self.fields.version, "an integer");
        event.version = if process == Process::Nemesis { version.unwrap_or_default() } else { version? };
        Ok(index)
    }

    fn time(&self, row: &Row<'_>, at: Option<usize>) -> Result<Option<u64>, ReadError> {
        let written = at.map(|at| row.get(at));
        if let Some(nanoseconds) = written.and_then(text::natural) {
            return Ok(Some(nanoseconds));
        }

        match written {
            Some(text) if text.contains(':') => match spelling::moment(text) {
                Some(moment) => Ok(Some(moment)),
                None => Err(row.error(at, format!("expected {TIME} such as 2026-03-01T10:00:00.5Z, found `{text}`"))),
            },
            _ => self.number(row, at, NANOSECONDS),
        }
    }

    /// Reads a number, unless the field is empty.
    fn number<T: TryFrom<u64> + TryFrom<i128>>(
        &self,
        row: &Row<'_>,
        at: Option<usize>,
        expected: &str,
    ) -> Result<Option<T>, ReadError> {
        let Some(text) = at.map(|at| row.get(at)).filter(|text| !text.is_empty()) else { return Ok(None) };

        // Nearly all numbers are plain.
        if let Some(number) = text::natural(text).and_then(|number| T::try_from(number).ok()) {
            return Ok(Some(number));
        }

        let problem = match spelling::whole(text, Some(self.separator)).map(T::try_from) {
            Ok(Ok(number)) => return Ok(Some(number)),
            Ok(Err(_)) | Err("") => String::new(),
            Err(problem) => format!(": {problem}"),
        };
        Err(row.error(at, format!("expected {expected}, found `{text}`{problem}")))
    }
}
