//! Backups: how an operator saves the data of a system, and starts a new cluster from them.

use serde::{Deserialize, Serialize};

use super::{NodeCall, NodeContext, System};

/// The steps of the fault `restore`. The backup is the file `{home}/backup`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct BackupProcedure {
    /// Succeeds at a leader once `save` would find all acknowledged writes there, as after a linearizable read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ready: Option<NodeCall>,
    /// Writes the backup at the last leader, while all other nodes are down.
    pub save: NodeCall,
    /// Runs on each node before its start, when it has an empty disk and the backup.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<NodeCall>,
    /// Additional arguments of a restored node.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub arguments: Vec<String>,
}

impl BackupProcedure {
    pub(super) fn calls(&self) -> impl Iterator<Item = &NodeCall> + Clone {
        self.ready.iter().chain([&self.save]).chain(&self.restore)
    }
}

impl System {
    /// Returns its procedure for backups, with the placeholders of one node replaced.
    pub(crate) fn backup_of(&self, node: &NodeContext<'_>) -> Option<BackupProcedure> {
        let BackupProcedure { ready, save, restore, arguments } = self.backup.as_ref()?;
        let filled = |call| self.call_of(call, node);

        Some(BackupProcedure {
            ready: ready.as_ref().map(filled),
            save: filled(save),
            restore: restore.as_ref().map(filled),
            arguments: self.line(arguments, node),
        })
    }
}
