//! The place where a search runs its tests: the simulator, or clusters of real processes.

use crate::campaign::clusters::Clusters;
use crate::fault::BackendKind;

/// The simulator or real clusters.
pub(crate) enum Lab {
    /// So many simulations run at a time.
    Simulation {
        jobs: usize,
    },
    Processes(Box<Clusters>),
}

impl Lab {
    pub(super) fn backend(&self) -> BackendKind {
        match self {
            Lab::Simulation { .. } => BackendKind::Simulation,
            Lab::Processes(_) => BackendKind::Processes,
        }
    }

    /// Returns the most runs that were under way at a time.
    pub(super) fn width(&self) -> usize {
        match self {
            Lab::Simulation { jobs } => *jobs,
            Lab::Processes(clusters) => clusters.widest,
        }
    }
}
