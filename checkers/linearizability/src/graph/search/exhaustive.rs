//! Tries all orders of some operations, depth first, and never enters the same configuration twice (Lowe, "Testing for
//! linearizability", 2017). Under a partial order linearizability is not local, so all keys are searched together.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::time::Instant;

use grudge_checkers_history::order::{HappenedBefore, NEVER, OpId, Progress};
use grudge_checkers_history::shared_sort::SharedSort;
use rustc_hash::{FxHashMap, FxHashSet};

use super::objects::{INITIAL_STATE, Objects, Role, StateId};
use super::{Bounds, Found};

/// The bytes that a visited configuration takes, while its set grows.
const VISITED_BYTES: usize = 60;
/// The number of steps between two looks at the limits.
const LIMIT_INTERVAL: usize = 256;

/// An operation in the order so far.
struct Taken {
    op: OpId,
    /// The state of its object before it.
    state: StateId,
}

/// A configuration with the operations that were not yet tried in it.
struct Choice {
    taken: usize,
    untried: Vec<OpId>,
}

/// The operations that are not taken, in the order of their starts. It is a ring, in which the last number is no
/// operation (Knuth, "Dancing links", 2000).
struct Remaining {
    before: Vec<OpId>,
    after: Vec<OpId>,
}

struct Exhaustive<'a> {
    /// The number of each of these operations in the whole history.
    names: &'a [OpId],
    order: &'a HappenedBefore,
    objects: &'a mut Objects,
    progress: Progress<'a>,
    remaining: Remaining,
    states: FxHashMap<u32, StateId>,
    taken: Vec<Taken>,
    /// A hash of the taken operations and of the states, wide enough for a collision to be out of the question.
    fingerprint: u128,
}

/// Searches a legal order of these operations, which are in increasing order. If there is none, the result has those
/// among which the longest attempt has ended.
pub(super) fn search(whole: &HappenedBefore, objects: &mut Objects, ops: &[OpId], bounds: Bounds) -> Found {
    let order = whole.restricted_to(ops);
    objects.forget_states();
    let mut search = Exhaustive {
        names: ops,
        order: &order,
        objects,
        progress: Progress::new(&order),
        remaining: Remaining::new(&order),
        states: FxHashMap::default(),
        taken: Vec::new(),
        fingerprint: 0,
    };

    let mut visited = FxHashSet::default();
    let mut choices: Vec<Choice> = Vec::new();
    let mut untried_bytes = 0;
    let mut longest = None;
    let mut dead_end = Vec::new();

    for step in 0_usize.. {
        let bytes = visited.len() * VISITED_BYTES + untried_bytes + search.objects.state_bytes();
        if bytes > bounds.memory || step % LIMIT_INTERVAL == 0 && Instant::now() > bounds.deadline {
            return Found::Nothing;
        }

        let untried = search.take_harmless();
        if search.progress.earliest().is_none() {
            return Found::Order(search.taken.iter().map(|taken| ops[taken.op as usize]).collect());
        }

        if longest < Some(search.taken.len()) {
            longest = Some(search.taken.len());
            dead_end = search.surroundings();
        }
        if visited.insert(search.fingerprint) {
            untried_bytes += untried.capacity() * size_of::<OpId>();
            choices.push(Choice { taken: search.taken.len(), untried });
        }

        // Goes back to the last configuration in which another operation is legal, and takes that.
        loop {
            let Some(choice) = choices.last_mut() else { return Found::Contradiction(dead_end) };
            search.go_back_to(choice.taken);
            match choice.untried.pop() {
                Some(op) if search.take(op) => break,
                Some(_) => {}
                None => untried_bytes -= choices.pop().map_or(0, |it| it.untried.capacity() * size_of::<OpId>()),
            }
        }
    }

    Found::Nothing
}

