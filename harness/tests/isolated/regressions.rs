//! Tests that the row of each planted bug still finds it, and finds nothing when the bug is off.
//!
//! The tests of the rows are made by the shrinker, not by hand: `grudge hunt --shrink 2m` leaves one for each bug beside
//! its report, and `grudge sim BUG` runs one.

use std::path::{Path, PathBuf};

use clap::ValueEnum;
use grudge::campaign::shrink::{self, FailureKind};
use grudge::console::names::value_name;
use grudge::spec::TestSpec;
use grudge_nodes::replica::bugs::Bug;
use grudge_testing::scaled;
use libtest_mimic::Failed;

use crate::runner::Test;

/// The shrinker makes sure that about one seed in four finds the bug, so one of these does.
const SEEDS: u64 = 40;
/// A script with more faults than this explains too little.
const MAX_FAULTS: usize = 6;

pub fn tests() -> Vec<Test> {
    let mut tests = Vec::new();

    for &bug in Bug::value_variants() {
        let name = value_name(&bug);
        tests.push(Test::new(format!("{name}::is_found"), move || is_found(bug)));
        tests.push(Test::new(format!("{name}::is_not_found_when_off"), move || is_not_found_when_off(bug)));
    }

    tests
}

fn file(bug: Bug) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("planted").join(value_name(&bug)).join("test.toml")
}

/// Returns the findings that the row of a bug expects.
fn expected(bug: Bug) -> Result<FailureKind, Failed> {
    let row: toml::Table = std::fs::read_to_string(file(bug).with_file_name("row.toml"))?.parse()?;
    let names = row["expect"].as_array().ok_or("`expect` is no list")?;
    Ok(names.iter().filter_map(toml::Value::as_str).collect())
}

fn script(bug: Bug) -> TestSpec {
    TestSpec::read(&file(bug)).unwrap_or_else(|error| panic!("{}: {error}", file(bug).display()))
}

/// Simulates a script with this seed, and returns the checks that fail.
fn simulate(script: &TestSpec, seed: u64) -> FailureKind {
    let spec = TestSpec { seed, ..script.clone() };
    FailureKind::of(&shrink::simulate(&spec).unwrap_or_else(|error| panic!("seed {seed}: {error}")))
}

/// Runs the test with its own seed, which must show every finding that the row expects.
fn is_found(bug: Bug) -> Result<(), Failed> {
    let script = script(bug);
    assert!(script.faults.is_empty(), "a script draws no random faults");
    assert!(script.script.len() <= MAX_FAULTS, "the script has {} faults", script.script.len());

    let expected = expected(bug)?;
    let finds = |seed| expected.within(&simulate(&script, seed));
    if finds(script.seed) {
        return Ok(());
    }

    // A change of replicas, clients or faults makes another run of the same seed.
    let advice = match (0..SEEDS).find(|seed| finds(*seed)) {
        Some(seed) => format!("set `seed = {seed}` there, which does"),
        None => format!("none of {SEEDS} others does; shrink a new find of the bug"),
    };
    Err(format!("seed {} of {} does not break {expected}: {advice}", script.seed, file(bug).display()).into())
}

fn is_not_found_when_off(bug: Bug) -> Result<(), Failed> {
    let correct = TestSpec { bugs: Vec::new(), ..script(bug) };

    for seed in std::iter::once(correct.seed).chain(0..scaled(3, SEEDS)) {
        let failed = simulate(&correct, seed);
        assert!(failed.is_valid(), "without the bug, seed {seed}: {failed} is invalid");
    }
    Ok(())
}
