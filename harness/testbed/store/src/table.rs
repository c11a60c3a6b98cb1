//! Conversions between a type and a TOML [`Table`]. They go through text, so that a type meets only the serializer and
//! the deserializer of its files, for the reason that [`super::json`] gives.

use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::Table;

pub fn of(value: &impl Serialize) -> anyhow::Result<Table> {
    Ok(toml::from_str(&toml::to_string(value)?)?)
}

/// Reads a table as a type. The error has no line, since that would be none of the table's file.
pub fn read<T: DeserializeOwned>(table: &Table) -> Result<T, String> {
    let text = toml::to_string(table).map_err(|error| error.to_string())?;
    toml::from_str(&text).map_err(|error| super::file_mistake::in_plain_words(error.message()))
}
