//! Reads text line by line.

use std::io::{BufRead, Read};

use crate::ReadError;
use crate::read_error::NOT_UTF8;
use crate::window::{MAX_EVENT_BYTES, too_long};

/// Passes the lines that are not blank to `take`, with their numbers, up to the first error.
pub(super) fn each(
    source: &mut dyn BufRead,
    mut take: impl FnMut(u64, &str) -> Result<(), ReadError>,
) -> Result<(), ReadError> {
    let mut line = Vec::new();
    for number in 1.. {
        line.clear();
        let failed = |error| ReadError::source(number, error);
        if Read::take(&mut *source, MAX_EVENT_BYTES as u64).read_until(b'\n', &mut line).map_err(failed)? == 0 {
            break;
        }
        if line.len() == MAX_EVENT_BYTES {
            return Err(failed(too_long("a line")));
        }

        let text = std::str::from_utf8(&line)
            .map_err(|error| ReadError::at(number, error.valid_up_to() + 1, NOT_UTF8))?
            .trim();
        if !text.is_empty() {
            take(number, text)?;
        }
    }

    Ok(())
}
