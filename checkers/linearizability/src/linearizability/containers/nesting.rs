//! A [quick attempt](mod@super::attempt) to linearize a stack whose values repeat.
//!
//! What happens above a value does not depend on what lies beneath it. So a configuration is only the set of the calls
//! that are placed, with the *frame* of the top value: that value, and the set that was placed when it was pushed. Orders
//! that reach the same frame share all that happens in it, and part again when its value is popped. That is the
//! reachability in a pushdown system (Reps, Horwitz and Sagiv, "Precise interprocedural dataflow analysis via graph
//! reachability", 1995), which takes polynomial time for a fixed number of concurrent calls.

use std::cmp::Reverse;

use indexmap::IndexSet;
use rustc_hash::{FxBuildHasher, FxHashMap, FxHashSet};

use super::super::budget::{Budget, BudgetExhausted};
use super::super::key_history::NEVER;
use super::attempt::Call;
use crate::models::{Access, Datum};

/// The most steps without getting further than before, after which the complete search takes over.
const MAX_STALLED_STEPS: usize = 2_000_000;
/// The bytes that a configuration takes in the tables, while they grow.
const CONFIGURATION_BYTES: usize = 200;
/// The frame of the empty stack.
const BOTTOM: usize = 0;

/// A set of placed calls: those with numbers below `next`, but for the `skipped` ones.
#[derive(Clone, Default, PartialEq, Eq, Hash)]
struct Placed {
    next: usize,
    skipped: Vec<usize>,
}

/// A call that is made in a configuration.
#[derive(Clone, Copy)]
struct Move {
    from: usize,
    call: usize,
}

/// The way to a configuration from the beginning of its frame.
#[derive(Clone, Copy)]
enum Way {
    Beginning,
    /// A pop has found the stack empty.
    Empty(Move),
    /// A value was pushed, and popped again.
    Nested {
        push: Move,
        pop: Move,
    },
}

#[derive(Clone, Copy)]
struct Configuration {
    placed: usize,
    frame: usize,
    way: Way,
}

#[derive(Default)]
struct Frame {
    value: Option<Datum>,
    pushes: Vec<Move>,
    /// The pops that end it, each with the set of placed calls after it.
    pops: Vec<(Move, usize)>,
}

struct Nesting<'c> {
    calls: &'c [Call],
    /// For each number, the first end of the calls from that one on.
    first_ends: Vec<u32>,
    sets: IndexSet<Placed, FxBuildHasher>,
    frames: Vec<Frame>,
    frame_numbers: FxHashMap<(usize, Datum), usize>,
    configurations: Vec<Configuration>,
    /// The set and the frame of each configuration.
    known: FxHashSet<(usize, usize)>,
    /// The configurations that have not been continued, the most promising last.
    open: Vec<usize>,
}

/// Returns a linearization, if one is found soon.
pub(super) fn search(calls: &[Call], budget: &mut Budget<'_>) -> Result<Option<Vec<usize>>, BudgetExhausted> {
    let mut nesting = Nesting::new(calls);
    let mut furthest = 0;
    let mut stalled = 0;

    while let Some(number) = nesting.open.pop().filter(|_| stalled < MAX_STALLED_STEPS) {
        let placed = nesting.sets[nesting.configurations[number].placed].clone();
        let Some(ready) = nesting.ready(&placed) else { return Ok(Some(nesting.order(number))) };

        let before = nesting.configurations.len();
        let steps: usize = ready.into_iter().map(|call| nesting.make(Move { from: number, call }, &placed)).sum();
        let bytes = CONFIGURATION_BYTES + size_of_val(placed.skipped.as_slice());
        budget.reserve_bytes((nesting.configurations.len() - before) * bytes)?;
        budget.count_steps(1 + steps)?;

        stalled = if placed.next > furthest { 0 } else { stalled + 1 + steps };
        furthest = furthest.max(placed.next);
    }
    Ok(None)
}

