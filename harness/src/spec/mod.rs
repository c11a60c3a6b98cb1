//! The specification of a test: what `grudge test` was asked to run, with every default filled in. `test.toml` holds
//! it, and `grudge test FILE.toml` runs it again.
//!
//! [`options`] declares the options of a test. This file reads and writes tests, and checks them against a system and a
//! backend.

mod assignments;
pub mod exhibit;
mod options;
pub mod require;

use std::collections::BTreeSet;
use std::collections::hash_map::RandomState;
use std::fmt::Display;
use std::hash::{BuildHasher, Hasher};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use grudge_nodes::kind::{ReplicaCode, ReplicaKind};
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
use crate::nemesis::episodes::Outline;
use crate::nemesis::{FaultGenerator, FaultScheduler, FaultSelector, LeaderDiscovery, Step, Trigger};
use crate::store;
use crate::store::bundled::{self, BundledFile};
use crate::system::{self, Origin, Release, System, SystemError, SystemRef};

pub(crate) use assignments::Assignments;
pub(crate) use options::Overrides;
pub use options::TestSpec;
use options::default_concurrency;

#[doc(hidden)]
pub use crate::finding::Finding as FindingName;

impl TestSpec {
    /// Returns the same test of another system, with no more nodes than that system can have.
    #[must_use]
    pub fn with_system(self, system: SystemRef) -> TestSpec {
        // An unknown system is reported by a later check.
        let max_nodes = system.system().map(|system| system.nodes).unwrap_or_default().most;
        TestSpec { system, nodes: self.nodes.min(max_nodes), ..self }
    }

    /// Returns its system, with the parameters and the newer release that it chooses.
    ///
    /// # Errors
    /// The system is unknown, or does not have them.
    pub fn configured_system(&self) -> Result<System, SystemError> {
        let mut system = self.system.system()?;
        system.set_parameters(&self.parameters)?;
        system.add_own_faults();

        if let Some(release) = &self.upgrade_to {
            system.upgrade = Some(Release { release: Some(release.clone()), ..Release::default() });
        }
        system.check_releases().map_err(|cause| system.unusable(cause))?;
        Ok(system)
    }

    /// Returns the test's name, which is also the folder of its runs.
    #[must_use]
    pub fn name(&self) -> String {
        format!("{}-{}", self.system, self.workload)
    }

    /// Describes the test's size: `3 nodes, 1 worker`.
    pub(crate) fn nodes_and_workers(&self) -> String {
        format!("{}, {}", counted(self.nodes, "node"), counted(self.concurrency, "worker"))
    }

