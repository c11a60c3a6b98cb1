//! The options of a test. No other file lists them.
//!
//! An option has a value in [`TestSpec`], whose fields are the keys of a test file. It is changed through
//! [`Overrides`], whose fields are at once the flags of `grudge test` and `grudge sim`, the keys of `set` in a suite
//! file, and the keys of a hunt's scenario. [`TestSpec::arguments`] turns the values back into flags, for the command
//! that reproduces a test.
//!
//! To add an option, give both structs a field. The compiler then asks for its default, for the way in which it is
//! applied, and for its flag. If not every value is valid, add its range to [`TestSpec::check`].

use std::str::FromStr;

use clap::Args;
use grudge_checkers::transactions::Isolation;
use grudge_cluster::fault::BackendKind;
use grudge_console::exit::Failure;
use grudge_console::heading;
use grudge_console::names::{quoted, value_name};
use grudge_nemesis::{FaultSelector, FaultSet, Step, TimeRange, unrolled};
use grudge_nodes_core::replica::bugs::Bug;
#[cfg(feature = "schema")]
use grudge_store::schema;
use grudge_system::{ParameterValues, SystemRef, Version};
use grudge_workloads::client::{ClientOptions, SqlIsolation};
use grudge_workloads::workload::MaxLoss;
use jiff::SignedDuration;
use serde::{Deserialize, Serialize};

use super::assignments::Assignments;
use super::require::Require;
use super::workers::Workers;
use super::{fresh_seed, parse_duration};
use crate::finding::Finding;

/// The minimum of the default number of workers: fewer seldom access a key concurrently.
const MIN_DEFAULT_WORKERS: usize = 6;
/// The maximum number of nodes.
const MAX_NODES: usize = 64;
/// The maximum number of processors of a simulated machine.
const MAX_PROCESSORS: u32 = 64;
/// The maximum number of workers.
const MAX_WORKERS: usize = 10_000;
/// The maximum number of keys: more, all in use at once, would take much memory, and no two clients would share one.
const MAX_KEYS: usize = 100_000;
/// The maximum rate in operations per second; no machine reaches it, and `max` means no limit.
const MAX_RATE: f64 = 1_000_000.0;
/// The maximum of every duration.
const MAX_DURATION: SignedDuration = SignedDuration::from_hours(24 * 30);

