//! One machine's share of a suite or a search: `2/8` is the second of eight. The machines need no coordination.

use std::cmp::Reverse;
use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// One of several shares.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Shard {
    /// The share's number, from 0.
    index: usize,
    /// The number of shares.
    of: usize,
}

impl Shard {
    /// The share of a machine that works alone.
    pub(crate) const WHOLE: Shard = Shard { index: 0, of: 1 };

    /// Returns its number, from 0.
    pub(crate) fn index(self) -> usize {
        self.index
    }

    /// Returns true if the item with this number belongs to it, when items are dealt out in turn.
    pub(crate) fn has(self, number: usize) -> bool {
        number % self.of == self.index
    }

    /// Returns the number of the item that it gets in a round of such a deal.
    pub(crate) fn item_of_round(self, round: usize) -> usize {
        round * self.of + self.index
    }

    /// Returns all shares of the same suite.
    pub fn all(self) -> impl Iterator<Item = Shard> {
        (0..self.of).map(move |index| Shard { index, ..self })
    }

    /// Returns the indices of the tests in this share, in their order. Each test is in exactly one share, and the total
    /// durations of two shares differ by at most one test.
    #[must_use]
    pub fn pick(self, lengths: &[Duration]) -> Vec<usize> {
        // The longest test goes to the shard with the least load, then the next longest, and so on. The sort is stable
        // and ties go to the first shard, so every machine computes the same assignment.
        let mut longest_first: Vec<usize> = (0..lengths.len()).collect();
        longest_first.sort_by_key(|&test| Reverse(lengths[test]));
        let mut loads = vec![Duration::ZERO; self.of];
        let mut picked = Vec::new();

        for test in longest_first {
            let least = (0..self.of).min_by_key(|&shard| loads[shard]).expect("there is one share at least");
            loads[least] += lengths[test];
            if least == self.index {
                picked.push(test);
            }
        }

        picked.sort_unstable();
        picked
    }
}

impl FromStr for Shard {
    type Err = String;

    fn from_str(text: &str) -> Result<Shard, String> {
        let numbers = text.split_once('/').and_then(|(which, of)| Some((which.parse().ok()?, of.parse().ok()?)));
        match numbers {
            Some((which, of)) if (1..=of).contains(&which) && of <= 10_000 => Ok(Shard { index: which - 1, of }),
            _ => Err("expected I/N, such as 2/8 for the second of eight shares".to_owned()),
        }
    }
}

impl fmt::Display for Shard {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.index + 1, self.of)
    }
}

impl Serialize for Shard {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(self)
    }
}

impl<'de> Deserialize<'de> for Shard {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Shard, D::Error> {
        String::deserialize(deserializer)?.parse().map_err(serde::de::Error::custom)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_shard_is_written_as_it_is_read() {
        for text in ["1/1", "2/8", "8/8"] {
            assert_eq!(text.parse::<Shard>().map(|shard| shard.to_string()), Ok(text.to_owned()));
        }
        for text in ["", "0/8", "9/8", "2", "a/b", "1/0", "-1/2", "1/2/3"] {
            assert!(text.parse::<Shard>().is_err(), "{text}");
        }
    }

    proptest! {
        #[test]
        fn shards_cover_all_tests_evenly(
            lengths in vec(1_u64..600, 0..60),
            of in 1_usize..12,
        ) {
            let lengths: Vec<Duration> = lengths.into_iter().map(Duration::from_secs).collect();
            let shards: Vec<Vec<usize>> = (0..of).map(|index| Shard { index, of }.pick(&lengths)).collect();

            let mut all: Vec<usize> = shards.concat();
            all.sort_unstable();
            prop_assert_eq!(all, (0..lengths.len()).collect::<Vec<_>>());

            let loads: Vec<Duration> =
                shards.iter().map(|shard| shard.iter().map(|&test| lengths[test]).sum()).collect();
            let max = loads.iter().max().expect("there is a shard");
            let min = loads.iter().min().expect("there is a shard");
            prop_assert!(*max - *min <= lengths.iter().max().copied().unwrap_or_default());
            prop_assert!(shards.iter().all(|shard| shard.is_sorted()));
        }
    }
}
