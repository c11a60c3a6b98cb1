//! What the columns and values of a log mean.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use super::pattern::Pattern;
use super::times;
#[cfg(test)]
use crate::json_schema as schema;
use crate::{Action, Kind};

/// The key of [`Mapping::operations`] and [`Mapping::outcomes`] that stands for all values without a key of their own.
pub(super) const ANY: &str = "*";
/// The name of the operation of rows that are left out.
pub(super) const IGNORE: &str = "ignore";

/// The meaning of a log's columns and values. What it does not mention has its meaning in the schema.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
#[non_exhaustive]
pub struct Mapping {
    /// The column of each field. A nested member of JSON is named by its path: `http.status`. An empty name switches a
    /// field off.
    #[cfg_attr(test, schemars(with = "BTreeMap<schema::Words<Field>, String>"))]
    pub columns: BTreeMap<Field, String>,
    /// Further columns that belong to the key, such as the `bucket` in which a `key` names an object.
    pub key_parts: Vec<String>,
    /// The model's operation for each value of `f`, or `ignore` to leave such rows out. `"*"` matches all other values.
    pub operations: BTreeMap<String, String>,
    /// For each value of `type`: `invoke`, `ok`, `fail`, `info`, or `absent` for a read or deletion that found nothing.
    ///
    /// In a key, `x` stands for any digit, `"*"` for all other values, and the value of `f` may come first: `PUT 4xx`.
    /// The most specific key wins.
    pub outcomes: BTreeMap<String, Status>,
    /// `"json"` (the default), or `"text"` to compare values as they are written.
    ///
    /// An empty cell has no value.
    pub values: ValueForm,
    /// The unit of times that are numbers: `ns`, `us`, `ms` or `s`.
    #[cfg_attr(test, schemars(with = "Option<schema::Words<TimeUnit>>"))]
    pub time_unit: Option<TimeUnit>,
    /// The format of times that are neither numbers nor ISO 8601, in the notation of `strptime`: `"%d.%m.%Y %H:%M:%S%.f"`.
    pub time_format: Option<String>,
    /// The unit of durations.
    #[cfg_attr(test, schemars(with = "Option<schema::Words<TimeUnit>>"))]
    pub duration_unit: Option<TimeUnit>,
    /// True if `alice` in one file is the same client as `alice` in another, as in rotated logs. By default, each file has its
    /// own clients.
    pub shared_clients: bool,
    /// Whether each client waits for an answer before its next request.
    pub sequential_clients: Option<bool>,
    /// Whether each `file` or each `client` has its own clock.
    ///
    /// A column `clock` overrides this. By default each of several files has a clock, and each client of a single file.
    pub clocks: Option<ClockOwner>,
    /// The step in which the clocks advance, such as `16ms`.
    ///
    /// It is needed only if it is larger than the last digit of the times.
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub resolution: Option<Resolution>,
    /// True to use only the columns that the mapping names. By default, a column such as `version` may also be used as the
    /// field of the same name.
    ///
    /// Presets and proposed mappings set it.
    pub only_named_columns: bool,
    /// Takes only a part of a cell for a field. `key = '^[^?]*'` takes what stands before a question mark.
    ///
    /// The part is the first group of the regular expression, or its whole match if it has no group. Cells that do not match
    /// stay whole. Fields may share a column.
    #[cfg_attr(test, schemars(with = "BTreeMap<schema::Words<Field>, String>"))]
    pub parts: BTreeMap<Field, Pattern>,
    /// The texts that stand for an empty cell, such as `-`.
    pub missing: Vec<String>,
    /// True if an empty cell is a value that the log has left out. By default, a read with an empty cell has found that its key
    /// has no value.
    pub empty_is_unlogged: bool,
    /// Operations and outcomes that depend on any columns.
    ///
    /// The first matching rule with an `operation` overrides `operations`, and the first with an `outcome` overrides
    /// `outcomes`.
    pub rules: Vec<Rule>,
    /// For plain text, a regular expression whose named groups are the columns: `'^(?<start>\S+) (?<f>\w+)'`.
    #[cfg_attr(test, schemars(with = "Option<String>"))]
    pub line: Option<Pattern>,
    /// True to skip lines that are not rows, and prefixes before JSON, such as syslog's. Damaged rows still give
    /// `unknown`.
    pub skip_stray_lines: bool,
}