/// A resolved test, as `test.toml` holds it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct TestSpec {
    /// A built-in system or a path relative to this file, optionally with `@VERSION`, or a table with a system's keys.
    /// Required.
    pub system: SystemRef,
    /// The release to which the fault `upgrade` moves nodes; the system's `[upgrade]` if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade_to: Option<Version>,
    /// The values that it chooses for parameters of the system.
    #[serde(default, skip_serializing_if = "ParameterValues::is_empty")]
    pub parameters: ParameterValues,
    /// Findings that are reported, but do not decide the verdict.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub known: Vec<Finding>,
    /// The workload (default: the system's).
    #[serde(default = "SystemRef::common_workload")]
    pub workload: String,
    /// The level that transactions ask for; serializable if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<schema::Words<SqlIsolation>>"))]
    pub isolation: Option<SqlIsolation>,
    /// The level that transactions have to satisfy; the one that their isolation promises if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<grudge_system::level_schema::Level>"))]
    pub consistency: Option<Isolation>,
    /// Set if clients make the planted mistake of their recipe.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub misuse: bool,
    /// The acknowledged writes that a fault may take away; none if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub max_loss: Option<MaxLoss>,
    /// The least size of a stored value in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value_size: Option<usize>,
    /// Set if operations that only read go to the client's own node, even if that is a standby.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub local_reads: bool,
    /// Set if a client takes its session to another node when its connection is lost.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub resume: bool,
    /// Set if clients leave compaction to the system.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub no_compaction: bool,
    /// The length of a phase with operations; only together with `lull`.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        serialize_with = "jiff::fmt::serde::duration::friendly::compact::optional"
    )]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub burst: Option<SignedDuration>,
    /// The length of the quiet phase after each burst.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        serialize_with = "jiff::fmt::serde::duration::friendly::compact::optional"
    )]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub lull: Option<SignedDuration>,
    /// The time of a fault after which only one operation a second begins, until a fault begins or ends.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        serialize_with = "jiff::fmt::serde::duration::friendly::compact::optional"
    )]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub fade: Option<SignedDuration>,
    /// The random faults, as in `--faults`: `["kill:leader", "pause"]` or `["usual"]`.
    ///
    /// Without them or a script, the run has no faults.
    #[serde(default)]
    pub faults: Vec<FaultSelector>,
    /// The duration of a random fault; 2 to 5 s if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault_hold: Option<TimeRange>,
    /// The pause between two random faults; 1 to 3 s if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fault_gap: Option<TimeRange>,
    /// The node that must lead when the run begins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_leader: Option<String>,
    /// Enabled planted bugs.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<schema::OpenWords<Bug>>"))]
    pub bugs: Vec<Bug>,
    /// Number of nodes. A file may omit it, see [`TestSpec::parse`].
    #[serde(default)]
    pub nodes: usize,
    /// Number of concurrent clients.
    ///
    /// Client i uses node i modulo the number of nodes. A file may omit it, too.
    #[serde(default)]
    #[cfg_attr(feature = "schema", schemars(with = "super::workers::WrittenWorkers"))]
    pub concurrency: usize,
    /// Number of processors of each node in a simulation of programs; the seed chooses one or two if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub processors: Option<u32>,
    /// Number of keys (registers, locks) in use at a time; the workload decides if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keys: Option<usize>,
    /// Operations per second over all clients; unlimited if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<f64>,
    /// The seed of all random choices, 0 to 2⁶³ − 1 (default: random).
    #[serde(default = "fresh_seed")]
    pub seed: u64,
    /// The seed of the start of the cluster; `seed` if absent. Simulated programs start only once for tests that share it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_seed: Option<u64>,
    /// Duration of the main phase.
    #[serde(default = "defaults::time", serialize_with = "jiff::fmt::serde::duration::friendly::compact::required")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub time: SignedDuration,
    /// Timeout of an operation, which is then recorded as `info`.
    #[serde(default = "defaults::timeout", serialize_with = "jiff::fmt::serde::duration::friendly::compact::required")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub timeout: SignedDuration,
    /// Time to live of sessions and leases.
    #[serde(default = "defaults::ttl", serialize_with = "jiff::fmt::serde::duration::friendly::compact::required")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub ttl: SignedDuration,
    /// The time without progress, after the final heal, after which the system has not recovered.
    #[serde(
        default = "defaults::recovery",
        serialize_with = "jiff::fmt::serde::duration::friendly::compact::required"
    )]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub recovery: SignedDuration,
    /// The longest time for which a script goes on after `time`, on real processes; a minute if absent.
    #[serde(
        default,
        skip_serializing_if = "Option::is_none",
        serialize_with = "jiff::fmt::serde::duration::friendly::compact::optional"
    )]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub overtime: Option<SignedDuration>,
    /// Ends the run at the first violation that is seen while it runs.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fail_fast: bool,
    /// Records the nodes' file operations in `files.csv`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub record_files: bool,
    /// Successful operations without which the verdict is `unknown`.
    #[serde(default, skip_serializing_if = "Require::is_usual")]
    pub require: Require,
    /// The steps of a script, instead of `faults`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub script: Vec<Step>,
}

