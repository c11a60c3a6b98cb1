//! Linearizability under any partial order: one legal order of all operations that keeps it.
//!
//! Registers are first given to the [`guided`] search, which finds the order of a correct system in about linear time.
//! A violation is proven by the [`exhaustive`] search, on the smallest part of the history that shows it: first the
//! operations at which the guided search got stuck, then single keys, and at last everything.
//!
//! All keys are searched together, since each may have a legal order while no order fits all.

mod estimate;
mod exhaustive;
mod explain;
mod guided;
mod objects;
mod plan;
mod values;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use grudge_checkers_core::limits::Limits;
use grudge_checkers_history::by_number;
use grudge_checkers_history::order::{HappenedBefore, NEVER, OpId};
pub use objects::Objects;
use objects::Role;
use rustc_hash::{FxHashMap, FxHashSet};

use crate::models::Datum;

/// The most operations of a counterexample.
const MAX_SHOWN: usize = 24;
/// The most operations of which the needless ones are removed for a counterexample.
const MAX_MINIMIZED: usize = 2000;
/// The number of writes that show whether values repeat.
const SAMPLE: usize = 2000;

/// The reason of a verdict when the search has given up.
pub const GAVE_UP: &str = "no legal order was found that keeps what happened before what, and not all were \
                                  tried: the time or the memory for the search ran out";

/// The result of a search.
#[derive(Debug)]
pub enum Found {
    /// A legal order, without the operations that have no effect.
    Order(Vec<OpId>),
    /// There is none. These operations show it, or else the place beyond which no order gets.
    Contradiction(Vec<OpId>),
    /// The search has given up.
    Nothing,
}

/// The limits of a search.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    deadline: Instant,
    memory: usize,
}

impl Bounds {
    /// Starts the time of these limits.
    pub fn from_now(limits: &Limits) -> Bounds {
        Bounds { deadline: Instant::now() + limits.time, memory: limits.memory }
    }

    /// Returns bounds with this share of the remaining time.
    pub fn share(self, share: f64) -> Bounds {
        Bounds { deadline: Instant::now() + self.remaining().time.mul_f64(share), ..self }
    }

    /// Returns the bounds of a step that has to leave time for another one.
    pub fn half(self) -> Bounds {
        self.share(0.5)
    }

    /// Returns bounds that end after this time at the latest.
    pub fn within(self, time: Duration) -> Bounds {
        Bounds { deadline: self.deadline.min(Instant::now() + time), ..self }
    }

    /// Returns true if its time has passed.
    pub fn is_over(self) -> bool {
        Instant::now() >= self.deadline
    }

    /// Returns the limits that are left.
    pub fn remaining(self) -> Limits {
        Limits { time: self.deadline.saturating_duration_since(Instant::now()), memory: self.memory }
    }
}

/// The search for a legal order of one history.
pub struct GraphSearch<'o> {
    order: &'o HappenedBefore,
    objects: Objects,
    suspects: Vec<OpId>,
    /// False if a contradiction has more operations than its counterexample shows.
    is_shown_whole: bool,
}

