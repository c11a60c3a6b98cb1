//! Read errors with their positions.

use std::{fmt, io};

/// The error for text of another encoding, with a remedy.
pub(super) const NOT_UTF8: &str = "this is not UTF-8; if an older program of Windows wrote the file, convert it: \
                                   iconv -f WINDOWS-1252 -t UTF-8 OLD >NEW";

/// The error that stopped the reading of a history, with its position.
#[derive(Debug)]
pub struct ReadError {
    /// The line of the file, from 1.
    pub line: u64,
    /// The column, if the error belongs to one.
    pub column: Option<Column>,
    /// The error in words.
    pub problem: String,
    /// The error of the source, if it has failed.
    pub io: Option<io::Error>,
}

/// A column of a table, or a character of a line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its number, from 1.
    pub number: usize,
    /// Its name in the first row of a table; empty if it has none.
    pub name: String,
}

impl ReadError {
    pub(super) fn new(line: u64, column: Option<Column>, problem: impl Into<String>) -> Self {
        ReadError { line, column, problem: problem.into(), io: None }
    }

    /// Creates an error at a character of a line.
    pub(super) fn at(line: u64, character: usize, problem: impl Into<String>) -> Self {
        ReadError::new(line, Some(Column { number: character, name: String::new() }), problem)
    }

    /// Wraps an error of the source.
    pub(super) fn source(line: u64, error: io::Error) -> Self {
        ReadError { line, column: None, problem: format!("cannot be read: {error}"), io: Some(error) }
    }
}

impl fmt::Display for ReadError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "line {}", self.line)?;
        match &self.column {
            Some(column) if column.name.is_empty() => write!(f, ", column {}", column.number)?,
            Some(column) => write!(f, ", column {} ({})", column.number, column.name)?,
            None => {}
        }

        write!(f, ": {}", self.problem)
    }
}

impl std::error::Error for ReadError {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        self.io.as_ref().map(|error| error as _)
    }
}