impl<'c> Nesting<'c> {
    fn new(calls: &'c [Call]) -> Nesting<'c> {
        let mut first_ends = vec![NEVER; calls.len() + 1];
        for (number, call) in calls.iter().enumerate().rev() {
            first_ends[number] = first_ends[number + 1].min(call.end);
        }

        Nesting {
            calls,
            first_ends,
            sets: IndexSet::from_iter([Placed::default()]),
            frames: vec![Frame::default()],
            frame_numbers: FxHashMap::default(),
            configurations: vec![Configuration { placed: 0, frame: BOTTOM, way: Way::Beginning }],
            known: FxHashSet::default(),
            open: vec![0],
        }
    }

    /// Returns the calls that can be next, the most urgent last; none if all that certainly happened are placed.
    fn ready(&self, placed: &Placed) -> Option<Vec<usize>> {
        let calls = self.calls;
        let due = placed.skipped.iter().map(|call| calls[*call].end).fold(self.first_ends[placed.next], u32::min);
        if due == NEVER {
            return None;
        }

        let begun = (placed.next..calls.len()).take_while(|call| calls[*call].start < due);
        let mut ready: Vec<usize> = placed.skipped.iter().copied().chain(begun).collect();
        ready.sort_by_key(|call| calls[*call].end);

        // Of equal calls, the one that ends first is the one to place. One of unknown outcome is placed only after all
        // others have failed.
        let mut kinds = FxHashSet::default();
        ready.retain(|call| kinds.insert(calls[*call].access));
        ready.sort_by_key(|call| Reverse(calls[*call].end));
        Some(ready)
    }

    /// Makes a call, if it is legal. Returns the number of steps that this has taken.
    fn make(&mut self, made: Move, placed: &Placed) -> usize {
        let frame = self.configurations[made.from].frame;
        let top = self.frames[frame].value;

        match self.calls[made.call].access {
            Access::Put(item) => {
                let after = self.after(placed, made.call);
                self.push(made, after, item.value)
            }
            Access::Empty if frame == BOTTOM => {
                let after = self.after(placed, made.call);
                self.reach(after, BOTTOM, Way::Empty(made));
                1
            }
            Access::Took(item) if top == Some(item.value) => self.pop(made, placed, frame),
            Access::TookSomething if top.is_some() => self.pop(made, placed, frame),
            _ => 1,
        }
    }

    fn push(&mut self, push: Move, placed: usize, value: Datum) -> usize {
        let frame = *self.frame_numbers.entry((placed, value)).or_insert(self.frames.len());
        if frame == self.frames.len() {
            self.frames.push(Frame { value: Some(value), ..Frame::default() });
            self.reach(placed, frame, Way::Beginning);
        }
        self.frames[frame].pushes.push(push);

        // All that other orders have done in this frame holds for this one, too.
        let beneath = self.configurations[push.from].frame;
        for at in 0..self.frames[frame].pops.len() {
            let (pop, after) = self.frames[frame].pops[at];
            self.reach(after, beneath, Way::Nested { push, pop });
        }
        1 + self.frames[frame].pops.len()
    }

    fn pop(&mut self, pop: Move, placed: &Placed, frame: usize) -> usize {
        let after = self.after(placed, pop.call);
        self.frames[frame].pops.push((pop, after));

        for at in (0..self.frames[frame].pushes.len()).rev() {
            let push = self.frames[frame].pushes[at];
            self.reach(after, self.configurations[push.from].frame, Way::Nested { push, pop });
        }
        1 + self.frames[frame].pushes.len()
    }

    /// Returns the number of the set with one more call.
    fn after(&mut self, placed: &Placed, call: usize) -> usize {
        let skipped = placed.skipped.iter().copied().filter(|other| *other != call).chain(placed.next..call);
        self.sets.insert_full(Placed { next: placed.next.max(call + 1), skipped: skipped.collect() }).0
    }

    fn reach(&mut self, placed: usize, frame: usize, way: Way) {
        if self.known.insert((placed, frame)) {
            self.open.push(self.configurations.len());
            self.configurations.push(Configuration { placed, frame, way });
        }
    }

    /// Follows the ways back from a configuration.
    fn order(&self, last: usize) -> Vec<usize> {
        let mut order = Vec::new();
        // The pushes of the values whose pops have been passed.
        let mut pushes: Vec<Move> = Vec::new();
        let mut at = last;

        loop {
            let Configuration { frame, way, .. } = self.configurations[at];
            let made = match way {
                Way::Empty(made) => made,
                Way::Nested { push, pop } => {
                    pushes.push(push);
                    pop
                }
                // A value that stays has come by the first push of its frame, which was found before all that is in it.
                Way::Beginning => match pushes.pop().or(self.frames[frame].pushes.first().copied()) {
                    Some(push) => push,
                    None => break,
                },
            };
            order.push(made.call);
            at = made.from;
        }

        order.reverse();
        order
    }
}
