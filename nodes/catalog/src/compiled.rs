//! Which replicas this build contains. `grudge-nodes` has their code, and passes its features on to this crate.

use grudge_nodes_core::kind::ReplicaKind;

/// A built-in replica that this build does not contain.
#[derive(Clone, Copy, Debug, thiserror::Error)]
#[error("this build lacks the replica `{}`: build it with the feature `{}` of the crate `grudge`", .0.name(), self.feature())]
pub struct LeftOut(pub ReplicaKind);

impl LeftOut {
    fn feature(self) -> &'static str {
        if self.0 == ReplicaKind::Zab { "zab" } else { "replicas" }
    }
}

/// Checks that this build contains a replica. [`ReplicaKind::visit`] panics for one that it does not contain.
///
/// # Errors
/// Its feature is off.
pub fn check_compiled(kind: ReplicaKind) -> Result<(), LeftOut> {
    match kind {
        ReplicaKind::Own(_) => Ok(()),
        ReplicaKind::Zab if cfg!(feature = "zab") => Ok(()),
        _ if cfg!(feature = "replicas") => Ok(()),
        _ => Err(LeftOut(kind)),
    }
}
