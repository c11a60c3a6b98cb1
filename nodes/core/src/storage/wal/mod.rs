//! The storage of every replica: a write-ahead log of records of any serde type, in segments, with snapshots.
//!
//! # Guarantees
//!
//! [`Wal::open`] returns a prefix of the appended records that includes at least all records up to the last successful
//! [`Wal::sync`], or an error that says which file is damaged, and where. Durable records are never dropped silently,
//! and no record is returned altered.
//!
//! # Mechanism
//!
//! Records are appended to the file `wal` ([`segment`]). When it is large, or a [`Checkpoint`] comes, it is renamed to
//! `wal-POSITION`, and a new one begins. A position counts the bytes of all earlier segments, so a missing or shortened
//! one is noticed. `snapshot-POSITION` replaces the segments before that position ([`snapshot_file`]). If it is
//! damaged, the snapshot before it and the segments between them stand in for it.
//!
//! A failed write or fsync is final, unless a write only lacked room: the contents of the disk are unknown from then
//! on, so every further call fails and nothing more is acknowledged ("fsyncgate"). The kernel keeps the pages of a
//! failed fsync, marked as clean (Rebello et al., "Can applications recover from fsync failures?", ATC 2020), so the
//! next process writes them again.
//!
//! # Not supported
//!
//! Damage to the last durable batch cannot be distinguished from a torn tail; that would need a second copy.

mod directory;
mod error;
mod file_system;
mod frame;
mod segment;
mod snapshot_file;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::marker::PhantomData;
use std::path::Path;
use std::sync::Arc;

use serde::Serialize;
use serde::de::DeserializeOwned;

pub use crate::replica::Recovered;
use crate::storage::snapshot::Checkpoint;
use directory::{Directory, LOG, NEW_LOG, NEW_SNAPSHOT, SNAPSHOT};
pub use directory::{DiskUse, disk_use, exists};
pub use error::WalError;
use error::{corrupt, io_error};
use file_system::RealFiles;
pub(crate) use file_system::{FileSystem, Job, WritableFile};
use segment::ActiveSegment;
pub use segment::{LogFile, encode_file, parse};
use snapshot_file::StoredCheckpoint;

/// A segment of this size takes no more records.
const SEGMENT_BYTES: u64 = 32 << 20;

/// A write to the log.
#[derive(Clone, Debug)]
pub(crate) enum LogWrite<T> {
    Append(Vec<T>),
    Rewrite(Checkpoint<T>),
}

/// An open log. The lock file ensures that it is the only one in its directory.
#[derive(Debug)]
pub struct Wal<T> {
    dir: Directory,
    active: ActiveSegment,
    /// The thread that writes a large snapshot.
    writer: Option<Box<dyn Job>>,
    /// Set after a failed write or fsync, which is final.
    broken: bool,
    _locks: Vec<File>,
    _records: PhantomData<fn(T)>,
}

