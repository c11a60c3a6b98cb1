//! Random choices that are the same on every machine.

use std::ops::RangeInclusive;

use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

pub(super) struct Dice(ChaCha8Rng);

impl Dice {
    pub(super) fn new(seed: u64) -> Dice {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);

        // The pace is drawn from the same seed, and must not follow the requests.
        rng.set_stream(1);
        Dice(rng)
    }

    pub(super) fn one_in(&mut self, count: u32) -> bool {
        self.0.random_ratio(1, count)
    }

    pub(super) fn within(&mut self, range: RangeInclusive<i64>) -> i64 {
        self.0.random_range(range)
    }

    /// Returns a number or one of its neighbours.
    pub(super) fn near(&mut self, number: i64) -> i64 {
        number.saturating_add(self.pick(&[-1, 0, 0, 1]))
    }

    /// Returns a position in a list of that length, unless the list is empty.
    pub(super) fn position(&mut self, length: usize) -> Option<usize> {
        (length > 0).then(|| self.0.random_range(0..length as u64) as usize)
    }

    pub(super) fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.position(choices.len()).expect("there is a choice")]
    }

    pub(super) fn weighted<T: Copy>(&mut self, choices: &[(T, u32)]) -> T {
        let (choice, _) = choices.choose_weighted(&mut self.0, |(_, weight)| *weight).expect("a choice has weight");
        *choice
    }
}
