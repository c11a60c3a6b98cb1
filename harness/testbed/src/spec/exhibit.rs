//! A row of the museum: a folder with `row.toml` and `test.toml`.
//!
//! Grudge's own rows without a public report have an unfiled `report.md` there, too.

use std::fs;
use std::path::{Path, PathBuf};

use grudge_console::names::quoted;
use grudge_store::bundled::{self, BundledFile, BundledKind, ROW_FILE, ROW_TEST_FILE};
use grudge_store::table;
use grudge_system::{LinePattern, Version};
use serde::{Deserialize, Serialize};
use toml::Table;

use super::{Overrides, TestSpec};
use crate::finding::Finding;

/// The option that makes the control of the test of a planted bug.
const WITHOUT_BUGS: &str = "--without-bugs";

/// The file `row.toml`.
#[derive(Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
struct RowFile {
    kind: ExhibitKind,
    product: Option<String>,
    report: Option<PublicReport>,
    wrong: String,
    expect: ExpectedFindings,
    evidence: Option<LinePattern>,
    precondition: Option<LinePattern>,
    identified_by: Option<String>,
    control: Overrides,
}

/// The findings of which a run must show one.
#[derive(Deserialize)]
#[serde(untagged, expecting = "`expect` is a finding such as \"set-full: lost\", or a list of them")]
enum ExpectedFindings {
    One(Finding),
    Any(Vec<Finding>),
}

/// The reason why a system shows a finding.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ExhibitKind {
    /// It breaks its promise.
    Defect,
    /// Its documentation says that a setting gives the promise up.
    TradeOff,
}

/// An issue, an analysis or a page of a manual.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct PublicReport {
    /// Its name, with its number if it has one.
    pub name: String,
    /// Its address.
    pub url: String,
}

impl PublicReport {
    /// Returns its address if that is on the web, and needs no escaping in a link.
    pub fn link(&self) -> Option<&str> {
        let is_plain = !self.url.contains(|c: char| c.is_whitespace() || c.is_control() || "<>()|\\\"`".contains(c));
        let is_on_web = self.url.starts_with("https://") || self.url.starts_with("http://");
        (is_plain && is_on_web).then_some(&self.url)
    }
}

/// The two tests of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RunRole {
    /// It should show the finding.
    Test,
    /// It should be valid.
    Control,
}

/// The description of a row.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Exhibit {
    /// The name of its folder.
    pub name: String,
    /// A defect or a trade-off.
    pub kind: ExhibitKind,
    /// The report that it finds again; absent if none is known.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub report: Option<PublicReport>,
    /// What goes wrong, in one sentence.
    pub wrong: String,
    /// The name of the system.
    pub system: String,
    /// The product, if the name of the system is not that.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub product: Option<String>,
    /// Its release; absent for the programs of the machine.
    pub release: Option<Version>,
    /// The findings of which a run must show one.
    pub expect: Vec<Finding>,
    /// A text in a node's log that ties the finding to its cause. The control lacks it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub evidence: Option<LinePattern>,
    /// A text in a node's log without which the defect cannot have occurred. The control may have it, too.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub precondition: Option<LinePattern>,
    /// What tells the defect from others with its finding, where no log does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub identified_by: Option<String>,
    /// The number of steps in its script.
    #[serde(default)]
    pub steps: usize,
    /// The command that runs its test.
    pub command: String,
    /// The options that make the control of it.
    pub control: String,
}

impl Exhibit {
    /// Returns the command of its test or its control.
    pub fn command_of(&self, role: RunRole) -> String {
        match role {
            RunRole::Test => self.command.clone(),
            RunRole::Control => format!("{} {}", self.command, self.control),
        }
    }

    /// Returns true if it is the row of a planted bug.
    pub fn is_planted(&self) -> bool {
        self.control == WITHOUT_BUGS
    }

    /// Returns the texts that the logs of a hit must have.
    pub fn required_texts(&self) -> impl Iterator<Item = &LinePattern> {
        self.evidence.iter().chain(&self.precondition)
    }
}

/// A row with its two tests.
pub struct ExhibitFiles {
    pub exhibit: Exhibit,
    /// The argument by which a command line names its test.
    pub source: PathBuf,
    pub test: TestSpec,
    pub control: TestSpec,
}

