//! What a verdict takes for granted, although nobody has said so.

use std::fmt;

use crate::log::{Field, TimeUnit};

/// Something that a history leaves open, and that was decided without the user. It is shown as half a sentence.
#[derive(Clone, Debug)]
pub struct Assumed {
    statement: String,
    /// Present if another reading is plausible, too. A verdict then needs their agreement.
    #[doc(hidden)]
    pub doubt: Option<Doubt>,
}

/// The plausible answers to one question about a history.
#[derive(Clone, Debug)]
pub struct Doubt {
    pub taken: Choice,
    pub others: Vec<Choice>,
    /// True if the others are plausible only where they make a history valid that is not as it was taken.
    pub can_only_acquit: bool,
}

/// One answer to a question about a history. It is shown as the option of `grudge check` that gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Choice {
    /// The column of this name stands for a field.
    Column(String, Field),
    /// These columns belong to the key.
    KeyParts(Vec<String>),
    /// No column stands for this field.
    Without(Field),
    /// The history is one of the model with this name.
    Model(&'static str),
    /// Times that are numbers have this unit.
    TimeUnit(TimeUnit),
    /// The answer `false` to an update has this meaning.
    FalseAnswers(FalseAnswers),
}

/// The meaning of an update that is `ok` with the answer `false`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FalseAnswers {
    /// It was refused, and had no effect.
    Refusal,
    /// It has taken effect, and `false` is a value, such as the one that it has replaced.
    Value,
}

impl Assumed {
    /// Describes the only plausible reading, and the option that overrules it.
    #[must_use]
    pub fn unless(statement: &str, option: impl fmt::Display) -> Assumed {
        Assumed { statement: format!("{statement} (otherwise use `{option}`)"), doubt: None }
    }

    /// Describes the reading that was taken, of several plausible ones.
    #[doc(hidden)]
    pub fn in_doubt(statement: &str, taken: Choice, others: Vec<Choice>) -> Assumed {
        let options = Vec::from_iter(others.iter().map(Choice::to_string)).join("` or `");
        let statement = format!("{statement} (confirm it with `{taken}`, or use `{options}`)");
        Assumed { statement, doubt: Some(Doubt { taken, others, can_only_acquit: false }) }
    }

    /// Describes a reading that only a valid history confirms. A violation needs the agreement of the other.
    pub(crate) fn until_accused(statement: &str, taken: Choice, other: Choice) -> Assumed {
        let assumed = Assumed::unless(statement, &other);
        Assumed { doubt: Some(Doubt { taken, others: vec![other], can_only_acquit: true }), ..assumed }
    }
}

impl fmt::Display for Assumed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.statement)
    }
}

impl fmt::Display for Choice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Choice::Column(column, field) => write!(f, "--map {column}={field}"),
            Choice::KeyParts(columns) => write!(f, "--key-part {}", columns.join(" --key-part ")),
            Choice::Without(field) => write!(f, "--without {field}"),
            Choice::Model(name) => write!(f, "--model {name}"),
            Choice::TimeUnit(unit) => write!(f, "--time-unit {}", unit.symbol()),
            Choice::FalseAnswers(FalseAnswers::Refusal) => f.write_str("--false-answers refusal"),
            Choice::FalseAnswers(FalseAnswers::Value) => f.write_str("--false-answers value"),
        }
    }
}
