//! Backups: how an operator saves the data of a system, and starts a new cluster from them.

use serde::{Deserialize, Serialize};

use super::NodeCall;

/// The steps of the fault `restore`. The backup is the file `{home}/backup`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct BackupProcedure {
    /// A call that succeeds once the leader has applied all writes, such as a linearizable read.
    ///
    /// It is made before the other nodes are killed. A new leader may not have applied all writes yet, and `save` would
    /// miss them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<NodeCall>,
    /// The call that writes the backup at the last leader, while all other nodes are down. Required.
    pub save: NodeCall,
    /// A call on each node after `init` and before its start, when it has only the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<NodeCall>,
    /// Further arguments of a restored node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arguments: Vec<String>,
}

impl BackupProcedure {
    pub(super) fn calls(&self) -> impl Iterator<Item = &NodeCall> + Clone {
        self.ready.iter().chain([&self.save]).chain(&self.restore)
    }
}
