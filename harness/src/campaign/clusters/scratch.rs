//! The folder for runs that are under way. One that a killed process has left is removed by the next.

use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use anyhow::{Context, Result};
use tempfile::TempDir;

use crate::store;

/// The beginning of the names of these folders.
const PREFIX: &str = ".running-";

/// A folder that is locked while it is in use, and removed afterwards.
pub(super) struct Scratch {
    folder: TempDir,
    /// The kernel releases the lock however the process ends.
    _lock: File,
}

impl Scratch {
    /// Creates a new folder in `parent`, and removes those there that no process uses.
    pub(super) fn create(parent: &Path) -> Result<Scratch> {
        Scratch::replace_abandoned(parent)
            .with_context(|| format!("cannot write in {}: {}", parent.display(), store::ADVICE))
    }

    fn replace_abandoned(parent: &Path) -> std::io::Result<Scratch> {
        fs::create_dir_all(parent)?;

        // Otherwise another process could take the new folder for an abandoned one, before it is locked.
        let turn = File::open(parent)?;
        turn.lock()?;

        let others = fs::read_dir(parent)?.flatten().filter(|it| it.file_name().to_string_lossy().starts_with(PREFIX));
        for other in others.map(|entry| entry.path()) {
            if File::open(&other).is_ok_and(|folder| folder.try_lock().is_ok())
                && let Err(error) = fs::remove_dir_all(&other)
            {
                tracing::warn!("cannot remove {}: {error}", other.display());
            }
        }

        // Some servers run as another user, who must be able to reach their data.
        let folder =
            tempfile::Builder::new().prefix(PREFIX).permissions(Permissions::from_mode(0o777)).tempdir_in(parent)?;
        let lock = File::open(folder.path())?;
        lock.lock()?;
        Ok(Scratch { folder, _lock: lock })
    }

    pub(super) fn path(&self) -> &Path {
        self.folder.path()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_folder_that_no_process_uses_is_removed() {
        let parent = tempfile::tempdir().expect("a temporary folder");
        let in_use = Scratch::create(parent.path()).expect("it is created");
        let abandoned = parent.path().join(".running-old");
        fs::create_dir_all(abandoned.join("1")).expect("it is created");

        let _next = Scratch::create(parent.path()).expect("it is created");
        assert_eq!([in_use.path().exists(), abandoned.exists()], [true, false]);
    }
}
