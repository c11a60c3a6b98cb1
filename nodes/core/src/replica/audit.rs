//! The invariants that only the simulator checks, since they cost too much for each step or need all replicas.
//!
//! A wrong answer mostly needs several accidents after the faulty step. The broken invariant shows at once.

use super::NodeId;

/// The result of an audit.
pub type Audit = Result<(), BrokenRule>;

/// An invariant that does not hold at a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BrokenRule {
    /// The node.
    pub node: NodeId,
    /// A sentence that says what should be true.
    pub rule: &'static str,
}

/// Fails unless a rule holds at a node.
///
/// # Errors
/// It does not.
pub fn ensure(node: NodeId, holds: bool, rule: &'static str) -> Audit {
    if holds { Ok(()) } else { Err(BrokenRule { node, rule }) }
}
