//! One copy of a stable sort for all types.
//!
//! The standard library compiles its sort anew for each closure, which takes the optimizer longer than most of our files do.
//! This one sorts indices and then moves the items, so it is a few times slower. It is for lists that are short, or are
//! sorted only for a message or a report.

use std::cmp::Ordering;

/// Sorts as the methods of slices with the same endings do.
pub trait SharedSort<T> {
    /// Sorts by a comparison. Equal items keep their order.
    fn shared_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// Sorts by a key. Items with equal keys keep their order.
    fn shared_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.shared_sort_by(|one, other| key(one).cmp(&key(other)));
    }
}

impl<T> SharedSort<T> for [T] {
    fn shared_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        for Swap(one, other) in swaps(self.len(), &mut |one, other| compare(&self[one], &self[other])) {
            self.swap(one, other);
        }
    }
}

/// Two places whose items are exchanged.
struct Swap(usize, usize);

/// Returns the exchanges that sort so many items, which are compared by their indices.
fn swaps(length: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<Swap> {
    let mut sources = Vec::from_iter(0..length);
    sources.sort_by(|one, other| compare(*one, *other));

    // The item at the start of a cycle is passed along it, until it reaches the place that wants it.
    let mut swaps = Vec::new();
    for start in 0..length {
        let mut place = start;
        while sources[place] != start {
            let source = std::mem::replace(&mut sources[place], place);
            swaps.push(Swap(place, source));
            place = source;
        }
        sources[place] = place;
    }
    swaps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_list_of_five_digits_is_sorted_as_by_the_standard_library() {
        for number in 0..5_u32.pow(5) {
            let mut items = Vec::from_iter((0..5).map(|place| (number / 5_u32.pow(place) % 5, place)));
            let mut expected = items.clone();

            items.shared_sort_by_key(|(digit, _)| *digit);
            expected.sort_by_key(|(digit, _)| *digit);
            assert_eq!(items, expected);
        }
    }
}
