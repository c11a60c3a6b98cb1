//! The specification of a test: what `grudge test` was asked to run, with every default filled in. `test.toml` holds
//! it, and `grudge test FILE.toml` runs it again.
//!
//! [`options`] declares the options of a test. A [`TestFile`] is a test as it was read. A [`ResolvedTest`] is a test with
//! its system, and checks it against a backend.

mod assignments;
pub mod compiled_once;
pub mod exhibit;
mod options;
mod past;
mod recovery;
pub mod require;
mod resolved;
mod system_file;
mod test_file;
mod test_text;
pub mod workers;

use std::collections::BTreeSet;
use std::collections::hash_map::RandomState;
use std::hash::{BuildHasher, Hasher};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
pub use assignments::Assignments;
use grudge_cluster::fault::{self, BackendKind, Fault, FaultKind, Preparation, Targets, WipeFault};
use grudge_console::exit::Failure;
use grudge_console::names::counted;
use grudge_nemesis::{FaultScheduler, FaultSelector, LeaderDiscovery, Step, Trigger};
use grudge_nodes_core::kind::ReplicaKind;
use grudge_store as store;
use grudge_store::bundled::{self, BundledFile};
use grudge_system::{System, SystemError, SystemRef};
use grudge_workloads::client::{ClientOption, ClientOptions, Program};
use grudge_workloads::client_binding::ClientBinding;
use grudge_workloads::generator::{Overtime, Rhythm};
use grudge_workloads::registry;
use grudge_workloads::workload::{Options, Workload, WorkloadInfo};
use jiff::SignedDuration;
pub use options::{Overrides, Rate, TestSpec, USUAL_TIMEOUT, check_processors};
pub use past::{Past, Start};
pub use resolved::ResolvedTest;
pub use system_file::{open_system, warn_of_mistakes};
pub use test_file::TestFile;
pub use test_text::test_text;

use crate::finding::Finding;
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

    /// Describes the test's size: `3 nodes, 1 client`.
    pub fn nodes_and_clients(&self) -> String {
        format!("{}, {}", counted(self.nodes, "node"), counted(self.concurrency, "client"))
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
                .map(|system| (1..=self.nodes as u64).filter(|id| system.roles.serves_clients(*id)).count()),
            cluster_size: Some(self.nodes),
            recovery: Some(self.time_to_recover()),
            max_loss: self.max_loss,
            versions: system.as_ref().and_then(|system| system.versions),
            rhythm: self.burst.zip(self.lull).map(|(burst, lull)| Rhythm { burst: to_std(burst), lull: to_std(lull) }),
            fade: self.fade.map(to_std),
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
        Ok(TestFile::read(path)?.spec)
    }

    /// Parses the text of a test file. If the file omits them, the number of nodes is the system's default and the
    /// number of workers follows from it.
    ///
    /// # Errors
    /// It is invalid; the message names the line.
    pub fn parse(path: &Path, text: &str) -> Result<TestSpec, Failure> {
        Ok(TestFile::parse(path, text)?.spec)
    }

    /// Writes the test file, and the bundled programs of its clients beside it.
    ///
    /// # Errors
    /// They cannot be written.
    pub fn write(&self, file: &Path) -> anyhow::Result<()> {
        self.lay_clients_beside(file)?;
        store::write(file, self.to_toml()?.as_bytes())
    }

    /// Returns the text of its `test.toml`.
    pub fn to_toml(&self) -> anyhow::Result<String> {
        toml::to_string_pretty(self).context("cannot write the test as TOML")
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
            && !system.clients().has_program()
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

    /// Returns true if its script opens by wiping all nodes at once. No client has come by then, so what follows is a first
    /// start.
    pub fn has_first_start(&self) -> bool {
        // A replay has the exact nodes, and the time at which the wipe was decided.
        const AT_ONCE: Duration = Duration::from_millis(10);

        let Some(Step { fault: Fault::Wipe(WipeFault(targets)), when, .. }) = self.script.first() else { return false };
        let hits_all =
            *targets == Targets::All || matches!(targets, Targets::Nodes(names) if names.len() == self.nodes);
        hits_all && matches!(when, Trigger::At(time) | Trigger::Calm(time) | Trigger::Previous(time) if *time < AT_ONCE)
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

impl bundled::Describes<TestSpec> for BundledFile {
    fn parse(&self) -> Result<TestSpec, Failure> {
        Ok(TestFile::from_text(Path::new(self.name), self.text, None)?.spec)
    }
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
