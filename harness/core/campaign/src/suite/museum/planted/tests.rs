//! Tests of the rows of planted bugs, and of the catalogue that is made of them. `tests/isolated/regressions.rs` runs
//! the rows.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::fs;
use std::time::Duration;

use clap::ValueEnum;
use grudge_reports::{FailureClass, Triage};
use grudge_testbed::console::exit::Exit;
use grudge_testbed::fault::BackendKind;
use grudge_testing::generated::{assert_current, with_tables};
use jiff::Timestamp;
use serde::Deserialize;

use super::*;
use crate::suite::Suite;
use crate::suite::outcome::TestOutcome;
use crate::suite::report::{SuiteReport, TestRow};

/// The keys of `row.toml` that the catalogue shows.
#[derive(Deserialize)]
struct CatalogueRow {
    wrong: String,
    catalogue: Catalogue,
}

/// The table `[catalogue]`. Its texts are Markdown.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Catalogue {
    real_defect: Option<String>,
    fault: String,
    detected_by: String,
    #[serde(default)]
    found: Measurements,
}

/// How often a bug was found, as far as that was measured.
#[derive(Default, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct Measurements {
    own_fault: Option<String>,
    default_faults: Option<String>,
    real_processes: Option<String>,
}

/// Renders the two tables of the catalogue, with the bugs in the order of their declaration.
fn tables() -> [String; 2] {
    let mut bugs =
        "| name | system | real defect | what is wrong | fault | detected by |\n|---|---|---|---|---|---|".to_owned();
    let mut rates =
        "| name | simulated, with its own fault | simulated, default faults | real processes |\n|---|---|---|---|"
            .to_owned();

    for bug in Bug::value_variants() {
        let name = value_name(bug);
        let text = bundled::planted_file(&name, ROW_FILE).expect("every bug has a row");
        let CatalogueRow { wrong, catalogue } = toml::from_str(text).unwrap_or_else(|error| panic!("{name}: {error}"));
        let Catalogue { real_defect, fault, detected_by, found } = catalogue;

        let cell = |text: Option<String>| text.unwrap_or_else(|| "–".to_owned());
        let system = bug.protocol();
        let _ = write!(bugs, "\n| `{name}` | `{system}` | {} | {wrong} | {fault} | {detected_by} |", cell(real_defect));

        let cells = [found.own_fault, found.default_faults, found.real_processes].map(cell);
        let _ = write!(rates, "\n| `{name}` | {} |", cells.join(" | "));
    }
    [bugs, rates]
}

#[test]
fn the_catalogue_has_the_rows_of_today() {
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../nodes/BUGS.md");
    let page = fs::read_to_string(&file).expect("the catalogue can be read");

    let mut tables = tables().into_iter();
    let current = with_tables(&page, |_, _| Some(tables.next().expect("the page has no other generated table")));
    assert_eq!(tables.next(), None, "the page lacks a table");

    assert_current(&file, &current);
}

#[test]
fn every_bug_has_a_row_whose_test_has_that_bug_alone() {
    let rows = all();
    let names: BTreeSet<String> = rows.iter().map(|row| row.exhibit.name.clone()).collect();
    assert_eq!(names, Bug::value_variants().iter().map(value_name).collect());

    for ExhibitFiles { exhibit, test, .. } in rows {
        assert!(!exhibit.expect.is_empty(), "{} expects no finding", exhibit.name);
        assert_eq!(Vec::from_iter(test.bugs.iter().map(value_name)), [exhibit.name]);
    }
}

#[test]
fn a_simulated_suite_runs_each_test_and_its_control_with_the_seed_of_the_row() {
    let suite =
        Suite::read_for(BackendKind::Simulation.into(), Path::new("planted"), 1).expect("all rows can be simulated");
    assert_eq!(suite.tests.len(), 2 * Bug::value_variants().len());

    let seed = named(Path::new("raft-stale-read")).expect("it is a row").test.seed;
    let tests = suite.tests.iter().filter(|test| test.name.starts_with("raft-stale-read-"));
    let commands: Vec<&str> = tests.map(|test| test.again.as_str()).collect();
    assert_eq!(
        commands,
        [
            format!("grudge sim raft-stale-read --seed {seed}"),
            format!("grudge sim raft-stale-read --without-bugs --seed {seed}")
        ]
    );
}

#[test]
fn rows_that_need_the_simulator_are_left_out_on_real_processes() {
    let suite = Suite::read(Path::new("planted"), 1).expect("the other rows can run on real processes");

    // Only the check of the replicas finds the first, and the second waits for a message.
    for row in ["raft-vote-lost", "raft-member-no-noop"] {
        assert!(suite.left_out.iter().any(|excluded| excluded.what == row), "{row}");
        assert!(!suite.tests.iter().any(|test| test.name.starts_with(row)), "{row}");
    }
}

#[test]
fn a_control_may_be_too_small_but_not_fail() {
    let suite =
        Suite::read_for(BackendKind::Simulation.into(), Path::new("planted"), 1).expect("all rows can be simulated");
    let control = suite.tests.iter().find(|test| test.name.contains("-control-")).expect("each row has one");

    let exit_after = |outcome, class, shape: &str| {
        let triage = Some(Triage { class, shape: shape.to_owned(), fingerprint: String::new() });
        let rows = vec![TestRow { triage, ..TestRow::new(control, outcome, None) }];
        let mut report = SuiteReport::new(&suite, None, Timestamp::UNIX_EPOCH, Duration::ZERO, rows);
        report.allow_misses();
        report.exit()
    };

    let unknown = || TestOutcome::Unknown { reason: String::new() };
    assert_eq!(exit_after(unknown(), FailureClass::TooLittle, "completeness"), Exit::Valid);
    assert_eq!(exit_after(unknown(), FailureClass::Inconclusive, "faults"), Exit::Valid);
    assert_eq!(exit_after(unknown(), FailureClass::Inconclusive, "processes"), Exit::Unknown);
    assert_eq!(exit_after(unknown(), FailureClass::Overload, "liveness"), Exit::Unknown);

    let invalid = TestOutcome::Invalid { check: "liveness".to_owned(), anomaly: None, reason: String::new() };
    assert_eq!(exit_after(invalid, FailureClass::Liveness, "liveness"), Exit::Invalid);
}
