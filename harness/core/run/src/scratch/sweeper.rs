//! A process that removes a scratch folder if its owner is killed.

use std::io;
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use grudge_linux::locked_folder;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::Purpose;

pub(super) struct Sweeper(Child);

impl Sweeper {
    /// It does nothing while the other end of `pipe` is open.
    pub(super) fn start(folder: &Path, pipe: Stdio) -> io::Result<Sweeper> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("sweep-scratch").arg(std::path::absolute(folder)?);

        // In a group of its own, it outlives a kill of the owner's whole job.
        command.process_group(0).stdin(pipe).stdout(Stdio::null()).stderr(Stdio::null());

        let child = command.spawn();
        child.map(Sweeper).map_err(|error| io::Error::other(format!("cannot run `grudge sweep-scratch`: {error}")))
    }
}

impl Drop for Sweeper {
    /// An owner that lives removes the folder itself.
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Is that process: removes a scratch folder once its pipe is closed and its owner has ended. Any other folder is left alone.
pub fn sweep(folder: &Path) {
    let name = folder.file_name().unwrap_or_default().to_string_lossy();
    if !Purpose::ALL.iter().any(|purpose| name.starts_with(purpose.prefix())) {
        return;
    }

    // What is in the pipe is for the owner. Without any flag, this waits only for its end.
    let pipe = io::stdin();
    while poll(&mut [PollFd::new(pipe.as_fd(), PollFlags::empty())], PollTimeout::NONE) == Err(Errno::EINTR) {}

    locked_folder::remove_when_free(folder);
}
