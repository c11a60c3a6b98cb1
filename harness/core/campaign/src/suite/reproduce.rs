//! The command that runs one test of a suite by itself.

use std::path::{Path, PathBuf};

use grudge_testbed::console::names::quoted;
use grudge_testbed::console::program;
use grudge_testbed::spec::TestSpec;

/// The argument by which a command line names a test.
#[derive(Clone, Debug)]
pub(super) enum TestSource {
    /// The default test of a system: its name, or the path of its file.
    System(PathBuf),
    /// A test file, and the system that replaces its own, if any.
    File { path: PathBuf, system: Option<PathBuf> },
    /// The test of a row, or its control, with the whole command but for the seed.
    Row { command: String },
}

/// Builds the command. `verb` is `test` or `sim`.
pub(super) fn command(verb: &str, source: &TestSource, spec: &TestSpec) -> String {
    let word = |path: &Path| quoted(&path.display().to_string());
    let test = match source {
        TestSource::System(path) | TestSource::File { path, system: None } => word(path),
        TestSource::File { path, system: Some(system) } => format!("{} --system {}", word(path), word(system)),
        TestSource::Row { command } => return format!("{command} --seed {}", spec.seed),
    };

    format!("{} {verb} {test} {}", program::name(), spec.arguments())
}
