//! Decides one key: by an algorithm without a search if one applies, otherwise by a search that can be abandoned and
//! repeated with more time.

use grudge_checkers_core::judgement::{Decider, Linearization};

use super::budget::{BudgetExhausted, SharedBudget};
use super::expire::KeyHistoryError;
use super::key_history::{self, KeyHistory, ModelCall};
use super::registers::{self, RegisterResult};
use super::search::{self, SearchResult};
use super::violation::KeyViolation;
use super::{Limits, containers, descent, locks, shrink, texts};
use crate::models::Model;

/// The result for one key, and the algorithm that found it.
pub(super) struct KeyResult<M: Model> {
    pub(super) decider: Decider,
    pub(super) outcome: KeyOutcome<M>,
}

pub(super) enum KeyOutcome<M: Model> {
    Order(Linearization),
    Violation(Box<KeyViolation<M>>),
    GaveUp { reason: String, prefix: Option<Linearization> },
}

impl<M: Model> KeyResult<M> {
    pub(super) fn is_violation(&self) -> bool {
        matches!(self.outcome, KeyOutcome::Violation(_))
    }
}

/// A key without a result yet.
pub(super) struct UndecidedKey<M: Model> {
    pub(super) name: Option<String>,
    pub(super) history: Box<KeyHistory<M>>,
}

/// A search that exhausted its budget, with the calls that it had linearized.
pub(super) struct AbandonedSearch<M: Model> {
    pub(super) key: UndecidedKey<M>,
    pub(super) exhausted: BudgetExhausted,
    prefix: Vec<usize>,
}

impl<M: Model> UndecidedKey<M> {
    /// Decides the key by an algorithm without a search. Returns the key itself if none applies.
    pub(super) fn without_search(
        mut self,
        model: &M,
        shared: &SharedBudget,
        limits: &Limits,
    ) -> Result<KeyResult<M>, Self> {
        let decided = |decider, outcome| Ok(KeyResult { decider, outcome });

        // Calls of unknown outcome that cannot matter are removed first; the algorithms below rely on that.
        match self.history.close(model, &mut shared.budget()) {
            Ok(()) => {}
            Err(KeyHistoryError::Unreadable(reason)) => {
                return decided(Decider::Search, KeyOutcome::GaveUp { reason, prefix: None });
            }
            Err(KeyHistoryError::Exhausted(exhausted)) => {
                return Ok(self.abandon(exhausted).into_result(Decider::Search, limits));
            }
        }

        // Each algorithm declines a key whose model or history it does not cover, and the next one is tried.
        let (decider, judged) = containers::judge(model, &self.history, shared);
        match judged {
            containers::ContainerResult::Order(order) => {
                return decided(decider, KeyOutcome::Order(self.linearization(order)));
            }
            containers::ContainerResult::Refuted(contradiction) => {
                let violation = KeyViolation::from_contradiction(self.name, self.history, contradiction);
                return decided(decider, KeyOutcome::Violation(Box::new(violation)));
            }
            containers::ContainerResult::NoOrder(calls) => return decided(decider, self.violation(calls)),
            containers::ContainerResult::GaveUp(exhausted) => {
                return Ok(self.abandon(exhausted).into_result(decider, limits));
            }
            containers::ContainerResult::NotOfThisKind => {}
        }

        match locks::judge(model, &self.history.init, &self.history.calls, &mut shared.budget()) {
            Ok(locks::LockResult::Order(order)) => {
                return decided(Decider::Holders, KeyOutcome::Order(self.linearization(order)));
            }
            Ok(locks::LockResult::Refuted(calls)) => return decided(Decider::Holders, self.violation(calls)),
            Ok(locks::LockResult::Undecided) => {}
            Err(exhausted) => return Ok(self.abandon(exhausted).into_result(Decider::Holders, limits)),
        }

        match texts::judge(model, &self.history.calls, &mut shared.budget()) {
            Ok(texts::TextResult::Order(order)) => {
                return decided(Decider::UniqueValues, KeyOutcome::Order(self.linearization(order)));
            }
            Ok(texts::TextResult::Refuted { calls, blocker }) => {
                return decided(Decider::UniqueValues, self.text_violation(model, calls, blocker));
            }
            Ok(texts::TextResult::Undecided) => {}
            Err(exhausted) => return Ok(self.abandon(exhausted).into_result(Decider::UniqueValues, limits)),
        }

        let judged = match registers::judge(model, &self.history, &mut shared.budget()) {
            Ok(judged) => judged,
            Err(exhausted) => return Ok(self.abandon(exhausted).into_result(Decider::UniqueValues, limits)),
        };

        match judged {
            RegisterResult::Order(order, decider) => decided(decider, KeyOutcome::Order(self.linearization(order))),
            RegisterResult::Refuted(refuted, decider) => decided(decider, self.register_violation(model, &refuted)),
            RegisterResult::Undecided => Err(self),
        }
    }

