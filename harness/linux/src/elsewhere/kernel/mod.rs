//! What a process can learn of itself without `/proc`. The system calls that only Linux has fail.

mod calls;
pub mod procfs;

use std::mem::MaybeUninit;
use std::{io, ptr};

pub use calls::*;
use nix::errno::Errno;
use nix::libc;
use nix::sys::resource::{UsageWho, getrusage};
use nix::sys::signal::Signal;

pub(crate) fn not_ignored(signals: &[Signal]) -> io::Result<Vec<Signal>> {
    let mut heeded = Vec::new();
    for &signal in signals {
        if !is_ignored(signal)? {
            heeded.push(signal);
        }
    }
    Ok(heeded)
}

fn is_ignored(signal: Signal) -> nix::Result<bool> {
    let mut action = MaybeUninit::<libc::sigaction>::zeroed();

    // SAFETY: without a new action the call changes nothing, and there is room for the present one.
    Errno::result(unsafe { libc::sigaction(signal as i32, ptr::null(), action.as_mut_ptr()) })?;
    // SAFETY: all zeros are an action, and so is what the call has written.
    Ok(unsafe { action.assume_init() }.sa_sigaction == libc::SIG_IGN)
}

/// Returns the peak instead, which passes a limit at the same moment.
pub fn resident_memory() -> Option<u64> {
    peak_memory()
}

pub fn peak_memory() -> Option<u64> {
    // macOS counts bytes, not kibibytes.
    getrusage(UsageWho::RUSAGE_SELF).ok()?.max_rss().try_into().ok()
}
