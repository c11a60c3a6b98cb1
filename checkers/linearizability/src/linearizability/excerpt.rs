//! Chooses the calls on which the [name of an anomaly](super::anomaly) depends, so that they are read together with the
//! counterexample, and a long history need not be parsed again.

use grudge_checkers_history::shared_sort::SharedSort;
use rustc_hash::FxHashMap;

use super::anomaly::MAX_OUTDATED;
use super::key_history::{self, KeyHistory, ModelCall};
use crate::models::{Datum, Family, Model};

/// The most calls whose events are held in memory.
const MAX_CALLS: usize = 20_000;

/// The positions of an invocation and its completion.
#[derive(Clone, Copy)]
pub(super) struct CallPlace {
    pub(super) start: u32,
    pub(super) ret: u32,
}

/// The calls that mention a value.
#[derive(Default)]
struct Mentions {
    producers: Vec<CallPlace>,
    /// The successful observers that began after the counterexample, by their starts.
    later_observers: Vec<CallPlace>,
}

/// Returns the calls that stand for the history around a counterexample; none if the whole history is needed.
pub(super) fn choose<M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    shown: &[ModelCall<M::Op>],
) -> Option<Vec<CallPlace>> {
    let initial = model.initially(&history.init);
    if initial.is_none() && model.family() != Family::Queue {
        return None;
    }

    let first = shown.iter().map(|call| call.start).min()?;
    let last = key_history::last_return(shown)?;
    let all = || history.calls.iter().chain(&history.expired);
    let place = |call: &ModelCall<M::Op>| CallPlace { start: call.start, ret: call.ret };

    let meanwhile: Vec<_> = all().filter(|call| call.ret >= first && call.start <= last).take(MAX_CALLS).collect();
    let values = meanwhile.iter().flat_map(|call| [model.produces(&call.op), model.observes(&call.op)]).flatten();
    let mut mentions: FxHashMap<Datum, Mentions> = values.map(|value| (value, Mentions::default())).collect();

    for call in all() {
        if let Some(of_value) = model.produces(&call.op).and_then(|value| mentions.get_mut(&value)) {
            of_value.producers.push(place(call));
        }

        let observed = model.observes(&call.op).filter(|_| call.must && call.start > last);
        if let Some(of_value) = observed.and_then(|value| mentions.get_mut(&value)) {
            of_value.later_observers.push(place(call));
        }
    }

    let mut chosen: Vec<CallPlace> = meanwhile.iter().map(|call| place(call)).collect();

    // The last acknowledged write before all these tells a lost write from the loss of one that was only read.
    let earlier = all().filter(|call| call.must && call.ret < first && model.produces(&call.op).is_some());
    chosen.extend(earlier.max_by_key(|call| call.start).map(place));

    for Mentions { producers, later_observers } in mentions.values_mut() {
        producers.shared_sort_by_key(|producer| producer.start);
        chosen.extend(producers.iter().take(shown.len() + 1));
        chosen.extend(later_observers.last());

        later_observers.shared_sort_by_key(|observer| observer.ret);
        chosen.extend(later_observers.iter().take(MAX_OUTDATED));
    }

    // A value without a source may be that of a call which has failed, and which the model has therefore not kept.
    let lacks_source = |call: &&ModelCall<M::Op>| {
        let observed = model.observes(&call.op).filter(|value| call.must && Some(*value) != initial);
        observed.is_some_and(|value| mentions[&value].producers.first().is_none_or(|source| source.start > call.ret))
    };
    let needs_failed = history.has_failed_calls && meanwhile.iter().any(lacks_source);
    (chosen.len() < MAX_CALLS && !needs_failed).then_some(chosen)
}
