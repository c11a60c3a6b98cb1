//! The system calls and the `/proc` of Linux, for code that is also compiled for other systems.

use std::io;
pub use std::os::linux::net::SocketAddrExt;

pub use nix::libc::{O_PATH, SIGRTMAX};
use nix::sys::signal::Signal;
pub use nix::sys::{prctl, ptrace};
pub use nix::unistd::{pipe2, syncfs};
pub use nix::{mount, sched};
pub use procfs;
use procfs::process::Process;
pub use rustix::process::{PidfdFlags, pidfd_open, pidfd_send_signal};

/// Returns those of these signals that this process does not ignore.
pub(crate) fn not_ignored(signals: &[Signal]) -> io::Result<Vec<Signal>> {
    let ignored = Process::myself().and_then(|myself| myself.status()).map_err(io::Error::other)?.sigign;

    // Bit n - 1 of the mask stands for signal n.
    let is_heeded = |signal: &Signal| ignored & (1 << (*signal as i32 - 1)) == 0;
    Ok(signals.iter().copied().filter(is_heeded).collect())
}

/// Returns the bytes that this process has in memory.
pub fn resident_memory() -> Option<u64> {
    let pages = Process::myself().and_then(|myself| myself.statm()).ok()?.resident;
    Some(pages * procfs::page_size())
}

/// Returns the most bytes that this process has had in memory.
pub fn peak_memory() -> Option<u64> {
    let kibibytes = Process::myself().and_then(|myself| myself.status()).ok()?.vmhwm?;
    Some(kibibytes * 1024)
}
