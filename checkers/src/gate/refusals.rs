//! An update that is `ok` with the answer `false` was refused, and counts as `fail` in every model.
//!
//! That is how a try-lock, a compare-and-set or a bounded queue answers. `false` is no refusal where it is data:
//!
//! * as the answer of an operation that only reads, or of one for which the [`Profile`] declares that,
//! * as the answer of an update that only repeats its argument,
//! * as what was taken out of a container, if it was put in.
//!
//! A refusal is [in doubt](RefusalTally::has_doubt) where `false` may as well tell what the update has found.

use grudge_checkers_core::profile::{ObjectKind, Profile};
use grudge_checkers_history::{Action, Event, Kind, Process, is_false};
use rustc_hash::FxHashMap;
use serde_json::Value;

use super::{Assumptions, Criterion, FalseAnswers};

/// Finds the refusals among events, which it takes in their order.
pub(super) struct Refusals {
    profile: Profile,
    stated: Option<FalseAnswers>,
    /// The pending updates whose answer `false` may be data.
    pending: FxHashMap<Process, Argument>,
    has_stored_false: bool,
    /// True if a register may hold `false` from the start, or from a `cas`.
    may_hold_false: bool,
    pub(super) tally: RefusalTally,
}

/// The refusals that were found.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RefusalTally {
    pub(super) count: usize,
    /// True if one of them may as well be a success: `false` may be an old value, "empty" or "already there".
    pub(super) has_doubt: bool,
}

/// The argument of an update, as far as it tells what `false` means in the answer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Argument {
    /// The call has none, so the completion has it.
    Missing,
    False,
    /// It shows that the object holds Booleans, so the update may return the old or the new one.
    OfBooleans,
}

impl Argument {
    fn of(value: &Value) -> Option<Argument> {
        match value {
            Value::Null => Some(Argument::Missing),
            Value::Bool(true) => Some(Argument::OfBooleans),
            Value::Array(pair) if pair.len() == 2 && pair.iter().any(is_false) => Some(Argument::OfBooleans),
            _ => is_false(value).then_some(Argument::False),
        }
    }
}

impl Refusals {
    pub(super) fn new(criterion: &Criterion, assumptions: &Assumptions) -> Refusals {
        // A model of the user gets every answer, and decides by itself what that means.
        let stated = if criterion.checker().is_some() { assumptions.false_answers } else { Some(FalseAnswers::Value) };
        let may_hold_false = assumptions.has_unknown_initial || assumptions.initial.as_ref().is_some_and(is_false);
        Refusals { may_hold_false, ..Refusals::by_profile(criterion.profile(), stated) }
    }

    pub(super) fn by_profile(profile: Profile, stated: Option<FalseAnswers>) -> Refusals {
        let pending = FxHashMap::default();
        Refusals {
            profile,
            stated,
            pending,
            has_stored_false: false,
            may_hold_false: false,
            tally: RefusalTally::default(),
        }
    }

    /// Takes the next event, and returns true if it is a refusal.
    #[inline]
    pub(super) fn push(&mut self, event: &Event) -> bool {
        if self.stated == Some(FalseAnswers::Value) || event.process == Process::Nemesis {
            return false;
        }
        if event.kind == Kind::Invoke {
            self.remember(event);
            return false;
        }

        let argument = if self.pending.is_empty() { None } else { self.pending.remove(&event.process) };
        let is_refusal = event.kind == Kind::Ok && is_false(&event.value) && self.refuses(&event.f, argument);
        self.tally.count += usize::from(is_refusal);
        is_refusal
    }

    /// Takes an operation whose row has one value for both argument and answer, and returns true if it is a refusal.
    ///
    /// The `false` of an insertion may be either, so this is only for histories in which nobody has found that element.
    pub(super) fn push_row(&mut self, completion: &Event) -> bool {
        let is_refusal = self.stated != Some(FalseAnswers::Value)
            && matches!(self.profile.objects, ObjectKind::Containers | ObjectKind::GrowingSets)
            && matches!(Action::of(&completion.f), Some(Action::Insert | Action::Add))
            && completion.kind == Kind::Ok
            && is_false(&completion.value);

        self.tally.count += usize::from(is_refusal);
        self.tally.has_doubt |= is_refusal;
        is_refusal
    }

    fn remember(&mut self, call: &Event) {
        let Some(argument) = Argument::of(&call.value) else { return };
        if Action::of(&call.f).is_some_and(Action::takes_data) {
            self.has_stored_false |= argument == Argument::False;
            self.may_hold_false |= is_false(&call.value[1]);
            self.pending.insert(call.process, argument);
        }
    }

    /// Returns true if `false` is a refusal of an operation with this name and argument.
    fn refuses(&mut self, name: &str, argument: Option<Argument>) -> bool {
        let Some(action) = self.profile.action(name).filter(|action| action.effect().writes()) else { return false };
        if self.profile.answers_with_flag(name) {
            return false;
        }

        let is_data = match (action, argument) {
            (Action::Take, _) => self.has_stored_false,
            (Action::Swap, _) | (_, None | Some(Argument::OfBooleans)) => false,
            (_, Some(Argument::Missing | Argument::False)) => true,
        };

        self.has_stored_false |= is_data;
        self.tally.has_doubt |= !is_data && self.may_have_found(action, argument);
        !is_data
    }

    /// Returns true if the answer `false` may tell what an update has found.
    fn may_have_found(&self, action: Action, argument: Option<Argument>) -> bool {
        let is_of_booleans = argument == Some(Argument::OfBooleans);
        match action {
            // The old value.
            Action::Overwrite => is_of_booleans || self.has_stored_false || self.may_hold_false,
            Action::Swap => is_of_booleans,
            // An empty container.
            Action::Take => true,
            // The element itself.
            Action::Add => self.profile.objects == ObjectKind::GrowingSets,
            _ => false,
        }
    }
}

/// Makes a refusal the failure that checkers know.
pub(super) fn fail(refusal: &mut Event) {
    refusal.kind = Kind::Fail;
    refusal.value = Value::Null;
}
