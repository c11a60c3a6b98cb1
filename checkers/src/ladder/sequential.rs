//! Searches for a sequential order.
//!
//! The calls of a session form one *chain*, or several if they overlap. A configuration consists of the progress of
//! each chain, the updates of unknown outcome that were used, and the values of the registers.
//!
//! The search is depth first and visits each configuration once. Legal reads are taken at once: in any legal order that
//! continues from a configuration, such a read can be moved to the front without changing a state. An update of unknown
//! outcome is used only if its value is observed: otherwise leaving it out of a legal order changes no observation,
//! even if that also changes states that are never observed.
//!
//! There is a single configuration, which is changed and changed back. The visited ones are stored as hashes of 128
//! bits, so that a collision is less likely than a hardware error. The search stops after [`MAX_CONFIGURATIONS`] configurations, or
//! at the limits of the check.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Instant;

use grudge_checkers_core::limits::Limits;
use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_linearizability::model::Datum;
use rustc_hash::FxHashSet;
use smallvec::SmallVec;

use super::record::RegisterRecord;

/// Maximum number of configurations, and the same number again for minimising a contradiction.
const MAX_CONFIGURATIONS: usize = 1 << 18;
/// Memory of a visited configuration in bytes, with the free space of a hash table.
const BYTES_PER_CONFIGURATION: usize = 40;

/// Searches for an order.
pub(super) fn search(record: &RegisterRecord<'_>, limits: &Limits) -> Verdict {
    let all: Vec<usize> = (0..record.calls.len()).collect();
    if let Some(unwritten_read) = unwritten_read(record) {
        let reason = format!("{}, which was never written", record.describe(unwritten_read));
        return Verdict::Invalid { witness: record.witness(reason, [unwritten_read]) };
    }

    let deadline = Instant::now() + limits.time;
    let budget = MAX_CONFIGURATIONS.min(limits.memory / BYTES_PER_CONFIGURATION);
    let mut bounds = SearchBounds { left: budget, deadline };
    match SequentialSearch::new(record, &all).run(&mut bounds) {
        SequentialResult::Order => Verdict::Valid,
        SequentialResult::GaveUp => {
            let reason = match Instant::now() < deadline {
                true => {
                    format!("the search for a sequential order ended after {budget} configurations without a result")
                }
                false => "the search for a sequential order ran out of time".to_owned(),
            };
            Verdict::Unknown { reason }
        }
        SequentialResult::NoOrder => {
            let calls = shrink(record, all, SearchBounds { left: budget, deadline });
            let described: Vec<String> = calls.iter().map(|&call| record.describe(call)).collect();
            let reason = format!(
                "no order of these operations that keeps the order of each client is legal: {}",
                described.join("; ")
            );
            Verdict::Invalid { witness: record.witness(reason, calls) }
        }
    }
}

/// Limits of a search.
struct SearchBounds {
    /// Number of configurations that may still be visited.
    left: usize,
    deadline: Instant,
}

impl SearchBounds {
    /// Counts a configuration. Returns false if the limit was reached.
    fn count(&mut self) -> bool {
        const PER_CLOCK_CHECK: usize = 256;
        let is_late = self.left.is_multiple_of(PER_CLOCK_CHECK) && Instant::now() > self.deadline;
        self.left = if is_late { 0 } else { self.left.saturating_sub(1) };
        self.left > 0
    }
}

/// Finds a call that read a value that was never written.
fn unwritten_read(record: &RegisterRecord<'_>) -> Option<usize> {
    let written: FxHashSet<(usize, Datum)> =
        record.calls.iter().filter_map(|call| Some((call.key, call.access.produces()?))).collect();
    record.calls.iter().position(|call| {
        let saw = call.access.observes().filter(|value| call.happened && *value != record.initial);
        saw.is_some_and(|value| !written.contains(&(call.key, value)))
    })
}

/// Minimises a contradiction: leaves out operations as long as the rest has no order, one after the other, each with
/// all that observed its value. A legal order stays legal without these, because the state that they left is no longer
/// observed.
fn shrink(record: &RegisterRecord<'_>, mut calls: Vec<usize>, mut bounds: SearchBounds) -> Vec<usize> {
    // Whole sessions are tried first, because they remove the most at once.
    let sessions: Vec<Vec<usize>> = (0..record.sessions)
        .map(|session| calls.iter().copied().filter(|&call| record.calls[call].session == session).collect())
        .collect();
    let single = calls.iter().rev().map(|&call| vec![call]);
    let attempts: Vec<Vec<usize>> = sessions.into_iter().chain(single).collect();

    for attempt in attempts {
        if !bounds.count() {
            break;
        }

        let rest = without_dependents(record, &calls, &attempt);
        if rest.len() < calls.len()
            && matches!(SequentialSearch::new(record, &rest).run(&mut bounds), SequentialResult::NoOrder)
        {
            calls = rest;
        }
    }

    calls
}

