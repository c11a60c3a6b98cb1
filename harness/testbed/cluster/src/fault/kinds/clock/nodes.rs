//! The clocks of whole nodes, which the programs that begin on them get.

use grudge_linux::clock::{NodeClock, WholeNode};
use tokio::sync::OwnedMutexGuard;

use crate::cluster::ClusterState;

/// Nodes on which no program begins until this is dropped.
pub(super) struct HeldNodes {
    clocks: Vec<NodeClock>,
    _held: Vec<OwnedMutexGuard<()>>,
    /// The nodes for the process that changes clocks.
    pub whole: Vec<WholeNode>,
}

impl HeldNodes {
    pub(super) async fn hold(state: &ClusterState, nodes: &[usize]) -> HeldNodes {
        let mut clocks = Vec::new();
        let mut held = Vec::new();
        let mut whole = Vec::new();

        for node in nodes {
            let process = &state.processes[*node];
            let clock = process.launcher.clock.clone();
            held.push(clock.hold_new_programs().await);

            let init = process.ended().is_none().then(|| process.present().init().as_raw());
            whole.push(clock.whole_node(init));
            clocks.push(clock);
        }
        HeldNodes { clocks, _held: held, whole }
    }

    /// Lets programs begin again, with the clocks that [`HeldNodes::whole`] has now.
    pub(super) fn release_changed(self) {
        for (clock, changed) in self.clocks.iter().zip(self.whole) {
            clock.follow(changed);
        }
    }
}