/// Changes to the options of a test; an absent one keeps its value. A field's comment is the help text of its flag.
///
/// System, workload, faults and seed are not among them. They say which test is meant, and every source has a form of
/// its own for them, such as the lists of a suite's matrix.
///
/// The fields are in the order in which an error lists the keys, and `display_order` is that of the help text.
#[derive(Clone, Debug, Default, PartialEq, Args, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Overrides {
    /// Number of nodes, 1 to 64 [default: the system's own, mostly 5, or the number of hosts]
    #[arg(long, value_name = "N", value_parser = parse_nodes, help_heading = heading::SYSTEM)]
    pub nodes: Option<usize>,
    /// Number of processors of each node in a simulation of programs, 1 to 64 [default: 1 or 2, by the seed]
    #[arg(long, value_name = "N", help_heading = heading::SYSTEM)]
    pub processors: Option<u32>,
    /// The seed of all random choices until the cluster is ready [default: that of the test]
    #[arg(long, value_name = "N", help_heading = heading::SYSTEM)]
    pub start_seed: Option<u64>,
    /// A fixed number of workers, for programs. Files and the command line set `workers`.
    #[arg(skip)]
    #[serde(skip)]
    pub concurrency: Option<usize>,
    /// Number of concurrent clients, at most 10000, spread evenly over the nodes; 3n means 3 for each node
    /// [default: 2n, at least 6]
    #[arg(id = "concurrency", long = "concurrency", value_name = "C", help_heading = heading::LOAD, display_order = 7)]
    #[serde(rename = "concurrency")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<super::workers::WrittenWorkers>"))]
    pub workers: Option<Workers>,
    /// Number of keys (registers, locks, …) in use at a time, at most 100000 [default: depends on the workload]
    #[arg(long, value_name = "K", help_heading = heading::LOAD, display_order = 8)]
    pub keys: Option<usize>,
    /// Operations per second over all clients, at most 1000000, or `max` for no limit [default: 200; in simulation 20,
    /// for state machines 100]
    #[arg(long, value_name = "R", allow_negative_numbers = true, help_heading = heading::LOAD, display_order = 6)]
    pub rate: Option<Rate>,
    /// How long to run operations and inject faults, as in 30s or 5m30s [default: 30s]
    #[arg(long, value_name = "T", value_parser = parse_duration, help_heading = heading::LOAD, display_order = 5)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub time: Option<SignedDuration>,
    /// Timeout of an operation, which is then recorded as `info` (indeterminate) [default: 2s]
    #[arg(long, value_name = "T", value_parser = parse_duration, help_heading = heading::LOAD, display_order = 9)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub timeout: Option<SignedDuration>,
    /// Time to live of the clients' sessions and leases [default: 4s]
    #[arg(long, value_name = "T", value_parser = parse_duration, help_heading = heading::LOAD, display_order = 10)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub ttl: Option<SignedDuration>,
    /// After the last fault, the time without progress after which the system has not recovered [default: 30s]
    #[arg(long, value_name = "T", value_parser = parse_duration, help_heading = heading::FAULTS)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub recovery: Option<SignedDuration>,
    /// How long a script may go on after --time to finish its steps (not for state machines) [default: 1m]
    #[arg(long, value_name = "T", value_parser = parse_duration, help_heading = heading::FAULTS)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub overtime: Option<SignedDuration>,
    /// How long a random fault lasts, as in 10s or 10s..20s; make it longer than the system's election timeout
    /// [default: 2s..5s]
    #[arg(long, value_name = "T", help_heading = heading::FAULTS)]
    pub fault_hold: Option<TimeRange>,
    /// The pause between two random faults, as in 5s or 0s..500ms [default: 1s..3s]
    #[arg(long, value_name = "T", help_heading = heading::FAULTS)]
    pub fault_gap: Option<TimeRange>,
    /// Make this node the leader before the run begins, as in n5 (not for state machines)
    #[arg(long, value_name = "NODE", help_heading = heading::FAULTS)]
    pub first_leader: Option<String>,
    /// The isolation level that transactions ask for: read-uncommitted, read-committed, repeatable-read, snapshot or
    /// serializable [default: the system's own, mostly serializable]
    #[arg(long, value_name = "LEVEL", help_heading = heading::LOAD, display_order = 2)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<schema::Words<SqlIsolation>>"))]
    pub isolation: Option<SqlIsolation>,
    /// The level that transactions are checked against, such as strict-serializable [default: what --isolation
    /// promises]
    #[arg(long, value_name = "LEVEL", help_heading = heading::LOAD, display_order = 3)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<grudge_system::level_schema::Level>"))]
    pub consistency: Option<Isolation>,
    /// Let the clients of a recipe make its planted mistake (see `grudge list workloads`)
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    #[arg(hide_possible_values = true, help_heading = heading::LOAD, display_order = 4)]
    pub misuse: Option<bool>,
    /// Allow the loss of writes that were acknowledged at most so long before a fault, as in 2s, or of `any` [default:
    /// no write may be lost]
    #[arg(long, value_name = "T", help_heading = heading::LOAD, display_order = 12)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub max_loss: Option<MaxLoss>,

    /// Pad each stored value to so many bytes, at most 80000
    #[arg(long, value_name = "BYTES", help_heading = heading::LOAD, display_order = 12)]
    pub value_size: Option<usize>,

    /// Send operations that only read to the client's own node, even if that is a standby or a replica
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    #[arg(hide_possible_values = true, help_heading = heading::LOAD, display_order = 12)]
    pub local_reads: Option<bool>,

    /// Let the clients of a recipe take their ZooKeeper session to another node when their connection is lost
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    #[arg(hide_possible_values = true, help_heading = heading::LOAD, display_order = 12)]
    pub resume: Option<bool>,

    /// Leave compaction to the system, in the workload `watch`
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    #[arg(hide_possible_values = true, help_heading = heading::LOAD, display_order = 12)]
    pub no_compaction: Option<bool>,

    /// Run operations in bursts of this length, each followed by --lull
    #[arg(long, value_name = "T", value_parser = parse_duration, help_heading = heading::LOAD, display_order = 13)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub burst: Option<SignedDuration>,

    /// The length of the quiet phase after each burst
    #[arg(long, value_name = "T", value_parser = parse_duration, help_heading = heading::LOAD, display_order = 14)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub lull: Option<SignedDuration>,

    /// Once a fault has lasted so long, run only one operation a second until a fault begins or ends
    #[arg(long, value_name = "T", value_parser = parse_duration, help_heading = heading::LOAD, display_order = 15)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<String>"))]
    pub fade: Option<SignedDuration>,

    /// End the run at the first violation that is seen while it runs
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    #[arg(hide_possible_values = true)]
    pub fail_fast: Option<bool>,
    /// Write the calls by which nodes change their files to files.csv, as a script's triggers name them
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_name = "BOOL")]
    #[arg(hide_possible_values = true, help_heading = heading::FAULTS)]
    pub record_files: Option<bool>,
    /// Successful operations without which the verdict is unknown: `ok=N` in all, `ok-during-faults=N` while a fault is
    /// in force, `leader-changes=N` for as many elections [default: ok=10]
    #[arg(long, value_name = "FLOOR", help_heading = heading::LOAD, display_order = 11)]
    pub require: Option<Require>,
    /// Enable a planted bug in the nodes of a built-in replica (see `grudge list bugs`); can be repeated
    #[arg(long = "bug", value_name = "B", hide_possible_values = true, help_heading = heading::SYSTEM)]
    #[cfg_attr(feature = "schema", schemars(with = "Option<Vec<schema::OpenWords<Bug>>>"))]
    pub bugs: Option<Vec<Bug>>,
    /// Run this release of the system, which is installed if necessary; the same as SYSTEM@VERSION
    #[arg(long, value_name = "VERSION", help_heading = heading::SYSTEM)]
    pub release: Option<Version>,
    /// The release to which the fault `upgrade` moves nodes
    #[arg(long, value_name = "VERSION", help_heading = heading::SYSTEM)]
    pub upgrade_to: Option<Version>,
    #[command(flatten)]
    #[serde(default)]
    pub parameters: Assignments,
    /// Report this finding without failing for it: its name in a summary, or that of a check; can be repeated
    #[arg(long, value_name = "FINDING")]
    #[serde(default)]
    pub known: Vec<Finding>,
}

