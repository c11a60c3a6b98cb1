//! Keeps what the caller of Grudge has set up for itself from the programs that Grudge starts.
//!
//! Open descriptors and ignored signals outlast execve(2). A node that got them would behave differently from one shell
//! to the next: etcd counts its descriptors, and Python installs no handler for a signal that it finds ignored.

use std::fs;
use std::io;
use std::os::fd::RawFd;

use nix::libc;

use crate::kernel::SIGRTMAX;

/// Lets no program that this process starts inherit a descriptor beyond its standard streams. They stay open in this
/// process, since an argument such as `/dev/fd/63` may name one.
pub(crate) fn withhold_descriptors() -> io::Result<()> {
    for entry in fs::read_dir("/proc/self/fd")? {
        let descriptor = entry?.file_name().to_str().and_then(|name| name.parse::<RawFd>().ok());
        let Some(descriptor) = descriptor.filter(|descriptor| *descriptor > libc::STDERR_FILENO) else { continue };

        // SAFETY: this changes only a flag. It fails only for a descriptor that is closed, and so is not inherited.
        unsafe { libc::fcntl(descriptor, libc::F_SETFD, libc::FD_CLOEXEC) };
    }
    Ok(())
}

/// Gives every signal its default action. `nohup` ignores some, and so does a shell for its background jobs.
///
/// It makes only system calls, so it can be called between fork and exec.
pub fn reset_signals() {
    for number in 1..=SIGRTMAX() {
        // SAFETY: no handler is installed. Only the signals that nobody can ignore are refused, and those of the C library.
        unsafe { libc::signal(number, libc::SIG_DFL) };
    }
}