/// Returns the calls without those that are `gone`, and without all that depend on their values.
fn without_dependents(record: &RegisterRecord<'_>, calls: &[usize], gone: &[usize]) -> Vec<usize> {
    let mut gone: FxHashSet<usize> = gone.iter().copied().collect();
    loop {
        let product = |call: usize| Some((record.calls[call].key, record.calls[call].access.produces()?));
        let missing: FxHashSet<(usize, Datum)> = gone.iter().filter_map(|&call| product(call)).collect();
        let needs = |call: &usize| {
            let call = &record.calls[*call];
            call.access.observes().is_some_and(|value| missing.contains(&(call.key, value)))
        };

        let more: Vec<usize> = calls.iter().copied().filter(|call| !gone.contains(call) && needs(call)).collect();
        if more.is_empty() {
            return calls.iter().copied().filter(|call| !gone.contains(call)).collect();
        }
        gone.extend(more);
    }
}

enum SequentialResult {
    Order,
    NoOrder,
    GaveUp,
}

struct SequentialSearch<'r, 'h> {
    record: &'r RegisterRecord<'h>,
    /// The operations that happened. In a chain, each returned before the next was called.
    chains: Vec<Vec<usize>>,
    /// The chains of each session.
    of_session: Vec<SmallVec<[usize; 1]>>,
    /// The updates that may have happened.
    uncertain: Vec<usize>,
}

struct SequentialState {
    /// Number of operations of each chain that are done.
    reached: Box<[u32]>,
    /// True for each uncertain update that was used.
    used: Box<[bool]>,
    /// The value of each register.
    holds: Box<[Datum]>,
    /// Hash of all three: the XOR of a hash for each entry.
    hash: u128,
    /// The previous value of each change.
    changes: Vec<StateChange>,
}

#[derive(Clone, Copy, Hash)]
enum StateChange {
    /// The progress of a chain.
    Reached(usize, u32),
    /// An uncertain update that had not been used.
    Used(usize),
    /// The value of a register.
    Held(usize, Datum),
}

impl StateChange {
    fn digest(self) -> u128 {
        let half = |seed: u64| {
            let mut hasher = DefaultHasher::new();
            seed.hash(&mut hasher);
            self.hash(&mut hasher);
            u128::from(hasher.finish())
        };
        half(0) << 64 | half(1)
    }
}

impl SequentialState {
    fn advance(&mut self, chain: usize) {
        let reached = self.reached[chain];
        self.reached[chain] += 1;
        self.changed(StateChange::Reached(chain, reached), StateChange::Reached(chain, reached + 1));
    }

    fn take(&mut self, number: usize) {
        self.used[number] = true;
        self.hash ^= StateChange::Used(number).digest();
        self.changes.push(StateChange::Used(number));
    }

    fn put(&mut self, key: usize, value: Datum) {
        let held = std::mem::replace(&mut self.holds[key], value);
        self.changed(StateChange::Held(key, held), StateChange::Held(key, value));
    }

    fn changed(&mut self, before: StateChange, after: StateChange) {
        self.hash ^= before.digest() ^ after.digest();
        self.changes.push(before);
    }

    /// Reverts all but the first `changes` changes.
    fn revert(&mut self, changes: usize) {
        for change in self.changes.split_off(changes).into_iter().rev() {
            self.hash ^= change.digest();
            match change {
                StateChange::Reached(chain, reached) => {
                    self.hash ^= StateChange::Reached(chain, self.reached[chain]).digest();
                    self.reached[chain] = reached;
                }
                StateChange::Used(number) => self.used[number] = false,
                StateChange::Held(key, held) => {
                    self.hash ^= StateChange::Held(key, self.holds[key]).digest();
                    self.holds[key] = held;
                }
            }
        }
    }
}

#[derive(Clone, Copy)]
enum NextCall {
    Chain(usize),
    UncertainUpdate(usize),
}

