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
//! | `{other-ip}` (in actions) | the address of another node, the next one with each attempt |
//! | `{brace}` | an opening brace that begins no placeholder |
//! | `{bugs}` (a whole argument) | `each-bug` for every enabled planted bug, with `{bug}` |
//!
//! A file with `like = "etcd"` takes every key that it omits from that system, or from another file.
//!
//! `load.rs` reads a description and refuses its mistakes, each with its line. Later code borrows the result through
//! [`SystemRef::description`], and parses nothing again.

mod action;
mod backup;
mod client_binding;
pub mod compose;
mod error;
mod fatal_lines;
mod image;
mod like;
mod line_program;
mod load;
mod maelstrom;
mod mistake;
mod need;
mod node_context;
mod option_secrets;
pub mod own_fault;
mod parameter;
mod placeholder;
mod planner;
mod portable;
mod programs;
mod promises;
mod release;
mod release_source;
mod role;
mod secret_mask;
mod secrets;
mod service;
mod shell;
mod source;
mod start;
mod system_ref;
mod template;
mod texts;
mod values;
mod version;

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use grudge_checkers::integrity::VersionScope;
use grudge_checkers::transactions::Isolation;
use grudge_linux::net::MAX_NODES;
use grudge_nodes::kind::ReplicaKind;
use grudge_nodes::replica::bugs::Bug;
use grudge_workloads::client::http::HttpBinding;
use grudge_workloads::client::{Leader, Login, SqlIsolation, Tls};
use grudge_workloads::registry::Protocol;
use jiff::fmt::serde::unsigned_duration::friendly::compact;
use serde::de::{Deserializer, Error as _};
use serde::{Deserialize, Serialize};

use crate::console::names::value_name;
use crate::console::text::escaped;
use crate::packages::ImageName;
#[cfg(test)]
use crate::store::schema;

pub use action::{FILL_ACTION, MEMBER_ACTION, OTHER_IP};
pub use action::{NodeCall, NodeRequest, SystemAction};
pub use backup::BackupProcedure;
pub use client_binding::ClientKind;
pub use client_binding::LeaderDiscovery;
pub use error::SystemError;
pub use fatal_lines::LinePattern;
pub use fatal_lines::{is_runtime_report, shows_undefined_behaviour};
pub use image::MountedPath;
pub(crate) use like::Origin;
pub use line_program::{LineError, LineProgram};
pub(crate) use load::read;
pub use maelstrom::{LatencyDistribution, Limit, Limits, MaelstromOptions, Topology};
pub(crate) use mistake::Mistake;
pub use need::Need;
pub use node_context::NodeContext;
pub use parameter::{Parameter, ParameterValue, ParameterValues};
pub use portable::NodeStart;
pub use promises::{Promise, Promises};
pub use release::Release;
pub use release_source::ReleaseSource;
pub(crate) use role::NamedRole;
pub use role::{NodeRange, NodeRole};
pub use secret_mask::SecretMask;
use secrets::Secrets;
pub(crate) use service::NO_PORT;
pub use service::{RestartPolicy, Service};
pub use source::SourceFile;
pub use source::replace_folder;
pub use template::SystemTemplate;
pub use version::Version;

pub use system_ref::{SystemRef, is_path};

/// Default of [`System::patience`].
const DEFAULT_START_TIMEOUT: Duration = Duration::from_secs(30);

