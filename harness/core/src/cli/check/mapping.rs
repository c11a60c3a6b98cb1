//! Combines a mapping file with the options that say how to read a log.

use std::collections::BTreeSet;
use std::path::Path;

use grudge_checkers::history::Reading;
use grudge_checkers::history::log::{LogReading, Mapping, lacks_column};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::text::escaped;

use super::args::{CheckArgs, MappedColumn};
use crate::cli::history_input::HistoryInput;

/// How the files of one history are read.
pub(super) struct Readings {
    pub(super) of_log: LogReading,
    pub(super) of_events: Reading,
}

impl Readings {
    /// Adds each `--map` to what all histories share. One whose column no file has is left out, with a warning.
    pub(super) fn new(shared: &LogReading, args: &CheckArgs, inputs: &[HistoryInput]) -> Readings {
        let mut all = shared.mapping.clone();
        all.columns.extend(args.map.iter().map(|mapped| (mapped.field, mapped.column.clone())));

        let mut of_log = shared.clone();
        let mut renamed = Vec::new();
        for MappedColumn { column, field } in &args.map {
            let mut mapping = all.clone();
            mapping.columns.insert(*field, column.clone());

            if inputs.iter().all(|input| lacks_column(input, &mapping, *field)) {
                let names = inputs.iter().map(HistoryInput::name).collect::<Vec<_>>().join(" + ");
                let warning = format!("--map {column}={field} had no effect, since {names} has no column `{column}`");
                tracing::warn!("{}", escaped(&warning));
            } else {
                of_log.mapping.columns.insert(*field, column.clone());
                renamed.push((column.clone(), field.to_string()));
            }
        }
        Readings { of_log, of_events: Reading { renamed, keyed: args.independent } }
    }
}

/// Returns how all logs are read, apart from `--map`. An option counts before the file.
pub(super) fn log_reading(args: &CheckArgs) -> Result<LogReading, Failure> {
    let mut mapping = args.mapping.as_deref().map(read).transpose()?.unwrap_or_default();
    mapping.values = args.values.unwrap_or(mapping.values);
    mapping.time_unit = args.time_unit.or(mapping.time_unit);

    let mut mapped = BTreeSet::new();
    for MappedColumn { field, .. } in &args.map {
        // The members of JSON may have several names, of which each event has one.
        if !mapped.insert(field) && args.needs_log() {
            return Err(Failure::BadArguments(format!("--map names two columns for the field `{field}`")));
        }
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
