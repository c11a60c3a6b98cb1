//! Files that are part of this program, so that it needs no others at runtime: systems, scripts, suites, the rows of
//! the museum and of the planted bugs, and the programs that these start.
//!
//! To add a script or suite, put a file into `harness/scripts` or `harness/suites`, and its name into [`SCRIPTS`] or
//! [`SUITES`]. Its first line is a comment that describes it in one sentence; `grudge list` prints it.

use std::path::Path;

use anyhow::Result;
use grudge_console::exit::Failure;
use grudge_nodes_catalog as systems;
use include_dir::{Dir, include_dir};

use crate as store;

macro_rules! files {
    ($folder:literal: $($name:literal),+ $(,)?) => {
        &[$(($name, include_str!(concat!("../", $folder, "/", $name)))),+]
    };
}

/// Tests with a script, and the client programs that they start.
const SCRIPTS: &[(&str, &str)] = files!["scripts":
    "paused-holder.toml",
    "plain-reads.toml",
    "lost-write.toml",
    "etcdctl-lock.toml",
    "etcdctl.py",
    "rnacos-isolated-leader.toml",
    "dead-coordinator.toml",
    "split-commit.toml",
    "cap.toml",
    "eureka-client.toml",
    "eureka_adapter.py",
];

/// Suites of tests.
const SUITES: &[(&str, &str)] = files!["suites": "small.toml", "locks.toml", "others.toml", "nightly.toml", "atlas.toml", "museum.toml", "planted.toml"];

/// The rows of the museum, a folder each.
static MUSEUM: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/museum");
/// The rows of the planted bugs, a folder each.
static PLANTED: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/planted");

/// The files in the folder of a row: its description, and its test.
pub const ROW_FILE: &str = "row.toml";
pub const ROW_TEST_FILE: &str = "test.toml";

/// Kind of a bundled file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BundledKind {
    /// The description of a system.
    System,
    /// A test with a script.
    Script,
    /// A suite of tests.
    Suite,
    /// The program of a client that a script starts.
    Client,
    /// The test of a row of the museum.
    Row,
    /// A program of a built-in system.
    Program,
    /// The test of the row of a planted bug.
    Planted,
}

/// A file that is part of this program.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BundledFile {
    /// Its kind.
    pub kind: BundledKind,
    /// Its name on the command line: that of the file, without `.toml`. No two files have the same.
    pub name: &'static str,
    /// Its content.
    pub text: &'static str,
}

/// Reads a test, whose type a later crate defines. That has the only implementation, so callers need not name `Test`.
pub trait Describes<Test> {
    fn parse(&self) -> Result<Test, Failure>;
}

impl BundledFile {
    /// Parses the test that a script describes. `{here}` stays in it: it stands for the folder into which the test is
    /// [written](lay_clients).
    ///
    /// # Errors
    /// The script is invalid; a test checks that no bundled one is.
    pub fn test<Test>(&self) -> Result<Test, Failure>
    where
        Self: Describes<Test>,
    {
        self.parse()
    }

    /// Returns all files, sorted by kind.
    pub fn all() -> impl Iterator<Item = BundledFile> {
        let systems = systems::names()
            .filter_map(|name| Some(BundledFile { kind: BundledKind::System, name, text: systems::text(name)? }));

        // A file that is not TOML is the client program of a script beside it.
        let beside = |kind| {
            move |&(file, text): &(&'static str, &'static str)| match file.strip_suffix(".toml") {
                Some(name) => BundledFile { kind, name, text },
                None => BundledFile { kind: BundledKind::Client, name: file, text },
            }
        };

        let scripts = SCRIPTS.iter().map(beside(BundledKind::Script));
        let suites = SUITES.iter().map(beside(BundledKind::Suite));

        let rows = row_tests(&MUSEUM, BundledKind::Row);
        let planted = row_tests(&PLANTED, BundledKind::Planted);
        let programs = systems::programs().map(|program| BundledFile {
            kind: BundledKind::Program,
            name: program.path,
            text: program.text,
        });

        systems.chain(scripts).chain(suites).chain(rows).chain(programs).chain(planted)
    }

    /// Returns all files of one kind.
    pub fn of(kind: BundledKind) -> impl Iterator<Item = BundledFile> {
        BundledFile::all().filter(move |file| file.kind == kind)
    }

    /// Finds the file of that kind with that name, or with that path in the project's repository, as users may have
    /// noted it: `harness/scripts/paused-holder.toml`.
    #[must_use]
    pub fn find(kind: BundledKind, word: &Path) -> Option<BundledFile> {
        BundledFile::of(kind).find(|file| word == Path::new(file.name) || word.ends_with(file.path()))
    }

    /// Finds a script, or the test of a row, in the same way.
    pub fn find_test(word: &Path) -> Option<BundledFile> {
        let kinds = [BundledKind::Script, BundledKind::Row, BundledKind::Planted];
        kinds.into_iter().find_map(|kind| BundledFile::find(kind, word))
    }

