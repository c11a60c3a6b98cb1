//! Runs a test over seeds. `GRUDGE_CASES` sets their number, and `GRUDGE_SEED` the first (by itself, the only one).

use std::collections::BTreeMap;

use grudge_testing::scaled;
use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::SeedableRng;

/// The most cases that `make test` tries of a comparison that is balanced by then.
const SHORT_RUN: u64 = 1_000;

/// The number of cases with each verdict.
type Tally = BTreeMap<&'static str, u64>;

/// Runs one case for each of `count` seeds. If a case panics, prints its seed and the command that repeats it.
pub fn cases(count: u64, case: impl FnMut(&mut ChaCha8Rng) -> &'static str) {
    run(count, count, |_| true, case);
}

/// Like [`cases`], and asserts that none of `verdicts` is rare: histories that are all alike prove little.
///
/// A long run has `count` cases. A short run has a tenth of them, but at most [`SHORT_RUN`], and continues only while a
/// verdict is rare.
pub fn balanced(count: u64, verdicts: &[&str], case: impl FnMut(&mut ChaCha8Rng) -> &'static str) {
    let is_balanced = |tally: &Tally| {
        let total: u64 = tally.values().sum();
        let is_frequent = |verdict: &&str| tally.get(*verdict).is_some_and(|found| *found >= total / 10);
        total < 100 || verdicts.iter().all(is_frequent)
    };

    let tally = run(scaled(SHORT_RUN.min(count / 10), count), count, is_balanced, case);
    assert!(is_balanced(&tally), "one-sided: {}", format_tally(&tally));
}

/// Runs `min` cases, and then up to `max` until the tally is sufficient. The environment overrides both numbers.
fn run(
    min: u64,
    max: u64,
    is_sufficient: impl Fn(&Tally) -> bool,
    mut case: impl FnMut(&mut ChaCha8Rng) -> &'static str,
) -> Tally {
    let first_seed = number_from_env("GRUDGE_SEED");
    let requested = number_from_env("GRUDGE_CASES").or(first_seed.and(Some(1)));
    let min = requested.unwrap_or(min);
    let max = requested.unwrap_or(max);

    let mut tally = Tally::new();
    let mut count = 0;
    while count < min || (count < max && !is_sufficient(&tally)) {
        let seed = first_seed.unwrap_or(1) + count;
        let _rerun = Rerun { seed };
        let verdict = case(&mut ChaCha8Rng::seed_from_u64(seed));

        *tally.entry(verdict).or_default() += 1;
        count += 1;
    }

    // `make fuzz` adds up the third word of these lines.
    say(&format!("fuzz {:<40} {count:>9} cases  {}", test_name(), format_tally(&tally)));
    tally
}

/// Reads a number from the environment variable `name`, if it is set.
pub fn number_from_env(name: &str) -> Option<u64> {
    let text = std::env::var(name).ok()?;
    Some(text.parse().unwrap_or_else(|_| panic!("{name} is a number, not `{text}`")))
}

fn format_tally(tally: &Tally) -> String {
    tally.iter().map(|(verdict, count)| format!("{count} {verdict}")).collect::<Vec<_>>().join(", ")
}

/// Returns the name of the test that runs on this thread.
fn test_name() -> String {
    let thread = std::thread::current();
    thread.name().filter(|name| *name != "main").unwrap_or_default().to_owned()
}

/// Prints the command that repeats a case, if the case panics.
struct Rerun {
    seed: u64,
}

impl Drop for Rerun {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let seed = self.seed;
            let test = test_name();
            say(&format!("seed {seed}; again with: GRUDGE_SEED={seed} cargo test -p grudge-checkers --tests {test}"));
        }
    }
}

#[allow(clippy::print_stdout, reason = "the test runner shows it when it is wanted")]
fn say(line: &str) {
    println!("{line}");
}
