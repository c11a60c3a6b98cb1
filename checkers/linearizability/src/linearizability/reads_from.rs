//! The reads-from relation: the operations from which an observer can have what it observed.

use rustc_hash::FxHashMap;

use super::key_history::ModelCall;
use crate::models::{Datum, Family, Model};

/// Returns, for each call, the calls that depend on it: the observers that could have its product, and the other call
/// of its pair.
pub(super) fn dependents<M: Model>(model: &M, calls: &[ModelCall<M::Op>]) -> Vec<Vec<usize>> {
    let mut dependents = vec![Vec::new(); calls.len()];
    let sources = ReadsFromIndex::new(model, calls);
    for (observer, call) in calls.iter().enumerate() {
        for source in model.observes(&call.op).map_or_else(Vec::new, |datum| sources.of(calls, observer, datum)) {
            dependents[source].push(observer);
        }

        for source in model.excludes(&call.op).map_or_else(Vec::new, |datum| sources.of_others(calls, observer, datum))
        {
            dependents[source].push(observer);
        }
    }

    if model.is_paired() {
        for (one, other) in pairs(model, calls) {
            dependents[one].push(other);
            dependents[other].push(one);
        }
    }

    dependents
}

/// Finds calls of one process that belong together, as acquire and release do. Pairs can be nested.
pub(super) fn pairs<M: Model>(model: &M, calls: &[ModelCall<M::Op>]) -> Vec<(usize, usize)> {
    let mut open: FxHashMap<u32, Vec<usize>> = FxHashMap::default();
    let mut pairs = Vec::new();
    for (at, call) in calls.iter().enumerate() {
        let open = open.entry(call.process).or_default();
        match open.pop_if(|before| model.are_a_pair(&calls[*before].op, &call.op)) {
            Some(before) => pairs.push((before, at)),
            None => open.push(at),
        }
    }

    pairs
}

/// The latest start of a producer, and the latest of one with another product.
type Latest = [Option<(u32, Datum)>; 2];

/// Producers by their products, and the times at which products were certainly replaced.
struct ReadsFromIndex {
    producers: FxHashMap<Datum, Vec<usize>>,
    /// By return: the latest start of a producer that had returned by then, and the latest of one with another product.
    replaced: Vec<(u32, Latest)>,
    is_register: bool,
}

impl ReadsFromIndex {
    fn new<M: Model>(model: &M, calls: &[ModelCall<M::Op>]) -> Self {
        let mut producers: FxHashMap<Datum, Vec<usize>> = FxHashMap::default();
        let mut returned: Vec<(u32, u32, Datum)> = Vec::new();
        for (at, call) in calls.iter().enumerate() {
            let Some(datum) = model.produces(&call.op) else { continue };
            producers.entry(datum).or_default().push(at);
            if call.must {
                returned.push((call.end, call.start, datum));
            }
        }

        // Two entries with different products are enough: whichever value is asked for, one of them is another.
        returned.sort_unstable();
        let mut latest: Latest = [None, None];
        let replaced = returned.into_iter().map(|(end, start, datum)| {
            latest = match latest {
                [Some((first, same)), second] if same == datum => [Some((first.max(start), datum)), second],
                [first, _] if first.is_none_or(|(first, _)| first < start) => [Some((start, datum)), first],
                [first, second] if second.is_none_or(|(second, _)| second < start) => [first, Some((start, datum))],
                kept => kept,
            };
            (end, latest)
        });
        ReadsFromIndex { replaced: replaced.collect(), producers, is_register: model.family() == Family::Register }
    }

    /// Returns the producers from which the observer could have this value. One that was called after the observer
    /// returned is none; nor, for a register, is one that returned before another value was written, if that write
    /// returned before the observer was called. If none is left, the observer contradicts them all, and the last of
    /// them shows it.
    fn of<Op>(&self, calls: &[ModelCall<Op>], observer: usize, datum: Datum) -> Vec<usize> {
        let ModelCall { start, end, .. } = calls[observer];

        // A producer that returned before `cut` was certainly overwritten when the observer began.
        let before = self.replaced.partition_point(|(returned, _)| *returned < start);
        let latest = before.checked_sub(1).map_or([None, None], |at| self.replaced[at].1);
        let other = latest.into_iter().flatten().find(|(_, other)| *other != datum).map(|(start, _)| start);
        let cut = other.filter(|_| self.is_register);

        let all = self.producers.get(&datum).map_or(&[][..], Vec::as_slice);
        let begun = all.iter().copied().filter(|&source| source != observer && calls[source].start < end);
        let fits = |source: &usize| !calls[*source].must || cut.is_none_or(|cut| calls[*source].end >= cut);
        let fitting: Vec<usize> = begun.clone().filter(fits).collect();

        if fitting.is_empty() { begun.max_by_key(|&source| calls[source].end).into_iter().collect() } else { fitting }
    }

    /// Returns the producers of other values that can have been the last before the observer: called before the
    /// observer returned, and not followed by another that returned before the observer was called.
    fn of_others<Op>(&self, calls: &[ModelCall<Op>], observer: usize, datum: Datum) -> Vec<usize> {
        let ModelCall { start, end, .. } = calls[observer];
        let before = self.replaced.partition_point(|(returned, _)| *returned < start);
        let latest = before.checked_sub(1).and_then(|at| self.replaced[at].1[0]);
        let cut = latest.map_or(0, |(start, _)| start);

        let others = self.producers.iter().filter(|(other, _)| **other != datum).flat_map(|(_, sources)| sources);
        let fits = |source: &usize| {
            let source = &calls[*source];
            source.start < end && (!source.must || source.end >= cut)
        };

        let mut others: Vec<usize> = others.copied().filter(fits).collect();
        others.sort_unstable();
        others
    }
}
