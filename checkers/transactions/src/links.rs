//! Ordered list of numbers with removal and restoration in constant time, the last removed first (Knuth, "Dancing
//! links", 2000).

use super::txn_store::number;

/// Stands for no number.
pub(super) const END: u32 = u32::MAX;

/// Doubly linked list of the remaining numbers.
pub(super) struct Links {
    next: Vec<u32>,
    previous: Vec<u32>,
}

impl Links {
    pub(super) fn new(count: usize) -> Links {
        // The last entry is the sentinel before the first and after the last number.
        let count = number(count);
        let next = (1..=count).chain([0]).collect();
        let previous = std::iter::once(count).chain(0..count).collect();
        Links { next, previous }
    }

    fn sentinel(&self) -> u32 {
        number(self.next.len() - 1)
    }

    pub(super) fn first(&self) -> u32 {
        self.iter().next().unwrap_or(END)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = u32> + '_ {
        let mut at = self.sentinel();
        std::iter::from_fn(move || {
            at = self.next[at as usize];
            (at != self.sentinel()).then_some(at)
        })
    }

    /// Unlinks a number. Its own links stay, so that it can be restored.
    pub(super) fn remove(&mut self, at: u32) {
        let previous = self.previous[at as usize];
        let next = self.next[at as usize];
        self.next[previous as usize] = next;
        self.previous[next as usize] = previous;
    }

    /// Restores the number that was removed last.
    pub(super) fn restore(&mut self, at: u32) {
        let previous = self.previous[at as usize];
        let next = self.next[at as usize];
        self.next[previous as usize] = at;
        self.previous[next as usize] = at;
    }
}
