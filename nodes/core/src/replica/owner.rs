//! The member for which a data directory was made.
//!
//! A log that is used under another number, or in another cluster, would count in quorums in which it has made no
//! promise, and acknowledged writes could be lost.

use super::NodeId;

/// A node, and the name of its cluster.
#[derive(Clone, Copy, Debug)]
pub struct Owner<'a> {
    /// The number of the node.
    pub node: NodeId,
    /// The name of its cluster.
    pub cluster: &'a str,
}

impl Owner<'_> {
    /// Checks that the node that starts is this one. The error names the difference, and how to correct it.
    pub fn check(self, given: Owner<'_>) -> Result<(), String> {
        if self.node != given.node {
            return Err(format!(
                "it belongs to member {}, not to {}: correct the number, or the directory",
                self.node.0, given.node.0
            ));
        }

        if self.cluster != given.cluster {
            return Err(format!(
                "it belongs to the cluster {:?}, not to {:?}: correct --cluster, or the directory",
                self.cluster, given.cluster
            ));
        }
        Ok(())
    }
}

/// Lists the numbers of nodes for a sentence.
pub fn listed<'a>(nodes: impl IntoIterator<Item = &'a NodeId>) -> String {
    nodes.into_iter().map(|node| node.0.to_string()).collect::<Vec<_>>().join(", ")
}
