//! The names by which faults and logs know nodes.

use grudge_nodes::replica::NodeId;

/// Returns the node that has this name, such as `n2`.
pub(crate) fn node_id(name: &str) -> Option<NodeId> {
    name.strip_prefix('n')?.parse().ok().map(NodeId)
}
