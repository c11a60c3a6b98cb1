//! The paths at which earlier releases exported modules that have moved since. Only tests and benchmarks of this
//! workspace use them.

pub use grudge_core::campaign::{hunt, replay, shrink, suite, trials};
pub use grudge_core::run::{sim, subprocess as real};
pub use grudge_linux as linux;
pub use grudge_linux::{clock, container, disk, sandbox, thread_stopper};
pub use grudge_reports as report;
pub use grudge_testbed::cluster::{client, doctor};
pub use grudge_testbed::console::{exit, interrupt, logging, names};
pub use grudge_testbed::store::{bundled, lanes};
pub use grudge_testbed::{cluster, console, fault, host, nemesis, packages, spec, store, system};

/// The network, with the old name of a constant.
pub mod net {
    pub use grudge_linux::net::{MAX_NODES as MOST_NODES, *};
}

/// The runner, with two modules that were part of it.
pub mod runner {
    pub use grudge_core::run::runner::*;
    pub use grudge_testbed::console::stop;
    pub use grudge_testbed::spec::require as evidence;
}