impl<'o> GraphSearch<'o> {
    /// Prepares the search for a legal order of these objects that keeps `order`.
    pub fn new(order: &'o HappenedBefore, objects: Objects) -> GraphSearch<'o> {
        GraphSearch { order, objects, suspects: Vec::new(), is_shown_whole: true }
    }

    /// Tries what is fast on long histories of registers. Other objects are left undecided.
    pub fn quick(&mut self, bounds: Bounds) -> Found {
        let Some(initial) = self.objects.register_value() else { return Found::Nothing };
        match guided::search(self.order, &self.objects, initial, bounds.share(0.8).deadline) {
            // The order is replayed, so that `valid` does not rest on the reasoning of the guided search.
            Ok(order) if self.objects.is_legal(&order) => return self.without_ineffective(order),
            Ok(_) => return Found::Nothing,
            Err(suspects) => self.suspects = suspects,
        }

        let part = self.with_sources(self.suspects.clone());
        self.refute(part, bounds).map_or(Found::Nothing, Found::Contradiction)
    }

    /// Searches a legal order, and no counterexample.
    pub fn legal_order(&mut self, bounds: Bounds) -> Found {
        let deadline = bounds.share(0.2).deadline;
        let guided = self
            .objects
            .register_value()
            .and_then(|initial| guided::search(self.order, &self.objects, initial, deadline).ok());
        if let Some(order) = guided.filter(|order| self.objects.is_legal(order)) {
            return self.without_ineffective(order);
        }

        let all: Vec<OpId> = self.effective().collect();
        match exhaustive::search(self.order, &mut self.objects, &all, bounds) {
            Found::Order(order) => self.without_ineffective(order),
            Found::Contradiction(_) | Found::Nothing => Found::Nothing,
        }
    }

    /// Returns true if most values are written more than once, so that the [quick](Self::quick) search has to guess.
    pub fn repeats_values(&self) -> bool {
        let calls = self.order.ops().map(|op| self.objects.call(op));
        let written: Vec<Datum> = calls.filter_map(|call| call.produces).take(SAMPLE).collect();
        2 * FxHashSet::from_iter(&written).len() < written.len()
    }

    /// Searches until the history is decided or a limit is reached.
    pub fn thorough(&mut self, bounds: Bounds) -> Found {
        let mut by_key: BTreeMap<u32, Vec<OpId>> = BTreeMap::new();
        for op in self.effective() {
            by_key.entry(self.objects.call(op).key).or_default().push(op);
        }

        // A part of the keys can only refute the history, but does so with a far smaller search.
        if by_key.len() > 1 {
            let mut parts: Vec<Vec<OpId>> = by_key.into_values().collect();
            by_number::sort(&mut parts, Vec::len);
            parts.insert(0, self.of_same_keys(&self.suspects));

            let for_parts = bounds.half();
            let refuted = parts.into_iter().find_map(|part| self.refute(part, for_parts.half()));
            if let Some(shown) = refuted {
                return Found::Contradiction(shown);
            }
        }

        let all: Vec<OpId> = self.effective().collect();
        match exhaustive::search(self.order, &mut self.objects, &all, bounds) {
            Found::Order(order) => self.without_ineffective(order),
            Found::Contradiction(dead_end) => Found::Contradiction(self.counterexample(all, dead_end, bounds)),
            Found::Nothing => Found::Nothing,
        }
    }

    /// Returns all operations on the keys of these, in increasing order.
    pub fn of_same_keys(&self, ops: &[OpId]) -> Vec<OpId> {
        let keys: FxHashSet<u32> = ops.iter().map(|op| self.objects.call(*op).key).collect();
        self.order.ops().filter(|op| keys.contains(&self.objects.call(*op).key)).collect()
    }

    /// Returns the operations that have an effect or pass the order on.
    fn effective(&self) -> impl Iterator<Item = OpId> {
        self.order
            .ops()
            .filter(|op| self.objects.call(*op).role != Role::Never || self.order.interval(*op).end != NEVER)
    }

    fn without_ineffective(&self, mut order: Vec<OpId>) -> Found {
        order.retain(|op| self.objects.call(*op).role != Role::Never);
        Found::Order(order)
    }

    /// Returns a counterexample if a part of the history, which has all that its operations need, has no legal order.
    fn refute(&mut self, part: Vec<OpId>, bounds: Bounds) -> Option<Vec<OpId>> {
        match exhaustive::search(self.order, &mut self.objects, &part, bounds) {
            Found::Contradiction(dead_end) => Some(self.counterexample(part, dead_end, bounds)),
            Found::Order(_) | Found::Nothing => None,
        }
    }

    /// Adds to operations on registers all writes that they may have found, and sorts them.
    fn with_sources(&self, ops: Vec<OpId>) -> Vec<OpId> {
        let mut writes: FxHashMap<_, Vec<OpId>> = FxHashMap::default();
        for op in self.of_same_keys(&ops) {
            let call = self.objects.call(op);
            if let Some(value) = call.produces {
                writes.entry((call.key, value)).or_default().push(op);
            }
        }

        let mut part: FxHashSet<OpId> = FxHashSet::default();
        let mut open = ops;
        while let Some(op) = open.pop() {
            let call = self.objects.call(op);
            let sources =
                call.observes.filter(|_| part.insert(op)).and_then(|value| writes.get_mut(&(call.key, value)));
            if let Some(sources) = sources {
                open.extend(sources.extract_if(.., |source| self.order.relation(op, *source).is_none()));
            }
            part.insert(op);
        }

        let mut part: Vec<OpId> = part.into_iter().collect();
        part.sort_unstable();
        part
    }

    /// Chooses the operations that show why a part of the history has no legal order.
    fn counterexample(&mut self, mut part: Vec<OpId>, mut dead_end: Vec<OpId>, bounds: Bounds) -> Vec<OpId> {
        self.drop_needless_values(&mut part, &mut dead_end, bounds);

        // A removal may make others needless, so it is repeated until nothing more can go.
        let mut before = MAX_MINIMIZED + 1;
        while part.len() < before {
            before = part.len();

            // The relays of a long chain are not tried one by one.
            let operations = part.partition_point(|node| self.objects.is_operation(*node));
            let candidates = part[..if before - operations > MAX_SHOWN { operations } else { before }].to_vec();

            for op in candidates.into_iter().rev() {
                if Instant::now() > bounds.deadline || !self.is_needless(op, &part) {
                    continue;
                }

                let rest: Vec<OpId> = part.iter().copied().filter(|other| *other != op).collect();
                let found = exhaustive::search(self.order, &mut self.objects, &rest, bounds.share(0.1));
                if let Found::Contradiction(end) = found {
                    (part, dead_end) = (rest, end);
                }
            }
        }

        self.drop_needless_values(&mut part, &mut dead_end, bounds);
        self.drop_needless_removals(&mut part);

        self.is_shown_whole = part.partition_point(|node| self.objects.is_operation(*node)) <= MAX_SHOWN;
        let mut shown = if self.is_shown_whole { part } else { dead_end };
        shown.extend(self.late_sources(&shown));
        shown.sort_unstable();
        shown.dedup();
        shown
    }

    /// Returns a write for each read of a register whose value none of these operations writes. It comes after the read,
    /// and so is not needed for the contradiction, but a reader would look for it.
    fn late_sources(&self, shown: &[OpId]) -> Vec<OpId> {
        let writes = |write: OpId, read: OpId| {
            let (write, read) = (self.objects.call(write), self.objects.call(read));
            write.key == read.key && write.produces.is_some() && write.produces == read.observes
        };

        let initial = self.objects.register_value();
        let unexplained =
            shown.iter().filter(|read| initial.is_some() && self.objects.call(**read).observes != initial);
        let unexplained = unexplained.filter(|read| !shown.iter().any(|write| writes(*write, **read)));
        unexplained.filter_map(|read| self.order.ops().find(|write| writes(*write, *read))).collect()
    }

    /// Returns true if every legal order of a part stays legal without this operation.
    fn is_needless(&self, op: OpId, part: &[OpId]) -> bool {
        let call = self.objects.call(op);
        let mut others = part.iter().filter(|other| **other != op && self.objects.call(**other).key == call.key);
        let is_register = self.objects.register_value().is_some();

        call.is_pure
            || others.all(|other| {
                self.order.relation(*other, op).is_some()
                    || is_register && self.objects.call(*other).observes != call.produces
            })
    }
}