    /// Searches until the budget is exhausted.
    pub(super) fn search_within(self, model: &M, shared: &SharedBudget) -> Result<KeyResult<M>, AbandonedSearch<M>> {
        // The complete search keeps some time, in which it can find a prefix for the report.
        let for_attempts = shared.with_share_of_time(0.75);
        let matched = || containers::attempt(model, &self.history.calls, &mut for_attempts.budget());
        let quick =
            descent::attempt(model, &self.history, &for_attempts).or_else(|| matched().map(SearchResult::Order));
        let searched = quick.unwrap_or_else(|| search::search(model, &self.history.init, &self.history.calls, shared));

        let outcome = match searched {
            SearchResult::Order(order) => KeyOutcome::Order(self.linearization(order)),
            SearchResult::Stuck { blocker } => {
                let UndecidedKey { name, mut history } = self;
                let at = history.calls[blocker].end;

                // A call that cannot matter for the whole key may matter for the part up to this return.
                history.restore_expired();
                let calls = shrink::calls_as_of(model, &history.calls, at);
                KeyOutcome::Violation(Box::new(KeyViolation { key: name, history, calls, contradiction: None, at }))
            }
            SearchResult::GaveUp { exhausted, prefix } => return Err(AbandonedSearch { key: self, exhausted, prefix }),
        };
        Ok(KeyResult { decider: Decider::Search, outcome })
    }

    pub(super) fn abandon(self, exhausted: BudgetExhausted) -> AbandonedSearch<M> {
        AbandonedSearch { key: self, exhausted, prefix: Vec::new() }
    }

    /// Builds the violation that these calls show.
    fn violation(self, calls: Vec<usize>) -> KeyOutcome<M> {
        let UndecidedKey { name, history } = self;
        let calls: Vec<ModelCall<M::Op>> = calls.into_iter().map(|call| history.calls[call].clone()).collect();
        let at = key_history::last_return(&calls).unwrap_or(0);
        KeyOutcome::Violation(Box::new(KeyViolation { key: name, history, calls, contradiction: None, at }))
    }

    /// Builds the violation that these calls on a string show at the return of `blocker`.
    fn text_violation(self, model: &M, calls: Vec<usize>, blocker: usize) -> KeyOutcome<M> {
        let UndecidedKey { name, history } = self;
        let at = history.calls[blocker].end;
        let calls: Vec<ModelCall<M::Op>> = calls.into_iter().map(|call| history.calls[call].clone()).collect();
        let calls = shrink::calls_as_of(model, &calls, at);

        KeyOutcome::Violation(Box::new(KeyViolation { key: name, history, calls, contradiction: None, at }))
    }

    /// Builds the violation that these calls on a register show.
    fn register_violation(self, model: &M, refuted: &[usize]) -> KeyOutcome<M> {
        let UndecidedKey { name, mut history } = self;

        // The call numbers are valid only until the expired calls are restored.
        let calls = history.part(model, refuted);
        history.restore_expired();

        let at = key_history::last_return(&calls).unwrap_or(0);
        KeyOutcome::Violation(Box::new(KeyViolation { key: name, history, calls, contradiction: None, at }))
    }

    /// Builds a linearization, with call numbers replaced by positions in the history.
    fn linearization(&self, order: Vec<usize>) -> Linearization {
        let order = order.into_iter().map(|call| self.history.calls[call].start as usize).collect();
        Linearization { key: self.name.clone(), order }
    }
}

impl<M: Model> AbandonedSearch<M> {
    pub(super) fn into_result(self, decider: Decider, limits: &Limits) -> KeyResult<M> {
        let AbandonedSearch { key, exhausted, prefix } = self;
        let ran_out = match exhausted {
            BudgetExhausted::Time => format!("out of time ({:?})", limits.time),
            BudgetExhausted::Memory => format!("out of memory ({} bytes)", limits.memory),
        };

        let named = key.name.as_ref().map_or_else(String::new, |name| format!("key `{name}`: "));
        let ordered = prefix.len();
        let all = key.history.calls.len();
        let reason = format!("{named}{ran_out} after {ordered} of {all} operations were linearized");
        KeyResult { decider, outcome: KeyOutcome::GaveUp { reason, prefix: Some(key.linearization(prefix)) } }
    }
}
