//! Temporary folders that are locked while they are in use. One that a killed process has left is removed by the next.

use std::fs::{self, DirEntry, File, Permissions, TryLockError};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{io, thread};

use nix::unistd::geteuid;

use crate::files::open_folders;

/// The file in such a folder that is locked while its owner lives.
const LOCK: &str = "lock";

/// The time for which the removal of a folder is tried after its owner has ended.
const TIME_TO_END: Duration = Duration::from_secs(10);
const PAUSE_BETWEEN_ATTEMPTS: Duration = Duration::from_millis(50);

/// A folder with its lock. Its owner removes it, since the last to end may be another process than the one that drops it.
#[derive(Debug)]
pub struct LockedFolder {
    path: PathBuf,
    /// The kernel releases the lock however its holders end.
    _lock: File,
}

impl LockedFolder {
    /// Creates a folder in `parent` whose name begins with `prefix`, and removes such folders that no process uses.
    pub fn create(parent: &Path, prefix: &str) -> io::Result<LockedFolder> {
        // Otherwise another process could take the new folder for an abandoned one, before it is locked.
        let turn = File::open(parent)?;
        turn.lock()?;
        remove_abandoned(parent, prefix);

        // Some servers run as another user, who must be able to reach their data. The umask applies, as for any folder.
        let permissions = Permissions::from_mode(0o777);
        let path = tempfile::Builder::new().prefix(prefix).permissions(permissions).tempdir_in(parent)?.keep();

        let lock = File::create(path.join(LOCK))?;
        lock.lock()?;
        Ok(LockedFolder { path, _lock: lock })
    }

    /// Returns the path of the folder.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Removes the folder with all that is in it.
    pub fn remove(&self) {
        remove(&self.path);
    }
}

/// Waits until no process holds the lock of such a folder, and removes it.
pub fn remove_when_free(folder: &Path) {
    if File::open(folder.join(LOCK)).and_then(|lock| lock.lock()).is_err() {
        return remove_if_empty(folder);
    }

    // The processes that end with the owner take a moment to do so, and may add files until then.
    let began = Instant::now();
    while try_to_remove(folder).is_err() && folder.exists() && began.elapsed() < TIME_TO_END {
        thread::sleep(PAUSE_BETWEEN_ATTEMPTS);
    }
}

fn remove_abandoned(parent: &Path, prefix: &str) {
    let entries = fs::read_dir(parent).into_iter().flatten().flatten();
    let ours = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix));

    // In a folder such as `/tmp`, another user could lay a link with that name.
    let is_own_folder =
        |entry: &DirEntry| entry.metadata().is_ok_and(|it| it.is_dir() && it.uid() == geteuid().as_raw());

    for folder in ours.filter(is_own_folder).map(|entry| entry.path()) {
        match File::open(folder.join(LOCK)).map(|lock| lock.try_lock()) {
            Ok(Ok(())) => remove(&folder),
            Ok(Err(TryLockError::WouldBlock)) => {}
            Ok(Err(TryLockError::Error(error))) => tracing::debug!("cannot remove {}: {error}", folder.display()),
            Err(_) => remove_if_empty(&folder),
        }
    }
}

fn remove(folder: &Path) {
    if let Err(error) = try_to_remove(folder) {
        tracing::warn!("cannot remove {}: {error}", folder.display());
    }
}

fn try_to_remove(folder: &Path) -> io::Result<()> {
    let with_all_rights = |_| open_folders(folder).and_then(|()| remove_with_lock_last(folder));
    remove_with_lock_last(folder).or_else(with_all_rights)
}

/// If this process is killed meanwhile, the lock tells the next one that the rest may be removed.
fn remove_with_lock_last(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            fs::remove_dir_all(entry.path())?;
        } else if entry.file_name() != LOCK {
            fs::remove_file(entry.path())?;
        }
    }
    fs::remove_dir_all(folder)
}

/// A folder lacks its lock for a moment at its beginning and at its end, and has nothing else then.
fn remove_if_empty(folder: &Path) {
    let _ = fs::remove_dir(folder);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_folder_that_no_process_uses_is_removed() {
        let parent = tempfile::tempdir().expect("a temporary folder");
        let create = || LockedFolder::create(parent.path(), "run-").expect("it is created");
        let in_use = create();

        let abandoned = parent.path().join("run-old");
        fs::create_dir_all(abandoned.join("1")).expect("it is created");
        fs::write(abandoned.join(LOCK), "").expect("it is written");

        let _next = create();
        assert_eq!([in_use.path().exists(), abandoned.exists()], [true, false]);
    }

    #[test]
    fn a_folder_without_a_lock_is_removed_only_if_it_is_empty() {
        let parent = tempfile::tempdir().expect("a temporary folder");
        let folders = ["run-empty", "run-of-another/data"].map(|name| parent.path().join(name));
        folders.iter().for_each(|folder| fs::create_dir_all(folder).expect("it is created"));

        LockedFolder::create(parent.path(), "run-").expect("it is created");
        assert_eq!(folders.map(|folder| folder.exists()), [false, true]);
    }

    #[test]
    fn a_link_with_such_a_name_is_not_followed() {
        let parent = tempfile::tempdir().expect("a temporary folder");
        let target = tempfile::tempdir().expect("a temporary folder");
        let files = [LOCK, "precious"].map(|name| target.path().join(name));
        files.iter().for_each(|file| fs::write(file, "").expect("it is written"));
        std::os::unix::fs::symlink(&target, parent.path().join("run-link")).expect("it is created");

        LockedFolder::create(parent.path(), "run-").expect("it is created");
        assert!(files.iter().all(|file| file.exists()));
    }

    /// An overlay leaves such a folder.
    #[cfg(target_os = "linux")]
    #[test]
    fn an_ordinary_user_removes_a_folder_without_any_rights() {
        use std::os::unix::fs::PermissionsExt;

        // This takes root's rights on files from this thread alone, and does nothing for other users.
        nix::unistd::setfsuid(65534.into());

        let parent = tempfile::tempdir_in("/tmp").expect("a temporary folder");
        let folder = LockedFolder::create(parent.path(), "run-").expect("it is created");
        let work = folder.path().join("work");
        fs::create_dir_all(work.join("inner")).expect("it is created");
        fs::set_permissions(&work, fs::Permissions::from_mode(0o000)).expect("it is ours");
        assert!(fs::read_dir(&work).is_err(), "the folder has to be closed");

        folder.remove();
        assert!(!folder.path().exists());
    }
}
