//! The order in which keys are checked, and their shares of the time.
//!
//! Keys that need no search are decided first. The others are searched in rounds, the shortest first. In each round
//! every key gets the same time, and in the next several times as much, so that a key that is never decided does not
//! delay the others for long. A search that is abandoned starts anew in the next round: as rounds grow, this costs less
//! than half of the time. The last round distributes all remaining time.
//!
//! The first violation ends the check. For a deterministic result, it cancels only the searches of keys that come after
//! it.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use grudge_checkers_core::judgement::Decider;
use grudge_checkers_history::by_number;
use rayon::prelude::*;

use super::Limits;
use super::budget::{BudgetExhausted, SharedBudget};
use super::decide::{AbandonedSearch, KeyResult, UndecidedKey};
use crate::models::Model;

/// Minimum number of operations for which keys are checked by several threads from the beginning. For fewer operations,
/// threads cost more than they save, and programs that check many short histories use all cores already.
const MIN_PARALLEL: usize = 20_000;

/// Time for each key in the first round.
const FIRST_ROUND: Duration = Duration::from_millis(25);
/// Factor by which the time grows in each further round.
const ROUND_GROWTH: u32 = 4;

/// A key or its result, with its index among all keys.
type Placed<T> = (usize, T);

/// Checks the keys and returns the results in their order. If there is a violation, other results may be missing.
pub(super) fn judge<M: Model>(
    keys: Vec<UndecidedKey<M>>,
    model: &M,
    shared: &SharedBudget,
    limits: &Limits,
) -> Vec<KeyResult<M>> {
    let is_long = keys.iter().map(|key| key.history.calls.len()).sum::<usize>() >= MIN_PARALLEL;
    let judged = each(keys, is_long, |_, key| key.without_search(model, shared, limits));
    let mut results: Vec<Placed<KeyResult<M>>> = Vec::with_capacity(judged.len());
    let mut open: Vec<Placed<UndecidedKey<M>>> = Vec::new();

    for (place, judged) in judged.into_iter().enumerate() {
        match judged {
            Ok(result) => results.push((place, result)),
            Err(key) => open.push((place, key)),
        }
    }

    // Short keys go first, since they are likely to be decided soonest.
    by_number::sort(&mut open, |(_, key)| key.history.calls.len() as u32);
    let mut round = Round { time: FIRST_ROUND, has_threads: is_long };
    while !open.is_empty() && !results.iter().any(|(_, result)| result.is_violation()) {
        let is_last = round.fit(open.len(), shared);
        let mut left = Vec::new();
        for (place, searched) in round.search(open, model, shared) {
            match searched {
                Ok(result) => results.push((place, result)),
                // With more time it would run out of memory again.
                Err(abandoned) if is_last || abandoned.exhausted == BudgetExhausted::Memory => {
                    results.push((place, abandoned.into_result(Decider::Search, limits)));
                }
                Err(abandoned) => left.push((place, abandoned.key)),
            }
        }

        open = left;
        round = Round { time: round.time * ROUND_GROWTH, has_threads: true };
    }

    by_number::sort(&mut results, |(place, _)| *place as u32);
    results.into_iter().map(|(_, result)| result).collect()
}

struct Round {
    /// Time for each key.
    time: Duration,
    has_threads: bool,
}

impl Round {
    /// Distributes all remaining time if it is not enough for another round. Returns whether this is the last round.
    fn fit(&mut self, keys: usize, shared: &SharedBudget) -> bool {
        let lanes = if self.has_threads { rayon::current_num_threads().min(keys) } else { 1 };
        let share = shared.time_left() * lanes as u32 / keys as u32;

        // Restarting gains nothing if each key has a thread of its own, or if the next round would not fit.
        let is_last = keys <= lanes || share < self.time * (1 + ROUND_GROWTH);
        if is_last {
            self.time = share;
        }

        is_last
    }

    fn search<M: Model>(
        &self,
        keys: Vec<Placed<UndecidedKey<M>>>,
        model: &M,
        shared: &SharedBudget,
    ) -> Vec<Placed<Result<KeyResult<M>, AbandonedSearch<M>>>> {
        let is_many = keys.len() > 1;
        let first_violation = Arc::new(AtomicUsize::new(usize::MAX));
        each(keys, self.has_threads && is_many, |turn, (place, key)| {
            let shared = shared.for_turn(self.time, &first_violation, turn);
            if shared.is_cancelled() {
                return (place, Err(key.abandon(BudgetExhausted::Time)));
            }

            let searched = key.search_within(model, &shared);
            if searched.as_ref().is_ok_and(KeyResult::is_violation) {
                first_violation.fetch_min(turn, Ordering::Relaxed);
            }
            (place, searched)
        })
    }
}

/// Runs a function for each item and its index, on several threads or on this one.
fn each<T: Send, R: Send>(items: Vec<T>, has_threads: bool, run: impl Fn(usize, T) -> R + Sync) -> Vec<R> {
    if !has_threads {
        return items.into_iter().enumerate().map(|(place, item)| run(place, item)).collect();
    }

    // Items and results pass through mutexes, so that the threads need only an index and no generic type.
    let items: Vec<Mutex<Option<T>>> = items.into_iter().map(|item| Mutex::new(Some(item))).collect();
    let results: Vec<Mutex<Option<R>>> = items.iter().map(|_| Mutex::new(None)).collect();
    on_threads(items.len(), &|place| {
        let item = items[place].lock().ok().and_then(|mut item| item.take());
        let result = item.map(|item| run(place, item));
        if let Ok(mut slot) = results[place].lock() {
            *slot = result;
        }
    });
    results.into_iter().filter_map(|result| result.into_inner().ok().flatten()).collect()
}

/// Runs a function for each index, in ascending order. Not part of [`each`], so that it is compiled once and not for
/// each model.
fn on_threads(count: usize, run: &(dyn Fn(usize) + Sync)) {
    let next = AtomicUsize::new(0);
    let places = || std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed)).take_while(|place| *place < count);
    (0..rayon::current_num_threads()).into_par_iter().for_each(|_| places().for_each(run));
}
