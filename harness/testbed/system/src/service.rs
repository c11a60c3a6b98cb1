//! What makes a role a service of an application: its place in the order of start, its readiness, its restarts and its
//! names.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// The `client-port` of a node that nobody calls.
pub const NO_PORT: u16 = 0;

/// The exits after which a node is started again.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum RestartPolicy {
    /// None: each exit is a crash.
    #[default]
    No,
    /// Those with another code than 0.
    OnFailure,
    /// All.
    Always,
}

impl RestartPolicy {
    pub fn covers(self, exit_code: i32) -> bool {
        match self {
            RestartPolicy::No => false,
            RestartPolicy::OnFailure => exit_code != 0,
            RestartPolicy::Always => true,
        }
    }
}

/// Those keys of its roles that hold for one node or job, without placeholders.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Service {
    /// The names of its roles.
    pub roles: Vec<String>,
    pub after: Vec<String>,
    pub after_start: Vec<String>,
    /// The command that must succeed before it is ready; empty if there is none.
    pub ready: Vec<String>,
    /// The ports of which one must be open by then; empty if none has to be.
    pub ports: Vec<u16>,
    /// Set if its options may have chosen other ports, so that the wait for these is given up without an error.
    pub are_ports_guessed: bool,
    pub restart: RestartPolicy,
    pub working_folder: Option<PathBuf>,
    pub host_name: Option<String>,
    pub networks: BTreeSet<String>,
}