impl<'r, 'h> SequentialSearch<'r, 'h> {
    fn new(record: &'r RegisterRecord<'h>, calls: &[usize]) -> Self {
        let mut chains: Vec<Vec<usize>> = Vec::new();
        let mut of_session = vec![SmallVec::<[usize; 1]>::new(); record.sessions];
        let mut uncertain = Vec::new();
        let observed: FxHashSet<(usize, Datum)> =
            calls.iter().filter_map(|&at| Some((record.calls[at].key, record.calls[at].access.observes()?))).collect();

        for &at in calls {
            let call = &record.calls[at];

            // An update of unknown outcome matters only if some call observes its value.
            if !call.happened {
                let is_observed = call.access.produces().is_some_and(|value| observed.contains(&(call.key, value)));
                uncertain.extend(is_observed.then_some(at));
                continue;
            }

            let own = &mut of_session[call.session];
            let is_free =
                |chain: &&usize| chains[**chain].last().is_some_and(|last| record.calls[*last].precedes(call));
            match own.iter().find(is_free) {
                Some(&chain) => chains[chain].push(at),
                None => {
                    own.push(chains.len());
                    chains.push(vec![at]);
                }
            }
        }

        SequentialSearch { record, chains, of_session, uncertain }
    }

    fn run(&self, bounds: &mut SearchBounds) -> SequentialResult {
        let mut state = SequentialState {
            reached: vec![0; self.chains.len()].into(),
            used: vec![false; self.uncertain.len()].into(),
            holds: vec![self.record.initial; self.record.keys.len()].into(),
            hash: 0,
            changes: Vec::new(),
        };

        self.take_reads(&mut state);
        if self.is_done(&state) {
            return SequentialResult::Order;
        }

        let mut seen: FxHashSet<u128> = FxHashSet::default();
        // For each step of the path the choices that are left, and the number of changes before it.
        let mut path = vec![(self.choices(&state), 0)];
        while let Some((choices, before)) = path.last_mut() {
            // With no choice left, the search backtracks.
            let Some(choice) = choices.pop() else {
                state.revert(*before);
                path.pop();
                continue;
            };

            let before = state.changes.len();
            self.take(&mut state, choice);
            self.take_reads(&mut state);
            if self.is_done(&state) {
                return SequentialResult::Order;
            }

            // A configuration that was reached by another path has the same continuations.
            if !seen.insert(state.hash) {
                state.revert(before);
                continue;
            }
            if !bounds.count() {
                return SequentialResult::GaveUp;
            }

            path.push((self.choices(&state), before));
        }

        SequentialResult::NoOrder
    }

    fn is_done(&self, configuration: &SequentialState) -> bool {
        self.chains.iter().zip(&configuration.reached).all(|(chain, reached)| chain.len() == *reached as usize)
    }

    fn next(&self, configuration: &SequentialState, chain: usize) -> Option<usize> {
        self.chains[chain].get(configuration.reached[chain] as usize).copied()
    }

    /// Returns true if a call finds the value that it observed, and all that precede it in its session are done.
    fn can_take(&self, configuration: &SequentialState, at: usize) -> bool {
        let call = &self.record.calls[at];
        let mut left = self.of_session[call.session].iter().filter_map(|&chain| self.next(configuration, chain));

        call.access.observes().is_none_or(|value| configuration.holds[call.key] == value)
            && !left.any(|other| self.record.calls[other].precedes(call))
    }

    /// Takes every read that is legal.
    fn take_reads(&self, configuration: &mut SequentialState) {
        let has_read = |configuration: &SequentialState, chain: usize| {
            let next = self.next(configuration, chain);
            next.is_some_and(|at| self.record.calls[at].access.produces().is_none() && self.can_take(configuration, at))
        };

        for chains in &self.of_session {
            while let Some(&chain) = chains.iter().find(|&&chain| has_read(configuration, chain)) {
                configuration.advance(chain);
            }
        }
    }

    fn choices(&self, configuration: &SequentialState) -> Vec<NextCall> {
        let can_take = |at: usize| self.can_take(configuration, at);
        let chains = (0..self.chains.len()).filter(|&chain| self.next(configuration, chain).is_some_and(can_take));
        let uncertain =
            (0..self.uncertain.len()).filter(|&number| !configuration.used[number] && can_take(self.uncertain[number]));

        // The last is tried first: operations that certainly happened.
        uncertain.map(NextCall::UncertainUpdate).chain(chains.map(NextCall::Chain)).collect()
    }

    fn take(&self, configuration: &mut SequentialState, choice: NextCall) {
        let at = match choice {
            NextCall::Chain(chain) => {
                let at = self.chains[chain][configuration.reached[chain] as usize];
                configuration.advance(chain);
                at
            }
            NextCall::UncertainUpdate(number) => {
                configuration.take(number);
                self.uncertain[number]
            }
        };

        let call = &self.record.calls[at];
        if let Some(value) = call.access.produces() {
            configuration.put(call.key, value);
        }
    }
}
