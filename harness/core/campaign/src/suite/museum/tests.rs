use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use grudge_testbed::console::exit::Exit;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store::bundled;
use jiff::Timestamp;

use super::*;
use crate::suite::outcome::TestOutcome;
use crate::suite::row::TestRow;

fn suite() -> Suite {
    Suite::read(Path::new("museum"), 1).expect("all rows that come with grudge are valid")
}

/// Returns the rows, sooner than the whole suite can be read.
fn rows() -> Vec<ExhibitFiles> {
    ExhibitFiles::read_all(None).expect("all rows that come with grudge are valid")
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
fn every_row_has_a_report_on_the_web_or_one_to_file() {
    for ExhibitFiles { exhibit: row, .. } in rows() {
        let is_public = row.report.is_some_and(|report| report.link().is_some());
        assert!(is_public || bundled::row_file(&row.name, "report.md").is_some(), "{}", row.name);
    }
}

#[test]
fn every_row_says_what_identifies_its_defect() {
    for ExhibitFiles { exhibit: row, .. } in rows() {
        assert!(row.evidence.is_some() != row.identified_by.is_some(), "{}", row.name);
    }
}

#[test]
#[cfg(target_arch = "x86_64")]
fn every_test_and_control_runs_a_pinned_release() {
    use grudge_testbed::packages::Package;

    for test in rows().into_iter().flat_map(|row| [row.test, row.control]) {
        let system = test.configured_system().expect("it is a built-in system");
        let packages: Vec<_> =
            system.releases().used().flat_map(|version| system.releases().packages_of(version)).collect();

        let are_pinned = !packages.is_empty() && packages.iter().all(Package::is_pinned);
        assert!(are_pinned, "{}: run harness/pins/resolve.py", test.name());
    }
}

#[test]
fn a_test_and_its_control_are_recognised_in_the_file_of_a_run() {
    // The second row describes its system itself.
    for name in ["redis-11973", "rabbitmq-empty-feature-flags"] {
        let row = ExhibitFiles::named(Path::new(name)).expect("it is valid").expect("it is a row");

        for (role, test) in [(RunRole::Test, row.test), (RunRole::Control, row.control)] {
            let text = toml::to_string_pretty(&test).expect("it is TOML");
            let spec = TestSpec::parse(Path::new("test.toml"), &text).expect("it was just written");

            let found = ExhibitFiles::with_test(&spec).expect("it is recognised");
            assert_eq!((found.exhibit.name.as_str(), found.role_of(&spec)), (name, Some(role)));
        }
    }
}

#[test]
fn the_published_page_has_the_rows_of_today() {
    let published = include_str!("../../../../../../docs/museum.md");
    let museum = suite().museum.expect("it has a museum");
    let rows: Vec<&Exhibit> = museum.rows.iter().collect();

    for text in museum.rows.iter().map(page::description).chain([page::introduction(&rows)]) {
        assert!(published.contains(&text), "docs/museum.md lacks:\n{text}");
    }
}

#[test]
fn rows_with_a_script_that_were_not_searched_count_against_the_search() {
    let all = rows();
    let names = ["etcd-14370", "etcd-11613", "etcd-13494", "mysql-repeatable-read"];
    let rows: Vec<&Exhibit> =
        all.iter().map(|row| &row.exhibit).filter(|row| names.contains(&row.name.as_str())).collect();

    let found = BTreeMap::from([(names[0].to_owned(), 42)]);
    let method = ExploredRows { minutes: 15, found, missed: BTreeSet::from([names[1].to_owned()]) }.method(&rows);
    assert!(method.contains("found 1 of the 3 rows"), "{method}");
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
fn the_page_says_what_the_simulation_has_found() {
    let report = report(&["control"]);
    let table = "seeds = 3\nrepeats = 10\ncontrols = 20\nfound.etcd-14370 = { seed = 1, seconds = 4, repeated = 9, clean = 19 }";
    let simulated = Some(toml::from_str(table).expect("it is such a table"));
    let museum = Museum { explored: None, simulated, ..report.museum.clone().expect("it has a museum") };

    let page = page::markdown(&museum, &report);
    assert!(page.contains("| clean | in simulation |"), "{page}");
    assert!(page.contains("| 3 of 3 | seed 1, 4 s; 9 of 10; 19 of 20 |"), "{page}");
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
