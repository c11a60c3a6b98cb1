//! Combines a mapping file with the options that say how to read a log.

use std::collections::BTreeSet;
use std::path::Path;

use grudge_checkers::history::log::{LogReading, Mapping};

use super::args::{CheckArgs, MappedColumn};
use crate::console::exit::Failure;

/// Returns how logs are read. An option counts before the file.
pub(super) fn log_reading(args: &CheckArgs) -> Result<LogReading, Failure> {
    let mut mapping = args.mapping.as_deref().map(read).transpose()?.unwrap_or_default();
    mapping.values = args.values.unwrap_or(mapping.values);
    mapping.time_unit = args.time_unit.or(mapping.time_unit);

    let mut mapped = BTreeSet::new();
    for MappedColumn { column, field } in &args.map {
        // The members of JSON may have several names, of which each event has one.
        if !mapped.insert(field) && args.needs_log() {
            return Err(Failure::BadArguments(format!("--map names two columns for the field `{field}`")));
        }
        mapping.columns.insert(*field, column.clone());
    }

    let mut reading = LogReading::default();
    reading.mapping = mapping;
    reading.orders_by_time = args.merges();
    reading.keyed = args.independent;
    Ok(reading)
}

fn read(path: &Path) -> Result<Mapping, Failure> {
    let refuse =
        |problem: String| Failure::BadArguments(format!("--mapping {}: {}", path.display(), problem.trim_end()));
    let text = std::fs::read_to_string(path).map_err(|error| refuse(error.to_string()))?;
    toml::from_str(text.trim_start_matches('\u{feff}')).map_err(|error| refuse(error.to_string()))
}
