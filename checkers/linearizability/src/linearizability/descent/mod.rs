//! A quick attempt to linearize a register whose values repeat, before the [complete search](super::search).
//!
//! Such a history has many linearizations or none, so following one order and going back a little where it fails is far
//! cheaper than following all. The history is taken in [legs](leg), and an order that has passed a leg and some returns
//! behind it is never revised. So time and memory are linear. A failure proves nothing, but says where to look for a
//! violation.
//!
//! It is tried on registers with 1,000 operations or more.

mod best_first;
mod call;
mod leg;
mod order;

use best_first::BestFirst;
use call::{Call, Effect, Finds};

use super::budget::SharedBudget;
use super::key_history::KeyHistory;
use super::localize;
use super::search::SearchResult;
use crate::models::Model;

/// The complete search is fast enough for fewer calls.
const MIN_CALLS: usize = 1000;

/// Returns none if the object is no register, or the complete search is needed.
pub(super) fn attempt<M: Model>(model: &M, history: &KeyHistory<M>, shared: &SharedBudget) -> Option<SearchResult> {
    let initial = model.initially(&history.init).filter(|_| history.calls.len() >= MIN_CALLS)?;
    let mut calls = (0..).zip(&history.calls).map(|(number, call)| {
        let effect = effect(model, &call.op);
        Call { number, effect, start: call.start, end: call.end, is_certain: call.must }
    });

    let budget = &mut shared.budget();
    let mut search = BestFirst::default();
    let Some(order) = order::find(initial, &mut calls, &mut search, budget) else {
        budget.check_clock().ok()?;
        let blocker = history.calls.iter().position(|call| call.must && call.end == search.obstacle)?;
        return localize::is_stuck_at(model, history, search.obstacle, shared)
            .then_some(SearchResult::Stuck { blocker });
    };

    // An operation may demand more than its effect says, so the model has the last word.
    let mut state = history.init.clone();
    for call in &order {
        budget.count_steps(1).ok()?;
        state = model.step(&state, &history.calls[*call].op)?;
    }
    Some(SearchResult::Order(order))
}

fn effect<M: Model>(model: &M, op: &M::Op) -> Effect {
    let observed = model.observes(op);
    let finds = observed.map(Finds::Value).or(model.excludes(op).map(Finds::Another)).unwrap_or(Finds::Anything);
    Effect { finds, leaves: model.produces(op).filter(|value| Some(*value) != observed) }
}