impl Overrides {
    /// Sets the options that are given.
    pub fn apply_to(&self, spec: &mut TestSpec) {
        // The pattern names every field, so that none can be forgotten.
        let Overrides {
            nodes,
            processors,
            start_seed,
            concurrency,
            workers,
            keys,
            rate,
            time,
            timeout,
            ttl,
            recovery,
            overtime,
            isolation,
            consistency,
            misuse,
            max_loss,
            value_size,
            local_reads,
            resume,
            no_compaction,
            burst,
            lull,
            fade,
            fail_fast,
            record_files,
            require,
            fault_hold,
            fault_gap,
            ref first_leader,
            ref bugs,
            ref release,
            ref upgrade_to,
            ref parameters,
            ref known,
        } = *self;

        spec.nodes = nodes.unwrap_or(spec.nodes);
        spec.concurrency = workers.map(|workers| workers.count(spec.nodes)).or(concurrency).unwrap_or(spec.concurrency);
        spec.processors = processors.or(spec.processors);
        spec.start_seed = start_seed.or(spec.start_seed);
        spec.keys = keys.or(spec.keys);
        spec.rate = rate.map_or(spec.rate, Rate::limit);
        spec.time = time.unwrap_or(spec.time);
        spec.timeout = timeout.unwrap_or(spec.timeout);
        spec.ttl = ttl.unwrap_or(spec.ttl);
        spec.recovery = recovery.unwrap_or(spec.recovery);
        spec.overtime = overtime.or(spec.overtime);
        spec.isolation = isolation.or(spec.isolation);
        spec.consistency = consistency.or(spec.consistency);
        spec.misuse = misuse.unwrap_or(spec.misuse);
        spec.max_loss = max_loss.or(spec.max_loss);
        spec.value_size = value_size.or(spec.value_size);
        spec.local_reads = local_reads.unwrap_or(spec.local_reads);
        spec.resume = resume.unwrap_or(spec.resume);
        spec.no_compaction = no_compaction.unwrap_or(spec.no_compaction);
        spec.burst = burst.or(spec.burst);
        spec.lull = lull.or(spec.lull);
        spec.fade = fade.or(spec.fade);
        spec.fail_fast = fail_fast.unwrap_or(spec.fail_fast);
        spec.record_files = record_files.unwrap_or(spec.record_files);
        spec.require = require.unwrap_or(spec.require);
        spec.fault_hold = fault_hold.or(spec.fault_hold);
        spec.fault_gap = fault_gap.or(spec.fault_gap);
        spec.first_leader = first_leader.clone().or(spec.first_leader.take());

        spec.upgrade_to = upgrade_to.clone().or(spec.upgrade_to.take());
        spec.parameters.extend(parameters.values());
        spec.known.extend(known.iter().cloned());
        spec.known.sort();
        spec.known.dedup();
        if let Some(release) = release {
            spec.system = spec.system.at_release(release);
        }

        // An empty list counts as an absent one: it does not disable the bugs of a test.
        if let Some(bugs) = bugs.as_ref().filter(|bugs| !bugs.is_empty()) {
            spec.bugs.clone_from(bugs);
        }
    }

