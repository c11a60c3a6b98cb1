//! The specification of a test: what `grudge test` was asked to run, with every default filled in. `test.toml` holds
//! it, and `grudge test FILE.toml` runs it again.
//!
//! [`options`] declares the options of a test. This file reads and writes tests. A [`ResolvedTest`] is a test with
//! its system, and checks it against a backend.

mod assignments;
pub mod exhibit;
mod options;
pub mod require;
mod resolved;
mod system_file;

use std::collections::BTreeSet;
use std::collections::hash_map::RandomState;
use std::fmt::Display;
use std::hash::{BuildHasher, Hasher};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use grudge_nodes::kind::ReplicaKind;
use grudge_workloads::client::{ClientOption, ClientOptions, Program};
use grudge_workloads::client_binding::ClientBinding;
use grudge_workloads::generator::{Overtime, Rhythm};
use grudge_workloads::registry;
use grudge_workloads::workload::{Options, Workload, WorkloadInfo};
use jiff::SignedDuration;
use serde::Deserialize;
use toml::Spanned;
use toml::de::DeValue;

use crate::console::exit::Failure;
use crate::console::names::counted;
use crate::fault::{self, BackendKind, FaultKind, Preparation};
use crate::finding::Finding;
use crate::nemesis::{FaultScheduler, FaultSelector, FaultSet, LeaderDiscovery, Step, Trigger};
use crate::store;
use crate::store::bundled::{self, BundledFile};
use crate::system::{self, Origin, System, SystemError, SystemRef};

pub use assignments::Assignments;
pub use options::TestSpec;
use options::default_concurrency;
pub use options::{Overrides, Rate};
pub use resolved::ResolvedTest;
pub use system_file::{open_system, warn_of_mistakes};

#[doc(hidden)]
pub use crate::finding::Finding as FindingName;

impl TestSpec {
    /// Returns the same test of another system, with no more nodes than that system can have.
    #[must_use]
    pub fn with_system(self, system: SystemRef) -> TestSpec {
        let nodes = self.nodes.min(system.node_counts().most);
        TestSpec { system, nodes, ..self }
    }

    /// Returns a copy of its system, with the parameters and the newer release that it chooses.
    ///
    /// # Errors
    /// The system is unknown, or does not have them.
    pub fn configured_system(&self) -> Result<System, SystemError> {
        Ok(self.resolved()?.into_system())
    }

