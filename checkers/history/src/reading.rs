//! Options for files that do not follow the schema by themselves.

use std::sync::atomic::{AtomicBool, Ordering};

use super::schema::COLUMNS;

/// Options for reading a file.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// Columns or members of the file, each with the one of the schema that it stands for: `client` for `process`.
    pub renamed: Vec<(String, String)>,
    /// True if values are pairs of a key and a value, as Jepsen writes operations on independent keys. By default such
    /// values are detected where no other meaning is possible.
    pub keyed: Option<bool>,
}

/// The columns with the times of a row that is a whole operation.
const SPAN: [&str; 2] = ["start", "end"];

/// Translates names of the file into those of the schema.
#[derive(Debug, Default)]
pub(super) struct FieldNames(Vec<Renaming>);

#[derive(Debug)]
struct Renaming {
    from: String,
    to: String,
    /// Set once the file has shown the name.
    is_seen: AtomicBool,
}

impl FieldNames {
    pub(super) fn new(reading: &Reading) -> Self {
        let renaming = |(from, to): &(String, String)| Renaming {
            from: from.trim().to_owned(),
            to: to.clone(),
            is_seen: AtomicBool::new(false),
        };
        FieldNames(reading.renamed.iter().map(renaming).collect())
    }

    /// Returns a name that is to be translated, and was never asked for.
    pub(super) fn unseen(&self) -> Option<&str> {
        self.0.iter().find(|renaming| !renaming.is_seen.load(Ordering::Relaxed)).map(|it| it.from.as_str())
    }

    /// Returns true if no names are translated.
    pub(super) fn are_plain(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the field of the schema, in any case of letters; any other name as it is.
    pub(super) fn field<'n>(&'n self, name: &'n str) -> &'n str {
        if self.0.is_empty() && COLUMNS.contains(&name) {
            return name;
        }

        let written = name.trim().trim_start_matches(':');
        if let Some(renaming) = self.0.iter().find(|renaming| renaming.from.eq_ignore_ascii_case(written)) {
            renaming.is_seen.store(true, Ordering::Relaxed);
            return &renaming.to;
        }

        // If another column is renamed to a field, a column of that name does not stand for it.
        let is_taken = |field: &str| self.0.iter().any(|renaming| renaming.to == field);
        COLUMNS
            .into_iter()
            .chain(SPAN)
            .find(|field| field.eq_ignore_ascii_case(written) && !is_taken(field))
            .unwrap_or(name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_match_in_any_case_and_can_be_renamed() {
        let names = FieldNames::default();
        assert_eq!(
            ["process", "TYPE", " Value ", "colour"].map(|name| names.field(name)),
            ["process", "type", "value", "colour"]
        );

        let renamed = vec![("Client".to_owned(), "process".to_owned()), ("process".to_owned(), "note".to_owned())];
        let names = FieldNames::new(&Reading { renamed, keyed: None });
        assert_eq!(["client", "process", "type"].map(|name| names.field(name)), ["process", "note", "type"]);
    }
}
