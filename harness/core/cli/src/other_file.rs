//! Files that were given to the wrong command.

use std::path::Path;

use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::names::quoted;
use grudge_testbed::console::program;
use grudge_testbed::store;
use grudge_testbed::system::compose;

/// What a file or folder is for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Purpose {
    /// A test, or a system, which stands for its usual test.
    Test,
    Suite,
    Run,
    History,
}

impl Purpose {
    /// Tells it by keys that no file for another purpose can have. Returns none if the file does not say.
    fn of(path: &Path) -> Option<Purpose> {
        if path.is_dir() {
            return store::is_run(path).then_some(Purpose::Run);
        }
        if !path.is_file() {
            return None;
        }
        if compose::is_compose_file(path) {
            return Some(Purpose::Test);
        }
        if path.extension().is_some_and(|extension| ["csv", "edn", "jsonl"].iter().any(|known| extension == *known)) {
            return Some(Purpose::History);
        }

        let table: toml::Table = std::fs::read_to_string(path).ok()?.parse().ok()?;
        let has_any = |keys: &[&str]| keys.iter().any(|key| table.contains_key(*key));
        let has_tests = table.contains_key("matrix") || table.get("test").is_some_and(toml::Value::is_array);
        match (has_any(&["system", "like", "command", "image", "client-port"]), has_tests) {
            (true, false) => Some(Purpose::Test),
            (false, true) => Some(Purpose::Suite),
            _ => None,
        }
    }
}

/// Replaces the failure to read a file that is plainly of another kind by the command for that kind.
pub(super) fn explained(failure: Failure, path: &Path, expected: Purpose) -> Failure {
    let Some(kind) = Purpose::of(path).filter(|kind| *kind != expected) else { return failure };

    let (what, command) = match kind {
        Purpose::Test => ("describes one system or test", "test"),
        Purpose::Suite => ("is a suite of tests", "suite"),
        Purpose::Run => ("is the folder of a run", "replay"),
        Purpose::History => ("is a history", "check"),
    };
    let file = quoted(&path.display().to_string());
    Failure::BadArguments(format!("{file} {what}; use `{} {command} {file}`", program::name()))
}
