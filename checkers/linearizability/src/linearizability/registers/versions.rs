//! Registers with versions: the order of the system is tried before any other.
//!
//! Some systems number their writes (zxid, mod revision) and report with each result the number that was written or
//! read. This suggests an order: by version, each write before its readers. It is checked step by step whether this
//! order is legal and respects real time; if so, it proves that the operations are linearizable, however the numbers
//! came about. If not, nothing follows for the values, since another order may be legal: then other algorithms decide.
//!
//! Calls that may have happened have no version. They are placed where an observer needs them, and as few as possible.
//! Of equal calls the one that was made first is taken, which can replace the others; compare-and-sets that fit are
//! taken before writes, which always fit.
//!
//! Precondition: each call that certainly happened has a version, except those that observed the initial value. Cost:
//! O(n log n).

use std::collections::VecDeque;

use rustc_hash::FxHashMap;

use crate::linearizability::budget::{Budget, BudgetExhausted};
use crate::linearizability::key_history::{KeyHistory, ModelCall, NEVER};
use crate::models::{Datum, Family, Model};

/// Returns the order of the versions, if it is a linearization.
pub(super) fn order<M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<usize>>, BudgetExhausted> {
    if model.family() != Family::Register || history.versions.is_empty() {
        return Ok(None);
    }

    let uncertain = uncertain(model, history, budget)?;
    let Some(by_version) = by_version(model, history, budget)? else { return Ok(None) };
    let mut replay = VersionReplay { model, calls: &history.calls, uncertain, order: Vec::new(), latest: 0 };
    let mut state = history.init.clone();

    for call in by_version {
        budget.count_steps(1)?;
        state = match replay.append(&state, call) {
            Some(next) => next,
            None => return Ok(None),
        };
    }

    Ok(Some(replay.order))
}

/// Sorts the calls that certainly happened by version. Returns none if one has no version and did not observe the
/// initial value.
fn by_version<M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    budget: &mut Budget<'_>,
) -> Result<Option<Vec<usize>>, BudgetExhausted> {
    let initially = model.initially(&history.init);
    let mut versions = history.versions.iter().copied().peekable();
    let mut sorted: Vec<(i64, bool, u32)> = Vec::with_capacity(history.calls.len());
    for (number, call) in (0..).zip(&history.calls).filter(|(_, call)| call.must) {
        budget.count_steps(1)?;
        while versions.next_if(|(start, _)| *start < call.start).is_some() {}
        let version = versions.next_if(|(start, _)| *start == call.start).map(|(_, version)| version);

        // The initial value may have no version; its readers then come first.
        let reads_initial_value = model.is_pure(&call.op) && model.observes(&call.op) == initially;
        let Some(version) = version.or(reads_initial_value.then_some(i64::MIN)) else { return Ok(None) };

        // Within one version, the write sorts before its readers.
        sorted.push((version, model.is_pure(&call.op), number));
    }

    budget.check_clock()?;
    sorted.sort_unstable();
    Ok(Some(sorted.into_iter().map(|(_, _, number)| number as usize).collect()))
}

/// Equal calls that may have happened, in the order in which they were made.
struct UncertainCalls {
    observed: Option<Datum>,
    calls: VecDeque<usize>,
}

/// Groups the calls that may have happened by their product. For each product, those that observe something come first.
fn uncertain<M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    budget: &mut Budget<'_>,
) -> Result<FxHashMap<Datum, Vec<UncertainCalls>>, BudgetExhausted> {
    let mut uncertain: FxHashMap<Datum, Vec<UncertainCalls>> = FxHashMap::default();
    for (number, call) in history.calls.iter().enumerate().filter(|(_, call)| !call.must) {
        budget.count_steps(1)?;
        let Some(produced) = model.produces(&call.op) else { continue };
        let observed = model.observes(&call.op);
        let kinds = uncertain.entry(produced).or_default();

        match kinds.iter_mut().find(|kind| kind.observed == observed) {
            Some(kind) => kind.calls.push_back(number),
            None => kinds.push(UncertainCalls { observed, calls: [number].into() }),
        }
    }

    uncertain.values_mut().for_each(|kinds| put_observers_first(kinds));
    Ok(uncertain)
}

fn put_observers_first(kinds: &mut [UncertainCalls]) {
    kinds.sort_by_key(|kind| kind.observed.is_none());
}

struct VersionReplay<'p, M: Model> {
    model: &'p M,
    calls: &'p [ModelCall<M::Op>],
    uncertain: FxHashMap<Datum, Vec<UncertainCalls>>,
    order: Vec<usize>,
    /// The latest call in the order.
    latest: u32,
}

/// A step in the backward search from an observed value: a product, and the kind of call that replaces it by the next.
struct SourceStep {
    product: Datum,
    next: Option<SourceLink>,
}

/// The index of a later step, and the kind of call that leads there.
#[derive(Clone, Copy)]
struct SourceLink {
    step: usize,
    kind: usize,
}

impl<M: Model> VersionReplay<'_, M> {
    /// Appends a call, if necessary after others that produce its observation. Returns the state after it.
    fn append(&mut self, state: &M::State, number: usize) -> Option<M::State> {
        let op = &self.calls[number].op;
        let next = match self.model.step(state, op) {
            Some(next) => next,
            None => self.model.step(&self.produce_observation(state, number)?, op)?,
        };

        self.put(number)?;
        Some(next)
    }

    /// Appends a call, if it did not return before a call that is in the order already was made.
    fn put(&mut self, number: usize) -> Option<()> {
        let ModelCall { start, end, must, .. } = self.calls[number];
        let end = if must { end } else { NEVER };
        self.latest = self.latest.max(start);
        self.order.push(number);
        (end >= self.latest).then_some(())
    }

    /// Appends the fewest calls of unknown outcome that produce the value that this call observed, and returns the
    /// state after them.
    fn produce_observation(&mut self, state: &M::State, call: usize) -> Option<M::State> {
        let found = self.model.observes(&self.calls[call].op)?;
        let mut steps = vec![SourceStep { product: found, next: None }];
        let mut at = 0;

        // The search goes backwards and breadth first, from the observed value to a call that is legal now.
        loop {
            let product = steps.get(at)?.product;
            for (kind, UncertainCalls { observed, calls }) in
                self.uncertain.get(&product).into_iter().flatten().enumerate()
            {
                let Some(&first) = calls.front().filter(|&&first| self.calls[first].start < self.calls[call].end)
                else {
                    continue;
                };
                if self.model.step(state, &self.calls[first].op).is_some() {
                    return self.follow(state.clone(), &steps, SourceLink { step: at, kind });
                }

                // This call needs another value first, which some other call of unknown outcome may produce.
                let product = observed.filter(|observed| steps.iter().all(|step| step.product != *observed));
                steps.extend(product.map(|product| SourceStep { product, next: Some(SourceLink { step: at, kind }) }));
            }

            at += 1;
        }
    }

    /// Appends the calls on the path that the backward search found, and returns the state after them.
    fn follow(&mut self, mut state: M::State, steps: &[SourceStep], from: SourceLink) -> Option<M::State> {
        let mut next = Some(from);
        while let Some(SourceLink { step: at, kind }) = next {
            let source = self.uncertain.get_mut(&steps[at].product)?[kind].calls.pop_front()?;
            state = self.model.step(&state, &self.calls[source].op)?;
            self.put(source)?;
            next = steps[at].next;
        }

        Some(state)
    }
}
