//! The damage that the harness can order for a node's files, and the answer to that.

use std::fmt;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::FilePattern;

/// A kind of damage to a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileDamage {
    /// One bit is flipped.
    Flip,
    /// Its end is cut off.
    Truncate,
    /// It is removed.
    Remove,
    /// It is copied when the fault begins, and replaced by that copy when the fault ends.
    Restore,
}

impl fmt::Display for FileDamage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FileDamage::Flip => "flip",
            FileDamage::Truncate => "truncate",
            FileDamage::Remove => "remove",
            FileDamage::Restore => "restore",
        })
    }
}

/// The choice among the files that match a pattern.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileChoice {
    /// A random one.
    #[default]
    One,
    /// All of them.
    All,
    /// The one that was changed last.
    Newest,
    /// The one that was changed longest ago.
    Oldest,
}

/// An order to damage files.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DamageOrder {
    /// The paths of the files that may be damaged.
    pub pattern: FilePattern,
    /// The choice among the files that match.
    pub which: FileChoice,
    /// What is done to each chosen file.
    pub damage: FileDamage,
    /// The byte at which a file is flipped or cut, from its end if negative; a random one if absent.
    pub offset: Option<i64>,
    /// The seed of all random choices.
    pub seed: u64,
    /// Set if the node's overlays are mounted. They do not tolerate that a name vanishes underneath.
    pub is_node_up: bool,
}

/// A file that was damaged or copied, as it was read back.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileChange {
    /// Its path for the node: absolute, or relative to the node's folder.
    pub file: PathBuf,
    /// The change in words.
    pub seen: String,
}
