//! Descriptions of systems under test, which say how one node is started. The built-in ones are `nodes/systems/*.toml`.
//!
//! A node is started by a command line with environment variables, after the listed files were written. All of these
//! are texts with placeholders:
//!
//! | placeholder | becomes |
//! |---|---|
//! | `{grudge}` | the path of this binary |
//! | `{id}` `{ip}` `{seed}` | the node's number, address and seed |
//! | `{first-ip}` | the address of the first node |
//! | `{majority}` | the number of nodes in a majority |
//! | `{data}` | the node's data folder, for all that must survive a restart |
//! | `{home}` | the folder with the node's data and log, and for its configuration |
//! | `{events}` | the file in which a built-in replica records events |
//! | `{here}` | the folder of the file that describes the system |
//! | `{peers}` | `each-peer` for every node, with `{peer-id}` and `{peer-ip}`: as separate arguments, or joined by `join-peers` |
//! | `{later}` | the text `later` on every node but the first, and nothing there |
//! | `{env:NAME}` | the value of that environment variable, which is never written to files |
//! | `{set:NAME}` | the value of that parameter |
//! | `{release:version}` `{release:folder}` | the release, and the folder of its first package; nothing without one |
//! | `{release:processor}` | the processor of this machine, as `uname -m` prints it |
//! | `{other-ip}` (in actions) | the address of another node, the next one with each attempt |
//! | `{brace}` | an opening brace that begins no placeholder |
//! | `{bugs}` (a whole argument) | `each-bug` for every enabled planted bug, with `{bug}` |
//!
//! A file with `like = "etcd"` takes every key that it omits from that system, or from another file.
//!
//! `load.rs` reads a description and refuses its mistakes, each with its line. Later code borrows the result through
//! [`SystemRef::description`], and parses nothing again.
//!
//! A [`System`] has the keys of the file. What follows from them is asked of the type for that subject:
//!
//! | type | tells |
//! |---|---|
//! | [`Roles`] | which node has which role, and in which order they start |
//! | [`Releases`] | which releases exist, and their packages |
//! | [`Parameters`] | the value of each setting |
//! | [`Values`] | what the placeholders become that are the same on all nodes |
//! | [`NodeLaunch`] | how one node is started |
//! | [`Clients`] | how workers talk to the nodes |
//! | [`Installation`] | what has to be on this machine |
//! | [`Publication`] | what others may see of the description |
#![allow(missing_docs, reason = "most items are public only for the other crates of the harness")]

mod action;
mod backup;
mod clients;
pub mod compose;
mod error;
mod fatal_lines;
mod image;
mod installation;
mod launch;
#[cfg(feature = "schema")]
pub mod level_schema;
mod like;
mod line_program;
mod listed_names;
mod load;
mod maelstrom;
mod mistake;
mod need;
mod node_context;
mod node_counts;
mod option_secrets;
pub mod own_fault;
mod parameter;
mod placeholder;
mod planner;
mod programs;
mod promises;
mod publication;
mod release;
mod release_source;
mod role;
mod roles;
mod secrets;
mod service;
mod shell;
mod source;
mod system_ref;
mod template;
mod texts;
mod values;
mod version;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

