//! The files of a data directory.

use std::fs::{self, File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use super::error::{WalError, io_error};

/// The active segment, and the name of the others before their position.
pub(super) const LOG: &str = "wal";
pub(super) const NEW_LOG: &str = "wal.new";
pub(super) const SNAPSHOT: &str = "snapshot";
pub(super) const NEW_SNAPSHOT: &str = "snapshot.new";
const LOCK: &str = "lock";

/// The file of this kind at a position of the log.
pub(super) fn file_at(dir: &Path, kind: &str, position: u64) -> PathBuf {
    dir.join(format!("{kind}-{position:016x}"))
}

/// The positions of the files of this kind, in ascending order.
pub(super) fn positions(dir: &Path, kind: &str) -> Result<Vec<u64>, WalError> {
    let entries = fs::read_dir(dir).and_then(io::Result::<Vec<_>>::from_iter).map_err(io_error("list", dir))?;
    let position = |entry: &fs::DirEntry| {
        let position = u64::from_str_radix(entry.file_name().to_str()?.split_once('-')?.1, 16).ok()?;
        (entry.path() == file_at(dir, kind, position)).then_some(position)
    };
    let mut positions: Vec<_> = entries.iter().filter_map(position).collect();
    positions.sort_unstable();
    Ok(positions)
}

/// Removes the snapshots and segments before a position.
pub(super) fn purge(dir: &Path, before: u64) -> Result<(), WalError> {
    for kind in [SNAPSHOT, LOG] {
        positions(dir, kind)?
            .into_iter()
            .filter(|at| *at < before)
            .try_for_each(|at| remove(&file_at(dir, kind, at)))?;
    }
    Ok(())
}

/// Removes a file if it exists.
pub(super) fn remove(path: &Path) -> Result<(), WalError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io_error("remove", path)(error)),
        _ => Ok(()),
    }
}

/// Renames a file of the directory, durably.
pub(super) fn rename(dir: &Path, from: &str, to: &Path) -> Result<(), WalError> {
    fs::rename(dir.join(from), to).map_err(io_error("rename to", to))?;
    sync(dir)
}

/// Makes the names in a directory durable.
pub(super) fn sync(dir: &Path) -> Result<(), WalError> {
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(io_error("fsync", dir))
}

/// Locks the directory for this process. The kernel releases the lock when the process ends, in whatever way.
pub(super) fn lock(dir: &Path) -> Result<File, WalError> {
    let path = dir.join(LOCK);
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(false)
        .open(&path)
        .map_err(io_error("open", &path))?;
    match file.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => {
            let mut holder = String::new();
            file.read_to_string(&mut holder).map_err(io_error("read", &path))?;
            return Err(WalError::Locked { dir: dir.to_owned(), holder: holder.trim().to_owned() });
        }
        Err(TryLockError::Error(error)) => return Err(io_error("lock", &path)(error)),
    }
    // The number is only for that message, and a replica starts also on a full disk.
    let _ = file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id()));
    Ok(file)
}
