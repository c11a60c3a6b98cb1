//! The probabilities of the choices of a search.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// A probability, as so many cases of so many.
#[derive(Clone, Copy)]
pub(super) struct Chance {
    cases: u32,
    of: u32,
}

impl Chance {
    pub(super) const fn new(cases: u32, of: u32) -> Chance {
        assert!(0 < cases && cases < of, "a choice can go either way");
        Chance { cases, of }
    }

    /// Returns true with this probability.
    pub(super) fn draw(self, rng: &mut ChaCha8Rng) -> bool {
        rng.random_ratio(self.cases, self.of)
    }
}

/// Draws the seed of a test. It has 32 bits, so that it is short enough to type.
pub(super) fn draw_seed(rng: &mut ChaCha8Rng) -> u64 {
    u64::from(rng.random::<u32>())
}
