//! The storage of every replica: a write-ahead log of records of any serde type, in segments, with snapshots.
//!
//! # What it promises
//!
//! [`Wal::open`] returns a prefix of the appended records that includes at least all records up to the last successful
//! [`Wal::sync`], or an error that says which file is damaged, and where. Durable records are never dropped silently,
//! and no record is returned altered.
//!
//! # How
//!
//! Records are appended to the file `wal` ([`segment`]). When it is large, or a [`Checkpoint`] comes, it is renamed to
//! `wal-POSITION`, and a new one begins. A position counts the bytes of all earlier segments, so a missing or shortened
//! one is noticed. `snapshot-POSITION` replaces the segments before that position ([`snapshot_file`]). If it is
//! damaged, the snapshot before it and the segments between them stand in for it.
//!
//! A failed write or fsync is final, unless a write only lacked room: the contents of the disk are unknown from then on,
//! so every further call fails and nothing more is acknowledged ("fsyncgate"). The kernel keeps the pages of a failed
//! fsync, marked as clean (Rebello et al., "Can applications recover from fsync failures?", ATC 2020), so the next
//! process writes them again.
//!
//! # Not supported
//!
//! Damage to the last durable batch cannot be distinguished from a torn tail; that would need a second copy.

mod directory;
mod error;
mod frame;
mod segment;
mod snapshot_file;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::marker::PhantomData;
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;

use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::snapshot::Checkpoint;
use directory::{LOG, NEW_LOG, NEW_SNAPSHOT, SNAPSHOT, file_at};
pub use error::WalError;
use error::{corrupt, io_error};
use segment::ActiveSegment;
pub(crate) use segment::{LogFile, encode_file, parse};

/// A segment of this size takes no more records.
const SEGMENT_BYTES: u64 = 32 << 20;

/// The contents of a log when it was opened.
#[derive(Debug)]
pub struct Recovered<T> {
    /// The records, oldest first.
    pub records: Vec<T>,
    /// The pieces of the checkpoint with which they begin.
    pub pieces: Vec<Bytes>,
    /// The number of bytes cut off as a torn tail.
    pub torn: u64,
}

impl<T> Default for Recovered<T> {
    fn default() -> Self {
        Recovered { records: Vec::new(), pieces: Vec::new(), torn: 0 }
    }
}

/// An open log. The lock file ensures that it is the only one in its directory.
#[derive(Debug)]
pub struct Wal<T> {
    dir: PathBuf,
    active: ActiveSegment,
    /// The thread that writes a large snapshot.
    writer: Option<JoinHandle<()>>,
    broken: bool,
    _lock: File,
    _records: PhantomData<fn(T)>,
}

