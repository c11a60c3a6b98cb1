//! The replicas that a program has added, with their planted bugs, failpoints and systems.

use std::sync::OnceLock;

use serde_json::Value;

use crate::replica::bugs::Bug;
use crate::replica::extensible::{OwnIndex, OwnName};
use crate::replica::failpoint::Failpoint;
use crate::replica::info::ReplicaInfo;
use crate::service::Launcher;
use crate::service::own::{Adapter, Replica};

/// The replica of a program, without its type.
#[derive(Clone, Copy, Debug)]
pub struct OwnReplica {
    /// Its name, and that of its system.
    pub name: &'static str,
    workloads: &'static [&'static str],
    has_leader: bool,
    bugs: &'static [OwnName],
    failpoints: &'static [OwnName],
    settings: &'static [(&'static str, &'static str)],
    launcher: Launcher,
}

/// One that was added.
pub(crate) struct AddedReplica {
    pub replica: OwnReplica,
    pub info: ReplicaInfo,
    /// The file of its system.
    pub system: String,
}

static ADDED: OnceLock<Vec<AddedReplica>> = OnceLock::new();

fn added() -> &'static [AddedReplica] {
    ADDED.get().map_or(&[], Vec::as_slice)
}

pub(crate) fn at(OwnIndex(index): OwnIndex) -> &'static AddedReplica {
    &added()[usize::from(index)]
}

/// Returns the launcher of a replica that was added.
#[must_use]
pub fn launcher(index: OwnIndex) -> Launcher {
    at(index).replica.launcher
}

/// Returns the file of the system of a replica that was added.
#[must_use]
pub fn system(name: &str) -> Option<&'static str> {
    let replica = added().iter().find(|added| added.replica.name == name)?;
    Some(&replica.system)
}

/// Adds replicas with their bugs and failpoints.
pub(crate) fn add(replicas: &[OwnReplica]) -> Result<(), String> {
    let names = |of: fn(&OwnReplica) -> &'static [OwnName]| replicas.iter().flat_map(of).copied().collect();
    let mut bugs = Bug::add_names("bug", names(|replica| replica.bugs))?.into_iter();
    let mut failpoints = Failpoint::add_names("failpoint", names(|replica| replica.failpoints))?.into_iter();

    // They last as long as the program.
    let describe = |replica: &OwnReplica| AddedReplica {
        replica: *replica,
        info: ReplicaInfo {
            has_leader: replica.has_leader,
            systems: vec![replica.name].leak(),
            bugs: Vec::from_iter(bugs.by_ref().take(replica.bugs.len())).leak(),
            failpoints: Vec::from_iter(failpoints.by_ref().take(replica.failpoints.len())).leak(),
            settings: replica.settings,
            ..ReplicaInfo::LEADERLESS
        },
        system: replica.system(),
    };
    ADDED.set(replicas.iter().map(describe).collect()).map_err(|_| "replicas were added before".to_owned())
}

impl OwnReplica {
    /// Describes a replica.
    #[must_use]
    pub fn of<R: Replica>() -> OwnReplica {
        OwnReplica {
            name: R::NAME,
            workloads: R::WORKLOADS,
            has_leader: R::HAS_LEADER,
            bugs: R::BUGS,
            failpoints: R::FAILPOINTS,
            settings: R::SETTINGS,
            launcher: Launcher::of::<Adapter<R>>(),
        }
    }

    /// Writes the file of its system. Texts and lists of JSON are those of TOML, too.
    fn system(&self) -> String {
        let name = Value::from(self.name);
        let workload = Value::from(self.workloads.first().copied().unwrap_or_default());
        let bugs = Value::from_iter(self.bugs.iter().map(|(name, _)| *name));

        let mut settings = String::new();
        let mut parameters = String::new();
        for (setting, default) in self.settings {
            settings += &format!(", {}", Value::from(format!("--set={setting}={{set:{setting}}}")));
            parameters += &format!("parameters.{}.default = {}\n", Value::from(*setting), Value::from(*default));
        }

        format!(
            r#"name = {name}
about = "a replica of this program"
protocol = {name}
replica = {name}
workload = {workload}
client-port = 8080
command = [
    "{{grudge}}", "node", {name}, "--id", "{{id}}", "--data", "{{data}}", "--seed", "{{seed}}", "--events", "{{events}}",
    "--listen", "{{ip}}:2380", "--client", "{{ip}}:8080", "{{peers}}", "{{bugs}}"{settings},
]
each-peer = ["--peer", "{{peer-id}}={{peer-ip}}:2380"]
each-bug = ["--bug", "{{bug}}"]
bugs = {bugs}
{parameters}"#
        )
    }
}
