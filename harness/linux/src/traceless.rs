//! A temporary folder of which nothing is left, even if the program is killed while it is in use.

use std::path::Path;
use std::{env, thread};

use anyhow::{Result, anyhow};
use nix::mount::{MsFlags, mount};
use nix::sched::{CloneFlags, unshare};

/// The running program. Its own path may be hidden from `work`.
pub const OWN_PROGRAM: &str = "/proc/self/exe";

/// Runs `work` on a thread that has its temporary files in memory, in a mount namespace that ends with it. Where the
/// program may not make one, the folder is an ordinary one.
pub fn with_folder(work: impl FnOnce(&Path) -> Result<()> + Send) -> Result<()> {
    let on_own_thread = || {
        if let Err(error) = hide_temporary_files() {
            tracing::debug!("cannot keep temporary files in memory: {error}");
        }
        work(tempfile::tempdir()?.path())
    };
    thread::scope(|scope| scope.spawn(on_own_thread).join()).map_err(|_| anyhow!("its thread has panicked"))?
}

fn hide_temporary_files() -> nix::Result<()> {
    unshare(CloneFlags::CLONE_NEWNS)?;

    // Otherwise the next mount could propagate to the namespace that this one was copied from.
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)?;
    mount(Some("tmpfs"), &env::temp_dir(), Some("tmpfs"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV, None::<&str>)
}
