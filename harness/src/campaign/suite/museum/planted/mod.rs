//! The planted bugs as rows: a folder each in `harness/planted/`, with `row.toml` and `test.toml`.
//!
//! The test is a small one with the bug, whose own seed finds it in simulation. The control is the same test without
//! the bug. The row also has the larger tests by which a [hunt](crate::campaign::hunt) looks for the bug.

#[cfg(test)]
mod tests;

use std::path::Path;

use grudge_nodes::replica::bugs::Bug;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::{Exhibit, ExhibitFiles, ExhibitKind};
use crate::campaign::hunt::scenario::BugScenario;
use crate::console::names::value_name;
use crate::fault::BackendKind;
use crate::finding::{CheckId, Finding};
use crate::lab::Abilities;
use crate::spec::{Overrides, TestSpec};
use crate::store::bundled::{self, BundledFile, BundledKind, ROW_FILE};

/// The value of `rows` by which a suite names these rows.
pub(super) const ROWS: &str = "planted";
/// The option that makes the control of a test.
const CONTROL: &str = "--without-bugs";

/// The file `row.toml` of a planted bug.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct PlantedRow {
    wrong: String,
    expect: Vec<Finding>,
    hunt: BugScenario,
    /// Only the test that writes `nodes/BUGS.md` reads this table.
    #[serde(rename = "catalogue")]
    _catalogue: IgnoredAny,
}

impl PlantedRow {
    fn named(name: &str) -> Option<PlantedRow> {
        let text = bundled::planted_file(name, ROW_FILE)?;
        Some(toml::from_str(text).unwrap_or_else(|error| panic!("planted/{name}/{ROW_FILE}: {error}")))
    }
}

/// Returns the tests by which a bug is hunted. A bug that a user's program has added has none.
///
/// This does not need the row's `test.toml`, which is made of what the first hunt finds.
pub(crate) fn scenario(bug: Bug) -> Option<BugScenario> {
    PlantedRow::named(&value_name(&bug)).map(|row| row.hunt)
}

/// Returns all rows, in the order of their names.
pub(super) fn all() -> Vec<ExhibitFiles> {
    let mut rows: Vec<ExhibitFiles> = BundledFile::of(BundledKind::Planted).map(row_of).collect();
    rows.sort_by(|one, other| one.exhibit.name.cmp(&other.exhibit.name));
    rows
}

/// Returns the row that an argument of `grudge test` names.
pub(crate) fn named(word: &Path) -> Option<ExhibitFiles> {
    BundledFile::find(BundledKind::Planted, word).map(row_of)
}

fn row_of(file: BundledFile) -> ExhibitFiles {
    let PlantedRow { wrong, expect, .. } = PlantedRow::named(file.name).expect("a planted bug's test has a row");
    let mut test = file.test().unwrap_or_else(|error| panic!("{error}"));

    // Options put a test into its normal form, and the command line always has some.
    Overrides::default().apply_to(&mut test);
    let control = TestSpec { bugs: Vec::new(), ..test.clone() };

    let exhibit = Exhibit {
        name: file.name.to_owned(),
        kind: ExhibitKind::Defect,
        report: None,
        wrong,
        system: test.system.name().to_owned(),
        product: None,
        release: None,
        expect,
        evidence: None,
        precondition: None,
        identified_by: Some("Without the planted bug, the same test finds no violation.".to_owned()),
        steps: test.script.len(),
        command: format!("grudge test {}", file.name),
        control: CONTROL.to_owned(),
    };
    ExhibitFiles { exhibit, source: file.name.into(), test, control }
}

/// Returns the reason why a row cannot find its planted bug with this backend, if there is one. Any other row that
/// cannot be run is a mistake in its suite.
pub(in crate::campaign::suite) fn obstacle(row: &ExhibitFiles, backend: BackendKind) -> Option<String> {
    if !row.exhibit.is_planted() {
        return None;
    }

    let needs_steps = row.exhibit.expect.iter().all(|finding| *finding.check() == CheckId::Replicas);
    if needs_steps && !Abilities::of(backend).can_branch {
        return Some("only the check `replicas` finds its bug, which needs --sim".to_owned());
    }
    row.test.check_faults(backend, row.test.system.replica()).err().map(|failure| failure.to_string())
}

impl Exhibit {
    /// Returns true if it is the row of a planted bug.
    pub(in crate::campaign::suite) fn is_planted(&self) -> bool {
        self.control == CONTROL
    }
}