impl ExhibitFiles {
    /// Reads the rows in a folder, or else those that come with grudge, in the order of their names.
    pub fn read_all(folder: Option<&Path>) -> Result<Vec<ExhibitFiles>, String> {
        let mut rows = match folder {
            None => BundledFile::of(BundledKind::Row).map(ExhibitFiles::bundled).collect::<Result<Vec<_>, _>>()?,
            Some(folder) => {
                let entries = fs::read_dir(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
                let is_hidden = |entry: &fs::DirEntry| entry.file_name().as_encoded_bytes().starts_with(b".");
                let paths = entries.flatten().filter(|entry| !is_hidden(entry)).map(|entry| entry.path());
                paths.filter(|path| path.is_dir()).map(|path| ExhibitFiles::read(&path)).collect::<Result<_, _>>()?
            }
        };

        rows.sort_by(|one, other| one.exhibit.name.cmp(&other.exhibit.name));
        Ok(rows)
    }

    /// Reads the row that an argument of `grudge test` names: one that comes with grudge, or a `test.toml` with a
    /// `row.toml` beside it.
    pub fn named(path: &Path) -> Result<Option<ExhibitFiles>, String> {
        if !path.is_file() {
            return BundledFile::find(BundledKind::Row, path).map(ExhibitFiles::bundled).transpose();
        }

        let is_row = path.ends_with(ROW_TEST_FILE) && path.with_file_name(ROW_FILE).is_file();
        path.parent().filter(|_| is_row).map(ExhibitFiles::read).transpose()
    }

    /// Finds the row that comes with grudge of which this is the test or the control. Suites and series hand a test on
    /// as a file, and so does the folder of a run.
    pub fn with_test(spec: &TestSpec) -> Option<ExhibitFiles> {
        // Reading a row means reading its system, which most tests need not pay for.
        spec.system.release()?;
        let mut rows = BundledFile::of(BundledKind::Row).filter(|file| file.text.contains(spec.system.name()));
        rows.find_map(|file| ExhibitFiles::bundled(file).ok().filter(|row| row.role_of(spec).is_some()))
            .filter(|row| row.is_about(spec))
    }

    /// Returns true if a test has the system of this row.
    pub fn is_about(&self, spec: &TestSpec) -> bool {
        self.exhibit.system == spec.system.name()
    }

    /// Returns which of its two tests this one is, if any. Its seed and its limits of time may differ, and what it
    /// records.
    pub fn role_of(&self, spec: &TestSpec) -> Option<RunRole> {
        let TestSpec { seed, time, overtime, recovery, record_files, .. } = *spec;
        let is_same =
            |own: &TestSpec| TestSpec { seed, time, overtime, recovery, record_files, ..own.clone() } == *spec;

        if is_same(&self.test) {
            return Some(RunRole::Test);
        }
        if is_same(&self.control) { Some(RunRole::Control) } else { None }
    }

    fn bundled(file: BundledFile) -> Result<ExhibitFiles, String> {
        let text = bundled::row_file(file.name, ROW_FILE).unwrap_or_default();
        let test = file.test().map_err(|error| error.to_string())?;
        ExhibitFiles::new(file.name, text, file.name.into(), test).map_err(|error| format!("{}: {error}", file.name))
    }

    fn read(folder: &Path) -> Result<ExhibitFiles, String> {
        let file = folder.join(ROW_FILE);
        let invalid = |error: String| format!("{}: {error}", file.display());
        let text = fs::read_to_string(&file).map_err(|error| invalid(error.to_string()))?;

        let source = folder.join(ROW_TEST_FILE);
        let test = TestSpec::read(&source).map_err(|error| error.to_string())?;

        // The folder may be the current one.
        let whole = source.canonicalize().map_err(|error| invalid(error.to_string()))?;
        let name = folder.file_name().or_else(|| whole.parent()?.file_name()).unwrap_or_default().to_string_lossy();
        ExhibitFiles::new(&name, &text, source, test).map_err(invalid)
    }

    /// Reads the row of a planted bug from the keys that it shares with a row of the museum.
    pub fn planted(file: BundledFile, mut keys: Table) -> Result<ExhibitFiles, String> {
        keys.insert("kind".to_owned(), "defect".into());
        keys.insert("identified-by".to_owned(), "Without the planted bug, the same test finds no violation.".into());
        keys.insert("control".to_owned(), Table::new().into());

        let test = file.test().map_err(|error| error.to_string())?;
        let mut row = ExhibitFiles::of_row(file.name, table::read(&keys)?, file.name.into(), test)?;

        // No option of a suite takes a bug away.
        row.control.bugs.clear();
        row.exhibit.control = WITHOUT_BUGS.to_owned();
        Ok(row)
    }

    fn new(name: &str, text: &str, source: PathBuf, test: TestSpec) -> Result<ExhibitFiles, String> {
        let file = toml::from_str(text).map_err(|error| grudge_store::file_mistake::of_toml(&error, text))?;
        let row = ExhibitFiles::of_row(name, file, source, test)?;

        if row.control == row.test {
            return Err("`control` must change the test, as { release = \"3.4.23\" } does".to_owned());
        }
        Ok(row)
    }

    fn of_row(name: &str, file: RowFile, source: PathBuf, mut test: TestSpec) -> Result<ExhibitFiles, String> {
        let RowFile { kind, product, report, wrong, expect, evidence, precondition, identified_by, control: changes } =
            file;

        let expect = match expect {
            ExpectedFindings::One(finding) => vec![finding],
            ExpectedFindings::Any(findings) => findings,
        };
        if expect.is_empty() {
            return Err("`expect` must name at least one finding".to_owned());
        }

        // Options put a test into its normal form, and the command line always has some.
        Overrides::default().apply_to(&mut test);

        let mut control = test.clone();
        changes.apply_to(&mut control);

        let system = test.system.description().map_err(|error| error.to_string())?;
        let exhibit = Exhibit {
            name: name.to_owned(),
            kind,
            report,
            wrong,
            system: system.name.clone(),
            product,
            release: system.release.clone(),
            expect,
            evidence,
            precondition,
            identified_by,
            steps: test.script.len(),
            command: format!("grudge test {}", quoted(&source.display().to_string())),
            control: control.arguments_beyond(&test),
        };
        Ok(ExhibitFiles { exhibit, source, test, control })
    }
}
