//! `files.csv`: the calls by which the nodes have changed their files, on the clock of the history.

use std::path::Path;

use grudge_checkers_history::csv::unguard;
use grudge_linux::disk::FileCall;
use serde::{Deserialize, Serialize};

/// The name of the file in a run's folder.
pub const FILE_NAME: &str = "files.csv";

/// The calls of one kind that a node has made since its last such row.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileCallRow {
    /// Nanoseconds since the run began.
    pub time: u64,
    /// The node's name.
    pub node: String,
    /// The kind of the calls.
    pub call: FileCall,
    /// A pattern for their files, as a trigger takes it.
    pub file: String,
    /// Their number.
    pub count: u64,
}

/// Reads the rows up to the first that is damaged. Most runs have no such file.
pub fn read(folder: &Path) -> Vec<FileCallRow> {
    let rows = super::csv_rows(folder.join(FILE_NAME));
    rows.map(|row: FileCallRow| FileCallRow { file: unguard(&row.file).to_owned(), ..row }).collect()
}