/// A system that can be tested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct System {
    /// Its name on the command line.
    #[serde(deserialize_with = "name")]
    pub name: String,
    /// A description in one line.
    #[serde(default)]
    pub about: String,
    /// The client protocol, if grudge has a client for it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<schema::OpenWords<Protocol>>"))]
    pub protocol: Option<Protocol>,
    /// HTTP requests that read and write its registers, if it has an HTTP interface.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<schema::Imported<HttpBinding>>"))]
    pub http: Option<HttpBinding>,
    /// The network and the load of nodes that speak Maelstrom's protocol.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maelstrom: Option<MaelstromOptions>,
    /// The command line of its own client program, if it has one.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub client: Vec<String>,
    /// A file of Python with the plan of a test, in place of `client` and `workload`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub python: Option<String>,
    /// The workloads that this program supports; if absent, all.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub workloads: Vec<String>,
    /// The workload of a test that names none; `register` if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload: Option<String>,
    /// The level that transactions ask for if the test names none; serializable if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<schema::Words<SqlIsolation>>"))]
    pub isolation: Option<SqlIsolation>,
    /// The level that they have to satisfy then; the one that their isolation promises if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<schema::Level>"))]
    pub consistency: Option<Isolation>,
    /// The writes among which it promises unique and ordered versions, if its protocol does not say so.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<schema::Words<VersionScope>>"))]
    pub versions: Option<VersionScope>,
    /// The levels of consistency that it promises, which the atlas shows.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub promises: Option<Promises>,
    /// The kinds of faults under which it keeps its promises, which are all that a search injects; all if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tolerates: Option<Vec<String>>,
    /// The workloads of optional features that it has. A search uses no other such workload.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub extensions: Vec<String>,
    /// The request or command that asks a node whether it is the leader, if its protocol cannot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<schema::Imported<Leader>>"))]
    pub leader: Option<Leader>,
    /// The account of clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<schema::Imported<Login>>"))]
    pub login: Option<Login>,
    /// The certificates of clients, if their connections are encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<schema::Imported<Tls>>"))]
    pub tls: Option<Tls>,
    /// The port on which each node serves clients.
    pub client_port: u16,
    /// Its default and largest number of nodes.
    #[serde(default)]
    pub nodes: NodeCounts,
    /// The container image that its nodes run; the programs of this machine if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub image: Option<ImageName>,
    /// The command line that starts one node, with placeholders; empty for that of the image.
    #[serde(default, deserialize_with = "line", skip_serializing_if = "Vec::is_empty")]
    pub command: Vec<String>,
    /// The arguments of the image's entry point; the image's own if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub args: Option<Vec<String>>,
    /// The folders of this machine that nodes in an image can read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shared_folders: Vec<String>,
    /// The command line of a second process of each node. Both are paused and killed together, and when one exits the
    /// other is stopped. Faults of a single process hit the first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub beside: Vec<String>,
    /// A command that runs to its end on each node before the node's first start.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub init: Vec<String>,
    /// Additional arguments for the first start of the first node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub bootstrap: Vec<String>,
    /// A command that runs on each node but the first after its first start, until it succeeds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub join: Vec<String>,
    /// A command that runs on the first node when all have started, until it succeeds.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub setup: Vec<String>,
    /// Set if each node begins only when the one before it is up.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub one_by_one: bool,
    /// The user under whom a node's commands run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// Files, or folders of files, whose lines are added to a node's log.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub logs: Vec<String>,
    /// Lines of a node's log that show a defect, beside panics and the reports of sanitizers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fatal_lines: Vec<LinePattern>,
    /// Lines that show none, although they look so.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub harmless_lines: Vec<LinePattern>,
    /// What the fault `action` can do to a node, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub actions: BTreeMap<String, SystemAction>,
    /// The settings that a test can choose, by name.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub parameters: BTreeMap<String, Parameter>,
    /// The release that its nodes run; the programs of this machine if absent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub release: Option<Version>,
    /// The sources of its releases.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub releases: Vec<ReleaseSource>,
    /// A newer release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub upgrade: Option<Release>,
    /// An older release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub downgrade: Option<Release>,
    /// The command or request by which a running node tells its version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub running_version: Option<NodeCall>,
    /// How it is backed up and restored, for the fault `restore`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupProcedure>,
    /// Nodes that differ from this description.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<NodeRole>,
    /// Additional environment variables of each node, with placeholders.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub environment: BTreeMap<String, String>,
    /// Files that are written before a node's first start: paths and contents, both with placeholders.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub files: BTreeMap<String, String>,
    /// A command that prints the version of the installed system.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub version: Vec<String>,
    /// Programs and files that must be installed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<Need>,
    /// Time limit for the cluster to serve requests, and for a restarted node to accept clients; 30 s if absent.
    #[serde(default = "default_start_timeout", with = "compact::required")]
    #[cfg_attr(test, schemars(with = "String"))]
    pub patience: Duration,
    /// The texts that `{peers}` has for each node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub each_peer: Vec<String>,
    /// The texts that it has instead for each node after the voters.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub each_observer: Vec<String>,
    /// The number of nodes that are listed by `each-peer`, or `all`. It may be the placeholder of a parameter.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub voters: Option<String>,
    /// The separator of these texts, if they form a single one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join_peers: Option<String>,
    /// The text of `{later}` on every node but the first.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub later: String,
    /// The arguments that enable one planted bug.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub each_bug: Vec<String>,
    /// The planted bugs that it has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[cfg_attr(test, schemars(with = "Vec<schema::OpenWords<Bug>>"))]
    pub bugs: Vec<Bug>,
    /// The way to change its members, if that is supported.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub membership: Option<Membership>,
    /// The built-in replica that it runs, if any: such a replica records events and has failpoints.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[cfg_attr(test, schemars(with = "Option<schema::OpenWords<ReplicaKind>>"))]
    pub replica: Option<ReplicaKind>,
    /// Settings of that replica's protocol, each as `NAME=VALUE`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub settings: Vec<String>,
    /// The file from which it was read, by which a recorded test finds its programs in another checkout.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<SourceFile>,
    /// What every command says about it, such as the keys of its Compose file that have no effect.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// Secrets from its file, which are never written.
    #[serde(skip)]
    pub secrets: Secrets,
}

