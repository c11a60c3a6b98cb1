//! Finds the violation in a long history: the last calls before the return that shows it, if these have no
//! linearization by themselves.
//!
//! This works for registers. Take a suffix of the calls, and with it all earlier calls that may have happened. A call
//! of the suffix can have its observation from a call outside only until that one was certainly replaced: until a call
//! of the suffix that produces a value was made after everything outside had returned, and has itself returned. Calls
//! made after that have their observation from the suffix, or from the initial state, and in any linearization of the
//! whole these stay the same if all else is left out. Of calls made earlier the observation is forgotten
//! ([`Model::weaken`]), or the call itself if it only observes. So the suffix has a linearization if the whole has one.
//!
//! The suffix is made four times as long until it has none, which costs as much as a few searches of the last one.

use grudge_checkers_history::by_number;

use super::budget::SharedBudget;
use super::key_history::{KeyHistory, ModelCall};
use super::search::SearchResult;
use super::shrink::{calls_as_of, search_part};
use crate::models::{Family, Model};

/// Length of the first suffix; no more calls than this are taken as they are.
const INITIAL_SUFFIX: usize = 64;

/// Returns a suffix without a linearization, or all calls if there is none. The calls have no linearization and are
/// sorted by their start.
pub(super) fn localize<M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    calls: Vec<ModelCall<M::Op>>,
    shared: &SharedBudget,
) -> Vec<ModelCall<M::Op>> {
    if model.family() != Family::Register {
        return calls;
    }

    let mut size = INITIAL_SUFFIX;
    while size < calls.len() {
        if let Some(mut part) = closed_suffix(model, &calls, calls.len() - size) {
            match search_part(model, &history.init, &mut part, shared) {
                Ok(SearchResult::Stuck { blocker }) => return calls_as_of(model, &part, part[blocker].end),
                Ok(SearchResult::Order(_)) => {}
                Ok(SearchResult::GaveUp { .. }) | Err(_) => return calls,
            }
        }

        size *= 4;
    }

    calls
}

/// Returns true if the last few calls before the return at this time prove that no linearization passes it.
pub(super) fn is_stuck_at<M: Model>(model: &M, history: &KeyHistory<M>, at: u32, shared: &SharedBudget) -> bool {
    if model.family() != Family::Register {
        return false;
    }

    // A call that cannot matter for the whole key may matter for a part.
    let mut calls = calls_as_of(model, &history.calls, at);
    calls.extend(calls_as_of(model, &history.expired, at));
    by_number::sort(&mut calls, |call| call.start);

    let beginnings = [INITIAL_SUFFIX, 4 * INITIAL_SUFFIX].into_iter().filter_map(|size| calls.len().checked_sub(size));
    let mut suffixes = beginnings.filter_map(|from| closed_suffix(model, &calls, from));
    suffixes
        .any(|mut part| matches!(search_part(model, &history.init, &mut part, shared), Ok(SearchResult::Stuck { .. })))
}

/// Returns the calls from this index on and the earlier ones that may have happened, without observations of calls
/// outside.
fn closed_suffix<M: Model>(model: &M, calls: &[ModelCall<M::Op>], from: usize) -> Option<Vec<ModelCall<M::Op>>> {
    let (outside, part) = calls.split_at(from);

    // Once a write that began after all outside returns has itself returned, their values are certainly gone.
    let returned = outside.iter().filter(|call| call.must).map(|call| call.end).max().unwrap_or(0);
    let replaces = |call: &&ModelCall<M::Op>| call.must && call.start > returned && model.produces(&call.op).is_some();
    let replaced = part.iter().filter(replaces).map(|call| call.end).min()?;

    let mut closed = Vec::with_capacity(part.len());
    for call in outside.iter().filter(|call| !call.must).chain(part) {
        // An earlier observer may have seen an outside value: it loses its observation, or is left out if it only
        // reads.
        if call.start > replaced || model.observes(&call.op).is_none() {
            closed.push(call.clone());
        } else if model.produces(&call.op).is_some() {
            closed.push(ModelCall { op: model.weaken(&call.op)?, ..call.clone() });
        }
    }

    Some(closed)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use rand::RngExt;
    use rand_chacha::ChaCha8Rng;
    use rand_chacha::rand_core::SeedableRng;
    use serde_json::json;

    use super::super::key_history::NEVER;
    use super::*;
    use crate::models::{CasRegister, Data, Datum, RegisterOp};

    /// Generates calls with a linearization: each takes effect at its call, at its return or, if its outcome is
    /// unknown, at some time or never.
    fn legal(rng: &mut ChaCha8Rng, data: &mut Data, init: Datum) -> Vec<ModelCall<RegisterOp>> {
        let mut value = init;
        let mut calls: Vec<ModelCall<RegisterOp>> = Vec::new();
        let mut pending: Vec<usize> = Vec::new();
        for now in 0..160 {
            if rng.random_ratio(1, 2) && pending.len() < 6 {
                let some = data.intern(&json!(rng.random_range(0..3)));
                let op = match rng.random_range(0..3) {
                    0 => RegisterOp::Read(value),
                    1 => RegisterOp::Write(some),
                    _ => RegisterOp::Cas(value, some),
                };

                let is_late = rng.random_ratio(1, 3);
                let must = rng.random_ratio(9, 10);
                calls.push(ModelCall { op, start: now, end: NEVER, ret: NEVER, process: 0, must });
                if is_late || !must {
                    pending.push(calls.len() - 1);
                    continue;
                }

                value = CasRegister::default().step(&value, &op).expect("it fits what is there");
                pending.push(calls.len() - 1);
                calls[pending[pending.len() - 1]].process = 1;
            } else if !pending.is_empty() {
                let number = pending.swap_remove(rng.random_range(0..pending.len()));
                let call = &mut calls[number];
                let is_done = std::mem::take(&mut call.process) == 1;
                if !is_done && (call.must || rng.random_ratio(1, 2)) {
                    // It takes effect only now and observes the current value.
                    call.op = match call.op {
                        RegisterOp::Read(_) => RegisterOp::Read(value),
                        RegisterOp::Cas(_, new) => RegisterOp::Cas(value, new),
                        op => op,
                    };
                    value = CasRegister::default().step(&value, &call.op).expect("it fits what is there");
                }

                call.end = if call.must { now } else { NEVER };
            }
        }

        pending.iter().for_each(|&number| calls[number].must = false);
        calls.retain(|call| call.must || !matches!(call.op, RegisterOp::Read(_)));
        calls
    }

    #[test]
    fn a_closed_suffix_of_linearizable_calls_is_linearizable() {
        let model = CasRegister::default();
        let mut parts = 0;
        for seed in 0..400 {
            let rng = &mut ChaCha8Rng::seed_from_u64(seed);
            let mut data = Data::default();
            let init = model.init(&mut data);
            let calls = legal(rng, &mut data, init);

            for from in (0..calls.len()).step_by(5) {
                let Some(mut part) = closed_suffix(&model, &calls, from) else { continue };
                let shared = SharedBudget::new(std::time::Instant::now() + Duration::from_secs(60), 1 << 30);
                let found = search_part(&model, &init, &mut part, &shared).expect("a minute is enough");
                assert!(matches!(found, SearchResult::Order(_)), "seed {seed}, from {from}: {found:?}\n{part:?}");
                parts += 1;
            }
        }

        assert!(parts > 2_000, "{parts} parts");
    }
}