impl<T: Serialize + DeserializeOwned + Send + 'static> Wal<T> {
    /// Opens the log in a directory, creates both if they are missing, and cuts off a torn tail.
    ///
    /// # Errors
    /// See [`WalError`].
    pub fn open(dir: &Path) -> Result<(Self, Recovered<T>), WalError> {
        std::fs::create_dir_all(dir).map_err(io_error("create the directory", dir))?;
        let (_lock, path) = (directory::lock(dir)?, dir.join(LOG));
        let (mut segments, snapshots) = (directory::positions(dir, LOG)?, directory::positions(dir, SNAPSHOT)?);
        if !path.try_exists().map_err(io_error("access", &path))? {
            if segments.is_empty() && snapshots.is_empty() {
                ActiveSegment::create(dir, 0)?;
            } else if !dir.join(NEW_LOG).exists() {
                return Err(corrupt(&path, 0, "the file is missing"));
            }
            directory::rename(dir, NEW_LOG, &path)?;
        }
        // The previous process may have ended between a rename and its fsync.
        directory::sync(dir)?;
        let (active, records, torn) = ActiveSegment::open(path)?;
        segments.push(active.start);
        let mut recovered = read_before_active(dir, &segments, &snapshots)?;
        recovered.records.extend(records);
        [NEW_LOG, NEW_SNAPSHOT].iter().try_for_each(|name| directory::remove(&dir.join(name)))?;
        let wal = Wal { dir: dir.to_owned(), active, writer: None, broken: false, _lock, _records: PhantomData };
        Ok((wal, Recovered { torn, ..recovered }))
    }

    /// Appends records. They are durable after the next [`sync`](Wal::sync).
    ///
    /// # Errors
    /// See [`WalError`]. After [`WalError::Full`] the next write must be the same one.
    pub fn append(&mut self, records: &[T]) -> Result<(), WalError> {
        self.write(|wal| {
            if wal.active.end >= SEGMENT_BYTES {
                wal.begin_segment()?;
            }
            wal.active.append(records)
        })
    }

    /// Makes all appended records durable.
    ///
    /// # Errors
    /// See [`WalError`].
    pub fn sync(&mut self) -> Result<(), WalError> {
        self.write(|wal| wal.active.sync())
    }

    /// Replaces all records, atomically and durably: after a crash the log has either the old records or the new ones.
    ///
    /// # Errors
    /// See [`WalError`].
    pub fn rewrite(&mut self, checkpoint: &Checkpoint<T>) -> Result<(), WalError> {
        self.join_writer();
        self.write(|wal| {
            wal.begin_segment().and_then(|()| snapshot_file::write(&wal.dir, wal.active.start, checkpoint))
        })
    }

    /// Replaces all records by a redundant checkpoint, in the background if it has pieces. It is left out if there is no
    /// room for it, or the one before is still being written.
    ///
    /// # Errors
    /// See [`WalError`].
    pub fn compact(&mut self, checkpoint: Checkpoint<T>) -> Result<(), WalError> {
        let skipped = |error: WalError| tracing::warn!(%error, "no snapshot was written, so the log grows on");
        if self.active.is_empty() || self.writer.as_ref().is_some_and(|writer| !writer.is_finished()) {
            return Ok(());
        }
        match self.write(Wal::begin_segment) {
            Ok(()) if checkpoint.pieces.is_none() => {
                snapshot_file::write(&self.dir, self.active.start, &checkpoint).unwrap_or_else(skipped)
            }
            Ok(()) => {
                let (dir, position) = (self.dir.clone(), self.active.start);
                let write = move || snapshot_file::write(&dir, position, &checkpoint).unwrap_or_else(skipped);
                let thread = std::thread::Builder::new().name("snapshot".to_owned()).spawn(write);
                self.writer = thread.map_err(io_error("start a thread for", &self.dir)).map_err(skipped).ok();
            }
            Err(full @ WalError::Full(_)) => skipped(full),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Seals the active segment, unless it is empty. After a crash between the renames, `open` does the second.
    fn begin_segment(&mut self) -> Result<(), WalError> {
        if !self.active.is_empty() {
            self.active.sync()?;
            let next = ActiveSegment::create(&self.dir, self.active.start + self.active.end)?;
            directory::rename(&self.dir, LOG, &file_at(&self.dir, LOG, self.active.start))?;
            directory::rename(&self.dir, NEW_LOG, &next.path)?;
            self.active = next;
        }
        Ok(())
    }

    fn write(&mut self, write: impl FnOnce(&mut Self) -> Result<(), WalError>) -> Result<(), WalError> {
        if self.broken {
            return Err(WalError::Broken(self.active.path.clone()));
        }
        write(self).inspect_err(|error| self.broken = !matches!(error, WalError::Full(_)))
    }
}

impl<T> Wal<T> {
    fn join_writer(&mut self) {
        if self.writer.take().is_some_and(|writer| writer.join().is_err()) {
            tracing::error!("the writer of a snapshot panicked");
        }
    }
}

impl<T> Drop for Wal<T> {
    /// The directory stays locked as long as it is written.
    fn drop(&mut self) {
        self.join_writer();
    }
}

/// Reads the newest snapshot that is whole, and the segments from there up to the last of these positions.
fn read_before_active<T: DeserializeOwned>(
    dir: &Path,
    segments: &[u64],
    snapshots: &[u64],
) -> Result<Recovered<T>, WalError> {
    let (mut damaged, mut base) = (Vec::new(), (0, (Recovered::default(), true)));
    for &position in snapshots.iter().rev() {
        let path = file_at(dir, SNAPSHOT, position);
        match snapshot_file::read(&path, position) {
            Ok(contents) => {
                base = (position, contents);
                break;
            }
            // Nothing is before it that could stand in.
            Err(error) if position == 0 => return Err(error),
            Err(error) => damaged.push((path, error)),
        }
    }
    let (position, (mut recovered, redundant)) = base;
    let Some(first) = segments.iter().position(|start| *start == position) else {
        let missing = || corrupt(&file_at(dir, LOG, position), 0, "neither the file nor a later snapshot is there");
        return Err(damaged.into_iter().next().map_or_else(missing, |(_, error)| error));
    };
    for pair in segments[first..].windows(2) {
        recovered.records.extend(segment::read_sealed(&file_at(dir, LOG, pair[0]), pair[0], pair[1])?);
    }
    for (path, _) in damaged {
        tracing::warn!(path = %path.display(), "removed a damaged snapshot: the files before it have its contents");
        directory::remove(&path)?;
    }
    if !redundant {
        // Older files that a crash has left must never stand in for this one.
        directory::purge(dir, position).and_then(|()| directory::sync(dir))?;
    }
    Ok(recovered)
}
