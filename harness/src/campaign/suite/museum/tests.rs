use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;

use super::*;
use crate::campaign::suite::row::TestRow;
use crate::console::exit::Exit;

fn suite() -> Suite {
    Suite::read(Path::new("museum"), 1).expect("all rows that come with grudge are valid")
}

/// Returns the report of one row, in which the tests with these endings are valid, and the others find its anomaly.
fn report(valid: &[&str]) -> SuiteReport {
    let suite = suite();
    let tests = suite.tests.iter().filter(|test| test.name.starts_with("etcd-14370-"));
    let rows = tests.map(|test| {
        let finding = suite.museum.as_ref().and_then(|museum| museum.rows.iter().find(|row| row.name == "etcd-14370"));
        let check = finding.expect("it is a row").expect[0].to_string();
        let outcome = match valid.iter().any(|ending| test.name.contains(ending)) {
            true => TestOutcome::Valid,
            false => TestOutcome::Invalid { check, anomaly: None, reason: String::new() },
        };
        TestRow::new(test, outcome, Some(Duration::from_secs(7)))
    });

    let mut report = SuiteReport::new(&suite, None, Timestamp::UNIX_EPOCH, Duration::ZERO, rows.collect());
    report.allow_misses();
    report
}

#[test]
fn every_row_names_a_release_and_a_report_on_the_web() {
    for row in suite().museum.expect("it has a museum").rows {
        assert!(row.release.is_some() && row.report.url.starts_with("https://"), "{}", row.name);
    }
}

#[test]
fn a_row_may_miss_once_but_not_twice() {
    assert_eq!(report(&["control", "run-new2"]).exit(), Exit::Valid);
    assert_eq!(report(&["control", "run-new2", "run-new3"]).exit(), Exit::Invalid);
}

#[test]
fn another_finding_is_no_allowed_miss() {
    let mut report = report(&["control"]);
    let run = report.tests.iter_mut().find(|test| test.name.ends_with("run-new2")).expect("it has five runs");
    run.outcome = TestOutcome::Invalid { check: "processes".to_owned(), anomaly: None, reason: String::new() };

    report.allow_misses();
    assert_eq!(report.exit(), Exit::Invalid);
}

#[test]
fn a_control_may_never_fail() {
    assert_eq!(report(&["control-new1", "control-new2"]).exit(), Exit::Invalid);
}

#[test]
fn the_page_has_the_counts_of_the_runs() {
    let report = report(&["control", "run-new2"]);
    let page = page::markdown(report.museum.as_ref().expect("it has a museum"), &report);
    assert!(page.contains("| `grudge test etcd-14370` | 4 of 5 | 7 s | `--release 3.4.23` | 3 of 3 |"), "{page}");
}

#[test]
fn the_page_says_what_a_search_has_found_without_the_script() {
    let report = report(&["control"]);
    let found = BTreeMap::from([("etcd-14370".to_owned(), 42)]);
    let explored = Some(ExploredRows { minutes: 15, found, missed: BTreeSet::new() });
    let museum = Museum { explored, ..report.museum.clone().expect("it has a museum") };

    let page = page::markdown(&museum, &report);
    assert!(page.contains("| clean | without script |") && page.contains("| 3 of 3 | 42 s |"), "{page}");
}
