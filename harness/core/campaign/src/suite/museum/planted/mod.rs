//! The planted bugs as rows: a folder each in `harness/planted/`, with `row.toml` and `test.toml`.
//!
//! The test is a small one with the bug, whose own seed finds it in simulation. The control is the same test without
//! the bug. The row also has the larger tests by which a [hunt](crate::hunt) looks for the bug.

#[cfg(test)]
mod tests;

use std::path::Path;

use grudge_lab::World;
use grudge_nodes::replica::bugs::Bug;
use grudge_testbed::console::names::value_name;
use grudge_testbed::finding::CheckId;
use grudge_testbed::store::bundled::{self, BundledFile, BundledKind, ROW_FILE};
use grudge_testbed::store::table;
use toml::Table;

use super::ExhibitFiles;
use crate::hunt::scenario::BugScenario;

/// The value of `rows` by which a suite names these rows.
pub(super) const ROWS: &str = "planted";

/// Returns the keys of the file `row.toml` of a planted bug.
fn keys_of(name: &str) -> Option<Table> {
    let text = bundled::planted_file(name, ROW_FILE)?;
    Some(toml::from_str(text).unwrap_or_else(|error| panic!("planted/{name}/{ROW_FILE}: {error}")))
}

/// Returns the tests by which a bug is hunted. A bug that a user's program has added has none.
///
/// This does not need the row's `test.toml`, which is made of what the first hunt finds.
pub fn scenario(bug: Bug) -> Option<BugScenario> {
    let name = value_name(&bug);
    let keys = keys_of(&name)?;
    let hunt = keys.get("hunt")?.as_table()?;
    Some(table::read(hunt).unwrap_or_else(|error| panic!("planted/{name}/{ROW_FILE}: {error}")))
}

/// Returns all rows, in the order of their names.
pub(super) fn all() -> Vec<ExhibitFiles> {
    let mut rows: Vec<ExhibitFiles> = BundledFile::of(BundledKind::Planted).map(row_of).collect();
    rows.sort_by(|one, other| one.exhibit.name.cmp(&other.exhibit.name));
    rows
}

/// Returns the row that an argument of `grudge test` names.
pub fn named(word: &Path) -> Option<ExhibitFiles> {
    BundledFile::find(BundledKind::Planted, word).map(row_of)
}

fn row_of(file: BundledFile) -> ExhibitFiles {
    let mut keys = keys_of(file.name).expect("a planted bug's test has a row");

    // These tables are for the hunt, and for the test that writes `nodes/BUGS.md`.
    keys.remove("hunt");
    keys.remove("catalogue");
    ExhibitFiles::planted(file, keys).unwrap_or_else(|error| panic!("planted/{}: {error}", file.name))
}

/// Returns the reason why a row cannot find its planted bug in this world, if there is one. Any other row that
/// cannot be run is a mistake in its suite.
pub(in crate::suite) fn obstacle(row: &ExhibitFiles, world: World) -> Option<String> {
    if !row.exhibit.is_planted() {
        return None;
    }

    let needs_steps = row.exhibit.expect.iter().all(|finding| *finding.check() == CheckId::Replicas);
    if needs_steps && !world.checks_replicas() {
        return Some("only the check `replicas` finds its bug, which needs --sim".to_owned());
    }
    row.test.check_faults(world.backend(), row.test.system.replica()).err().map(|failure| failure.to_string())
}