    /// Returns the test's name, which is also the folder of its runs.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{}-{}", self.system, self.workload)
    }

    /// Describes the test's size: `3 nodes, 1 worker`.
    pub fn nodes_and_workers(&self) -> String {
        format!("{}, {}", counted(self.nodes, "node"), counted(self.concurrency, "worker"))
    }

    /// Returns the options of its workload.
    #[must_use]
    pub fn options(&self) -> Options {
        let system = self.system.known();
        let has_transactions =
            self.workload_info().is_some_and(|info| matches!(info.program, Program::Transactions(_)));
        let usual = system.as_ref().filter(|_| has_transactions && self.isolation.is_none());

        let clients = ClientOptions {
            isolation: self.isolation.or(usual.and_then(|system| system.isolation)),
            misuse: self.misuse,
            value_size: self.value_size,
            local_reads: self.local_reads,
            resume: self.resume,
        };

        Options {
            seed: self.seed,
            workers: self.concurrency,
            keys: self.keys,
            rate: self.rate,
            time: to_std(self.time),
            overtime: Overtime::default(),
            clients,
            consistency: self.consistency,
            usual_consistency: usual.and_then(|system| system.consistency),
            nodes: system
                .as_ref()
                .map(|system| (1..=self.nodes as u64).filter(|id| system.serves_clients(*id)).count()),
            cluster_size: Some(self.nodes),
            recovery: Some(self.time_to_recover()),
            max_loss: self.max_loss,
            versions: system.as_ref().and_then(|system| system.versions),
            rhythm: self.burst.zip(self.lull).map(|(burst, lull)| Rhythm { burst: to_std(burst), lull: to_std(lull) }),
            no_compaction: self.no_compaction,
            maelstrom: system.and_then(|system| system.maelstrom.clone()).unwrap_or_default().load,
        }
    }

    pub fn workload_info(&self) -> Option<&'static WorkloadInfo> {
        registry::all().find(|info| info.name == self.workload)
    }

    /// Reads a test file.
    ///
    /// # Errors
    /// It cannot be read or is invalid; the message names the line.
    pub fn read(path: &Path) -> Result<TestSpec, Failure> {
        let invalid = |error: &dyn Display| Failure::BadArguments(format!("{}: {error}", path.display()));
        let text = std::fs::read_to_string(path).map_err(|error| invalid(&error))?;
        TestSpec::parse(path, &text)
    }

    /// Parses the text of a test file. If the file omits them, the number of nodes is the system's default and the
    /// number of workers follows from it.
    ///
    /// # Errors
    /// It is invalid; the message names the line.
    pub fn parse(path: &Path, text: &str) -> Result<TestSpec, Failure> {
        TestSpec::from_text(path, text, Some(path.parent().unwrap_or(Path::new("."))))
    }

    /// Parses a test file in which relative paths begin at `folder`; without a folder, `{here}` stays unreplaced.
    fn from_text(path: &Path, text: &str, folder: Option<&Path>) -> Result<TestSpec, Failure> {
        let invalid = |error: &dyn Display| Failure::BadArguments(format!("{}: {error}", path.display()));
        let fault_set = FaultSet::of_test_file(text).map_err(|error| invalid(&error))?;

        let read = system::read(text, &Origin::inline(folder), |test| {
            // The client becomes a part of the system below.
            test.remove("client");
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
        let written: SystemDefaults = toml::from_str(text).map_err(|error| invalid(&error))?;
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

        if written.concurrency.is_none() {
            spec.concurrency = default_concurrency(spec.nodes);
        }

        // A command that runs it in another world chooses again.
        if let Some(set) = fault_set {
            spec.faults = set.choices_of(BackendKind::Processes, &spec.system);
        }

        spec.check().map_err(|error| invalid(&error))?;
        Ok(spec)
    }

    /// Writes the test file, and the bundled programs of its clients beside it.
    ///
    /// # Errors
    /// They cannot be written.
    pub fn write(&self, file: &Path) -> anyhow::Result<()> {
        self.lay_clients_beside(file)?;

        let text = toml::to_string_pretty(self).context("cannot write the test as TOML")?;
        store::write(file, text.as_bytes())
    }

    /// Writes the bundled programs of its clients into the folder of a file.
    pub fn lay_clients_beside(&self, file: &Path) -> anyhow::Result<()> {
        let SystemRef::Described(system) = &self.system else { return Ok(()) };
        bundled::lay_clients(&system.client, file.parent().unwrap_or(Path::new(".")))
    }

    /// Checks that the backend supports its faults, for replicas of that kind (`None` for systems that are not built
    /// in).
    ///
    /// # Errors
    /// One sentence that names the first entry that is not supported.
    pub fn check_faults(&self, backend: BackendKind, protocol: Option<ReplicaKind>) -> Result<(), Failure> {
        self.resolved()?.check_faults(backend, protocol)
    }

    /// Returns its system and its workload, if the backend supports the test. Does not check what is installed.
    ///
    /// # Errors
    /// One sentence about what is not supported.
    pub fn resolve(&self, backend: BackendKind) -> Result<(System, Workload), Failure> {
        let test = self.resolved()?;
        let workload = test.workload_for(backend)?;
        Ok((test.into_system(), workload))
    }

    /// Builds its workload for a new run, which refuses a known finding that no run can have.
    pub fn workload_to_run(&self, clients: impl Into<ClientBinding>) -> Result<Workload, Failure> {
        let workload = self.workload_over(clients)?;
        for known in &self.known {
            self.check_finding(known, &workload)
                .map_err(|why| Failure::BadArguments(format!("known finding {why}")))?;
        }
        Ok(workload)
    }

    /// Checks that a run of its `workload` can have a finding of that name, or a run of another workload: suites and
    /// searches give one list of findings to all their tests.
    pub fn check_finding(&self, finding: &Finding, workload: &Workload) -> Result<(), String> {
        let fits = |other: &WorkloadInfo| {
            let clients = ClientBinding::External(vec![other.name.to_owned()], Arc::clone(&workload.connect));
            let other = registry::find(other.name, clients, &self.options());
            other.is_ok_and(|other| finding.check_name(&other.checks).is_ok())
        };
        finding.check_name(&workload.checks).or_else(|why| if registry::all().any(fits) { Ok(()) } else { Err(why) })
    }

    /// Builds its workload with these clients.
    pub fn workload_over(&self, clients: impl Into<ClientBinding>) -> Result<Workload, Failure> {
        registry::find(&self.workload, clients, &self.options()).map_err(|error| {
            let similar = match error {
                registry::Unsupported::Unknown { .. } => {
                    bundled::similar(&self.workload, registry::list().iter().map(|workload| workload.name))
                }
                _ => Vec::new(),
            };
            Failure::BadArguments(format!("{error}{}", bundled::did_you_mean(&similar)))
        })
    }

    /// Warns if its built-in clients have no levels of isolation to choose from.
    pub fn warn_of_ignored_isolation(&self, system: &System, workload: &Workload) {
        if self.isolation.is_some()
            && !system.has_client_program()
            && !workload.connect.honours(ClientOption::Isolation)
        {
            tracing::warn!("`isolation` does not change the requests of `{}` to `{}`", self.workload, self.system);
        }
    }

    /// Returns all kinds of faults that it may inject.
    #[must_use]
    pub fn kinds(&self) -> BTreeSet<FaultKind> {
        let drawn = self.faults.iter().map(FaultSelector::kind);
        drawn.chain(self.script.iter().map(|step| step.fault.kind())).collect()
    }

    /// Returns the optional parts of a cluster that its faults and triggers need.
    pub fn preparations(&self) -> BTreeSet<Preparation> {
        let mut preparations = fault::preparations(self.kinds());
        let is_drawn = self.faults.iter().any(|choice| matches!(choice, FaultSelector::AtCall(..)));
        let is_scripted =
            self.script.iter().flat_map(Step::triggers).any(|trigger| matches!(trigger, Trigger::File(_)));
        if is_drawn || is_scripted || self.record_files {
            preparations.insert(Preparation::DiskLayer);
        }
        preparations
    }

    /// Checks that it refers to the leader only if the system can be asked for it.
    ///
    /// # Errors
    /// One sentence that names the first entry that does.
    pub fn check_leaders(&self, leaders: LeaderDiscovery) -> Result<(), Failure> {
        self.resolved()?.check_leaders(leaders)
    }

    /// Returns the nemesis's schedule: the script if there is one, otherwise random faults.
    #[must_use]
    pub fn scheduler(&self, protocol: Option<ReplicaKind>, leaders: LeaderDiscovery) -> FaultScheduler {
        let system = self.resolved().ok();
        resolved::scheduler(self, system.as_ref().map(ResolvedTest::system), protocol, leaders)
    }
}

impl BundledFile {
    /// Parses the test that a script describes. `{here}` stays in it: it stands for the folder into which the test is
    /// [written](bundled::lay_clients).
    ///
    /// # Errors
    /// The script is invalid; a test checks that no bundled one is.
    pub fn test(&self) -> Result<TestSpec, Failure> {
        TestSpec::from_text(Path::new(self.name), self.text, None)
    }
}

/// The keys that a test file may leave to its system.
#[derive(Deserialize)]
struct SystemDefaults {
    client: Option<Vec<String>>,
    workload: Option<String>,
    nodes: Option<usize>,
    concurrency: Option<usize>,
}

/// Returns a random seed, short enough to be typed.
#[must_use]
pub fn fresh_seed() -> u64 {
    // The hasher's key is the standard library's only randomness from the operating system.
    RandomState::new().build_hasher().finish() >> 32
}

/// Converts a duration of a checked test.
#[must_use]
pub fn to_std(duration: SignedDuration) -> Duration {
    duration.unsigned_abs()
}

/// Parses a duration such as `30s`, `5m30s` or `2 min`.
///
/// # Errors
/// One sentence with examples.
pub fn parse_duration(text: &str) -> Result<SignedDuration, String> {
    text.parse().map_err(|_| "expected a duration such as 30s, 5m30s or 1h".to_owned())
}

/// Parses a range of seeds such as `0..1000`.
///
/// # Errors
/// One sentence with an example.
pub fn parse_seeds(text: &str) -> Result<Range<u64>, String> {
    let range = text.split_once("..").and_then(|(from, to)| Some(from.parse().ok()?..to.parse().ok()?));
    range
        .filter(|range: &Range<u64>| !range.is_empty())
        .ok_or_else(|| "expected a range of seeds such as 0..1000".to_owned())
}

#[cfg(test)]
pub(crate) mod tests;
