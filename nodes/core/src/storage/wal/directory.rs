//! The files of a data directory.

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::error::{WalError, io_error};
use super::file_system::FileSystem;

/// The name of the active segment, and the prefix of the names of sealed ones.
pub(super) const LOG: &str = "wal";
pub(super) const NEW_LOG: &str = "wal.new";
pub(super) const SNAPSHOT: &str = "snapshot";
pub(super) const NEW_SNAPSHOT: &str = "snapshot.new";
const LOCK: &str = "lock";
/// A file that tells that the segments are in another directory.
const LOG_ELSEWHERE: &str = "log-elsewhere";

/// A data directory.
#[derive(Clone, Debug)]
pub(super) struct Directory {
    pub files: Arc<dyn FileSystem>,
    pub path: PathBuf,
    /// The directory of the segments, which may be on a disk of their own.
    pub segments: PathBuf,
}

impl Directory {
    /// Describes a directory that has both snapshots and segments.
    pub(super) fn new(files: Arc<dyn FileSystem>, path: &Path) -> Directory {
        Directory { files, path: path.to_owned(), segments: path.to_owned() }
    }

    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.home_of(name).join(name)
    }

    fn home_of(&self, name: &str) -> &Path {
        if name.starts_with(LOG) { &self.segments } else { &self.path }
    }

    /// Returns the path of the file of this kind at a position of the log.
    pub(super) fn file_at(&self, kind: &str, position: u64) -> PathBuf {
        self.file(&format!("{kind}-{position:016x}"))
    }

    /// Lists the directory in which files of this name are.
    fn list(&self, name: &str) -> Result<Vec<PathBuf>, WalError> {
        let home = self.home_of(name);
        self.files.list(home).map_err(io_error("list", home))
    }

    pub(super) fn has(&self, name: &str) -> Result<bool, WalError> {
        Ok(self.list(name)?.contains(&self.file(name)))
    }

    /// Lists the positions of the files of this kind, in ascending order.
    pub(super) fn positions(&self, kind: &str) -> Result<Vec<u64>, WalError> {
        let position = |path: &PathBuf| {
            let (_, digits) = path.file_name()?.to_str()?.split_once('-')?;
            let position = u64::from_str_radix(digits, 16).ok()?;

            // Comparing whole names leaves out the other kind, and files that the log did not write.
            (*path == self.file_at(kind, position)).then_some(position)
        };

        let mut positions: Vec<_> = self.list(kind)?.iter().filter_map(position).collect();
        positions.sort_unstable();
        Ok(positions)
    }

    pub(super) fn read(&self, path: &Path) -> Result<Vec<u8>, WalError> {
        let mut file = self.files.read(path).map_err(io_error("read", path))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map_err(io_error("read", path))?;
        Ok(bytes)
    }

    /// Removes the snapshots and segments before a position.
    pub(super) fn purge(&self, before: u64) -> Result<(), WalError> {
        for kind in [SNAPSHOT, LOG] {
            let mut older = self.positions(kind)?.into_iter().filter(|at| *at < before);
            older.try_for_each(|at| self.remove(&self.file_at(kind, at)))?;
        }
        Ok(())
    }

    /// Removes a file if it exists.
    pub(super) fn remove(&self, path: &Path) -> Result<(), WalError> {
        match self.files.remove(path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(io_error("remove", path)(error)),
            _ => Ok(()),
        }
    }

    /// Renames a file, durably.
    pub(super) fn rename(&self, from: &str, to: &Path) -> Result<(), WalError> {
        self.files.rename(&self.file(from), to).map_err(io_error("rename to", to))?;
        self.sync()
    }

    /// Makes the names of the files durable.
    pub(super) fn sync(&self) -> Result<(), WalError> {
        if self.segments != self.path {
            self.files.sync_directory(&self.segments).map_err(io_error("fsync", &self.segments))?;
        }
        self.files.sync_directory(&self.path).map_err(io_error("fsync", &self.path))
    }

    /// Refuses to begin a new log while the data directory shows that there is one in another place.
    pub(super) fn check_log_is_here(&self) -> Result<(), WalError> {
        let has_log = |dir: &Path| dir.join(LOG).exists() || dir.join(NEW_LOG).exists();
        if has_log(&self.segments) {
            return Ok(());
        }

        let last_place = match std::fs::read_to_string(self.file(LOG_ELSEWHERE)) {
            _ if has_log(&self.path) => self.path.clone(),
            Ok(place) => place.into(),
            Err(_) => return Ok(()),
        };
        Err(WalError::Elsewhere { expected: self.segments.clone(), last_place })
    }

    /// Notes in the data directory that the segments are in another.
    pub(super) fn note_log_elsewhere(&self) -> Result<(), WalError> {
        let note = self.file(LOG_ELSEWHERE);
        let place = self.segments.as_os_str().as_encoded_bytes();
        if std::fs::read(&note).is_ok_and(|noted| noted == place) {
            return Ok(());
        }

        let write = |mut file: File| file.write_all(place).and_then(|()| file.sync_all());
        File::create(&note).and_then(write).map_err(io_error("write to", &note))?;
        self.sync()
    }
}

/// The bytes in the files of a log.
#[derive(Clone, Copy, Debug)]
pub struct DiskUse {
    /// The bytes in all snapshots.
    pub snapshots: u64,
    /// The bytes in all segments, the active one included.
    pub segments: u64,
}

/// Returns true if a directory has the active segment of a log, or the file that is about to become it.
pub fn exists(segments: &Path) -> bool {
    [LOG, NEW_LOG].iter().any(|name| segments.join(name).exists())
}

/// Adds up the files of a log. Those that cannot be read count as empty.
pub fn disk_use(dir: &Path, segments: &Path) -> DiskUse {
    let bytes = |dir: &Path, kind: &str| {
        let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
        let files = entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(kind));
        files.filter_map(|file| file.metadata().ok()).map(|metadata| metadata.len()).sum()
    };
    DiskUse { snapshots: bytes(dir, SNAPSHOT), segments: bytes(segments, LOG) }
}

/// Locks the directory for this process. The kernel releases the lock when the process ends, in whatever way.
pub(super) fn lock(dir: &Path) -> Result<File, WalError> {
    let path = dir.join(LOCK);

    // The file is not truncated yet, since it may name the process that holds the lock.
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

    // The process id serves only the error above. A failed write is ignored, so that a replica starts on a full disk.
    let _ = file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id()));
    Ok(file)
}