impl Exhaustive<'_> {
    /// Takes all legal operations that change nothing, since no order is the worse for having them early. Returns the
    /// others that wait for nothing, the most urgent last.
    fn take_harmless(&mut self) -> Vec<OpId> {
        loop {
            let taken = self.taken.len();
            let mut ready = self.ready();
            ready.retain(|op| {
                let is_pure = self.objects.call(self.names[*op as usize]).is_pure;
                if is_pure {
                    self.take(*op);
                }
                !is_pure
            });

            if self.taken.len() == taken {
                ready.sort_by_key(|op| std::cmp::Reverse(self.order.interval(*op).end));
                return ready;
            }
        }
    }

    fn ready(&mut self) -> Vec<OpId> {
        let earliest_end = self.progress.earliest().map_or(NEVER, |op| self.order.interval(op).end);
        let latest_start = earliest_end.saturating_add(self.order.skew);
        let begun = self.remaining.iter().take_while(|op| self.order.interval(*op).start <= latest_start);
        begun.filter(|op| self.progress.waits_for(*op).is_none()).collect()
    }

    /// Returns the last operations that were taken and the first that are not, by their numbers in the history.
    fn surroundings(&mut self) -> Vec<OpId> {
        let last = self.taken.iter().rev().take(super::MAX_SHOWN / 2).map(|taken| taken.op);
        let next = self.remaining.iter().take(super::MAX_SHOWN / 2);
        last.chain(next).chain(self.progress.earliest()).map(|op| self.names[op as usize]).collect()
    }

    /// Appends an operation to the order, if it is legal.
    fn take(&mut self, op: OpId) -> bool {
        let name = self.names[op as usize];
        let key = self.objects.call(name).key;
        let state = self.states.get(&key).copied().unwrap_or(INITIAL_STATE);
        let Some(next) = self.objects.step(state, name) else { return false };

        // An operation that need not have happened is of no use where it changes nothing.
        if next == state && self.objects.call(name).role == Role::May {
            return false;
        }

        self.change(op, key, next);
        self.taken.push(Taken { op, state });
        self.progress.finish(op);
        self.remaining.remove(op);
        true
    }

    fn go_back_to(&mut self, length: usize) {
        while self.taken.len() > length {
            let Some(Taken { op, state }) = self.taken.pop() else { return };
            self.change(op, self.objects.call(self.names[op as usize]).key, state);
            self.progress.undo(op);
            self.remaining.restore(op);
        }
    }

    /// Sets the state of a key, and adds an operation to the fingerprint or removes it (Zobrist, 1970).
    fn change(&mut self, op: OpId, key: u32, state: StateId) {
        let before = self.states.insert(key, state).unwrap_or(INITIAL_STATE);
        self.fingerprint ^= wide_hash(op);
        if before != state {
            self.fingerprint ^= wide_hash((key, before)) ^ wide_hash((key, state));
        }
    }
}

fn wide_hash(value: impl Hash) -> u128 {
    let mut hasher = DefaultHasher::new();
    value.hash(&mut hasher);
    let low = hasher.finish();
    hasher.write_u64(low);
    u128::from(hasher.finish()) << 64 | u128::from(low)
}

impl Remaining {
    fn new(order: &HappenedBefore) -> Remaining {
        let mut ring: Vec<OpId> = order.ops().collect();
        ring.shared_sort_by_key(|op| order.interval(*op).start);
        ring.push(order.ops().end);

        let mut remaining = Remaining { before: ring.clone(), after: ring.clone() };
        for (op, next) in ring.iter().zip(ring.iter().cycle().skip(1)) {
            remaining.after[*op as usize] = *next;
            remaining.before[*next as usize] = *op;
        }
        remaining
    }

    fn iter(&self) -> impl Iterator<Item = OpId> {
        let end = self.after.len() as OpId - 1;
        std::iter::successors(Some(end), move |op| Some(self.after[*op as usize]).filter(|next| *next != end)).skip(1)
    }

    fn remove(&mut self, op: OpId) {
        let before = self.before[op as usize];
        let after = self.after[op as usize];
        self.after[before as usize] = after;
        self.before[after as usize] = before;
    }

    /// Undoes the last removal.
    fn restore(&mut self, op: OpId) {
        let before = self.before[op as usize];
        let after = self.after[op as usize];
        self.after[before as usize] = op;
        self.before[after as usize] = op;
    }
}
