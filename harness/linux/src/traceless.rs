//! A temporary folder of which nothing is left, even if the program is killed while it is in use.

use std::os::unix::fs::symlink;
use std::path::Path;
use std::{env, fs, io, thread};

use anyhow::{Result, anyhow};

use crate::kernel::mount::{MsFlags, mount};
use crate::kernel::sched::{CloneFlags, unshare};

/// The running program. Its own path may be only a link to this for `work`.
pub const OWN_PROGRAM: &str = "/proc/self/exe";

/// Runs `work` on a thread that has its temporary files in memory, in a mount namespace that ends with it. Where the
/// program may not make one, the folder is an ordinary one.
pub fn with_folder(work: impl FnOnce(&Path) -> Result<()> + Send) -> Result<()> {
    let parent = Some(env::temp_dir()).filter(|folder| folder.is_dir()).unwrap_or_else(|| "/tmp".into());
    let on_own_thread = || {
        if let Err(error) = hide(&parent) {
            tracing::debug!("cannot keep temporary files in memory: {error}");
        }
        work(tempfile::tempdir_in(&parent)?.path())
    };
    thread::scope(|scope| scope.spawn(on_own_thread).join()).map_err(|_| anyhow!("its thread has panicked"))?
}

/// Covers a folder by an empty one in memory, in which this program can still be started by its path.
fn hide(folder: &Path) -> io::Result<()> {
    let program = env::current_exe()?;
    unshare(CloneFlags::CLONE_NEWNS)?;

    // Otherwise the next mount could propagate to the namespace that this one was copied from.
    mount(None::<&str>, "/", None::<&str>, MsFlags::MS_REC | MsFlags::MS_PRIVATE, None::<&str>)?;
    mount(Some("tmpfs"), folder, Some("tmpfs"), MsFlags::MS_NOSUID | MsFlags::MS_NODEV, None::<&str>)?;

    if program.starts_with(folder.canonicalize()?) {
        fs::create_dir_all(program.with_file_name(""))?;
        symlink(OWN_PROGRAM, program)?;
    }
    Ok(())
}
