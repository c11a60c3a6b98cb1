//! Handles `sync` and `syncfs` of a node's processes. The kernel does not pass them to a FUSE file system, so they are
//! stopped at the call until the disk has made everything durable.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use nix::errno::Errno;
use nix::libc;
use nix::sys::statfs::{OVERLAYFS_SUPER_MAGIC, statfs};
use tokio::process::Command;

use super::harness_file::HarnessFile;
use crate::seccomp::{Call, Interceptor, Rule};

/// The calls that [`handle`] needs to see.
pub const RULES: [Rule; 2] = [Rule::Every(libc::SYS_sync), Rule::Every(libc::SYS_syncfs)];

/// Intercepts `sync` and `syncfs` of a command that is not a node.
#[derive(Debug)]
pub struct SyncInterceptor(Interceptor);

impl SyncInterceptor {
    /// Intercepts `sync` and `syncfs` of the command's process and its descendants. The process must still have
    /// CAP_SYS_ADMIN in its user namespace then: a change of user (`Command::uid`, or a later `pre_exec`) must come
    /// after this.
    ///
    /// # Errors
    /// There are no more file descriptors.
    pub fn install(command: &mut Command) -> io::Result<SyncInterceptor> {
        Interceptor::install(command, &RULES).map(SyncInterceptor)
    }

    /// Handles the calls of a process that was spawned: each waits until the filesystem over that folder has made
    /// everything durable, and then continues in the kernel.
    ///
    /// # Errors
    /// The kernel has rejected the filter. The process runs without it, and its `sync` makes nothing durable.
    pub fn serve(self, folder: PathBuf) -> io::Result<()> {
        self.0.serve(Arc::new(move |call| handle(call, &folder)))
    }
}

/// Makes everything durable in the filesystem over that folder, if the call asks for it.
pub fn handle(call: &Call, folder: &Path) -> Result<(), Errno> {
    // `sync` has no errors, and `syncfs` returns them since Linux 5.8 (sync(2)).
    match call.number {
        libc::SYS_sync => make_durable(folder).or(Ok(())),
        libc::SYS_syncfs if concerns(call, folder) => make_durable(folder).or(Err(Errno::EIO)),
        _ => Ok(()),
    }
}

/// Returns true if that `syncfs` is for the filesystem over the folder.
fn concerns(call: &Call, folder: &Path) -> bool {
    let open = format!("/proc/{}/fd/{}", call.thread, call.arguments[0]);

    // The upper layers of a node's overlays lie on its disk.
    let is_overlay = statfs(open.as_str()).is_ok_and(|found| found.filesystem_type() == OVERLAYFS_SUPER_MAGIC);
    match (fs::metadata(open), fs::metadata(folder)) {
        (Ok(open), Ok(folder)) => is_overlay || open.dev() == folder.dev(),
        _ => true,
    }
}

fn make_durable(folder: &Path) -> io::Result<()> {
    match File::open(folder.join(HarnessFile::Sync.file())) {
        Ok(disk) => disk.sync_all(),
        // The filesystem is not mounted, or no longer.
        Err(_) => Ok(()),
    }
}
