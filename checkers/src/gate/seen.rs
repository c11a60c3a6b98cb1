//! Lists what the gate has assumed, from what the events of a history have shown.

use super::refusals::RefusalTally;
use super::{Assumed, Assumption, Assumptions, Choice, Criterion, FalseAnswers};
use crate::guess::Guess;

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
