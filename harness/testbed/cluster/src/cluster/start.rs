//! The commands, files and folders with which nodes are started, on any machine.

use std::collections::BTreeMap;
use std::fs;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};

use grudge_clients::{Login, Tls};
use grudge_linux::container::Image;
use grudge_linux::disk::DATA;
use grudge_nodes_core::replica::NodeId;
use grudge_system::{
    BackupProcedure, NodeCall, NodeContext, NodeRole, SecretMask, Service, System, SystemAction, Version,
};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::node::Node;
use super::spec::ClusterSpec;
use super::{ClusterError, assertions, platform};

/// The files of the harness in a node's folder.
const LOG: &str = "log";
const EVENTS: &str = "events";
pub(super) const DISK_LOG: &str = "disk-log";

/// The file in a node's data folder that arms a failpoint, and its name while it is written.
pub(crate) const HALT_FILE: &str = "halt";
pub(crate) const NEW_HALT_FILE: &str = ".halt";

/// The machine and folder of a node.
pub struct NodeLocation {
    /// Its address.
    pub address: Ipv4Addr,
    /// The path of this program on that machine.
    pub grudge: PathBuf,
    /// The folder for its log and its data.
    pub folder: PathBuf,
}

/// A release of a system, relative to that with which its nodes begin.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ReleaseAge {
    Older,
    Own,
    Newer,
}

/// What a node runs in one release.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Program {
    /// The program and its arguments.
    pub line: Vec<String>,
    /// The command of a second process beside it; empty if there is none.
    pub beside: Vec<String>,
    pub env: BTreeMap<String, String>,
    /// The name of the release, if it is one of the cache.
    pub version: Option<Version>,
    /// The image in which it runs, if any.
    pub image: Option<Image>,
}

/// The command of a node, with all that it needs.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStart {
    pub node: Node,
    /// What it runs: in the system's own release, and in the others that it has.
    pub programs: BTreeMap<ReleaseAge, Program>,
    pub actions: BTreeMap<String, SystemAction>,
    pub backup: Option<BackupProcedure>,
    pub running_version: Option<NodeCall>,
    /// The addresses of the other nodes.
    pub others: Vec<Ipv4Addr>,
    /// The account and the certificates for requests to its client port.
    pub login: Option<Login>,
    pub tls: Option<Tls>,
    /// The commands and arguments of its first start, as the system describes them; empty where it has none.
    pub init: Vec<String>,
    pub bootstrap: Vec<String>,
    pub join: Vec<String>,
    pub setup: Vec<String>,
    pub user: Option<String>,
    pub service: Service,
    /// The paths that show where the project of its system lies.
    pub project: Vec<PathBuf>,
    /// Other files and folders to which it writes logs.
    pub logs: Vec<PathBuf>,
    /// The paths of those `files` that contain a secret.
    pub secret_files: Vec<PathBuf>,

    /// Files that are created before its first start: paths and contents.
    pub files: Vec<(PathBuf, String)>,
    pub log: PathBuf,
    /// The secrets that must not be copied from its log.
    pub mask: SecretMask,
    /// The folder of its disk.
    pub data: PathBuf,
    /// Its file of events, if it runs a built-in protocol.
    pub events: PathBuf,
}

/// Names a node with its roles. The author of an application does not know the numbers of its nodes.
pub(super) fn title(node: &str, roles: &[String]) -> String {
    if roles.is_empty() { node.to_owned() } else { format!("{node} of `{}`", roles.join("`, `")) }
}

impl NodeStart {
    /// Returns its name with those of its roles.
    pub(crate) fn title(&self) -> String {
        title(&self.node.name, &self.service.roles)
    }

    /// Returns the node's folder.
    pub(crate) fn home(&self) -> &Path {
        self.log.parent().expect("a log lies in its node's folder")
    }

    /// Returns the files in its folder through which it and the harness talk, and which no fault may touch. The last
    /// part of a path may be a pattern.
    pub(super) fn files_of_harness() -> Vec<PathBuf> {
        let in_data = [HALT_FILE, NEW_HALT_FILE].map(|name| Path::new(DATA).join(name));
        [LOG, DISK_LOG, EVENTS, assertions::PATTERN].map(PathBuf::from).into_iter().chain(in_data).collect()
    }

    /// Creates the folders that must exist.
    pub(crate) fn make_folders(&self) -> Result<(), ClusterError> {
        folder(&self.data).map(drop)
    }
}

/// Returns the starts of the nodes at these locations, in order. Each node's seed is drawn from the cluster's.
pub fn starts(spec: &ClusterSpec, locations: &[NodeLocation]) -> Result<Vec<NodeStart>, ClusterError> {
    let addresses: Vec<Ipv4Addr> = locations.iter().map(|location| location.address).collect();
    let mut rng = ChaCha8Rng::seed_from_u64(spec.seed);
    let numbered = locations.iter().zip(1..);
    let of_node =
        |(location, id)| start(spec, &spec.system.with_roles_of(id), location, NodeId(id), &addresses, rng.random());
    numbered.map(of_node).collect()
}

