//! The counterexample of a lock whose releases do not all belong to an acquisition of their own process.
//!
//! Usually an acquisition and its release can be left out of a counterexample together. That fails once a release may
//! have freed the lock of another: because another process made it, because it was repeated after a timeout, or because
//! its acquisition may not have happened. Any release may then be the innocent explanation. So calls are left out only
//! while the rest has no linearization even with the help of any that are left out.

use std::time::{Duration, Instant};

use rustc_hash::FxHashSet;

use super::budget::SharedBudget;
use super::key_history::{KeyHistory, ModelCall, NEVER};
use super::reads_from::pairs;
use super::search::{SearchResult, search};
use super::shrink::{MEMORY_PER_ATTEMPT, calls_as_of};
use super::with_optional;
use crate::models::{Family, Model, Needs};

/// Maximum time for leaving calls out, within the time of the check. Each attempt searches the whole history.
const MAX_TIME: Duration = Duration::from_secs(5);
/// The most calls of which any two are tried to be left out together.
const MAX_FOR_TWOS: usize = 32;

/// How the counterexample of a key is found.
pub(super) enum Pairing<Op> {
    /// Pairs can be left out of these calls, which have no linearization.
    Holds(Vec<ModelCall<Op>>),
    /// They cannot, and these calls are the counterexample.
    Fails(Vec<ModelCall<Op>>),
}

/// Examines the pairs of a key, of which `calls` have no linearization from the return at `at` on.
pub(super) fn examine<M: Model>(
    model: &M,
    history: &KeyHistory<M>,
    calls: Vec<ModelCall<M::Op>>,
    at: u32,
    deadline: Instant,
) -> Pairing<M::Op> {
    let is_lock = model.is_paired() && matches!(model.needs(), Needs::NoOthers);
    if !is_lock || is_paired(model, &history.init, &calls_as_of(model, &history.calls, at)) {
        return Pairing::Holds(calls);
    }

    let deadline = deadline.min(Instant::now() + MAX_TIME);
    let mut reducer =
        Reducer { model, init: &history.init, all: calls_as_of(model, &history.calls, at), now: at, deadline };

    // The algorithms without a search need not have found the first return that no order passes.
    if let SearchResult::Stuck { blocker } = reducer.search(&reducer.all) {
        reducer.now = reducer.all[blocker].end;
        reducer.all = calls_as_of(model, &history.calls, reducer.now);
    }

    if is_paired(model, &history.init, &reducer.all) {
        return Pairing::Holds(reducer.all);
    }
    Pairing::Fails(reducer.reduce().into_iter().map(|call| reducer.all[call].clone()).collect())
}

/// Returns true if each release follows an acquisition of its process that had succeeded.
fn is_paired<M: Model>(model: &M, init: &M::State, calls: &[ModelCall<M::Op>]) -> bool {
    let is_release = |call: &ModelCall<M::Op>| model.step(init, &call.op).is_none();
    let is_whole = |&&(first, second): &&(usize, usize)| {
        is_release(&calls[second]) && calls[first].must && calls[first].end < calls[second].start
    };
    pairs(model, calls).iter().filter(is_whole).count() == calls.iter().filter(|call| is_release(call)).count()
}

struct Reducer<'a, M: Model> {
    model: &'a M,
    init: &'a M::State,
    /// All calls of the key, as of `now`.
    all: Vec<ModelCall<M::Op>>,
    /// The first return that no order passes.
    now: u32,
    deadline: Instant,
}

impl<M: Model> Reducer<'_, M> {
    /// Returns the numbers of the calls that are needed.
    fn reduce(&self) -> Vec<usize> {
        let mut kept: Vec<usize> = (0..self.all.len()).collect();
        let mut size = kept.len();

        while size > 1 && Instant::now() <= self.deadline {
            size = size.div_ceil(2);
            self.drop_runs(&mut kept, size);
        }

        while let Some(smaller) = self.without_one_or_two(&kept) {
            kept = smaller;
        }
        kept
    }

    /// Tries to leave out each run of about `size` calls. Acquisitions and releases alternate, so that an even number
    /// of them has to go.
    fn drop_runs(&self, kept: &mut Vec<usize>, size: usize) {
        let mut from = 0;
        while from < kept.len() && Instant::now() <= self.deadline {
            let without = |length: usize| [&kept[..from], &kept[kept.len().min(from + length)..]].concat();
            match [size + 1, size].into_iter().map(without).find(|rest| self.is_proof(rest)) {
                Some(rest) => *kept = rest,
                None => from += size,
            }
        }
    }

    fn without_one_or_two(&self, kept: &[usize]) -> Option<Vec<usize>> {
        let ones = kept.iter().map(|one| [*one, *one]);
        let few = if kept.len() <= MAX_FOR_TWOS { kept } else { &[] };
        let twos = few.iter().flat_map(|one| few.iter().filter(move |other| one < *other).map(|other| [*one, *other]));

        let in_time = ones.chain(twos).take_while(|_| Instant::now() <= self.deadline);
        let mut rests = in_time.map(|gone| Vec::from_iter(kept.iter().copied().filter(|call| !gone.contains(call))));
        rests.find(|rest| self.is_proof(rest))
    }

    /// Returns true if these calls are legal until `now`, and no others can make them legal then.
    fn is_proof(&self, kept: &[usize]) -> bool {
        let shown: Vec<_> = kept.iter().map(|call| self.all[*call].clone()).collect();
        if !matches!(self.search(&shown), SearchResult::Stuck { blocker } if shown[blocker].end == self.now) {
            return false;
        }

        // Where only its holder can release a lock, the calls of further processes are only in the way.
        let processes: FxHashSet<u32> = shown.iter().map(|call| call.process).collect();
        let may_help =
            |call: &ModelCall<M::Op>| self.model.family() != Family::Lock || processes.contains(&call.process);

        let helpers = self.all.iter().enumerate().filter(|(_, call)| may_help(call));
        let with_help = helpers.map(|(number, call)| ModelCall {
            must: call.must && kept.binary_search(&number).is_ok(),
            end: if call.must { call.end } else { NEVER },
            ..call.clone()
        });
        with_optional::has_no_order(self.model, self.init, &with_help.collect::<Vec<_>>(), self.deadline)
    }

    fn search(&self, calls: &[ModelCall<M::Op>]) -> SearchResult {
        search(self.model, self.init, calls, &SharedBudget::new(self.deadline, MEMORY_PER_ATTEMPT))
    }
}
