//! Finds a legal order of registers in about linear time: it sorts the operations topologically, by what happened before
//! what and by a [`Plan`]. Where the two form a cycle, it changes the plan there and takes the last steps back.
//!
//! It proves no violation. If it gives up, it names the operations of the last cycles as suspects.

use std::time::Instant;

use grudge_checkers_history::order::{HappenedBefore, OpId, Progress};
use rustc_hash::{FxHashMap, FxHashSet};

use super::objects::{Objects, Role};
use super::plan::Plan;
use crate::models::Datum;

/// The most times that the same change is made.
const MAX_TRIES: u32 = 40;
/// The most writes that are passed in search of another one with the same value.
const MAX_PASSED_WRITES: usize = 64;
/// The number of steps between two readings of the clock.
const CLOCK_INTERVAL: usize = 4096;
/// The place of an operation that is not in the order.
const NOWHERE: u32 = u32::MAX;

/// A change of the plan.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Change {
    /// The block of the write `late` comes before that of `early`.
    Swap { early: OpId, late: OpId },
    /// The read has found that write.
    Move { read: OpId, write: OpId },
}

/// An operation that waits for others.
struct Waiting {
    op: OpId,
    /// If it is a write: the next reader of the previous value that may not be done.
    reader: Option<OpId>,
}

struct Guided<'a> {
    order: &'a HappenedBefore,
    objects: &'a Objects,
    plan: Plan<'a>,
    progress: Progress<'a>,
    sorted: Vec<OpId>,
    places: Vec<u32>,
    /// Each of these waits for the next.
    stack: Vec<Waiting>,
    is_waiting: Vec<bool>,
    tries: FxHashMap<Change, u32>,
    /// The operations of the cycles since the order was longest.
    suspects: FxHashSet<OpId>,
    longest: usize,
}

/// Returns a legal order, or the suspects.
pub(super) fn search(
    order: &HappenedBefore,
    objects: &Objects,
    initial: Datum,
    deadline: Instant,
) -> Result<Vec<OpId>, Vec<OpId>> {
    let count = order.ops().len();
    let mut guided = Guided {
        order,
        objects,
        plan: Plan::new(order, objects, initial)?,
        progress: Progress::new(order),
        sorted: Vec::with_capacity(count),
        places: vec![NOWHERE; count],
        stack: Vec::new(),
        is_waiting: vec![false; count],
        tries: FxHashMap::default(),
        suspects: FxHashSet::default(),
        longest: 0,
    };

    for step in 0_usize.. {
        let next = if guided.stack.is_empty() { guided.progress.earliest() } else { guided.awaited() };
        let goes_on = match next {
            Some(op) if guided.is_waiting[op as usize] => Instant::now() < deadline && guided.break_cycle(op),
            Some(op) => {
                guided.wait(op);
                true
            }
            None if guided.stack.is_empty() => return Ok(guided.sorted),
            None => {
                guided.append();
                step % CLOCK_INTERVAL != 0 || Instant::now() < deadline
            }
        };

        if !goes_on {
            break;
        }
    }

    Err(guided.suspects.into_iter().filter(|op| guided.plan.is_operation(*op)).collect())
}