pub use action::{FILL_ACTION, MEMBER_ACTION, NodeCall, NodeRequest, OTHER_IP, SystemAction};
pub use backup::BackupProcedure;
pub use clients::{ClientKind, Clients, LeaderDiscovery};
pub use error::SystemError;
pub use fatal_lines::{LinePattern, is_runtime_report, shows_undefined_behaviour};
use grudge_checkers_core::assumptions::VersionScope;
use grudge_checkers_core::transactions::isolation::Isolation;
use grudge_clients::Protocol;
use grudge_clients::http::HttpBinding;
use grudge_clients::{Leader, Login, SqlIsolation, Tls};
use grudge_console::exit::Failure;
use grudge_console::names::value_name;
pub use grudge_console::secret_mask::SecretMask;
use grudge_console::text::escaped;
use grudge_nodes_core::kind::ReplicaKind;
use grudge_nodes_core::replica::bugs::Bug;
use grudge_packages::ImageName;
#[cfg(feature = "schema")]
use grudge_store::schema;
pub use image::MountedPath;
pub use installation::Installation;
use jiff::fmt::serde::unsigned_duration::friendly::compact;
pub use launch::NodeLaunch;
pub use like::Origin;
pub use line_program::{LineError, LineProgram};
pub use load::read;
pub use maelstrom::{LatencyDistribution, Limit, Limits, MaelstromOptions, Topology};
pub use mistake::Mistake;
pub use need::Need;
pub use node_context::NodeContext;
use node_context::substitute_plain;
pub use node_counts::NodeCounts;
pub use parameter::{Parameter, ParameterValue, ParameterValues, Parameters};
pub use promises::{Promise, Promises};
pub use publication::{NodeStart, Publication};
pub use release::Release;
pub use release_source::{ReleaseSource, Releases};
pub use role::{NodeRange, NodeRole};
pub use roles::{NamedRole, Roles};
use secrets::Secrets;
use serde::de::{Deserializer, Error as _};
use serde::{Deserialize, Serialize};
pub use service::{NO_PORT, RestartPolicy, Service};
pub use source::{SourceFile, replace_folder};
pub use system_ref::{SystemRef, is_path};
pub use template::SystemTemplate;
pub use values::Values;
pub use version::Version;

pub use self::listed_names::Tolerates;

/// Default of [`System::patience`].
const DEFAULT_START_TIMEOUT: Duration = Duration::from_secs(30);

