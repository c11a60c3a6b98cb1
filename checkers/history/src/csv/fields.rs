//! The places of the schema's columns in a file.

use std::io::Read;

use super::rows::Rows;
use super::{COLUMNS, REQUIRED};
use crate::ReadError;

/// Places of columns, from 0.
#[derive(Debug)]
pub(super) struct Fields {
    pub(super) process: usize,
    pub(super) kind: usize,
    pub(super) f: usize,
    pub(super) value: usize,
    pub(super) index: Option<usize>,
    pub(super) time: Option<usize>,
    pub(super) key: Option<usize>,
    pub(super) node: Option<usize>,
    pub(super) error: Option<usize>,
    pub(super) version: Option<usize>,
    /// True if the file has `start` and `end` and no `time`: then a row is a whole operation.
    pub(super) has_operations: bool,
    /// Columns that the schema does not know, with their names.
    pub(super) extra: Vec<(usize, String)>,
}

impl Fields {
    pub(super) fn find<R: Read>(rows: &Rows<R>) -> Result<Fields, ReadError> {
        if let Some(missing) = REQUIRED.into_iter().find(|name| rows.place(name).is_none()) {
            let found = rows.columns().join(", ");
            let problem = format!("no column `{missing}`; the columns are: {found}");
            return Err(ReadError::new(rows.first_line(), None, problem));
        }

        let place = |name| rows.place(name).unwrap_or_default();
        let time = rows.place("time");
        let has_operations = rows.place("start").is_some() && rows.place("end").is_some() && time.is_none();

        // Spreadsheets may leave a column without a name behind the last one.
        let known = |name: &str| name.is_empty() || COLUMNS.contains(&name);

        let columns = rows.columns().iter().enumerate();
        Ok(Fields {
            process: place("process"),
            kind: place("type"),
            f: place("f"),
            value: place("value"),
            index: rows.place("index"),
            time,
            key: rows.place("key"),
            node: rows.place("node"),
            error: rows.place("error"),
            version: rows.place("version"),
            has_operations,
            extra: columns.filter(|(_, name)| !known(name)).map(|(at, name)| (at, name.clone())).collect(),
        })
    }
}
