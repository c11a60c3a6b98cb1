//! The test that reproduces a failure without the run's folder, and how often it is known to do so.
//!
//! `--tries` counts how many runs fail in the same way. The run's folder keeps them in `tries/`, without the nodes'
//! data, and the count in `tries.json`; further tries add to it.

use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use grudge_testbed::console::exit::Failure;
use grudge_testbed::console::names::{counted, listed, quoted};
use grudge_testbed::console::program;
use grudge_testbed::fault::BackendKind;
use grudge_testbed::spec::TestSpec;
use grudge_testbed::store;
use grudge_testbed::store::json;
use grudge_testbed::system::{System, SystemRef};
use serde::{Deserialize, Serialize};

use super::markdown::{code, fenced, folded};
use crate::explanation::Tries;
use crate::small_test::Evidence;
use crate::{Results, test_text};

/// The file of a run in which the tries of its reproducer are counted.
const TRIES_FILE: &str = "tries.json";
/// A longer command is folded away.
const MAX_OPEN_LINES: usize = 40;

/// A test that has shown the failure of a run: its small test, or else its own.
pub struct Reproducer {
    /// Without the paths of this machine.
    spec: TestSpec,
    text: String,
    /// The same text with the secrets that the run's own files have in the clear.
    unmasked: String,
    /// The folder that `{here}` stands for on this machine.
    here: PathBuf,
    /// The run's folder.
    run: PathBuf,
    /// The world in which it has failed.
    backend: BackendKind,
    /// For a small test, how often it failed when it was made.
    when_shrunk: Option<Tries>,
    /// Set if the small test was chosen by those runs, which then overstate how often it fails.
    is_overstated: bool,
}

/// The tries of one test.
#[derive(Serialize, Deserialize)]
struct CountedTries {
    /// A hash of its text, so that they are not counted for another.
    test: u32,
    #[serde(flatten)]
    tries: Tries,
}

/// `small.toml`, if it says that it was run.
struct SmallTest {
    spec: TestSpec,
    evidence: Evidence,
}

impl SmallTest {
    fn read(run: &Path) -> Option<SmallTest> {
        let file = run.join(crate::small_test::FILE_NAME);
        let text = fs::read_to_string(&file).ok()?;
        Some(SmallTest { evidence: Evidence::read(&text)?, spec: TestSpec::parse(&file, &text).ok()? })
    }
}

impl Reproducer {
    pub fn of(results: &Results, run: &Path) -> Result<Reproducer> {
        let small = SmallTest::read(run);
        let mut spec = small.as_ref().map_or(&results.spec, |small| &small.spec).clone();

        let mut here = run.to_owned();
        let mut unmasked = spec.clone();
        if let Ok(configured) = spec.configured_system() {
            configured.publication().hide_secrets_in(&mut spec.parameters);
        }
        if let SystemRef::Described(system) = &mut spec.system {
            here = system.own_folder().unwrap_or(here);
            unmasked.system = SystemRef::Described(Box::new(system.publication().relocated()));
            **system = system.publication().portable();
        }

        // The small test of a real run may be a simulated one, and the reverse.
        let backend = match (results.backend(), small.as_ref().map(|small| small.evidence.is_simulated)) {
            (_, Some(false)) => BackendKind::Processes,
            (BackendKind::Processes, Some(true)) => BackendKind::Simulation,
            (of_run, _) => of_run,
        };

        Ok(Reproducer {
            text: test_text(&spec)?,
            unmasked: test_text(&unmasked)?,
            spec,
            here,
            run: run.to_owned(),
            backend,
            is_overstated: small.as_ref().is_some_and(|small| small.evidence.is_overstated),
            when_shrunk: small.map(|small| small.evidence.tries),
        })
    }

    /// Returns true if it runs in simulation, and so ends the same way every time.
    pub fn is_simulated(&self) -> bool {
        matches!(self.backend, BackendKind::Simulation | BackendKind::Programs)
    }

    /// Reads the test from its text, as the reader of the report will.
    pub fn test(&self) -> Result<TestSpec, Failure> {
        TestSpec::parse(&self.here.join(self.file_name()), &self.unmasked)
    }

    /// Returns the files that it needs beside Grudge and the installed system.
    pub fn files(&self) -> Vec<String> {
        self.described().map(|system| system.publication().own_files()).into_iter().flatten().collect()
    }

    /// Adds to the tries that the run's folder has counted.
    pub fn count(&self, more: Tries) -> Result<()> {
        let before = self.tries().unwrap_or_default();
        let tries = Tries { failed: before.failed + more.failed, runs: before.runs + more.runs };
        let json = json::compact(&CountedTries { test: self.hash(), tries }).context("cannot write the tries")?;
        store::write(&self.run.join(TRIES_FILE), (json + "\n").as_bytes())
    }