/// A system that can be tested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct System {
    /// The system's name, of letters, digits, `-`, `_` and `.`.
    ///
    /// It also names the folder of the system's runs.
    #[serde(deserialize_with = "name")]
    pub name: String,
    /// One line for `grudge list`.
    #[serde(default)]
    pub about: String,
    /// A protocol for which Grudge has a client.
    ///
    /// `registers-rw` is `registers` without compare-and-set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<schema::OpenWords<Protocol>>"))]
    pub protocol: Option<Protocol>,
    /// Instead of `protocol`: HTTP requests that read and write a register.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http: Option<HttpBinding>,
    /// The network and the load for `protocol = "maelstrom"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maelstrom: Option<MaelstromOptions>,
    /// The command of a client program.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub client: Vec<String>,
    /// The file of a test in Python, which sets `client` and `workload`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub python: Option<String>,
    /// The workloads that the client program supports, each with its variants (default all).
    ///
    /// An entry includes the workloads with the same operations: `register` includes its variants, `set` includes
    /// `set-eventual`, `queue` includes `queue-at-least-once`, and `rw-register` includes `lost-update`, `write-skew`
    /// and `long-fork`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workloads: Vec<String>,
    /// The workload of a test that names none (default `"register"`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<String>,
    /// The level that transactions ask for, unless the test names one (default `"serializable"`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<schema::Words<SqlIsolation>>"))]
    pub isolation: Option<SqlIsolation>,
    /// The level that transactions are then checked against (default: what `isolation` implies).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<level_schema::Level>"))]
    pub consistency: Option<Isolation>,
    /// Whether versions are unique and ordered among all writes (`"global"`, the default for etcd and ZooKeeper) or
    /// `"per-key"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<schema::Words<VersionScope>>"))]
    pub versions: Option<VersionScope>,
    /// The consistency of reads, for the atlas: `{ reads = ["strong"], local-reads = ["eventual"] }`. Other levels are
    /// `sequential`, `session` and `monotonic`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promises: Option<Promises>,
    /// The kinds of faults under which the system keeps its promises (default all). A search injects only these.
    ///
    /// A wrong name is only a warning when the file is read, but a search that needs the key is refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerates: Option<Vec<String>>,
    /// `true` says that a node refuses work after an error of its disk until it is restarted. Grudge then restarts it
    /// after the last fault.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub restart_after_disk_errors: bool,
    /// Optional workloads that a search should also use: `container`, `ttl`, `persistent-watch`, `reconfig`.
    ///
    /// A wrong name is only a warning when the file is read, but a search that needs the key is refused.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extensions: Vec<String>,
    /// How to ask a node whether it leads.
    ///
    /// It is needed only if the `protocol` has no way to ask. Without either, faults of the leader are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub leader: Option<Leader>,
    /// How to ask a node for its position and a digest of its state.
    ///
    /// Runs ask throughout, and two nodes that differ at one position make a run `invalid`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub state: Option<grudge_clients::StateQuery>,
    /// The clients' account for PostgreSQL, MySQL, Redis or HTTP basic authentication.
    ///
    /// It is never recorded in a run's requests. A password that is written out becomes `{env:GRUDGE_PASSWORD}`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub login: Option<Login>,
    /// The clients' certificates, for any protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<Tls>,
    /// The port on which each node serves clients.
    pub client_port: u16,
    /// The default and the largest number of nodes (default `{ usual = 5, most = 64 }`), or only the default.
    ///
    /// A `usual` above `most` is only a warning when the file is read. A test is refused unless `--nodes` replaces it.
    #[serde(default, deserialize_with = "node_counts::number_or_table")]
    #[cfg_attr(feature = "schema", schemars(with = "schema::Either<usize, NodeCounts>"))]
    pub nodes: NodeCounts,
    /// The container image that nodes run (default: the programs of the machine).
    ///
    /// It is an archive, an OCI layout, or a name in a registry. `grudge install FILE.toml` only checks and unpacks it.
    /// Of several variants for the processor, the baseline is taken.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<ImageName>,
    /// The command that starts one node. Required, unless the image has one.
    ///
    /// Every process that it starts ends with the node, even in another session or under another user. A restarted node
    /// gets a new process id, so an old PID file names no running process.
    #[serde(default, deserialize_with = "line", skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// Replaces the image's `Cmd`, while `command` also replaces its `Entrypoint`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub args: Option<Vec<String>>,
    /// Folders of the machine that nodes in an image can read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared_folders: Vec<String>,
    /// The command of a second process on each node. Both are paused and killed together, and end together.
    ///
    /// Faults of a single process hit that of `command`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub beside: Vec<String>,
    /// A command that runs on each node before its first start, such as `initdb`. What it writes is made durable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub init: Vec<String>,
    /// Further arguments of `command` for the first start of n1.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bootstrap: Vec<String>,
    /// A command that runs on each node but n1 in turn, while its server runs.
    ///
    /// It is repeated until it succeeds, since the server may still be starting.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub join: Vec<String>,
    /// A command that runs on n1 when all nodes have joined and accept connections.
    ///
    /// It is repeated until it succeeds, since the server may still be starting.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<String>,
    /// `true` starts a node only when those before it serve. Not for systems that need a quorum.
    ///
    /// That suits nodes that begin by copying a primary.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub one_by_one: bool,
    /// The user who runs a node's commands, and has `{home}` as `HOME` (default root).
    ///
    /// The user must be in `/etc/passwd`, owns `{home}`, and can still read every file.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Files or folders whose new lines are copied to the node's `log`.
    ///
    /// Reports and triggers then see these lines.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logs: Vec<String>,
    /// Regular expressions for further log lines that make a run `invalid`.
    ///
    /// Like `harmless-lines` and triggers, they match the original line, although reports show a line of JSON as text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fatal_lines: Vec<LinePattern>,
    /// Regular expressions for log lines that are never fatal.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub harmless_lines: Vec<LinePattern>,
    /// What an operator can do to a running node, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub actions: BTreeMap<String, SystemAction>,
    /// The settings that a test can choose.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, Parameter>,
    /// The default release. Without one, nodes run the programs of the machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<Version>,
    /// The releases that exist, and the packages of each.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<ReleaseSource>,
    /// The newer release, for the fault `upgrade`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Release>,
    /// The older release, for the fault `downgrade`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub downgrade: Option<Release>,
    /// A command or HTTP request that asks a running node for its version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_version: Option<NodeCall>,
    /// The steps of the fault `restore`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupProcedure>,
    /// Nodes that differ from the others.
    #[serde(default, skip_serializing_if = "Roles::are_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<NodeRole>"))]
    pub roles: Roles,
    /// Further environment variables of each node: `{ KV_ID = "{id}" }`.
    ///
    /// They are added to the environment of `grudge`, or to that of the image.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
    /// The paths and contents of files that are written before a node's first start.
    ///
    /// Both may have placeholders. A file with a secret is kept in memory, and the run's folder has only a link to it.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
    /// A command that prints the system's version, for reports.
    ///
    /// The first line of its output counts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub version: Vec<String>,
    /// Paths or programs that must exist: `[{ file = "kvd", install = "cargo install kvd" }]`.
    ///
    /// `file` is a path, or a program on `PATH`. `install` is the command that Grudge suggests if it is missing.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<Need>,
    /// How long each step of the first start, or a restart, may take (default `"30s"`).
    ///
    /// A restart is over when the node accepts connections. The same limit holds for each call of an action.
    #[serde(default = "default_start_timeout", with = "compact::required")]
    #[cfg_attr(feature = "schema", schemars(with = "String"))]
    pub patience: Duration,
    /// The arguments that `{peers}` repeats for each node: `["--peer", "{peer-id}={peer-ip}:81"]`.
    ///
    /// `{peer-id}` and `{peer-ip}` are the number and the address of the node that is listed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub each_peer: Vec<String>,
    /// Replaces `each-peer` for the nodes that do not vote.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub each_observer: Vec<String>,
    /// How many of the first nodes vote, as a text: `"3"` (default `"all"`).
    ///
    /// It may be a parameter, such as `"{set:voters}"`. A wrong value is only a warning when the file is read, and a
    /// test is refused unless `--set` replaces it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voters: Option<String>,
    /// A separator, such as `","`, that joins `{peers}` into one text. Without it, `{peers}` must be a whole argument.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join_peers: Option<String>,
    /// The text of `{later}`, which is empty on the first node.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub later: String,
    /// The arguments that `{bugs}` repeats for each enabled bug: `["--bug", "{bug}"]`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub each_bug: Vec<String>,
    /// The planted bugs that the replica can be started with.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(feature = "schema", schemars(with = "Vec<schema::OpenWords<Bug>>"))]
    pub bugs: Vec<Bug>,
    /// For the fault `member` with the protocols `etcd` and `zookeeper`:
    /// `{ peer-port = 2380, joining = ["--initial-cluster-state", "existing"] }`.
    ///
    /// `peer-port` is the port on which nodes reach each other, and `joining` has the further arguments of a node that
    /// joins.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership: Option<Membership>,
    /// The replica that the file starts, such as `"raft"`. It permits failpoints and simulation as a state machine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(feature = "schema", schemars(with = "Option<schema::OpenWords<ReplicaKind>>"))]
    pub replica: Option<ReplicaKind>,
    /// The settings of the replica's protocol, each as `"NAME=VALUE"`.
    ///
    /// A file that sets them does not inherit `promises` through `like`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<String>,
    /// The file's place in your checkout, which Grudge adds to a run's `test.toml`.
    ///
    /// With it, a recorded test finds its programs in another checkout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<SourceFile>,
    /// Texts that are printed whenever the file is read.
    ///
    /// For a Compose file, these name the keys that have no effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Secrets from its file, which are never written.
    #[serde(skip)]
    pub secrets: Secrets,
}

