//! The foreground of the terminal, which a sandbox leaves and an interactive tool needs.

use nix::sys::signal::{SigHandler, Signal, killpg, signal};
use nix::unistd::{getpgrp, tcgetpgrp, tcsetpgrp};

/// Moves this process group to the foreground of its terminal, if it has one.
pub fn take() {
    let terminal = std::io::stdin();
    if tcgetpgrp(&terminal).is_ok() {
        // SAFETY: no handler is installed.
        let _ = unsafe { signal(Signal::SIGTTOU, SigHandler::SigIgn) };
        let _ = tcsetpgrp(&terminal, getpgrp());
    }
}

/// Does the same, but only if the group that had the foreground has ended.
pub fn take_if_abandoned() {
    if tcgetpgrp(std::io::stdin()).is_ok_and(|group| killpg(group, None).is_err()) {
        take();
    }
}
