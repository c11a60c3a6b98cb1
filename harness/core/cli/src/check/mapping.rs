//! Combines a mapping file with the options that say how to read a log.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Context;
use grudge_checkers::history::Reading;
use grudge_checkers::history::log::{Field, LogReading, Mapping, Survey, lacks_column};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::text::escaped;
use grudge_testbed::store::file_kind::FileKind;
use toml::Table;

use super::args::{CheckArgs, MappedColumn};
use super::presets::{Preset, overlaid};
use crate::history_input::HistoryInput;

/// How the files of one history are read.
pub(super) struct Readings {
    pub(super) of_log: LogReading,
    pub(super) of_events: Reading,
}

impl Readings {
    /// Adds each `--map` to what all histories share. One whose column no file has is left out, with a warning.
    pub(super) fn new(forms: &[LogReading], args: &CheckArgs, inputs: &[HistoryInput]) -> Readings {
        let fits =
            |form: &&LogReading| inputs.iter().any(|input| Survey::of(input, &form.mapping).has_column(Field::Start));
        let shared = forms[1..].iter().find(fits).unwrap_or(&forms[0]);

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

        // The log of a service has its column `version` for one only if the mapping says so, or nothing else would do.
        if args.needs_versions()
            && args.mapping.is_some()
            && !all.only_named_columns
            && !all.columns.contains_key(&Field::Version)
        {
            all.columns.insert(Field::Version, Field::Version.to_string());
            if inputs.iter().all(|input| !lacks_column(input, &all, Field::Version)) {
                of_log.mapping.columns.insert(Field::Version, Field::Version.to_string());
            }
        }

        Readings { of_log, of_events: Reading { renamed, keyed: args.independent } }
    }
}

/// Returns how all logs are read, apart from `--map`: in one way, or in one for each form that a preset knows.
pub(super) fn log_readings(args: &CheckArgs) -> Result<Vec<LogReading>, Failure> {
    let mut mapped = BTreeSet::new();
    for MappedColumn { field, .. } in &args.map {
        // The members of JSON may have several names, of which each event has one.
        if !mapped.insert(field) && args.needs_log() {
            return Err(Failure::BadArguments(format!("--map names two columns for the field `{field}`")));
        }
    }

    let own = args.mapping.as_deref().map(read).transpose()?.unwrap_or_default();
    let forms = args.preset.map_or_else(|| vec![Table::new()], Preset::forms);

    let reading = |form| {
        let mapping = toml::from_str(&overlaid(form, own.clone()).to_string());
        Ok(with_options(mapping.context("cannot combine the mapping with its preset")?, args))
    };
    forms.into_iter().map(reading).collect()
}

/// An option counts before the mapping.
pub(super) fn with_options(mut mapping: Mapping, args: &CheckArgs) -> LogReading {
    mapping.values = args.values.unwrap_or(mapping.values);
    mapping.time_unit = args.time_unit.or(mapping.time_unit);
    mapping.clocks = args.clocks.or(mapping.clocks);
    mapping.columns.extend(args.without.iter().map(|field| (*field, String::new())));
    if !args.key_parts.is_empty() {
        mapping.key_parts.clone_from(&args.key_parts);
    }

    let mut reading = LogReading::default();
    reading.mapping = mapping;
    reading.orders_by_time = args.merges();
    reading.keyed = args.independent;
    reading
}

fn read(path: &Path) -> Result<Table, Failure> {
    let refuse =
        |problem: String| Failure::BadArguments(format!("--mapping {}: {}", path.display(), problem.trim_end()));
    let text = std::fs::read_to_string(path).map_err(|error| refuse(error.to_string()))?;
    let text = text.trim_start_matches('\u{feff}');

    // It is first read by itself, so that a mistake has its line.
    toml::from_str::<Mapping>(text)
        .and_then(|_| text.parse())
        .map_err(|error| refuse(FileKind::Mapping.mistake(&error, text)))
}
