//! Reads test files, and fills in what they leave to their system or their world.

use std::fmt::Display;
use std::fs;
use std::path::Path;

use grudge_cluster::fault::BackendKind;
use grudge_console::exit::Failure;
use grudge_nemesis::FaultSet;
use grudge_store::file_kind::FileKind;
use grudge_system::{self as system, Origin, SystemRef};
use serde::Deserialize;
use toml::Spanned;
use toml::de::DeValue;

use super::options::{TestSpec, default_concurrency};
use super::workers::Workers;

/// A test as its file describes it.
#[derive(Clone, Debug)]
pub struct TestFile {
    /// The test. Until [others are chosen](TestFile::choose_faults), it has the faults of real processes.
    pub spec: TestSpec,
    /// The `faults` of the file if they have `usual`, `all` or `none`, and do not only name single faults.
    pub fault_set: Option<FaultSet>,
}

/// The keys that a test file may leave to its system.
#[derive(Deserialize)]
struct SystemDefaults {
    client: Option<Vec<String>>,
    workload: Option<String>,
    nodes: Option<usize>,
    concurrency: Option<Workers>,
}

impl From<TestSpec> for TestFile {
    fn from(spec: TestSpec) -> TestFile {
        TestFile { spec, fault_set: None }
    }
}

impl TestFile {
    /// Reads a test file.
    ///
    /// # Errors
    /// It cannot be read or is invalid; the message names the line.
    pub fn read(path: &Path) -> Result<TestFile, Failure> {
        let unreadable = |error| Failure::BadArguments(format!("{}: {error}", path.display()));
        TestFile::parse(path, &fs::read_to_string(path).map_err(unreadable)?)
    }

    /// Parses the text of a test file.
    ///
    /// # Errors
    /// It is invalid; the message names the line.
    pub fn parse(path: &Path, text: &str) -> Result<TestFile, Failure> {
        TestFile::from_text(path, text, Some(path.parent().unwrap_or(Path::new("."))))
    }

    /// Gives the test the faults that its set stands for with this backend and the test's present system.
    pub fn choose_faults(&mut self, backend: BackendKind) {
        if let Some(set) = &self.fault_set {
            self.spec.faults = set.choices_of(backend, &self.spec.system);
        }
    }

    /// Parses a test file in which relative paths begin at `folder`; without a folder, `{here}` stays unreplaced.
    pub(super) fn from_text(path: &Path, text: &str, folder: Option<&Path>) -> Result<TestFile, Failure> {
        let invalid = |error: &dyn Display| Failure::BadArguments(format!("{}: {error}", path.display()));
        let fault_set = FaultSet::of_test_file(text).map_err(|error| invalid(&error))?;

        let read = system::read(FileKind::Test, text, &Origin::inline(folder), |test| {
            // The client becomes a part of the system below, and the number of workers may depend on that of the nodes.
            test.remove("client");
            test.remove("concurrency");
            if fault_set.is_some() {
                test.remove("faults");
            }

            match test.get_mut("system").map(Spanned::get_mut) {
                Some(DeValue::Table(system)) => Some(system),
                _ => None,
            }
        });
        let mut spec: TestSpec = read.map_err(|error| invalid(&error))?;

        if let SystemRef::Described(system) = &mut spec.system {
            let checked = system.expand_short_forms().and_then(|()| system.check_keys());
            checked.map_err(|mistake| invalid(&mistake.with_line_in(text)))?;
        }
        if let Some(folder) = folder {
            spec.system = spec.system.described(folder).map_err(|error| invalid(&error))?;
        }

        // These defaults depend on the system, so they can only be filled in after it has been read.
        let written: SystemDefaults =
            toml::from_str(text).map_err(|error| invalid(&FileKind::Test.mistake(&error, text)))?;
        if let Some(client) = written.client {
            if client.is_empty() {
                return Err(invalid(&"`client` must not be empty"));
            }
            spec.system = spec.system.with_client(client)?;
            if let Some(folder) = folder {
                spec.system = spec.system.described(folder).map_err(|error| invalid(&error))?;
            }
        }

        if let SystemRef::Described(system) = &mut spec.system
            && folder.is_some()
            && text.contains("{here}")
        {
            system.note_source(path);
        }

        if written.nodes.is_none() {
            spec.nodes = spec.system.description().map_err(|error| invalid(&error))?.nodes.usual;
        }

        if written.workload.is_none() {
            spec.workload = spec.system.usual_workload();
        }

        spec.concurrency =
            written.concurrency.map_or(default_concurrency(spec.nodes), |workers| workers.count(spec.nodes));

        let mut file = TestFile { spec, fault_set };
        file.choose_faults(BackendKind::Processes);

        file.spec.check().map_err(|error| invalid(&error))?;
        Ok(file)
    }
}
