//! An element that was added several times, where every operation reports what it found.
//!
//! The operations are processed in time. An operation that only reads takes effect as soon as it can. Operations that
//! change something are placed only when an operation returns that is illegal otherwise: then one is placed that makes
//! the necessary change, and of these the one that returns first.
//!
//! Waiting loses nothing: an operation that another order has placed already, and this one has not, has not returned
//! yet; so it can still be placed now, in the same order, with the reads in between. And of two pending operations that
//! make the same change, the one that returns first can take the place of the other, and the other can take its place.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use super::{ElementOperation, Membership, Placed};

/// Checks the operations on one element, sorted by their calls. The error is the return that shows a contradiction.
pub(super) fn judge(operations: &[ElementOperation]) -> Result<Placed, u32> {
    let mut events: Vec<(u64, usize)> = operations
        .iter()
        .enumerate()
        .flat_map(|(at, operation)| [(operation.begin(), at), (operation.finish(), at)])
        .collect();

    events.sort_unstable();
    let mut sweep = ElementSweep {
        operations,
        present: false,
        open: Default::default(),
        done: vec![false; operations.len()],
        placed: Vec::new(),
    };

    for (moment, at) in events {
        if moment == operations[at].begin() {
            sweep.begin(moment, at);
        } else {
            sweep.finish(moment, at).ok_or(operations[at].end)?;
        }
    }

    Ok(sweep.placed)
}

/// Pending operations by the moment at which they return.
type ByReturn = BinaryHeap<Reverse<(u64, usize)>>;

struct ElementSweep<'a> {
    operations: &'a [ElementOperation],
    present: bool,
    /// Operations that have begun and may not be placed yet: those that need the element absent, and those that need it
    /// present.
    open: [PendingOperations; 2],
    done: Vec<bool>,
    placed: Placed,
}

#[derive(Default)]
struct PendingOperations {
    changing: ByReturn,
    reading: Vec<usize>,
}

impl ElementSweep<'_> {
    fn begin(&mut self, moment: u64, at: usize) {
        let operation = &self.operations[at];
        let needs_present = needs_present(operation.what);

        // A change waits until a return needs it. A read takes effect as soon as the element is as it found it.
        if matches!(operation.what, Membership::Added | Membership::Removed) {
            self.open[usize::from(needs_present)].changing.push(Reverse((operation.finish(), at)));
        } else if needs_present == self.present {
            self.place(moment, at);
        } else {
            self.open[usize::from(needs_present)].reading.push(at);
        }
    }

    /// Places an operation at its return, after any change that it needs. Returns none if that is impossible.
    fn finish(&mut self, moment: u64, at: usize) -> Option<()> {
        if self.done[at] {
            return Some(());
        }

        if needs_present(self.operations[at].what) != self.present {
            self.change(moment)?;
        }

        if !self.done[at] {
            // It changes something, and is the one that returns first.
            self.change(moment)?;
        }
        self.done[at].then_some(())
    }

    /// Places the pending operation that makes the possible change, and then all that read.
    fn change(&mut self, moment: u64) -> Option<()> {
        let pending = &mut self.open[usize::from(self.present)];
        let Reverse((_, at)) = pending.changing.pop()?;
        self.place(moment, at);
        self.present = !self.present;

        for at in std::mem::take(&mut self.open[usize::from(self.present)].reading) {
            self.place(moment, at);
        }
        Some(())
    }

    fn place(&mut self, moment: u64, at: usize) {
        self.done[at] = true;
        self.placed.push((moment, self.operations[at].call));
    }
}

/// True if the operation needs the element to be there.
fn needs_present(what: Membership) -> bool {
    matches!(what, Membership::Present | Membership::Removed | Membership::Dropped)
}