impl System {
    pub fn releases(&self) -> Releases<'_> {
        Releases::of(self)
    }

    pub fn parameters(&self) -> Parameters<'_> {
        Parameters::of(self)
    }

    pub fn values(&self) -> Values<'_> {
        Values::of(self)
    }

    /// Returns the start of a node. Its roles count only if this description [holds for it](System::of_node).
    pub fn launch<'a>(&'a self, node: &'a NodeContext<'a>) -> NodeLaunch<'a> {
        NodeLaunch::of(self, node)
    }

    pub fn clients(&self) -> Clients<'_> {
        Clients::of(self)
    }

    pub fn installation(&self) -> Installation<'_> {
        Installation::of(self)
    }

    pub fn publication(&self) -> Publication<'_> {
        Publication::of(self)
    }

    /// Returns its name, with its release if it has one: `etcd@3.5.1`.
    pub fn title(&self) -> String {
        self.release.as_ref().map_or_else(|| self.name.clone(), |release| format!("{}@{release}", self.name))
    }

    /// Returns true unless its file sets another time limit for its start.
    pub fn has_default_patience(&self) -> bool {
        self.patience == DEFAULT_START_TIMEOUT
    }
}

/// The way to change the members of a running cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Membership {
    /// The port on which nodes reach each other.
    pub peer_port: u16,
    /// Additional arguments of a node that joins a running cluster.
    pub joining: Vec<String>,
}