/// The operation or the outcome of the rows that meet some conditions.
#[derive(Clone, Debug, Default, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct Rule {
    /// Columns, each with a regular expression that its whole cell has to match.
    #[cfg_attr(test, schemars(with = "BTreeMap<String, String>"))]
    pub when: BTreeMap<String, Pattern>,
    /// Columns, each with a regular expression that its whole cell must not match.
    #[cfg_attr(test, schemars(with = "BTreeMap<String, String>"))]
    pub unless: BTreeMap<String, Pattern>,
    /// The operation of those rows; `ignore` leaves them out.
    pub operation: Option<String>,
    /// Their outcome.
    pub outcome: Option<Status>,
}

/// What has a clock of its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ClockOwner {
    /// Each file.
    File,
    /// Each client, and each row without one.
    Client,
}

/// The step in which a clock advances.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Resolution(pub(super) i64);

impl TryFrom<String> for Resolution {
    type Error = String;

    fn try_from(written: String) -> Result<Resolution, String> {
        let step = times::duration(&written, None, None).ok().map(|step| step.nanoseconds);
        let step = step.filter(|step| (1..=3600 * TimeUnit::Seconds.nanoseconds()).contains(step));
        step.map(Resolution)
            .ok_or_else(|| format!("expected a duration of up to an hour, such as 16ms, found `{written}`"))
    }
}

