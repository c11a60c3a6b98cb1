//! The seeds of a test in a suite.

use std::ops::Range;

use grudge_testbed::spec;
use rand::RngExt;
use rand_chacha::ChaCha8Rng;
use serde::Deserialize;

/// Maximum number of seeds of one test, which bounds the memory for a range.
const MAX_SEEDS: u64 = 1_000_000;

/// Seeds as a suite file sets them: `3` for so many new ones, `[1, 2]` for these, `"0..10"` for a range.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(untagged, expecting = "`seeds` is a number of new seeds, a list such as [1, 2], or a range such as \"0..10\"")]
pub enum SeedSetting {
    /// So many, drawn from the suite's seed.
    New(u32),
    /// These.
    These(Vec<u64>),
    /// A range, exclusive of its end.
    Range(String),
}

impl Default for SeedSetting {
    fn default() -> SeedSetting {
        SeedSetting::New(1)
    }
}

impl SeedSetting {
    /// Returns true if a seed is in its list or its range.
    pub(super) fn names(&self, seed: u64) -> bool {
        match self {
            SeedSetting::New(_) => false,
            SeedSetting::These(seeds) => seeds.contains(&seed),
            SeedSetting::Range(text) => spec::parse_seeds(text).is_ok_and(|range| range.contains(&seed)),
        }
    }

    /// Returns the seeds, each with the suffix of its test's name. New seeds are numbered, so that the names are the
    /// same in every run. They are short enough to be typed.
    ///
    /// # Errors
    /// There are none, or too many.
    pub fn draw(&self, rng: &mut ChaCha8Rng) -> Result<Vec<(String, u64)>, String> {
        let bounded = |range: Range<u64>| match range.end - range.start {
            0..=MAX_SEEDS => Ok(range),
            count => Err(format!("{count} seeds: a test of a suite has at most {MAX_SEEDS}")),
        };

        let known = |seed: u64| (seed.to_string(), seed);
        let mut new = |number| (format!("new{number}"), u64::from(rng.random::<u32>()));
        let seeds: Vec<(String, u64)> = match self {
            SeedSetting::New(count) => bounded(1..u64::from(*count) + 1)?.map(&mut new).collect(),
            SeedSetting::These(seeds) => seeds.iter().copied().map(known).collect(),
            SeedSetting::Range(text) => bounded(spec::parse_seeds(text)?)?.map(known).collect(),
        };

        if seeds.is_empty() { Err("`seeds` must name at least one seed".to_owned()) } else { Ok(seeds) }
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    fn draw(text: &str, base: u64) -> Result<Vec<(String, u64)>, String> {
        let value: toml::Value =
            toml::from_str::<toml::Table>(&format!("seeds = {text}")).expect(text)["seeds"].clone();
        let seeds: SeedSetting = value.try_into().map_err(|error: toml::de::Error| error.to_string())?;
        seeds.draw(&mut ChaCha8Rng::seed_from_u64(base))
    }

    #[test]
    fn seeds_are_counted_listed_or_a_range() {
        let known = |seeds: &[u64]| Ok(seeds.iter().map(|seed| (seed.to_string(), *seed)).collect());
        assert_eq!(draw("[7, 1]", 0), known(&[7, 1]));
        assert_eq!(draw("'3..6'", 0), known(&[3, 4, 5]));
        assert_eq!(draw("3", 5), draw("3", 5), "one base, the same seeds");
        assert_ne!(draw("3", 5), draw("3", 6), "every night has new ones");

        let words = |base| draw("3", base).expect("three").into_iter().map(|(word, _)| word).collect::<Vec<_>>();
        assert_eq!(words(5), ["new1", "new2", "new3"]);
        assert_eq!(words(5), words(6), "and the same names");
    }

    #[test]
    fn no_seeds_and_too_many_are_refused_in_one_sentence() {
        for (text, sentence) in [
            ("0", "at least one"),
            ("[]", "at least one"),
            ("'9..9'", "0..1000"),
            ("-1", "a range such as"),
            ("true", "a list such as"),
            ("4000000000", "at most 1000000"),
            ("'0..18446744073709551615'", "at most 1000000"),
        ] {
            let error = draw(text, 0).expect_err(text);
            assert!(error.contains(sentence), "{text}: {error}");
        }
    }
}