impl<T: Serialize + DeserializeOwned + Send + 'static> Wal<T> {
    /// Opens the log in a directory, creates both if they are missing, and cuts off a torn tail.
    ///
    /// # Errors
    /// See [`WalError`].
    pub fn open(dir: &Path) -> Result<(Self, Recovered<T>), WalError> {
        Wal::open_apart(dir, dir)
    }

    /// Opens the log as [`open`](Wal::open) does, with its snapshots in `dir` and its segments in `segments`.
    ///
    /// # Errors
    /// See [`WalError`].
    #[inline(never)]
    pub fn open_apart(dir: &Path, segments: &Path) -> Result<(Self, Recovered<T>), WalError> {
        let create = |dir| {
            let created = std::fs::create_dir_all(dir).and_then(|()| std::fs::canonicalize(dir));
            created.map_err(io_error("create the directory", dir))
        };
        let is_apart = create(dir)? != create(segments)?;

        let mut dir = Directory::new(Arc::new(RealFiles), dir);
        let mut locks = vec![directory::lock(&dir.path)?];
        if is_apart {
            dir.segments = segments.to_owned();
            locks.push(directory::lock(segments)?);
        }

        dir.check_log_is_here()?;
        let (mut wal, recovered) = Wal::open_directory(dir)?;
        if is_apart {
            wal.dir.note_log_elsewhere()?;
        }

        wal._locks = locks;
        Ok((wal, recovered))
    }

    /// Opens the log in a directory of any file system. The directory must exist, and have no other user.
    pub(crate) fn open_in(files: Arc<dyn FileSystem>, dir: &Path) -> Result<(Self, Recovered<T>), WalError> {
        Wal::open_directory(Directory::new(files, dir))
    }

    fn open_directory(dir: Directory) -> Result<(Self, Recovered<T>), WalError> {
        let mut segments = dir.positions(LOG)?;
        let snapshots = dir.positions(SNAPSHOT)?;

        // Without an active segment, either the directory is new, or a crash came between the two renames of
        // `begin_segment`. In both cases the new segment gets its name now.
        if !dir.has(LOG)? {
            if segments.is_empty() && snapshots.is_empty() {
                ActiveSegment::create(&dir, 0)?;
            } else if !dir.has(NEW_LOG)? {
                return Err(corrupt(&dir.file(LOG), 0, "the file is missing"));
            }
            dir.rename(NEW_LOG, &dir.file(LOG))?;
        }

        // The previous process may have ended between a rename and its fsync.
        dir.sync()?;

        let (active, records, torn) = ActiveSegment::open(&dir)?;
        segments.push(active.start);

        let mut recovered = read_before_active(&dir, &segments, &snapshots)?;
        recovered.records.extend(records);

        // Files that never got their final name hold nothing that was acknowledged.
        [NEW_LOG, NEW_SNAPSHOT].iter().try_for_each(|name| dir.remove(&dir.file(name)))?;

        let wal = Wal { dir, active, writer: None, broken: false, _locks: Vec::new(), _records: PhantomData };
        Ok((wal, Recovered { torn, ..recovered }))
    }

    /// Appends records. They are durable after the next [`sync`](Wal::sync).
    ///
    /// # Errors
    /// See [`WalError`]. After [`WalError::Full`] the next write must be the same one.
    pub fn append(&mut self, records: &[T]) -> Result<(), WalError> {
        self.write(|wal| {
            if wal.active.end >= SEGMENT_BYTES || wal.active.is_outdated {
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
        // A snapshot in the background writes to the same temporary file.
        self.join_writer();
        self.write(|wal| {
            wal.begin_segment()?;
            assert!(wal.active.is_empty(), "a checkpoint replaces all records, so none may follow it yet");
            snapshot_file::write(&wal.dir, wal.active.start, checkpoint)
        })
    }

    /// Replaces all records by a redundant checkpoint, in the background if it has pieces. It is left out if there is
    /// no room for it, or the one before is still being written.
    ///
    /// # Errors
    /// See [`WalError`].
    pub fn compact(&mut self, checkpoint: Checkpoint<T>) -> Result<(), WalError> {
        let skipped = |error: WalError| tracing::warn!(%error, "no snapshot was written, so the log grows on");

        let is_writing = || self.writer.as_ref().is_some_and(|writer| !writer.is_finished());
        if self.active.is_empty() || is_writing() {
            checkpoint.pieces.into_iter().for_each(|pieces| self.dir.files.discard(Box::new(pieces)));
            return Ok(());
        }

        match self.write(Wal::begin_segment) {
            // A checkpoint without pieces is small enough to be written at once.
            Ok(()) if checkpoint.pieces.is_none() => {
                snapshot_file::write(&self.dir, self.active.start, &checkpoint).unwrap_or_else(skipped)
            }

            // Appends go on in the new segment while a large one is written.
            Ok(()) => {
                let dir = self.dir.clone();
                let position = self.active.start;
                let write = move || snapshot_file::write(&dir, position, &checkpoint).unwrap_or_else(skipped);

                let thread = self.dir.files.spawn(Box::new(write));
                self.writer = thread.map_err(io_error("start a thread for", &self.dir.path)).map_err(skipped).ok();
            }

            Err(full @ WalError::Full(_)) => skipped(full),
            Err(error) => return Err(error),
        }

        Ok(())
    }

    /// Makes writes durable with one fsync (group commit). While the disk is full, a write is repeated as long as
    /// `wait_for_room` returns true.
    pub(crate) fn commit(
        &mut self,
        group: impl IntoIterator<Item = LogWrite<T>>,
        mut wait_for_room: impl FnMut(&WalError) -> bool,
    ) -> Result<(), WalError> {
        let mut with_room = |wal: &mut Self, write: &dyn Fn(&mut Self) -> Result<(), WalError>| loop {
            match write(wal) {
                Err(full @ WalError::Full(_)) if wait_for_room(&full) => {}
                result => return result,
            }
        };

        let mut appended = Vec::new();
        for write in group {
            match write {
                LogWrite::Append(records) => appended.extend(records),

                // A redundant checkpoint may be written late or never, so the records before it must reach the log.
                LogWrite::Rewrite(checkpoint) if checkpoint.redundant => {
                    with_room(self, &|wal| wal.append(&appended))?;
                    appended.clear();
                    self.compact(checkpoint)?;
                }

                // Any other checkpoint is durable at once, and supersedes the records before it.
                LogWrite::Rewrite(checkpoint) => {
                    appended.clear();
                    with_room(self, &|wal| wal.rewrite(&checkpoint))?;
                }
            }
        }

        with_room(self, &|wal| wal.append(&appended))?;
        self.sync()
    }

    /// Seals the active segment, unless it is empty. After a crash between the renames, `open` does the second.
    pub(crate) fn begin_segment(&mut self) -> Result<(), WalError> {
        if self.active.is_empty() {
            if self.active.is_outdated {
                let current = ActiveSegment::create(&self.dir, self.active.start)?;
                self.dir.rename(NEW_LOG, &current.path)?;
                self.active = current;
            }
            return Ok(());
        }

        // A sealed segment must have no torn tail.
        self.active.sync()?;
        assert!(self.active.durable == self.active.end, "a segment is durable before it is sealed");

        let next = ActiveSegment::create(&self.dir, self.active.start + self.active.end)?;

        // Without this fsync, a power loss could keep the first rename and lose the name of the new segment.
        self.dir.sync()?;
        self.dir.rename(LOG, &self.dir.file_at(LOG, self.active.start))?;
        self.dir.rename(NEW_LOG, &next.path)?;
        self.active = next;

        Ok(())
    }

    /// Runs a write unless the log is broken. Any failure other than a full disk breaks it.
    fn write(&mut self, write: impl FnOnce(&mut Self) -> Result<(), WalError>) -> Result<(), WalError> {
        if self.broken {
            return Err(WalError::Broken(self.active.path.clone()));
        }
        write(self).inspect_err(|error| self.broken = !matches!(error, WalError::Full(_)))
    }
}

impl<T> Wal<T> {
    /// Waits until a snapshot that is written in the background is whole.
    pub(crate) fn join_writer(&mut self) {
        if let Some(writer) = self.writer.take() {
            writer.join();
        }
    }
}

impl<T> Drop for Wal<T> {
    /// Waits for the writer, so that the directory stays locked as long as it is written.
    fn drop(&mut self) {
        self.join_writer();
    }
}

/// Reads the newest snapshot that is whole, and the segments from there up to the last of these positions.
fn read_before_active<T: DeserializeOwned>(
    dir: &Directory,
    segments: &[u64],
    snapshots: &[u64],
) -> Result<Recovered<T>, WalError> {
    // Find the newest intact snapshot. Without one, the log is read from position 0.
    let mut damaged = Vec::new();
    let mut base_position = 0;
    let mut base = StoredCheckpoint { contents: Recovered::default(), redundant: true };
    for &position in snapshots.iter().rev() {
        match snapshot_file::read(dir, position) {
            Ok(checkpoint) => {
                base_position = position;
                base = checkpoint;
                break;
            }
            // Nothing is before it that could stand in.
            Err(error) if position == 0 => return Err(error),
            Err(error) => damaged.push((dir.file_at(SNAPSHOT, position), error)),
        }
    }

    // The segments must continue where that snapshot ends. If they do not, the damaged snapshot was needed.
    let Some(first) = segments.iter().position(|start| *start == base_position) else {
        let missing = || corrupt(&dir.file_at(LOG, base_position), 0, "neither the file nor a later snapshot is there");
        return Err(damaged.into_iter().next().map_or_else(missing, |(_, error)| error));
    };

    let mut recovered = base.contents;
    for pair in segments[first..].windows(2) {
        recovered.records.extend(segment::read_sealed(dir, pair[0], pair[1])?);
    }

    // Damaged snapshots are removed only now that their contents have been read from other files.
    for (path, _) in damaged {
        tracing::warn!(path = %path.display(), "removed a damaged snapshot: the files before it have its contents");
        dir.remove(&path)?;
    }

    if !base.redundant {
        // Older files that a crash has left must never stand in for this one.
        dir.purge(base_position)?;
        dir.sync()?;
    }

    Ok(recovered)
}
