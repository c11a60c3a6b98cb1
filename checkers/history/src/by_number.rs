//! Sorting by a number.
//!
//! The standard library's sorts are large, and are compiled anew for each element type and each closure. So only the
//! numbers are sorted, which is compiled once for each type of number, and the items are moved afterwards.

/// Sorts by a number; the sort is stable.
pub fn sort<T, N: Ord>(items: &mut [T], number: impl Fn(&T) -> N) {
    if !items.is_sorted_by_key(&number) {
        arrange(items, places(items.iter().map(number).collect()));
    }
}

/// Moves each item to its place.
pub fn arrange<T>(items: &mut [T], mut places: Vec<u32>) {
    assert_eq!(items.len(), places.len(), "each item has one place");

    for at in 0..items.len() {
        // Each swap puts one item in its final place, so there are fewer swaps than items.
        while places[at] as usize != at {
            let place = places[at] as usize;
            items.swap(at, place);
            places.swap(at, place);
        }
    }
}

/// Returns, for each number, its index in sorted order.
pub fn places<N: Ord>(numbers: Vec<N>) -> Vec<u32> {
    let mut order: Vec<(N, u32)> = numbers.into_iter().zip(0..).collect();

    // The original index breaks ties, which makes the unstable sort stable.
    order.sort_unstable();
    let mut places = vec![0; order.len()];
    for ((_, at), place) in order.into_iter().zip(0..) {
        places[at as usize] = place;
    }

    places
}

#[cfg(test)]
mod tests {
    #[test]
    fn sort_is_stable() {
        let mut items = [(3, 'a'), (1, 'b'), (3, 'c'), (0, 'd'), (1, 'e')];
        super::sort(&mut items, |item| item.0);
        assert_eq!(items, [(0, 'd'), (1, 'b'), (1, 'e'), (3, 'a'), (3, 'c')]);
    }
}