fn default_start_timeout() -> Duration {
    DEFAULT_START_TIMEOUT
}

/// Parses a name, which is also used in folder names.
fn name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<String, D::Error> {
    let name = String::deserialize(deserializer)?;
    let fits = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    match name.starts_with(|c: char| c.is_ascii_alphanumeric()) && name.chars().all(fits) {
        true => Ok(name),
        false => Err(D::Error::custom(
            "a system's name consists of letters, digits, `-`, `_` and `.`, and begins with a letter or digit",
        )),
    }
}

/// Parses a command line, which must not be empty.
fn line<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let line = Vec::<String>::deserialize(deserializer)?;
    if line.is_empty() { Err(D::Error::custom("the command must not be empty")) } else { Ok(line) }
}

/// Returns true if a text can name a role or an action in a list of faults.
fn is_word(text: &str) -> bool {
    !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-_".contains(c))
}

impl System {
    /// Returns true if nodes with empty disks come up as at their first start, without any further command.
    pub fn can_start_anew(&self) -> bool {
        let has_commands = [&self.bootstrap, &self.join, &self.setup].iter().any(|command| !command.is_empty());
        !has_commands && !self.one_by_one && self.roles.is_empty()
    }

    /// Checks that its keys fit together. No command takes a description that fails this.
    pub fn check_keys(&self) -> Result<(), Mistake> {
        self.check_command()?;
        self.clients().check()?;
        self.check_maelstrom()?;
        self.check_actions()?;
        self.check_releases()?;
        self.check_parameters()?;
        self.roles.check(self.one_by_one)
    }

    /// Returns the mistakes that not every command or test meets, such as a default that an option replaces.
    pub fn latent_mistakes(&self) -> Vec<Mistake> {
        let mut mistakes = Vec::from_iter(self.warnings.iter().map(|warning| Mistake::new(&[], warning)));

        // In a file of its own, a description with a wrong placeholder is refused. One in a test file is run with it.
        mistakes.extend(self.check_placeholders().err());
        mistakes.extend(self.voter_count().err());

        let NodeCounts { usual, most } = self.nodes;
        if !(1..=most).contains(&usual) {
            let sentence = format!("`usual` of `nodes` is {usual}, but must be 1 to `most`, which is {most}");
            mistakes.push(Mistake::new(&["nodes"], sentence).in_entry(&"usual"));
        }
        mistakes
    }

    /// Returns the sentence of one of its mistakes, after its file and line. `file` has described or named the system.
    pub fn describe(&self, mistake: &Mistake, file: Option<&Path>) -> String {
        let source = self.source.as_ref().map(SourceFile::path);

        // A description that is `like` another has inherited its source.
        let place = file.into_iter().chain(source.as_deref()).find_map(|file| mistake.place_from(file));
        let place = place.unwrap_or_else(|| format!("system `{}`", self.name));
        escaped(&format!("{place}: {mistake}"))
    }

    /// Returns the error for a description that cannot be used for this test.
    pub fn unusable(&self, cause: impl ToString) -> SystemError {
        SystemError::Unusable { system: self.name.clone(), cause: cause.to_string() }
    }

