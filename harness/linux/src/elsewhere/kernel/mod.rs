//! What a process can learn of itself without `/proc`. The system calls that only Linux has fail.

mod calls;
pub mod procfs;

pub use calls::*;
use nix::sys::resource::{UsageWho, getrusage};

pub fn own_status() -> Option<procfs::process::Status> {
    None
}

/// Returns the peak instead, which passes a limit at the same moment.
pub fn resident_memory() -> Option<u64> {
    peak_memory()
}

pub fn peak_memory() -> Option<u64> {
    // macOS counts bytes, not kibibytes.
    getrusage(UsageWho::RUSAGE_SELF).ok()?.max_rss().try_into().ok()
}
