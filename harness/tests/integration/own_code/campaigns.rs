//! Sweeps and searches that are called from `cargo test`.

use grudge::{Campaign, Error, Verdict};
use tempfile::TempDir;

const STALE_READS: &str = "raft --workload register --bug raft-stale-read --nodes 3 --faults partition";

/// Returns these arguments with a store of their own.
pub(super) fn in_store(store: &TempDir, line: &str) -> Vec<String> {
    let store = format!("--store={}", store.path().display());
    line.split(' ').map(str::to_owned).chain([store]).collect()
}

fn assert_has_violation(campaign: &Campaign) {
    assert!(matches!(campaign.verdict, Verdict::Invalid { .. }), "{campaign}");

    let first = &campaign.failures[0];
    assert_eq!(first.run.verdict, campaign.verdict);
    assert!((1..=campaign.runs).contains(&first.runs), "{campaign}");
    assert!(first.run.folder.join("report.html").exists(), "{campaign}");
    assert!(campaign.to_string().contains(&first.run.to_string()));
}

#[test]
fn a_sweep_returns_a_run_of_each_failure() -> Result<(), Error> {
    let store = TempDir::new()?;
    let sweep = grudge::sweep(0..10, in_store(&store, STALE_READS))?;

    assert_has_violation(&sweep);
    assert_eq!(sweep.runs, 10);
    Ok(())
}

#[test]
fn a_search_returns_its_defect_with_a_small_test() -> Result<(), Error> {
    let store = TempDir::new()?;
    let line = format!("{STALE_READS} --time 8s --rate 20 --seed 1 --until-failure --budget 5m");
    let search = grudge::explore(in_store(&store, &line))?;
    assert_has_violation(&search);

    let small = search.failures[0].small_test.as_ref().expect("there was time to shrink");
    let again = grudge::simulate(in_store(&store, &small.display().to_string()))?;
    assert!(matches!(again.verdict, Verdict::Invalid { .. }), "{again}");
    Ok(())
}

#[test]
fn a_search_without_a_defect_is_valid() -> Result<(), Error> {
    let store = TempDir::new()?;
    let search = grudge::explore(in_store(&store, "raft --workload register --seed 1 --runs 5"))?;

    assert_eq!(search.verdict, Verdict::Valid, "{search}");
    assert!(search.failures.is_empty());
    Ok(())
}

#[test]
fn a_search_that_checks_too_little_is_unknown() -> Result<(), Error> {
    let store = TempDir::new()?;
    let search = grudge::explore(in_store(&store, "raft --workload register --seed 1 --budget 1ns"))?;

    let reason = "the budget was too short for any run with a fault".to_owned();
    assert_eq!(search.verdict, Verdict::Unknown { reason }, "{search}");
    Ok(())
}

#[test]
fn a_sweep_refuses_another_seed() {
    let error = grudge::sweep(0..2, ["raft", "--seed=7"]).expect_err("it has two kinds of seeds");
    assert_eq!(error.to_string(), "--seed cannot be used in a sweep, which has its seeds");
}

#[test]
fn a_search_of_an_unknown_system_is_an_error() {
    let error = grudge::explore(["no-such-system"]).expect_err("there is no such system");
    assert!(error.to_string().contains("no-such-system"), "{error}");
}

#[test]
fn a_call_refuses_options_that_print_no_result() {
    let error = grudge::explore(["--help"]).expect_err("the help is no search");
    assert_eq!(error.to_string(), "--help cannot be used in a call from a test");
}