/// Returns the start of a job. It has files of its own, and borrows the address of the first node.
pub(super) fn of_job(spec: &ClusterSpec, job: &NodeRole, nodes: &[NodeLocation]) -> Result<NodeStart, ClusterError> {
    let name = job.name.as_deref().unwrap_or_default();
    let addresses: Vec<Ipv4Addr> = nodes.iter().map(|location| location.address).collect();
    let folder = folder(&spec.dir.join("jobs").join(name))?;
    let location = NodeLocation { address: addresses[0], grudge: nodes[0].grudge.clone(), folder };

    let mut start = start(spec, &spec.system.of_roles([job]), &location, NodeId(1), &addresses, spec.seed)?;
    start.node.name = format!("job-{name}");
    Ok(start)
}

fn start(
    spec: &ClusterSpec,
    system: &System,
    location: &NodeLocation,
    id: NodeId,
    addresses: &[Ipv4Addr],
    seed: u64,
) -> Result<NodeStart, ClusterError> {
    let NodeLocation { address, grudge, folder } = location;
    let data = folder.join(DATA);
    let events = folder.join(EVENTS);
    let context =
        NodeContext { grudge, id: id.0, addresses, home: folder, data: &data, events: &events, seed, bugs: &spec.bugs };

    let client_address = SocketAddr::from((*address, system.client_port));

    let mut programs = BTreeMap::from([(ReleaseAge::Own, program(system, system, spec, &context)?)]);
    for (age, release) in [(ReleaseAge::Older, &system.downgrade), (ReleaseAge::Newer, &system.upgrade)] {
        if let Some(release) = release {
            programs.insert(age, program(&system.of_release(release), system, spec, &context)?);
        }
    }

    let launch = system.launch(&context);
    let actions = system.actions.iter().map(|(name, action)| (name.clone(), launch.action(action)));

    // The first node founds the cluster and sets it up; all others join it.
    let line_if = |applies: bool, command: &[String]| if applies { launch.line(command) } else { Vec::new() };
    Ok(NodeStart {
        node: Node { name: id.to_string(), id, address: IpAddr::V4(*address), client_address },
        programs,
        actions: actions.collect(),
        backup: launch.backup(),
        running_version: system.running_version.as_ref().map(|call| launch.call(call)),
        others: addresses.iter().copied().filter(|other| other != address).collect(),
        login: system.clients().access().login.clone(),
        tls: system.tls.clone(),
        init: launch.line(&system.init),
        bootstrap: line_if(id.0 == 1, &system.bootstrap),
        join: line_if(id.0 > 1, &system.join),
        setup: line_if(id.0 == 1, &system.setup),
        user: launch.user(),
        service: launch.service()?,
        project: spec.system.project_paths(),
        logs: launch.log_files(),
        secret_files: launch.secret_files(),
        files: launch.files(),
        log: folder.join(LOG),
        mask: spec.system.log_mask(),
        data,
        events,
    })
}

/// Returns what a node runs in the release of `system`. It begins in that of `first`.
fn program(
    system: &System,
    first: &System,
    spec: &ClusterSpec,
    context: &NodeContext<'_>,
) -> Result<Program, ClusterError> {
    let launch = system.launch(context);

    let mut env = launch.environment();
    env.extend(spec.env.clone());
    for &(name, value) in platform::current().environment() {
        env.insert(name.to_owned(), value.to_owned());
    }

    if let Some(user) = launch.user().filter(|_| system.image.is_none()) {
        // The user may have no home folder, or none that it can write to.
        env.entry("HOME".to_owned()).or_insert_with(|| context.home.display().to_string());
        env.extend(["USER", "LOGNAME"].map(|name| (name.to_owned(), user.clone())));
    }

    let beside = launch.line(&system.beside);
    let Some(image) = system.unpacked_image()? else {
        return Ok(Program { line: launch.command_line(), beside, env, version: system.release.clone(), image: None });
    };

    // A tag need not be the version that the program in the image reports.
    let inherited = env.keys().cloned().chain([assertions::VARIABLE.to_owned()]).collect();
    let line = launch.command_line_in(&image)?;
    Ok(Program { line, beside, env, version: None, image: Some(launch.container(&image, first, inherited)) })
}

/// Creates a folder of the run if it is missing, and returns its canonical path.
pub fn folder(path: &Path) -> Result<PathBuf, ClusterError> {
    let unusable = |cause| ClusterError::Folder { path: path.to_owned(), cause };
    fs::create_dir_all(path).map_err(unusable)?;
    fs::canonicalize(path).map_err(unusable)
}
