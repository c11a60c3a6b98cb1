//! The queue of future events, ordered by time; events of the same instant keep the order in which they were added.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::replica::Time;

/// Number of bits of a key that hold the slot. The bits above them hold the order of events of the same instant.
const SLOT_BITS: u32 = 24;

/// The heap moves only small keys; the events stay in place in a slab.
#[derive(Debug)]
pub(super) struct EventQueue<T> {
    heap: BinaryHeap<Reverse<EventKey>>,
    slots: Vec<Option<T>>,
    free: Vec<u32>,
    /// The number of events added so far, which orders events of the same instant.
    order: u64,
}

/// The time in nanoseconds in the upper half; the order of addition, then the slot, in the lower. One number is
/// compared without a branch.
type EventKey = u128;

fn time(key: EventKey) -> Time {
    Time::from_nanos((key >> 64) as u64)
}

fn slot(key: EventKey) -> u32 {
    key as u32 & ((1 << SLOT_BITS) - 1)
}

impl<T> EventQueue<T> {
    pub(super) fn new() -> Self {
        EventQueue { heap: BinaryHeap::new(), slots: Vec::new(), free: Vec::new(), order: 0 }
    }

    /// Adds an event. An event more than five centuries ahead is dropped.
    pub(super) fn push(&mut self, at: Time, what: T) {
        let Ok(at) = u64::try_from(at.as_nanos()) else { return };
        let slot = match self.free.pop() {
            Some(slot) => {
                self.slots[slot as usize] = Some(what);
                slot
            }
            None => {
                self.slots.push(Some(what));
                let slot = self.slots.len() - 1;
                assert!(slot < 1 << SLOT_BITS, "more than 16 million events wait");
                slot as u32
            }
        };

        self.order += 1;
        let order_and_slot = self.order << SLOT_BITS | u64::from(slot);
        self.heap.push(Reverse(u128::from(at) << 64 | u128::from(order_and_slot)));
    }

    /// Drops the events that are not wanted.
    pub(super) fn retain(&mut self, is_wanted: impl Fn(&T) -> bool) {
        self.heap.retain(|Reverse(key)| {
            let is_kept = self.slots[slot(*key) as usize].take_if(|what| !is_wanted(what)).is_none();
            self.free.extend((!is_kept).then_some(slot(*key)));
            is_kept
        });
    }

    /// Returns the time of the next event.
    pub(super) fn next(&self) -> Option<Time> {
        self.heap.peek().map(|Reverse(key)| time(*key))
    }

    /// Takes the next event, with its time.
    pub(super) fn pop(&mut self) -> Option<(Time, T)> {
        let Reverse(key) = self.heap.pop()?;
        let slot = slot(key);
        self.free.push(slot);
        let what = self.slots[slot as usize].take().expect("an entry of the heap has its slot");
        Some((time(key), what))
    }
}