    fn tries(&self) -> Option<Tries> {
        let counted: CountedTries = serde_json::from_slice(&fs::read(self.run.join(TRIES_FILE)).ok()?).ok()?;
        (counted.test == self.hash()).then_some(counted.tries)
    }

    /// Returns true if somebody has measured how often it fails, or need not.
    pub fn is_measured(&self) -> bool {
        self.is_simulated() || self.tries().or(self.when_shrunk).is_some()
    }

    fn hash(&self) -> u32 {
        crc32fast::hash(self.text.as_bytes())
    }

    fn described(&self) -> Option<&System> {
        match &self.spec.system {
            SystemRef::Described(system) => Some(system),
            SystemRef::Named(_) => None,
        }
    }

    /// Returns a name that the file of the system is unlikely to have, since both may be in one folder.
    fn file_name(&self) -> String {
        format!("reproduce-{:08x}.toml", self.hash())
    }

    /// Returns the blocks of the report's section. `built_in` is a command that runs the test of the run by its name.
    pub(super) fn blocks(&self, results: &Results, built_in: Option<&str>) -> Vec<String> {
        let command = fenced("sh", &self.command());
        let commands = match built_in.filter(|_| self.when_shrunk.is_none()) {
            Some(line) => {
                format!("{}\n\n{}", fenced("sh", line), folded("The same test as a file, with its seed", &command))
            }
            None if self.text.lines().count() > MAX_OPEN_LINES => folded("The command, with its test file", &command),
            None => command,
        };
        vec![self.needs(results), commands, self.outcome()]
    }

    /// Returns lines for a shell that write the test file and run it.
    fn command(&self) -> String {
        let mut end = "END".to_owned();
        while self.text.lines().any(|line| line == end) {
            end.push('_');
        }

        let file = quoted(&self.file_name());
        let verb = self.backend.command();
        format!("cat > {file} <<'{end}' && {} {verb} {file}\n{}{end}", program::name(), self.text)
    }

    fn needs(&self, results: &Results) -> String {
        let version =
            results.environment.grudge.as_ref().map(|version| format!(" {}", code(version))).unwrap_or_default();
        let system = self.spec.system.known();
        let mut text = match &system {
            _ if self.backend == BackendKind::Simulation => format!("This needs only Grudge{version}, on Linux."),
            Some(system) if system.release.is_some() => format!(
                "This needs Grudge{version} on Linux, as root or with user namespaces. It installs that release into a \
                 cache, and starts the nodes itself."
            ),
            _ => format!(
                "This needs Grudge{version} on Linux, as root or with user namespaces, and the programs that start a \
                 node. It starts the nodes itself."
            ),
        };

        let names = |names: Vec<String>| listed(&names.iter().map(|name| code(name)).collect::<Vec<_>>());
        let files = self.files();
        if !files.is_empty() {
            text += &format!(" Run it in the folder that has {}.", names(files));
        }

        let secrets = Vec::from_iter(system.iter().flat_map(|system| system.publication().secret_names()));
        if !secrets.is_empty() {
            text += &format!(" Secrets are left out: set {} in the environment.", names(secrets));
        }
        text
    }

    /// Says how a failure shows, and how often.
    fn outcome(&self) -> String {
        let test = match self.when_shrunk {
            Some(_) => "This is a smaller test than the one above, with the same kind of failure.",
            None => "This is the test of the run above.",
        };

        let frequency = match self.tries().or(self.when_shrunk) {
            _ if self.backend == BackendKind::Programs => {
                "The simulation is deterministic on one machine. With other programs, libraries or paths it may take \
                 another seed: `--seeds 0..100` tries more."
                    .to_owned()
            }
            _ if self.is_simulated() => {
                "The simulation is deterministic: with that version it fails every time.".to_owned()
            }
            Some(Tries { failed, runs }) if self.is_overstated && self.tries().is_none() => {
                format!(
                    "It failed in **{failed} of {}**, but was chosen for that, so it may fail less often.",
                    counted(runs, "run")
                )
            }
            Some(Tries { failed, runs }) => {
                format!("When it was repeated, it failed in the same way in **{failed} of {}**.", counted(runs, "run"))
            }
            None => "It failed in that one run and **has not been repeated**, so it is not known how often it fails."
                .to_owned(),
        };

        let is_certain = self.is_simulated()
            || self.tries().or(self.when_shrunk.filter(|_| !self.is_overstated)).is_some_and(|it| it.failed == it.runs);
        let advice = match is_certain {
            true => "",
            false => " Timing differs from run to run; with `--until-failure`, the test is repeated until it fails.",
        };
        format!("{test} {frequency} A run that fails prints `verdict: invalid` and exits with 1.{advice}")
    }
}
