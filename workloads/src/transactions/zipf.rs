//! Keys by Zipf's law: a few are hot, so that transactions conflict, and the others let them overlap.

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

/// The writes of a key with a short life, and the share of the keys with a long one.
const SHORT_LIFE: u64 = 2;
const LONG_LIVED_ONE_IN: u64 = 32;
/// Where lives are short, three phases in four use only so many keys, so that transactions meet at new ones.
const FOCUS: usize = 4;
/// The number of new keys after which the next phase begins.
const KEYS_PER_PHASE: u64 = 100;

/// The keys in use. The one at rank n is drawn with a weight of 1/n.
pub(crate) struct ZipfKeys {
    ranks: Vec<RankedKey>,
    /// The number of writes after which a fresh key takes the rank. It keeps lists short.
    writes_per_key: u64,
    /// The lowest key that has not been in use.
    next_key: u64,
    /// The number of times that half of the keys were retired.
    retirements: usize,
    /// Set if most keys get only a few writes.
    has_short_lives: bool,
}

struct RankedKey {
    /// The sum of the weights up to this rank.
    cumulative: f64,
    key: u64,
    writes: u64,
    /// The number of those writes that do not count, because the system has refused them.
    refused: u64,
}

/// A write that was drawn.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Write {
    pub key: u64,
    /// The number of this write among those of the key, from 1. As a value, it identifies the write.
    pub number: u64,
}

impl ZipfKeys {
    pub(crate) fn new(count: usize, writes_per_key: u64) -> ZipfKeys {
        let mut cumulative = 0.0;
        let ranks = (0..count as u64).map(|key| {
            cumulative += 1.0 / (key + 1) as f64;
            RankedKey { cumulative, key, writes: 0, refused: 0 }
        });
        ZipfKeys {
            ranks: ranks.collect(),
            writes_per_key,
            next_key: count as u64,
            retirements: 0,
            has_short_lives: false,
        }
    }

    /// Replaces most keys after a few writes. A database treats the insert of a row differently from its updates, and
    /// PostgreSQL 12.3 broke serializability only for rows that had just been inserted.
    pub(crate) fn with_short_lives(self) -> ZipfKeys {
        ZipfKeys { has_short_lives: true, ..self }
    }

    /// Ends the writes of every other key: in turn of those at even and at odd ranks.
    pub(crate) fn retire_half(&mut self) {
        let first = self.retirements % self.ranks.len().min(2);
        self.retirements += 1;

        for rank in self.ranks.iter_mut().skip(first).step_by(2).filter(|rank| rank.writes > 0) {
            rank.writes = rank.refused + self.writes_per_key;
        }
    }

    /// Gives a key that is still in use one more write, since the system has refused one.
    pub(crate) fn refund(&mut self, key: u64) {
        if let Some(rank) = self.ranks.iter_mut().find(|rank| rank.key == key && rank.refused < rank.writes) {
            rank.refused += 1;
        }
    }

    /// Draws a key to be read.
    pub(crate) fn read(&self, rng: &mut ChaCha8Rng) -> u64 {
        self.ranks[self.draw(rng)].key
    }

    /// Draws a key to be written.
    pub(crate) fn write(&mut self, rng: &mut ChaCha8Rng) -> Write {
        let drawn = self.draw(rng);
        let rank = &mut self.ranks[drawn];

        let is_short = self.has_short_lives && !rank.key.is_multiple_of(LONG_LIVED_ONE_IN);

        if rank.writes - rank.refused >= if is_short { SHORT_LIFE } else { self.writes_per_key } {
            rank.key = self.next_key;
            rank.writes = 0;
            rank.refused = 0;
            self.next_key += 1;
        }

        rank.writes += 1;
        Write { key: rank.key, number: rank.writes }
    }

    /// Draws a rank by inverting the cumulative distribution.
    fn draw(&self, rng: &mut ChaCha8Rng) -> usize {
        let is_focused = self.has_short_lives && (self.next_key / KEYS_PER_PHASE) % 4 != 3;
        let ranks = if is_focused { FOCUS.min(self.ranks.len()) } else { self.ranks.len() };

        let total_weight = self.ranks[ranks - 1].cumulative;
        let point = rng.random_range(0.0..total_weight);
        self.ranks.partition_point(|rank| rank.cumulative < point)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use rand::SeedableRng;

    use super::*;

    #[test]
    fn keys_are_drawn_in_inverse_proportion_to_their_rank() {
        let keys = ZipfKeys::new(3, 1);
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let mut counts = [0; 3];
        (0..11_000).for_each(|_| counts[keys.read(&mut rng) as usize] += 1);
        assert_eq!(counts.map(|count| (count + 250) / 500), [12, 6, 4], "seed 1: {counts:?}");
    }

    #[test]
    fn no_write_is_repeated() {
        let mut keys = ZipfKeys::new(3, 4);
        let mut rng = ChaCha8Rng::seed_from_u64(1);
        let writes: BTreeSet<_> = (0..100).map(|_| keys.write(&mut rng)).filter(|write| write.number <= 4).collect();
        assert_eq!(writes.len(), 100, "seed 1");
    }
}
