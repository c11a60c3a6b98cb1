//! `world/functions.csv`: the functions of the nodes' programs, and when each was first entered.

use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// A function of a program.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FunctionRow {
    /// Nanoseconds since the run began; absent if no node has entered it.
    pub time: Option<u64>,
    /// The name of the program's file.
    pub program: String,
    /// Its symbol, or else its address in that file.
    pub name: String,
}

/// Returns its path in the folder of a run. It exists if that run has had breakpoints.
pub fn path(folder: &Path) -> PathBuf {
    folder.join(super::WORLD).join("functions.csv")
}

/// Writes the file of a run's folder.
pub fn write(folder: &Path, mut rows: impl Iterator<Item = FunctionRow>) -> csv::Result<()> {
    let mut writer = csv::Writer::from_path(path(folder))?;
    rows.try_for_each(|row| writer.serialize(row))?;
    Ok(writer.flush()?)
}

/// Reads the rows up to the first that is damaged. Only the temporary runs of a search have such a file.
pub fn read(folder: &Path) -> Vec<FunctionRow> {
    super::csv_rows(path(folder)).collect()
}