macro_rules! fields {
    ($($(#[$doc:meta])* $Field:ident,)*) => {
        /// What a column can stand for.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
        #[serde(rename_all = "lowercase")]
        #[non_exhaustive]
        pub enum Field {
            $($(#[$doc])* $Field,)*
        }

        impl Field {
            /// All fields.
            pub const ALL: [Field; [$(Field::$Field),*].len()] = [$(Field::$Field),*];
        }
    };
}

fields! {
    /// The time at which an operation began.
    Start,
    /// The time at which it ended.
    End,
    /// The time that it took.
    Duration,
    /// The time of an event.
    Time,
    /// The client.
    Process,
    /// The name of the operation.
    F,
    /// The object.
    Key,
    /// The outcome, or the type of an event.
    Type,
    /// The result, or the argument where there is no result.
    Value,
    /// The argument.
    Argument,
    /// The result.
    Result,
    /// The value that a compare-and-set expects.
    Expected,
    /// The node that was asked.
    Node,
    /// The reason of a failure.
    Error,
    /// The version that the system gave.
    Version,
    /// The host whose clock has timed the row.
    Clock,
    /// The name by which other rows refer to this one.
    Id,
    /// The ids of the operations that took effect before this one.
    After,
    /// The user, who may have several clients.
    User,
    /// The timestamp at which a transaction has read.
    Snapshot,
    /// The number of an event.
    Index,
}

impl fmt::Display for Field {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The meaning of a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum Status {
    /// The row is the call of an operation, and a later one its completion.
    Invoke,
    /// The operation has succeeded.
    Ok,
    /// It certainly had no effect.
    Fail,
    /// Its effect is unknown.
    Info,
    /// It has found nothing under its key.
    Absent,
}

impl Status {
    pub(super) fn kind(self) -> Kind {
        match self {
            Status::Invoke => Kind::Invoke,
            Status::Ok | Status::Absent => Kind::Ok,
            Status::Fail => Kind::Fail,
            Status::Info => Kind::Info,
        }
    }
}

/// The way in which arguments and results are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
#[non_exhaustive]
pub enum ValueForm {
    /// JSON, or a bare word.
    #[default]
    Json,
    /// Plain text: two values are equal if they are written alike.
    Text,
}

/// A unit of time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[non_exhaustive]
pub enum TimeUnit {
    /// Nanoseconds.
    #[serde(rename = "ns")]
    Nanoseconds,
    /// Microseconds.
    #[serde(rename = "us", alias = "µs")]
    Microseconds,
    /// Milliseconds.
    #[serde(rename = "ms")]
    Milliseconds,
    /// Seconds.
    #[serde(rename = "s")]
    Seconds,
}

impl TimeUnit {
    pub(super) fn nanoseconds(self) -> i64 {
        match self {
            TimeUnit::Nanoseconds => 1,
            TimeUnit::Microseconds => 1_000,
            TimeUnit::Milliseconds => 1_000_000,
            TimeUnit::Seconds => 1_000_000_000,
        }
    }

    /// Returns its name in a mapping.
    pub(crate) fn symbol(self) -> &'static str {
        match self {
            TimeUnit::Nanoseconds => "ns",
            TimeUnit::Microseconds => "us",
            TimeUnit::Milliseconds => "ms",
            TimeUnit::Seconds => "s",
        }
    }

    pub(super) fn words(self) -> &'static str {
        match self {
            TimeUnit::Nanoseconds => "nanoseconds",
            TimeUnit::Microseconds => "microseconds",
            TimeUnit::Milliseconds => "milliseconds",
            TimeUnit::Seconds => "seconds",
        }
    }
}

impl Mapping {
    /// Returns the columns that its fields have.
    pub(super) fn field_columns(&self) -> impl Iterator<Item = &String> {
        self.columns.values().filter(|name| !name.is_empty()).chain(&self.key_parts)
    }

    pub(super) fn rule_columns(&self) -> impl Iterator<Item = &String> {
        self.rules.iter().flat_map(|rule| rule.when.keys().chain(rule.unless.keys()))
    }

    /// Returns true if it gives a column to this field.
    pub(super) fn names(&self, field: Field) -> bool {
        self.columns.get(&field).is_some_and(|name| !name.is_empty())
    }

    /// Returns true if it describes a log that was not written for Grudge, whose other columns may mean anything.
    pub(super) fn is_of_foreign_log(&self) -> bool {
        let names_any = |fields: &[Field]| fields.iter().any(|field| self.names(*field));
        let translates = !self.operations.is_empty() || !self.outcomes.is_empty() || !self.rules.is_empty();
        translates && self.names(Field::F) && names_any(&[Field::Start, Field::End, Field::Time, Field::Duration])
    }

    /// Returns true if it gives this operation to any rows.
    pub(super) fn has_operation(&self, name: &str) -> bool {
        let of_rules = self.rules.iter().filter_map(|rule| rule.operation.as_ref());
        self.operations.values().chain(of_rules).any(|operation| operation == name)
    }

    /// Returns the entry of [`Mapping::operations`] for a value of `f`.
    pub(super) fn operation(&self, written: &str) -> Option<(&String, &String)> {
        let in_any_case = || self.operations.iter().find(|(name, _)| name.eq_ignore_ascii_case(written));
        self.operations.get_key_value(written).or_else(in_any_case).or_else(|| self.operations.get_key_value(ANY))
    }

    /// Returns the meaning of a status. An entry for this operation counts before others, and then the most exact one.
    pub(super) fn outcome(&self, operation: &str, status: &str) -> Option<Status> {
        let entries = self.outcomes.iter().filter_map(|(key, meaning)| {
            let own = key.split_at_checked(operation.len()).filter(|(name, _)| name.eq_ignore_ascii_case(operation));
            let own_pattern = own.and_then(|(_, rest)| rest.strip_prefix(' '));
            let wildcards = wildcards_to_match(own_pattern.unwrap_or(key), status)?;
            Some(((own_pattern.is_none(), wildcards), *meaning))
        });
        entries.min_by_key(|(rank, _)| *rank).map(|(_, meaning)| meaning)
    }
}

/// Returns the name that an operation has if it has found nothing under its key.
pub(super) fn name_if_absent(name: &str) -> Result<&str, String> {
    match Action::of(name) {
        // A deletion of nothing has only seen that the key is empty.
        Some(Action::Delete) => Ok("read"),
        Some(action) if action.finds_data() => Ok(name),
        _ => Err(format!(
            "`absent` fits reads and deletions, but no `{name}`; give that an outcome of its own, as in \"PUT 404\" = \"fail\""
        )),
    }
}

/// Returns the number of wildcards with which a pattern matches a status.
fn wildcards_to_match(pattern: &str, status: &str) -> Option<usize> {
    if pattern == ANY {
        return Some(usize::MAX);
    }

    let pairs = pattern.bytes().zip(status.bytes());
    let mut different = pairs.filter(|(wanted, found)| !wanted.eq_ignore_ascii_case(found));
    let wildcards = different.try_fold(0, |count, (wanted, found)| {
        (wanted.eq_ignore_ascii_case(&b'x') && found.is_ascii_digit()).then_some(count + 1)
    });
    wildcards.filter(|_| pattern.len() == status.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_most_exact_entry_gives_the_outcome() {
        let entries = [("*", Status::Info), ("4xx", Status::Fail), ("404", Status::Absent), ("PUT 4xx", Status::Ok)];
        let outcomes = entries.map(|(key, status)| (key.to_owned(), status)).into();
        let mapping = Mapping { outcomes, ..Mapping::default() };

        let found = [("GET", "404"), ("GET", "429"), ("put", "404"), ("GET", "4040")];
        let expected = [Status::Absent, Status::Fail, Status::Ok, Status::Info];
        assert_eq!(found.map(|(operation, status)| mapping.outcome(operation, status)), expected.map(Some));
    }
}
