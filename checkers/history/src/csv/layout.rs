//! Detects the row with the columns' names and the separator.
//!
//! Above the names may stand a title, comments, `sep=;` and empty rows. Between the rows, the reader also passes over
//! empty rows, comments that begin with `#`, and the names once more. The values of `type` and `f` may have any case.

use std::io::Read;

use super::REQUIRED;
use crate::ReadError;
use crate::reading::FieldNames;
use crate::window::SourceWindow;

/// The possible separators; the most common first.
const SEPARATORS: [u8; 4] = *b",;\t|";

/// Number of bytes that are searched for the row with the names.
const MAX_SEARCHED: usize = 64 << 10;

/// The layout of a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Layout {
    pub(crate) separator: u8,
    /// Number of lines above the names: a title, comments, `sep=;`.
    pub(crate) lines_above: u64,
    /// True if blanks follow the separators, which then belong to no field.
    pub(super) is_spaced: bool,
}

/// Finds the row with the names that a history needs.
pub(super) fn find<R: Read>(window: &mut SourceWindow<R>, names: &FieldNames) -> Result<Layout, ReadError> {
    find_by(window, &|found| REQUIRED.iter().all(|required| found.iter().any(|name| names.field(name) == *required)))
}

/// Finds the row with the names and passes the lines above it. If there is none, the first line is taken for it.
pub(crate) fn find_by<R: Read>(
    window: &mut SourceWindow<R>,
    is_header: &dyn Fn(&[&str]) -> bool,
) -> Result<Layout, ReadError> {
    loop {
        let seen = window.rest();
        let is_enough = window.rest().len() >= MAX_SEARCHED;
        if let Some((layout, above)) = search(seen, is_header) {
            window.pass(above);
            return Ok(layout);
        }

        if is_enough || !window.more().map_err(|error| ReadError::source(1, error))? {
            // No row has all required names. Guess the first line's most frequent separator, so that the error can list
            // its columns.
            let first = window.rest().split(|byte| *byte == b'\n').next().unwrap_or_default();
            let separator =
                SEPARATORS.into_iter().rev().max_by_key(|separator| memchr::memchr_iter(*separator, first).count());
            return Ok(Layout { separator: separator.unwrap_or(b','), lines_above: 0, is_spaced: false });
        }
    }
}

/// Returns the layout, and the number of bytes above the names.
fn search(seen: &[u8], is_header: &dyn Fn(&[&str]) -> bool) -> Option<(Layout, usize)> {
    let mut above = 0;
    for (lines_above, line) in (0..).zip(seen.split_inclusive(|byte| *byte == b'\n')) {
        if let Ok(text) = std::str::from_utf8(line) {
            // Files of old Macs have a single carriage return as line end.
            let text = text.split('\r').next().unwrap_or_default().trim_end_matches('\n');
            let separator = SEPARATORS.into_iter().find(|it| is_header(&fields(text, *it).collect::<Vec<_>>()));

            if let Some(separator) = separator {
                let is_spaced = text.as_bytes().windows(2).any(|pair| pair[0] == separator && pair[1] == b' ');
                return Some((Layout { separator, lines_above, is_spaced }, above));
            }
        }

        above += line.len();
    }

    None
}

fn fields(line: &str, separator: u8) -> impl Iterator<Item = &str> {
    line.split(char::from(separator)).map(|field| field.trim().trim_matches('"').trim())
}