    /// Checks that it supports so many nodes.
    ///
    /// # Errors
    /// It does not.
    pub fn check_nodes(&self, nodes: usize) -> Result<(), SystemError> {
        self.voter_count().map_err(|cause| self.unusable(cause))?;
        if let Some(size) = self.roles.fixed_size().filter(|size| *size != nodes) {
            return Err(self.unusable(format!("its roles have {size} nodes, not {nodes}: change those in its file")));
        }
        if nodes > 0 && !(1..=nodes as u64).any(|id| self.roles.serves_clients(id)) {
            return Err(self.unusable(format!("none of its first {nodes} nodes serves clients: use more --nodes")));
        }

        match nodes <= self.nodes.most {
            true => Ok(()),
            false => Err(SystemError::Nodes { system: self.name.clone(), most: self.nodes.most, nodes }),
        }
    }

    /// Checks that this build contains its replica and its clients.
    ///
    /// # Errors
    /// A feature is off.
    pub fn check_compiled(&self) -> Result<(), Failure> {
        if let Some(replica) = self.replica {
            grudge_nodes_catalog::check_compiled(replica)
                .map_err(|left_out| Failure::BadArguments(left_out.to_string()))?;
        }
        if let Some(protocol) = self.protocol
            && let Some(feature) = protocol.missing_feature()
        {
            return Err(Failure::left_out(&format!("the client for {protocol}"), feature));
        }
        Ok(())
    }

    /// Returns the number of nodes that are no observers.
    ///
    /// # Errors
    /// `voters` is no such number.
    fn voter_count(&self) -> Result<usize, Mistake> {
        let voters = self.voters.as_deref().map(|text| self.parameters().fill(text, substitute_plain));
        if voters.is_some() == self.each_observer.is_empty() {
            return Err(Mistake::new(&["voters", "each-observer"], "`voters` and `each-observer` need each other"));
        }

        match voters.as_deref() {
            None | Some("all") => Ok(usize::MAX),
            Some(text) => (text.parse().ok().filter(|count| *count > 0)).ok_or_else(|| {
                Mistake::new(&["voters"], format!("`voters` is {text:?}: expected a number from 1 on, or `all`"))
            }),
        }
    }

    /// Checks that it has all of these planted bugs.
    ///
    /// # Errors
    /// It does not; the error lists those that it has.
    pub fn accept(&self, bugs: &[Bug]) -> Result<(), SystemError> {
        match bugs.iter().find(|bug| !self.bugs.contains(bug)) {
            None => Ok(()),
            Some(bug) => Err(SystemError::Bug {
                system: self.name.clone(),
                bug: value_name(bug),
                known: self.bugs.iter().map(value_name).collect::<Vec<_>>().join(", "),
            }),
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;

    #[test]
    fn a_bug_of_another_system_is_refused_with_a_list_of_its_own() {
        let error =
            System::named("raft").and_then(|raft| raft.accept(&[Bug::ZabSkipTrunc])).expect_err("it is a bug of zab");
        let message = error.to_string();
        let wanted = "system `raft` has no bug `zab-skip-trunc`; its bugs are raft-stale-read, ";
        assert!(message.starts_with(wanted) && message.ends_with(", lease-id-reuse"), "{message}");
    }

    /// Parses a small system with these further lines.
    pub(crate) fn system(lines: &str) -> System {
        let text = format!("name = 'x'\nabout = 'x'\nprotocol = 'etcd'\nclient-port = 1\ncommand = ['x']\n{lines}");
        toml::from_str(&text).expect(lines)
    }

    #[test]
    fn a_system_says_how_many_nodes_it_has() {
        assert_eq!(system("").nodes, NodeCounts { usual: 5, most: grudge_linux::net::MAX_NODES });
        let redis = System::named("redis").expect("built in");
        assert_eq!((redis.nodes.usual, redis.check_nodes(1)), (1, Ok(())));
        let error = redis.check_nodes(3).expect_err("it is one server").to_string();
        assert_eq!(error, "system `redis` has at most 1 node, not 3");
    }

    #[test]
    fn a_system_can_set_its_start_timeout() {
        assert_eq!(system("").patience, DEFAULT_START_TIMEOUT);
        assert_eq!(system("patience = '2m'").patience, Duration::from_secs(120));
    }
}