    /// Returns its path in the project's repository.
    #[must_use]
    pub fn path(&self) -> String {
        match self.kind {
            BundledKind::System => format!("nodes/systems/{}.toml", self.name),
            BundledKind::Script => format!("harness/scripts/{}.toml", self.name),
            BundledKind::Suite => format!("harness/suites/{}.toml", self.name),
            BundledKind::Row => format!("harness/museum/{}/{ROW_TEST_FILE}", self.name),
            BundledKind::Planted => format!("harness/planted/{}/{ROW_TEST_FILE}", self.name),
            BundledKind::Program => format!("nodes/systems/{}", self.name),
            BundledKind::Client => format!("harness/scripts/{}", self.name),
        }
    }

    /// Returns the sentence in its first line.
    #[must_use]
    pub fn about(&self) -> &'static str {
        self.text.lines().next().unwrap_or_default().trim_start_matches(['#', ' '])
    }
}

/// Returns the text of a file of a row of the museum.
pub fn row_file(row: &str, file: &str) -> Option<&'static str> {
    MUSEUM.get_file(Path::new(row).join(file))?.contents_utf8()
}

/// Returns the text of a file of the row of a planted bug.
pub fn planted_file(bug: &str, file: &str) -> Option<&'static str> {
    PLANTED.get_file(Path::new(bug).join(file))?.contents_utf8()
}

/// Returns the tests of the rows in a folder.
fn row_tests(rows: &'static Dir<'static>, kind: BundledKind) -> impl Iterator<Item = BundledFile> {
    rows.dirs().filter_map(move |row| {
        let text = row.get_file(row.path().join(ROW_TEST_FILE))?.contents_utf8()?;
        Some(BundledFile { kind, name: row.path().to_str()?, text })
    })
}

/// Writes the bundled client programs that a command line starts from `{here}` into a folder.
///
/// # Errors
/// They cannot be written.
pub fn lay_clients(command: &[String], folder: &Path) -> Result<()> {
    for client in BundledFile::of(BundledKind::Client) {
        let file = folder.join(client.name);

        // Another run may be reading one that is there already.
        let is_there = || std::fs::read(&file).is_ok_and(|text| text == client.text.as_bytes());
        if command.contains(&format!("{{here}}/{}", client.name)) && !is_there() {
            store::write(&file, client.text.as_bytes())?;
        }
    }
    Ok(())
}

/// Returns the names that a user may have meant by a word: those that begin or end with it, and those that differ in at
/// most a third of its letters.
#[must_use]
pub fn similar<'a>(word: &str, names: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
    let part = |name: &str| word.len() > 2 && (name.starts_with(word) || name.ends_with(word));
    let near = |name: &str| strsim::damerau_levenshtein(word, name) <= word.len() / 3;
    names.filter(|name| part(name) || near(name)).collect()
}

/// Asks if one of these names was meant; empty if there are none.
#[must_use]
pub fn did_you_mean(names: &[&str]) -> String {
    match names {
        [] => String::new(),
        names => format!(" (did you mean `{}`?)", names.join("` or `")),
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use super::*;

    /// Returns the files in a folder of this crate.
    fn files_in(folder: &str) -> BTreeSet<String> {
        let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join(folder);
        let entries = fs::read_dir(&folder).unwrap_or_else(|error| panic!("{}: {error}", folder.display()));
        entries.flatten().map(|entry| entry.file_name().to_string_lossy().into_owned()).collect()
    }

    #[test]
    fn every_file_of_the_folders_is_bundled() {
        let names = |list: &[(&str, &str)]| list.iter().map(|(name, _)| (*name).to_owned()).collect::<BTreeSet<_>>();
        assert_eq!(names(SCRIPTS), files_in("scripts"));
        assert_eq!(names(SUITES), files_in("suites"));
    }

    #[test]
    fn no_two_bundled_files_have_one_name() {
        let mut names = BTreeSet::new();
        for file in BundledFile::all() {
            assert!(names.insert(file.name), "there are two of {}", file.name);
        }
    }

    #[test]
    fn scripts_and_suites_begin_with_a_summary() {
        for file in BundledFile::of(BundledKind::Script).chain(BundledFile::of(BundledKind::Suite)) {
            let about = file.about();
            assert!(file.text.starts_with("# ") && about.ends_with('.') && about.len() < 100, "{}: {about}", file.name);
        }
    }

    #[test]
    fn files_are_found_by_name_and_path() {
        let find = |word: &str| BundledFile::find(BundledKind::Script, Path::new(word)).map(|file| file.name);
        for word in ["lost-write", "harness/scripts/lost-write.toml", "/old/grudge/harness/scripts/lost-write.toml"] {
            assert_eq!(find(word), Some("lost-write"), "{word}");
        }

        for word in ["lost", "scripts/lost-write.toml", "lost-write.toml", "locks", "raft"] {
            assert_eq!(find(word), None, "{word}");
        }
    }

    #[test]
    fn a_misspelt_name_is_answered_with_similar_ones() {
        let table: [(&str, &[&str]); 5] = [
            ("paused-holdr", &["paused-holder"]),
            ("redsi", &["redis"]),
            ("etcdctl", &["etcdctl-lock", "etcdctl.py"]),
            ("holder", &["paused-holder"]),
            ("chubby", &[]),
        ];

        for (word, names) in table {
            assert_eq!(similar(word, BundledFile::all().map(|file| file.name)), names, "{word}");
        }
    }
}