    /// Returns true if they choose the number of workers.
    pub fn has_concurrency(&self) -> bool {
        self.concurrency.is_some() || self.workers.is_some()
    }

    /// Returns the duration of the main phase that they give to a test with the default one.
    pub fn time(&self) -> SignedDuration {
        self.time.unwrap_or_else(defaults::time)
    }

    /// Returns the duration of the main phase, if it is given.
    pub fn given_time(&self) -> Option<SignedDuration> {
        self.time
    }

    /// Returns the first given setting that the scenario of a hunt may not have. A hunt enables the bug itself, and its
    /// control runs must be valid under the default checks.
    pub fn refused_in_hunts(&self) -> Option<&'static str> {
        let settings = [
            ("bugs", self.bugs.is_some()),
            ("isolation", self.isolation.is_some()),
            ("consistency", self.consistency.is_some()),
            ("misuse", self.misuse.is_some()),
            ("max-loss", self.max_loss.is_some()),
            ("fail-fast", self.fail_fast.is_some()),
            ("require", self.require.is_some()),
            ("known", !self.known.is_empty()),
            ("rate = \"max\"", self.rate == Some(Rate::Unlimited(Max::Max))),
        ];
        settings.into_iter().find_map(|(setting, is_given)| is_given.then_some(setting))
    }
}

