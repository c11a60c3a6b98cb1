//! The system calls and the `/proc` of Linux, for code that is also compiled for other systems.

pub use std::os::linux::net::SocketAddrExt;

pub use nix::libc::{O_PATH, SIGRTMAX};
pub use nix::sys::{prctl, ptrace};
pub use nix::unistd::{pipe2, syncfs};
pub use nix::{mount, sched};
pub use procfs;
use procfs::process::{Process, Status};
pub use rustix::process::{PidfdFlags, pidfd_open, pidfd_send_signal};

/// Returns what `/proc/self/status` says.
pub fn own_status() -> Option<Status> {
    Process::myself().and_then(|myself| myself.status()).ok()
}

/// Returns the bytes that this process has in memory.
pub fn resident_memory() -> Option<u64> {
    let pages = Process::myself().and_then(|myself| myself.statm()).ok()?.resident;
    Some(pages * procfs::page_size())
}

/// Returns the most bytes that this process has had in memory.
pub fn peak_memory() -> Option<u64> {
    let kibibytes = own_status()?.vmhwm?;
    Some(kibibytes * 1024)
}