    /// Returns the options of its workload.
    #[must_use]
    pub fn options(&self) -> Options {
        // An unknown system is reported by a later check.
        let system = self.system.system().ok();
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
            recovery: Some(to_std(self.recovery)),
            max_loss: self.max_loss,
            versions: system.as_ref().and_then(|system| system.versions),
            rhythm: self.burst.zip(self.lull).map(|(burst, lull)| Rhythm { burst: to_std(burst), lull: to_std(lull) }),
            no_compaction: self.no_compaction,
            maelstrom: system.and_then(|system| system.maelstrom).unwrap_or_default().load,
        }
    }

    pub(crate) fn workload_info(&self) -> Option<&'static WorkloadInfo> {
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
        let read = system::read(text, &Origin::inline(folder), |test| {
            // The client becomes a part of the system below.
            test.remove("client");

            match test.get_mut("system").map(Spanned::get_mut) {
                Some(DeValue::Table(system)) => Some(system),
                _ => None,
            }
        });
        let mut spec: TestSpec = read.map_err(|error| invalid(&error))?;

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
            spec.nodes = spec.system.system()?.nodes.usual;
        }

        if written.workload.is_none() {
            spec.workload = spec.system.usual_workload();
        }

        if written.concurrency.is_none() {
            spec.concurrency = default_concurrency(spec.nodes);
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
    pub(crate) fn lay_clients_beside(&self, file: &Path) -> anyhow::Result<()> {
        let SystemRef::Described(system) = &self.system else { return Ok(()) };
        bundled::lay_clients(&system.client, file.parent().unwrap_or(Path::new(".")))
    }

    /// Checks that the backend supports its faults, for replicas of that kind (`None` for systems that are not built
    /// in).
    ///
    /// # Errors
    /// One sentence that names the first entry that is not supported.
    pub fn check_faults(&self, backend: BackendKind, protocol: Option<ReplicaKind>) -> Result<(), Failure> {
        if self.nodes == 1 && !self.faults.is_empty() && self.faults.iter().all(FaultSelector::needs_two_nodes) {
            let sentence = "a cluster of one node cannot be partitioned: use more --nodes, or other --faults";
            return Err(Failure::BadArguments(sentence.to_owned()));
        }

        let nodes: Vec<String> = (1..=self.nodes).map(|id| format!("n{id}")).collect();
        for choice in &self.faults {
            let unknown = choice.node_names().into_iter().find(|name| !nodes.iter().any(|node| node == name));
            if let Some(name) = unknown {
                let sentence = format!("`{choice}`: unknown node `{name}`; the nodes are: {}", nodes.join(", "));
                return Err(Failure::BadArguments(sentence));
            }
            choice.check(backend, protocol).map_err(Failure::BadArguments)?;
        }

        for step in &self.script {
            step.check(backend, protocol, &nodes).map_err(Failure::BadArguments)?;
        }

        if self.record_files && backend != BackendKind::Processes {
            return Err(Failure::BadArguments(format!("`record-files` {}", backend.lacks_it())));
        }

        match &self.first_leader {
            Some(_) if backend == BackendKind::Simulation => {
                return Err(Failure::BadArguments(format!("`first-leader` {}", backend.lacks_it())));
            }
            Some(name) if !nodes.contains(name) => {
                let sentence = format!("`first-leader`: unknown node `{name}`; the nodes are: {}", nodes.join(", "));
                return Err(Failure::BadArguments(sentence));
            }
            _ => {}
        }

        // An unknown system is reported by another check.
        if let Ok(system) = self.configured_system() {
            self.check_declared(&system).map_err(Failure::BadArguments)?;
        }

        for step in &self.script {
            let unknown = step.fault.client_numbers().iter().find(|client| **client >= self.concurrency);
            if let Some(client) = unknown {
                let last = self.concurrency - 1;
                let sentence = format!("`{step}`: unknown client {client}; the clients are 0 to {last}");
                return Err(Failure::BadArguments(sentence));
            }
        }

        Ok(())
    }

    /// Checks that the system declares the roles, actions and releases that its faults need.
    fn check_declared(&self, system: &System) -> Result<(), String> {
        let roles = system.named_roles(self.nodes);
        let names: Vec<&str> =
            roles.iter().filter(|role| !role.nodes.is_empty()).map(|role| role.name.as_str()).collect();

        let drawn = self.faults.iter().map(FaultSelector::example);
        for fault in drawn.chain(self.script.iter().map(|step| step.fault.clone())) {
            fault.check_system(system)?;

            if let Some(role) = fault.role().filter(|role| !names.contains(role)) {
                let known = if names.is_empty() { "no node has one".to_owned() } else { names.join(", ") };
                return Err(format!(
                    "fault `{}`: `{role}` is not the name of a role ({known}); the other targets are {}",
                    fault.kind(),
                    fault::known_targets(fault.kind())
                ));
            }
        }
        Ok(())
    }

    /// Returns its system and its workload, if the backend supports the test. Does not check what is installed.
    ///
    /// # Errors
    /// One sentence about what is not supported.
    pub fn resolve(&self, backend: BackendKind) -> Result<(System, Workload), Failure> {
        let system = self.configured_system()?;
        if backend != BackendKind::Processes && system.used_releases().next().is_some() {
            let cause = format!("a release {}: name the system without one", backend.lacks_it());
            return Err(system.unusable(cause).into());
        }

        if backend != BackendKind::Processes && system.image.is_some() {
            return Err(system.unusable(format!("an `image` {}", backend.lacks_it())).into());
        }

        if backend != BackendKind::Processes && system.is_maelstrom() {
            return Err(system.unusable(format!("Maelstrom's protocol {}", backend.lacks_it())).into());
        }
        if let Some(own) = system.workload.as_ref().filter(|own| system.is_maelstrom() && **own != self.workload) {
            return Err(system
                .unusable(format!("its nodes are written for `{own}`, not for `{}`", self.workload))
                .into());
        }

        system.check_nodes(self.nodes)?;
        system.accept(&self.bugs)?;
        self.check_faults(backend, system.replica)?;
        self.check_leaders(system.leaders())?;

        if let Some(replica) = system.replica {
            replica.check_compiled().map_err(|left_out| Failure::BadArguments(left_out.to_string()))?;
        }
        if let Some(protocol) = system.protocol
            && let Some(feature) = protocol.missing_feature()
        {
            return Err(Failure::left_out(&format!("the client for {protocol}"), feature));
        }

        let workload = self.workload_to_run(system.client_binding())?;
        Ok((system, workload))
    }

    /// Builds its workload for a new run, which refuses a known finding that no run can have.
    pub(crate) fn workload_to_run(&self, clients: impl Into<ClientBinding>) -> Result<Workload, Failure> {
        let workload = self.workload_over(clients)?;
        for known in &self.known {
            self.check_finding(known, &workload)
                .map_err(|why| Failure::BadArguments(format!("known finding {why}")))?;
        }
        Ok(workload)
    }

    /// Checks that a run of its `workload` can have a finding of that name, or a run of another workload: suites and
    /// searches give one list of findings to all their tests.
    pub(crate) fn check_finding(&self, finding: &Finding, workload: &Workload) -> Result<(), String> {
        let fits = |other: &WorkloadInfo| {
            let clients = ClientBinding::External(vec![other.name.to_owned()], Arc::clone(&workload.connect));
            let other = registry::find(other.name, clients, &self.options());
            other.is_ok_and(|other| finding.check_name(&other.checks).is_ok())
        };
        finding.check_name(&workload.checks).or_else(|why| if registry::all().any(fits) { Ok(()) } else { Err(why) })
    }

    /// Builds its workload with these clients.
    pub(crate) fn workload_over(&self, clients: impl Into<ClientBinding>) -> Result<Workload, Failure> {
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
    pub(crate) fn warn_of_ignored_isolation(&self, system: &System, workload: &Workload) {
        if self.isolation.is_some() && system.client.is_empty() && !workload.connect.honours(ClientOption::Isolation) {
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
    pub(crate) fn preparations(&self) -> BTreeSet<Preparation> {
        let mut preparations = fault::preparations(self.kinds());
        let is_drawn = self.faults.iter().any(|choice| matches!(choice, FaultSelector::AtCall(..)));
        let is_scripted =
            self.script.iter().flat_map(Step::triggers).any(|trigger| matches!(trigger, Trigger::File(_)));
        if is_drawn || is_scripted || self.record_files {
            preparations.insert(Preparation::DiskLayer);
        }
        preparations
    }

    /// Returns the entries from which random faults are drawn.
    fn menu(&self) -> Vec<FaultSelector> {
        // A set of faults may name partitions although the cluster has one node. They are never drawn.
        let possible = self.faults.iter().filter(|choice| self.nodes > 1 || !choice.needs_two_nodes());
        match self.configured_system() {
            Ok(system) => possible.flat_map(|choice| choice.for_system(&system)).collect(),
            Err(_) => possible.cloned().collect(),
        }
    }

    /// Checks that it refers to the leader only if the system can be asked for it.
    ///
    /// # Errors
    /// One sentence that names the first entry that does.
    pub fn check_leaders(&self, leaders: LeaderDiscovery) -> Result<(), Failure> {
        if leaders == LeaderDiscovery::Known {
            return Ok(());
        }

        let menu = self.menu();
        let choices = self.faults.iter().chain(&menu).filter(|choice| choice.needs_leader()).map(ToString::to_string);
        let steps = self.script.iter().filter(|step| step.needs_leader()).map(ToString::to_string);
        let options =
            [("first-leader", self.first_leader.is_some()), ("leader-changes", self.require.leader_changes > 0)];
        let options = options.into_iter().filter(|(_, is_given)| *is_given).map(|(name, _)| name.to_owned());
        let Some(entry) = choices.chain(steps).chain(options).next() else { return Ok(()) };

        let system = &self.system;
        let is_leaderless = system.replica().is_some_and(|replica| !replica.info().has_leader);
        Err(Failure::BadArguments(if is_leaderless {
            format!("`{entry}` needs a leader, and `{system}` has none: name other targets")
        } else {
            format!(
                "`{entry}` needs the leader, and grudge cannot ask `{system}` for it: \
                 add a `[leader]` table to its file"
            )
        }))
    }

    /// Returns the nemesis's schedule: the script if there is one, otherwise random faults.
    #[must_use]
    pub fn scheduler(&self, protocol: Option<ReplicaKind>, leaders: LeaderDiscovery) -> FaultScheduler {
        if self.script.is_empty() {
            let info = self.workload_info();
            let takes_locks = info.is_some_and(|info| info.takes_locks);
            let detection = info.and_then(|info| info.detection_time(self.nodes));

            let outline = Outline { nodes: self.nodes, is_built_in: protocol.is_some(), ttl: to_std(self.ttl) };

            let generator = FaultGenerator::new(self.seed, &self.menu(), protocol, leaders).with_locks(takes_locks);
            let generator = generator.with_nodes(self.nodes).with_episodes(self.seed, outline);
            FaultScheduler::planned(generator.with_times(self.fault_gap, self.fault_hold).with_detection(detection))
        } else {
            FaultScheduler::scripted(&self.script)
        }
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