impl TestSpec {
    /// Returns a test without faults, with the defaults that depend neither on the system nor on the backend.
    pub fn new(system: SystemRef, workload: String, nodes: usize, seed: u64) -> TestSpec {
        TestSpec {
            system,
            upgrade_to: None,
            parameters: ParameterValues::new(),
            known: Vec::new(),
            workload,
            isolation: None,
            consistency: None,
            misuse: false,
            max_loss: None,
            value_size: None,
            local_reads: false,
            resume: false,
            no_compaction: false,
            burst: None,
            lull: None,
            fade: None,
            faults: Vec::new(),
            fault_hold: None,
            fault_gap: None,
            first_leader: None,
            bugs: Vec::new(),
            nodes,
            processors: None,
            concurrency: default_concurrency(nodes),
            keys: None,
            rate: None,
            seed,
            start_seed: None,
            time: defaults::time(),
            timeout: defaults::timeout(),
            ttl: defaults::ttl(),
            recovery: defaults::recovery(),
            overtime: None,
            fail_fast: false,
            record_files: false,
            require: Require::default(),
            script: Vec::new(),
        }
    }

    /// Returns the default test of a system, with the system's default number of nodes if `nodes` is absent.
    #[must_use]
    pub fn usual(system: SystemRef, nodes: Option<usize>, seed: u64, backend: BackendKind) -> TestSpec {
        let nodes = nodes.unwrap_or_else(|| system.node_counts().usual);
        let faults = FaultSet::Usual.choices(backend, system.replica());
        let workload = system.usual_workload();
        let rate = match backend {
            BackendKind::Processes | BackendKind::Hosts => 200.0,
            BackendKind::Simulation => 100.0,
            // Waiting is free there, and computing is not.
            BackendKind::Programs => 20.0,
        };

        TestSpec { faults, rate: Some(rate), ..TestSpec::new(system, workload, nodes, seed) }
    }

    /// Checks its numbers.
    ///
    /// # Errors
    /// One sentence about the first that is out of range.
    pub fn check(&self) -> Result<(), Failure> {
        let invalid = |sentence: String| Err(Failure::BadArguments(sentence));

        if !(1..=MAX_NODES).contains(&self.nodes) {
            return invalid(format!("the number of nodes must be 1 to {MAX_NODES}, not {}", self.nodes));
        }

        check_processors(self.processors)?;

        let workers = self.concurrency;
        if !(1..=MAX_WORKERS).contains(&workers) {
            return invalid(format!("the number of clients (concurrency) must be 1 to {MAX_WORKERS}, not {workers}"));
        }

        if let Some(keys) = self.keys.filter(|keys| !(1..=MAX_KEYS).contains(keys)) {
            return invalid(format!("the number of keys must be 1 to {MAX_KEYS}, not {keys}"));
        }

        // The seed is written to `test.toml`, and the integers of TOML are signed.
        if let Some(seed) = self.start_seed.into_iter().chain([self.seed]).find(|seed| i64::try_from(*seed).is_err()) {
            return invalid(format!("the seed must be at most {}, not {seed}", i64::MAX));
        }

        // The negation refuses NaN, too.
        if self.rate.is_some_and(|rate| !(rate > 0.0 && rate <= MAX_RATE)) {
            return invalid(format!("the rate (operations per second) must be above 0 and at most {MAX_RATE}"));
        }

        if !self.script.is_empty() && !self.faults.is_empty() {
            let sentence = "`[[script]]` and `faults` cannot be combined: remove one, or write `faults = []`";
            return invalid(sentence.to_owned());
        }

        unrolled(&self.script).map_err(Failure::BadArguments)?;

        if let Some(size) = self.value_size.filter(|size| !(1..=ClientOptions::MAX_VALUE_SIZE).contains(size)) {
            return invalid(format!("`value-size` must be 1 to {} bytes, not {size}", ClientOptions::MAX_VALUE_SIZE));
        }

        if self.burst.is_some() != self.lull.is_some() {
            return invalid("`burst` and `lull` need each other, as in --burst 1s --lull 5s".to_owned());
        }

        let rhythm = self.burst.zip(self.lull).into_iter().flat_map(|(burst, lull)| [("burst", burst), ("lull", lull)]);
        let durations =
            [("time", self.time), ("timeout", self.timeout), ("ttl", self.ttl), ("recovery", self.recovery)];
        for (name, duration) in durations.into_iter().chain(rhythm).chain(self.fade.map(|fade| ("fade", fade))) {
            if !duration.is_positive() || duration > MAX_DURATION {
                return invalid(format!("`{name}` must be above 0 and at most 30 days, not {duration:#}"));
            }
        }

        if let Some(overtime) = self.overtime.filter(|overtime| overtime.is_negative() || *overtime > MAX_DURATION) {
            return invalid(format!("`overtime` must be 0 to 30 days, not {overtime:#}"));
        }

        Ok(())
    }