impl System {
    /// Returns true unless its file sets another time limit for its start.
    pub fn has_default_patience(&self) -> bool {
        self.patience == DEFAULT_START_TIMEOUT
    }
}

/// Numbers of nodes that a system supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields, expecting = "struct Nodes")]
pub struct NodeCounts {
    /// The default.
    #[serde(default = "default_nodes")]
    pub usual: usize,
    /// The largest number.
    #[serde(default = "max_nodes")]
    pub most: usize,
}

impl Default for NodeCounts {
    fn default() -> NodeCounts {
        NodeCounts { usual: default_nodes(), most: max_nodes() }
    }
}

fn default_nodes() -> usize {
    5
}

fn max_nodes() -> usize {
    MAX_NODES
}

/// The way to change the members of a running cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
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
    /// Checks that its keys fit together. No command takes a description that fails this.
    pub(crate) fn check_keys(&self) -> Result<(), Mistake> {
        self.check_command()?;
        self.check_clients()?;
        self.check_maelstrom()?;
        self.check_actions()?;
        self.check_releases()?;
        self.check_parameters()?;
        self.check_roles()
    }

    /// Returns the mistakes that not every command or test meets, such as a default that an option replaces.
    pub(crate) fn latent_mistakes(&self) -> Vec<Mistake> {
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
    pub(crate) fn describe(&self, mistake: &Mistake, file: Option<&Path>) -> String {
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
        if let Some(size) = self.fixed_size().filter(|size| *size != nodes) {
            return Err(self.unusable(format!("its roles have {size} nodes, not {nodes}: change those in its file")));
        }
        if nodes > 0 && !(1..=nodes as u64).any(|id| self.serves_clients(id)) {
            return Err(self.unusable(format!("none of its first {nodes} nodes serves clients: use more --nodes")));
        }

        match nodes <= self.nodes.most {
            true => Ok(()),
            false => Err(SystemError::Nodes { system: self.name.clone(), most: self.nodes.most, nodes }),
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
pub(super) mod tests {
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
    pub(in crate::system) fn system(lines: &str) -> System {
        let text = format!("name = 'x'\nabout = 'x'\nprotocol = 'etcd'\nclient-port = 1\ncommand = ['x']\n{lines}");
        toml::from_str(&text).expect(lines)
    }

    #[test]
    fn a_system_says_how_many_nodes_it_has() {
        assert_eq!(system("").nodes, NodeCounts { usual: 5, most: MAX_NODES });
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
