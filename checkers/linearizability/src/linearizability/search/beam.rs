//! Beam search: holds only the most promising configurations.
//!
//! It takes little memory, and a linearization that it finds is valid. If it finds none, that proves nothing, and a
//! wider search follows.

use std::cmp::Reverse;

use rustc_hash::FxHashMap;

use super::bits::Bits;
use super::frontier::Configuration;

/// Maximum numbers of configurations, from the narrowest search to the exact one.
pub(super) const BEAM_WIDTHS: [usize; 3] = [256, 4096, usize::MAX];

/// Keeps the `width` most promising configurations, those with less owed and more left, evenly distributed over the
/// states.
pub(super) fn keep_best<B: Bits>(all: &mut Vec<Configuration<B>>, width: usize) {
    let count = |bits: &B| bits.words().iter().map(|word| word.count_ones()).sum::<u32>();
    all.sort_by_cached_key(|one| (count(&one.owed) + one.cost, Reverse(count(&one.left)), one.state));

    // Ranking within each state keeps the best of every state before the second best of any.
    let mut of_state: FxHashMap<u32, u32> = FxHashMap::default();
    let mut ranked: Vec<(u32, usize)> = Vec::with_capacity(all.len());

    for (place, one) in all.iter().enumerate() {
        let rank = of_state.entry(one.state).or_default();
        ranked.push((*rank, place));
        *rank += 1;
    }

    ranked.sort_unstable();
    let mut kept: Vec<usize> = ranked.into_iter().take(width).map(|(_, place)| place).collect();
    kept.sort_unstable();

    let mut kept = kept.into_iter().peekable();
    let mut place = 0;
    all.retain(|_| {
        place += 1;
        kept.next_if(|kept| *kept == place - 1).is_some()
    });
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_state_keeps_its_best() {
        let one = |state, owed: u64| Configuration { owed: [owed], left: [0], state, cost: 0, path: 0 };
        let mut all = vec![one(0, 1), one(0, 3), one(0, 0), one(1, 7), one(1, 15)];
        keep_best(&mut all, 3);
        let mut kept: Vec<(u32, u64)> = all.iter().map(|one| (one.state, one.owed[0])).collect();
        kept.sort_unstable();
        assert_eq!(kept, [(0, 0), (0, 1), (1, 7)]);
    }
}