    /// Returns the longest time for which its script goes on after `time`.
    pub fn max_overtime(&self) -> SignedDuration {
        if self.script.is_empty() { SignedDuration::ZERO } else { self.overtime.unwrap_or_else(defaults::overtime) }
    }

    /// Returns the flags that reproduce this test, quoted for a shell. They follow the name of its system, or that of
    /// its file if it has a script.
    pub fn arguments(&self) -> String {
        self.flags().words.join(" ")
    }

    /// Returns the flags that make this test of another.
    pub fn arguments_beyond(&self, other: &TestSpec) -> String {
        let own = self.flags().words;
        let others = other.flags().words;

        let added = own.iter().filter(|word| !others.contains(word)).cloned();
        let is_switch = |word: &&String| !word.contains(' ');
        let cleared = others.iter().filter(is_switch).filter(|word| !own.contains(word));
        added.chain(cleared.map(|word| format!("{word}=false"))).collect::<Vec<_>>().join(" ")
    }

    fn flags(&self) -> Arguments {
        // The pattern names every field, so that none can be forgotten.
        let TestSpec {
            system,
            upgrade_to,
            parameters,
            known,
            workload,
            isolation,
            consistency,
            misuse,
            max_loss,
            value_size,
            local_reads,
            resume,
            no_compaction,
            burst,
            lull,
            fade,
            faults,
            fault_hold,
            fault_gap,
            first_leader,
            bugs,
            nodes,
            processors,
            concurrency,
            keys,
            rate,
            seed,
            start_seed,
            time,
            timeout,
            ttl,
            recovery,
            overtime,
            fail_fast,
            record_files,
            require,
            script,
        } = self;

        let mut line = Arguments::default();
        line.values("release", system.release());
        line.values("upgrade-to", upgrade_to);
        line.values("set", parameters.iter().map(|(name, value)| format!("{name}={value}")));
        line.values("known", known);
        line.value("workload", workload);
        line.values("isolation", isolation);
        line.values("consistency", consistency);
        line.values("max-loss", max_loss);
        line.values("value-size", value_size);

        // `--faults` would replace the script of the file.
        if script.is_empty() {
            let faults: Vec<String> = faults.iter().map(ToString::to_string).collect();
            line.value("faults", if faults.is_empty() { "none".to_owned() } else { faults.join(",") });
        }

        line.values("fault-hold", fault_hold);
        line.values("fault-gap", fault_gap);
        line.values("first-leader", first_leader);
        line.value("nodes", nodes);
        line.values("processors", processors);
        line.value("concurrency", concurrency);
        line.values("keys", keys);
        line.value("rate", rate.map_or_else(|| "max".to_owned(), |rate| rate.to_string()));
        line.duration("time", *time);
        if let Some((burst, lull)) = burst.zip(*lull) {
            line.duration("burst", burst);
            line.duration("lull", lull);
        }
        if let Some(fade) = fade {
            line.duration("fade", *fade);
        }
        line.duration("timeout", *timeout);
        line.duration("ttl", *ttl);
        line.duration("recovery", *recovery);
        if let Some(overtime) = overtime.filter(|_| !script.is_empty()) {
            line.duration("overtime", overtime);
        }
        line.values("bug", bugs.iter().map(value_name));
        if !require.is_usual() {
            line.value("require", require);
        }
        line.value("seed", seed);
        line.values("start-seed", start_seed);
        line.flag("misuse", *misuse);
        line.flag("local-reads", *local_reads);
        line.flag("resume", *resume);
        line.flag("no-compaction", *no_compaction);
        line.flag("fail-fast", *fail_fast);
        line.flag("record-files", *record_files);
        line
    }
}

