//! The mechanisms of Linux on which clusters and faults are built. They know nothing of tests, histories or verdicts.
//!
//! The crate also compiles on macOS, where `elsewhere` stands in for all that only Linux has. So the crates above need no
//! conditions, as long as they take Linux's own system calls and `/proc` from [`kernel`].
// Some code serves only what a feature or Linux adds.
#![cfg_attr(not(all(feature = "disks", target_os = "linux")), allow(dead_code))]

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
pub mod resting_thread;
pub mod rooted;
pub mod sandbox;
pub mod simulation;
pub mod tasks;
pub mod thread_stopper;
pub mod traceless;

cfg_select! {
    target_os = "linux" => {
        pub mod attic;
        pub mod kernel;
        pub mod registers;
        pub mod seccomp;
    }
    _ => {
        mod elsewhere;
        pub use elsewhere::{kernel, seccomp};
    }
}

/// Whether this build is one for Linux. No other may enter a mechanism.
pub const IS_LINUX: bool = cfg!(target_os = "linux");
