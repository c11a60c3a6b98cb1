//! What a verdict takes for granted, although nobody has said so.

use std::fmt;

use super::refusals::RefusalTally;
use super::{Assumption, Assumptions, Criterion, FalseAnswers};
use crate::checker::Checker;
use crate::guess::Guess;
use crate::history::log::{Field, TimeUnit};

/// Something that a history leaves open, and that was decided without the user. It is shown as half a sentence.
#[derive(Clone, Debug)]
pub struct Assumed {
    statement: String,
    /// Present if another reading is plausible, too. A verdict then needs their [agreement](crate::agreement).
    pub(crate) doubt: Option<Doubt>,
}

/// The plausible answers to one question about a history.
#[derive(Clone, Debug)]
pub(crate) struct Doubt {
    pub(crate) taken: Choice,
    pub(crate) others: Vec<Choice>,
}

/// One answer to a question about a history. It is shown as the option of `grudge check` that gives it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Choice {
    /// The column of this name stands for a field.
    Column(String, Field),
    /// These columns belong to the key.
    KeyParts(Vec<String>),
    /// No column stands for this field.
    Without(Field),
    /// The history is one of this model.
    Model(Checker),
    /// Times that are numbers have this unit.
    TimeUnit(TimeUnit),
    /// The answer `false` to an update has this meaning.
    FalseAnswers(FalseAnswers),
}

impl Assumed {
    /// Describes the only plausible reading, and the option that overrules it.
    #[must_use]
    pub fn unless(statement: &str, option: impl fmt::Display) -> Assumed {
        Assumed { statement: format!("{statement} (otherwise use `{option}`)"), doubt: None }
    }

    /// Describes the reading that was taken, of several plausible ones.
    pub(crate) fn in_doubt(statement: &str, taken: Choice, others: Vec<Choice>) -> Assumed {
        let options = Vec::from_iter(others.iter().map(Choice::to_string)).join("` or `");
        let statement = format!("{statement} (confirm it with `{taken}`, or use `{options}`)");
        Assumed { statement, doubt: Some(Doubt { taken, others }) }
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
            Choice::Model(checker) => write!(f, "--model {}", checker.name()),
            Choice::TimeUnit(unit) => write!(f, "--time-unit {}", unit.symbol()),
            Choice::FalseAnswers(FalseAnswers::Refusal) => f.write_str("--false-answers refusal"),
            Choice::FalseAnswers(FalseAnswers::Value) => f.write_str("--false-answers value"),
        }
    }
}

/// What the events of a history have shown, in whichever form it was written.
pub(super) struct Seen<'g> {
    /// Present if the checker was inferred.
    pub(super) guess: Option<&'g Guess>,
    pub(super) refusals: RefusalTally,
    /// True if its operations have both keys and versions.
    pub(super) has_keyed_versions: bool,
}

impl Seen<'_> {
    /// Returns what was assumed in judging it by this criterion.
    pub(super) fn assumed(&self, criterion: &Criterion, stated: &Assumptions) -> Vec<Assumed> {
        let profile = criterion.profile();
        let uses = |assumption| profile.assumptions.contains(&assumption);
        let mut assumed = Vec::from_iter(self.guess.and_then(Guess::assumed));

        let is_initial_open = stated.initial.is_none() && !stated.has_unknown_initial;
        if stated.is_jepsen && is_initial_open && uses(Assumption::UnknownInitial) {
            assumed.push(Assumed::unless("at first each register held 0", "--initial null"));
        }

        if self.refusals.count > 0 && stated.false_answers.is_none() {
            let statement = format!("updates that returned `false` were refused: {}", self.refusals.count);
            let as_value = Choice::FalseAnswers(FalseAnswers::Value);
            assumed.push(match self.refusals.has_doubt {
                true => Assumed::in_doubt(&statement, Choice::FalseAnswers(FalseAnswers::Refusal), vec![as_value]),
                false => Assumed::unless(&statement, as_value),
            });
        }

        if self.has_keyed_versions && uses(Assumption::OneVersionCounter) && !stated.has_one_version_counter {
            assumed.push(Assumed::unless("each key counts its own versions", Assumption::OneVersionCounter.option()));
        }
        assumed
    }
}
