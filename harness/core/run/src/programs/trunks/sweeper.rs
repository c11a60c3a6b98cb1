//! A process that removes the folder of a trunk if its owner is killed. That folder has the data of all nodes.

use std::io::{self, PipeReader};
use std::os::fd::AsFd;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use grudge_linux::locked_folder;
use nix::errno::Errno;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use super::trunk::SCRATCH_PREFIX;

pub(super) struct Sweeper(Child);

impl Sweeper {
    /// The other end of `events` must stay open as long as any process of the trunk can write a file.
    pub(super) fn start(folder: &Path, events: PipeReader) -> io::Result<Sweeper> {
        let mut command = Command::new(std::env::current_exe()?);
        command.arg("sweep-trunk").arg(std::path::absolute(folder)?);

        // In a group of its own, it outlives a kill of the owner's whole job.
        command.process_group(0).stdin(events).stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn().map(Sweeper)
    }
}

impl Drop for Sweeper {
    /// An owner that lives removes the folder itself.
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// Is that process: removes the folder of a trunk once its processes and its owner have ended. Any other is left alone.
pub fn sweep(folder: &Path) {
    if !folder.file_name().is_some_and(|name| name.to_string_lossy().starts_with(SCRATCH_PREFIX)) {
        return;
    }

    // The events are for the owner. Without any flag, this waits only for their end.
    let events = io::stdin();
    while poll(&mut [PollFd::new(events.as_fd(), PollFlags::empty())], PollTimeout::NONE) == Err(Errno::EINTR) {}

    locked_folder::remove_when_free(folder);
}