/// The time after which a client gives a call up, unless a test says otherwise.
pub const USUAL_TIMEOUT: SignedDuration = SignedDuration::from_secs(2);

/// Defaults that do not depend on the system.
pub(super) mod defaults {
    use jiff::SignedDuration;

    pub(super) fn time() -> SignedDuration {
        SignedDuration::from_secs(30)
    }

    pub(super) fn timeout() -> SignedDuration {
        super::USUAL_TIMEOUT
    }

    pub fn ttl() -> SignedDuration {
        SignedDuration::from_secs(4)
    }

    pub(super) fn overtime() -> SignedDuration {
        SignedDuration::from_secs(60)
    }

    pub fn recovery() -> SignedDuration {
        SignedDuration::from_secs(30)
    }
}

/// Refuses a number of processors that no simulated machine can have.
pub fn check_processors(processors: Option<u32>) -> Result<(), Failure> {
    match processors.filter(|count| !(1..=MAX_PROCESSORS).contains(count)) {
        Some(count) => {
            Err(Failure::BadArguments(format!("the number of processors must be 1 to {MAX_PROCESSORS}, not {count}")))
        }
        None => Ok(()),
    }
}

/// Returns the default number of workers: two per node, and at least [`MIN_DEFAULT_WORKERS`].
pub(super) fn default_concurrency(nodes: usize) -> usize {
    (2 * nodes).max(MIN_DEFAULT_WORKERS)
}

/// Parses the number of nodes, for which Jepsen has their names.
fn parse_nodes(text: &str) -> Result<usize, &'static str> {
    text.parse().map_err(|_| "expected a number such as 3; to run nodes on other machines, name those with --hosts")
}

/// A rate as users write it: a number of operations per second, or `max`.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(untagged, expecting = "`rate` is a number of operations per second, or \"max\"")]
pub enum Rate {
    PerSecond(f64),
    Unlimited(Max),
}

/// The word `max`.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "lowercase")]
pub enum Max {
    Max,
}

impl Rate {
    /// Returns the limit in operations per second, if there is one.
    fn limit(self) -> Option<f64> {
        match self {
            Rate::PerSecond(rate) => Some(rate),
            Rate::Unlimited(Max::Max) => None,
        }
    }
}

impl FromStr for Rate {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Rate, Self::Err> {
        if text == "max" {
            return Ok(Rate::Unlimited(Max::Max));
        }
        text.parse().map(Rate::PerSecond).map_err(|_| "expected a number of operations per second, or `max`")
    }
}

/// The flags of a command line that is being written.
#[derive(Default)]
struct Arguments {
    words: Vec<String>,
}

impl Arguments {
    fn value(&mut self, name: &str, value: impl ToString) {
        self.words.push(format!("--{name} {}", quoted(&value.to_string())));
    }

    /// Adds the flag once for each value, and so not at all for `None`.
    fn values(&mut self, name: &str, values: impl IntoIterator<Item: ToString>) {
        for value in values {
            self.value(name, value);
        }
    }

    /// Adds a duration as one word: `1m30s`.
    fn duration(&mut self, name: &str, duration: SignedDuration) {
        self.value(name, format!("{duration:#}").replace(' ', ""));
    }

    fn flag(&mut self, name: &str, is_set: bool) {
        if is_set {
            self.words.push(format!("--{name}"));
        }
    }
}
