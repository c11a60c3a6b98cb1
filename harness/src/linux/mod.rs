//! The mechanisms of Linux on which clusters and faults are built. They know nothing of tests, histories or verdicts.

pub mod clock;
pub mod container;
pub mod disk;
pub(crate) mod locked_folder;
pub mod net;
pub(crate) mod programs;
pub(crate) mod resting_thread;
pub(crate) mod rooted;
pub mod sandbox;
pub(crate) mod seccomp;
pub mod thread_stopper;
pub(crate) mod traceless;
