//! Tests of the hunt, with bugs that are found at once.

use std::collections::BTreeSet;
use std::time::Duration;

use grudge_lab::{Budget, Lab};
use grudge_nodes::replica::bugs::Bug;
use grudge_testbed::fault::BackendKind;

use super::report::{BugRow, ControlRow, FalsePositive, HuntReport, RealOutcome, found_before};
use super::round::{Detection, HuntRound, SeedSweep};
use super::scenario::BugScenario;
use super::{Hunt, single_round, table};

const HUNT: Hunt = Hunt { seed: 7, rounds: 2, budget: Duration::from_secs(60), jobs: 2 };

fn find(seed: u64) -> Detection {
    Detection { seed, checkers: vec!["set-full".to_owned()], reason: "lost: 3".to_owned() }
}

fn round(found: Option<Detection>, runs: u64, seconds: f64) -> HuntRound {
    HuntRound { found, runs, unknown: 0, seconds }
}

fn row(bug: Bug, rounds: Vec<HuntRound>) -> BugRow {
    BugRow::new(bug, &BugScenario::of(bug), rounds, Vec::new())
}

fn report(bugs: Vec<BugRow>) -> HuntReport {
    let control = ControlRow { wanted: 200, runs: 200, ..ControlRow::default() };
    HuntReport { started: jiff::Timestamp::UNIX_EPOCH, seed: 7, budget: 60.0, bugs, control, interrupted: false }
}

#[test]
fn a_scenario_is_invalid_only_with_its_bug() {
    let scenario = BugScenario::of(Bug::RaftStaleRead);
    let row = HUNT.bug(Bug::RaftStaleRead, &scenario, &|_| {}).expect("a hunt");
    assert_eq!(row.found, 2, "{row:?}");
    assert!(row.checkers.contains("linearizable cas-register"), "{row:?}");
    assert!(!row.faults.is_empty() && row.seconds.is_some(), "{row:?}");

    let correct = SeedSweep { first_seed: 1, jobs: 2, limit: grudge_testing::scaled(2, 6) };
    let spec = |seed| scenario.sim.spec(None, Bug::RaftStaleRead, seed, BackendKind::Simulation);
    let round = correct.until_invalid(spec, Budget::UNLIMITED).expect("a sweep");
    assert_eq!((round.found, round.runs), (None, correct.limit));
}

#[test]
fn the_seed_found_does_not_depend_on_the_number_of_jobs() {
    let scenario = BugScenario::of(Bug::ZabEpochBeforeLog);
    let spec = |seed: u64| {
        // The bug is enabled in every third run only.
        let on = if seed.is_multiple_of(3) { Some(Bug::ZabEpochBeforeLog) } else { None };
        scenario.sim.spec(on, Bug::ZabEpochBeforeLog, seed, BackendKind::Simulation)
    };

    let sweep =
        |jobs| SeedSweep { first_seed: 1, jobs, limit: 100 }.until_invalid(spec, Budget::UNLIMITED).expect("a sweep");
    let alone = sweep(1);
    let together = sweep(5);
    assert!(alone.found.as_ref().is_some_and(|find| find.seed % 3 == 0), "{alone:?}");
    assert_eq!((alone.found, alone.runs), (together.found, together.runs));
}

#[test]
fn a_round_ends_when_its_time_is_over() {
    let scenario = BugScenario::of(Bug::ZabLogHole);
    let sweep = SeedSweep { first_seed: 1, jobs: 2, limit: u64::MAX };
    let spec = |seed| scenario.sim.spec(None, Bug::ZabLogHole, seed, BackendKind::Simulation);
    let round = sweep.until_invalid(spec, Budget::of(Duration::ZERO)).expect("a sweep");
    assert_eq!((round.found, round.runs), (None, 0));
}

#[test]
fn a_single_round_has_one_run_however_short_its_time() {
    let bug = Bug::ZabContainerEarly;
    let outcome = single_round(&mut Lab::simulator(Some(1)), bug, &BugScenario::of(bug), 1, Duration::ZERO);
    assert!(matches!(outcome, Ok(Some(RealOutcome::Found { runs: 1, .. }))), "{outcome:?}");
}

#[test]
fn the_control_row_takes_no_longer_than_a_round_may() {
    let scenarios = [(Bug::ZabLogHole, BugScenario::of(Bug::ZabLogHole))];
    let control = Hunt { budget: Duration::ZERO, ..HUNT }.control(&[], &scenarios).expect("a hunt");
    assert_eq!((control.wanted, control.runs), (500, 0));
}

#[test]
fn the_median_counts_a_round_that_found_nothing_as_the_longest() {
    let found = |runs, seconds| round(Some(find(1)), runs, seconds);
    let nothing = || round(None, 900, 60.0);
    let half = row(Bug::RaftNoFsync, vec![nothing(), found(8, 2.0), nothing(), found(2, 1.0), found(5, 3.0)]);
    assert_eq!((half.found, half.runs, half.seconds), (3, Some(8), Some(3.0)));
    let less = row(Bug::RaftNoFsync, vec![nothing(), found(8, 2.0), nothing()]);
    assert_eq!((less.found, less.runs, less.seconds), (1, None, None));
}

#[test]
fn bugs_of_earlier_hunts_must_be_found_again() {
    let store = tempfile::tempdir().expect("a temporary folder");
    assert_eq!(found_before(store.path()).expect("an empty store"), BTreeSet::new());
    let found = |bug| row(bug, vec![round(Some(find(1)), 1, 1.0)]);
    let missed = |bug| row(bug, vec![round(None, 9, 60.0)]);
    let first = report(vec![found(Bug::ZabSkipTrunc), missed(Bug::ZabLogHole), found(Bug::RaftNoFsync)]);
    let second = report(vec![missed(Bug::ZabSkipTrunc), missed(Bug::ZabLogHole)]);
    let folders = [&first, &second].map(|report| report.save(store.path()).expect("a report is kept"));

    assert_ne!(folders[0], folders[1]);
    assert_eq!(HuntReport::read(&folders[0].join("hunt.json")).expect("what was kept can be read"), first);
    let known = found_before(store.path()).expect("two reports");
    assert_eq!(second.missed(&known), [Bug::ZabSkipTrunc]);
    assert_eq!(first.missed(&known), []);
}

#[test]
fn the_table_shows_found_bugs_and_false_positives() {
    let mut report = report(vec![
        row(Bug::RaftNoFsync, vec![round(Some(find(1)), 12, 1.5)]),
        row(Bug::ZabLogHole, vec![round(None, 900, 60.0)]),
    ]);

    report.control.invalid = vec![FalsePositive { recipe: Bug::ZabLogHole, find: find(99) }];
    let text = anstream::adapter::strip_str(&table::text(&report)).to_string();
    let lines: Vec<&str> = text.lines().map(str::trim_end).collect();
    assert!(lines[1].contains("raft-no-fsync  1 of 1") && lines[1].ends_with("12  1.5 s"), "{text}");
    assert!(lines[2].contains("zab-log-hole   0 of 1") && lines[2].ends_with("-      -"), "{text}");
    assert!(text.contains("control without bugs: 200 of 200 runs") && text.contains("1 invalid"), "{text}");
    assert!(text.contains("false positive in the test for zab-log-hole, seed 99: set-full: lost: 3"), "{text}");
}
