//! The operations on each value, in flat arrays.

use crate::linearizability::budget::{Budget, BudgetExhausted};
use crate::linearizability::key_history::{KeyHistory, ModelCall, NEVER};
use crate::models::{Datum, Family, Model};

/// Stands for no call and no cluster.
pub(super) const NONE: u32 = u32::MAX;

/// The operations on one value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Cluster {
    /// The call that wrote the value; [`NONE`] for the initial value.
    pub(super) producer: u32,
    /// The compare-and-set that replaced the value.
    pub(super) replacer: u32,
    pub(super) readers: u32,
    /// The earliest return of a reader; [`NEVER`] if there is none.
    pub(super) first_end: u32,
    /// The latest call of a reader; 0 if there is none.
    pub(super) last_start: u32,
}

impl Cluster {
    const EMPTY: Cluster = Cluster { producer: NONE, replacer: NONE, readers: 0, first_end: NEVER, last_start: 0 };

    pub(super) fn is_observed(&self) -> bool {
        self.readers > 0 || self.replacer != NONE
    }
}

/// All clusters of a key, by the numbers of their values.
pub(super) struct Clusters<'p, M: Model> {
    pub(super) model: &'p M,
    pub(super) calls: &'p [ModelCall<M::Op>],
    pub(super) clusters: Vec<Cluster>,
    /// The cluster of the initial value.
    pub(super) initial: usize,
    /// Two compare-and-sets that replaced the same value, if there are any.
    pub(super) replaced_twice: Option<[u32; 2]>,
}

impl<'p, M: Model> Clusters<'p, M> {
    /// Groups the operations by value. None if the object is no register or a value was produced twice.
    pub(super) fn new(
        model: &'p M,
        history: &'p KeyHistory<M>,
        budget: &mut Budget<'_>,
    ) -> Result<Option<Self>, BudgetExhausted> {
        let Some(initial) = model.initially(&history.init).filter(|_| model.family() == Family::Register) else {
            return Ok(None);
        };
        let initial = initial.index();
        let calls = history.calls.as_slice();
        let mut clusters = vec![Cluster::EMPTY; history.data.len()];
        let mut replaced_twice = None;

        for (number, call) in (0..).zip(calls) {
            budget.count_steps(1)?;
            let observed = model.observes(&call.op);
            let produced = model.produces(&call.op);
            if let Some(produced) = produced {
                // With a second source of a value, an observer no longer identifies the call that it read from.
                let cluster = &mut clusters[produced.index()];
                if cluster.producer != NONE || produced.index() == initial || observed == Some(produced) {
                    return Ok(None);
                }
                cluster.producer = number;
            }

            let Some(cluster) = observed.map(|observed| &mut clusters[observed.index()]) else { continue };
            if produced.is_none() {
                cluster.readers += 1;
                cluster.first_end = cluster.first_end.min(end(call));

                // Calls are sorted by their start, so this one is the latest so far.
                cluster.last_start = call.start;
            } else if cluster.replacer == NONE {
                cluster.replacer = number;
            } else {
                replaced_twice.get_or_insert([cluster.replacer, number]);
            }
        }

        Ok(Some(Clusters { model, calls, clusters, initial, replaced_twice }))
    }

    pub(super) fn call(&self, number: u32) -> &ModelCall<M::Op> {
        &self.calls[number as usize]
    }

    pub(super) fn start(&self, number: u32) -> u32 {
        self.call(number).start
    }

    pub(super) fn end(&self, number: u32) -> u32 {
        end(self.call(number))
    }

    /// Returns the cluster of the value that this call observed.
    pub(super) fn observed(&self, number: u32) -> Option<usize> {
        self.model.observes(&self.call(number).op).map(Datum::index)
    }

    /// Returns the cluster of the value that this call produced.
    pub(super) fn produced(&self, number: u32) -> Option<usize> {
        self.model.produces(&self.call(number).op).map(Datum::index)
    }

    /// Returns the cluster of the value that replaced this one in a compare-and-set.
    pub(super) fn next(&self, cluster: usize) -> Option<usize> {
        let replacer = self.clusters[cluster].replacer;
        if replacer == NONE { None } else { self.produced(replacer) }
    }

    /// True if a block begins with this cluster.
    pub(super) fn is_head(&self, cluster: usize) -> bool {
        match self.clusters[cluster].producer {
            NONE => cluster == self.initial,
            producer => self.observed(producer).is_none(),
        }
    }
}

/// Returns the end of a call. A call that may not have happened, and was not dropped, did happen, at any time after its
/// call.
fn end<Op>(call: &ModelCall<Op>) -> u32 {
    if call.must { call.end } else { NEVER }
}
