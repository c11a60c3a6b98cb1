//! The levels of consistency that a system promises for its registers.

use serde::{Deserialize, Serialize};

/// A level of consistency, as the atlas names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case")]
pub enum Promise {
    /// Linearizability.
    Strong,
    /// Sequential consistency.
    Sequential,
    /// Monotonic reads, and read your writes.
    Session,
    /// Monotonic reads.
    Monotonic,
    /// All nodes agree in the end.
    Eventual,
}

impl Promise {
    /// Returns true if every history with this level has the other, too.
    pub fn implies(self, other: Promise) -> bool {
        match (self, other) {
            (Promise::Strong, _) => true,
            // A node that stays behind for ever breaks none of the levels in between.
            (_, Promise::Eventual) => self == other,
            _ => self <= other,
        }
    }
}

/// The table `[promises]` of a system file. A level that follows from none of a list is denied.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(schemars::JsonSchema))]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub struct Promises {
    /// The levels with its ordinary reads.
    pub reads: Vec<Promise>,
    /// Those with reads that one node answers alone, if it has such reads beside the ordinary ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub local_reads: Option<Vec<Promise>>,
}