impl Guided<'_> {
    fn wait(&mut self, op: OpId) {
        let overwritten = self.plan.previous(op).filter(|_| self.objects.call(op).produces.is_some());
        self.is_waiting[op as usize] = true;
        self.stack.push(Waiting { op, reader: overwritten.and_then(|write| self.plan.first_reader(write)) });
    }

    /// Returns an operation that the last waiting one waits for.
    fn awaited(&mut self) -> Option<OpId> {
        let Waiting { op, reader } = self.stack.last_mut()?;
        if let Some(earlier) = self.progress.waits_for(*op) {
            return Some(earlier);
        }

        let previous = self.plan.previous(*op).filter(|previous| self.plan.is_operation(*previous));
        if let Some(write) = previous.filter(|write| !self.progress.is_done(*write)) {
            return Some(write);
        }

        while let Some(done) = reader.filter(|reader| self.progress.is_done(*reader)) {
            *reader = self.plan.next(done);
        }
        *reader
    }

    /// Moves the last waiting operation into the order.
    fn append(&mut self) {
        let Some(Waiting { op, .. }) = self.stack.pop() else { return };
        self.is_waiting[op as usize] = false;
        self.places[op as usize] = self.sorted.len() as u32;
        self.sorted.push(op);
        self.progress.finish(op);
    }

    /// Changes the plan so that the cycle through this waiting operation is gone; false if no change is left to try.
    fn break_cycle(&mut self, through: OpId) -> bool {
        let first = self.stack.iter().rposition(|waiting| waiting.op == through).unwrap_or(0);
        let cycle: Vec<OpId> = self.stack[first..].iter().map(|waiting| waiting.op).collect();
        self.stack.drain(..).for_each(|waiting| self.is_waiting[waiting.op as usize] = false);

        if self.sorted.len() > self.longest {
            self.longest = self.sorted.len();
            self.suspects.clear();
        }
        self.suspects.extend(&cycle);

        // Of the changes that were tried least often, the estimated times decide.
        let mut changes = Vec::new();
        for (op, awaited) in cycle.iter().zip(cycle.iter().cycle().skip(1)) {
            self.add_changes(*op, *awaited, &mut changes);
        }
        let tries = |change: &Change| self.tries.get(change).copied().unwrap_or(0);
        let best = changes.into_iter().min_by_key(|(change, doubt)| (tries(change), *doubt));
        let Some((change, _)) = best.filter(|(change, _)| tries(change) < MAX_TRIES) else { return false };

        *self.tries.entry(change).or_default() += 1;
        self.apply(change);
        true
    }

    /// Adds the changes after which `op` would not wait for `awaited`, each with the time by which it contradicts the
    /// estimates.
    fn add_changes(&mut self, op: OpId, awaited: OpId, changes: &mut Vec<(Change, i64)>) {
        let Some(previous) = self.plan.previous(op).filter(|_| self.order.relation(awaited, op).is_none()) else {
            return;
        };
        self.suspects.insert(previous);

        if self.objects.call(op).produces.is_none() {
            return changes.extend(self.earlier_source(op));
        }
        if awaited != previous {
            changes.extend(self.later_source(awaited));
            changes.extend(self.earlier_source(awaited));
        }
        changes.extend(self.swap_before(op, previous));
    }

    fn swap_before(&mut self, late: OpId, previous: OpId) -> Option<(Change, i64)> {
        let early =
            self.plan.head(previous).filter(|early| self.plan.is_operation(*early) && self.plan.is_head(late))?;
        let ended = self.plan.zone(early).first_to_end;
        let started = self.plan.zone(late).last_to_start;
        self.suspects.extend([early, ended, started]);

        let doubt = self.plan.times.start(started).saturating_sub(self.plan.times.end(ended));
        self.order.relation(ended, started).is_none().then_some((Change::Swap { early, late }, doubt))
    }

    fn earlier_source(&mut self, read: OpId) -> Option<(Change, i64)> {
        let write = self.same_value(read, Plan::previous)?;
        let overwrite = self.plan.next(write)?;
        self.suspects.insert(overwrite);

        let doubt = self.plan.times.start(read).saturating_sub(self.plan.times.end(overwrite));
        self.order.relation(overwrite, read).is_none().then_some((Change::Move { read, write }, doubt))
    }

    fn later_source(&self, read: OpId) -> Option<(Change, i64)> {
        let write = self.same_value(read, Plan::next).filter(|write| self.order.relation(read, *write).is_none())?;
        Some((Change::Move { read, write }, self.plan.times.start(write).saturating_sub(self.plan.times.end(read))))
    }

    /// Finds the nearest other write of the value that a read has found, in one direction.
    fn same_value<'p>(&'p self, read: OpId, step: fn(&Plan<'p>, OpId) -> Option<OpId>) -> Option<OpId> {
        let call = self.objects.call(read);
        let source = self.plan.previous(read).filter(|_| call.role == Role::Must && call.produces.is_none())?;
        let writes = std::iter::successors(step(&self.plan, source), |write| step(&self.plan, *write));
        writes.take(MAX_PASSED_WRITES).find(|write| *write != source && self.plan.value(*write) == call.observes)
    }

    fn apply(&mut self, change: Change) {
        let first_affected = match change {
            Change::Swap { early, .. } => {
                self.plan.swap(early);
                Some(early)
            }
            Change::Move { read, write } => {
                self.plan.move_read(read, write);
                self.plan.next(write)
            }
        };

        let place = first_affected.map_or(NOWHERE, |op| self.places[op as usize]) as usize;
        for op in self.sorted.drain(place.min(self.sorted.len())..).rev() {
            self.places[op as usize] = NOWHERE;
            self.progress.undo(op);
        }
    }
}
