//! The mechanisms of Linux on which clusters and faults are built. They know nothing of tests, histories or verdicts.
// Some code serves only what a feature adds.
#![cfg_attr(not(feature = "disks"), allow(dead_code))]

pub mod attic;
pub mod clock;
pub mod container;
pub mod disk;
pub mod files;
pub mod grants;
pub mod inheritance;
pub mod locked_folder;
pub mod mutex;
pub mod net;
pub mod programs;
pub mod registers;
pub mod resting_thread;
pub mod rooted;
pub mod sandbox;
pub mod seccomp;
pub mod simulation;
pub mod tasks;
pub mod thread_stopper;
pub mod traceless;
