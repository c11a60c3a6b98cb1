//! A write-ahead log in one file: records of any serde type, in order, found again after a crash.
//!
//! # What it promises
//!
//! [`Wal::open`] returns a prefix of the appended records that includes at least all records up to the last successful
//! [`Wal::sync`], or an error that says where the file is damaged. Durable records are never dropped silently, and no
//! record is returned altered.
//!
//! # How
//!
//! The file has a header (magic, version, initial length), then frames: length, checksum of the payload, *watermark*,
//! checksum of the frame's header, payload in postcard. The header's checksum covers the frame's offset, so payload
//! bytes that look like a frame are not mistaken for one.
//!
//! The watermark is the length of the file that was known to be durable when the frame was written. It distinguishes a
//! torn tail from corruption. A crash may tear anything written since the last fsync, with pages in any order. So a bad
//! frame is cut off with all that follows it, unless the watermark of a later valid frame, or the initial length in the
//! file header after a rewrite, says that these bytes were durable. In that case they had been acknowledged, and the
//! log refuses to open.
//!
//! A failed write or fsync is final: the contents of the disk are unknown from then on, so every further call fails and
//! nothing more is acknowledged ("fsyncgate"). The kernel keeps the pages of a failed fsync, marked as clean (Rebello et
//! al., "Can applications recover from fsync failures?", ATC 2020), so the next process writes them again.
//!
//! # Not supported
//!
//! Segments: there is one file, which is read as a whole. A replica keeps it short with [`Wal::rewrite`]. Damage to the
//! last durable batch cannot be distinguished from a torn tail; that would need a second copy.

mod frame;

use std::fs::{File, OpenOptions, TryLockError};
use std::io::{self, Read, Write};
use std::marker::PhantomData;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use frame::{FILE_HEADER, HEADER, Parsed};

const LOG: &str = "wal";
const NEW: &str = "wal.new";
const LOCK: &str = "lock";

/// A log that cannot be opened or written.
#[derive(Debug, thiserror::Error)]
pub enum WalError {
    /// Another process uses the directory.
    #[error("{dir} is in use by process {holder}: give each replica a data directory of its own, or stop that process")]
    Locked {
        /// The data directory.
        dir: PathBuf,
        /// The process id from the lock file; empty if there is none.
        holder: String,
    },
    /// The file is not a log, or has another version.
    #[error("{path} is not a write-ahead log of this version ({what}): check the data directory")]
    Foreign {
        /// The file.
        path: PathBuf,
        /// The difference.
        what: String,
    },
    /// Records that were durable are damaged.
    #[error(
        "{path} is damaged at byte {offset} ({what}), and these bytes were durable once: \
         leave this replica stopped, and copy the data from the others into a new cluster. With an empty or older log \
         it would forget its votes, and the cluster could lose acknowledged writes"
    )]
    Corrupt {
        /// The file.
        path: PathBuf,
        /// The offset of the bad frame in bytes.
        offset: u64,
        /// The kind of damage.
        what: String,
    },
    /// A record that cannot be encoded or is too long.
    #[error("a record cannot be written: {0}")]
    Record(String),
    /// An I/O error.
    #[error("cannot {what} {path}: {source}")]
    Io {
        /// The operation that failed.
        what: &'static str,
        /// The file or directory.
        path: PathBuf,
        /// The error of the operating system, for example "No space left on device".
        source: io::Error,
    },
    /// An earlier write or fsync failed.
    #[error("{0} accepts no more writes, since one failed")]
    Broken(PathBuf),
}

/// The contents of a log when it was opened.
#[derive(Debug)]
pub struct Recovered<T> {
    /// The records, oldest first.
    pub records: Vec<T>,
    /// The number of bytes cut off as a torn tail.
    pub torn: u64,
}

/// An open log. The lock file ensures that it is the only one in its directory.
#[derive(Debug)]
pub struct Wal<T> {
    dir: PathBuf,
    path: PathBuf,
    file: File,
    /// The length of the file in bytes.
    end: u64,
    /// The length of its durable part in bytes.
    durable: u64,
    broken: bool,
    _lock: File,
    _records: PhantomData<fn(T)>,
}

impl<T: Serialize + DeserializeOwned> Wal<T> {
    /// Opens the log in a directory, creates both if they are missing, and cuts off a torn tail.
    ///
    /// # Errors
    /// See [`WalError`].
    pub fn open(dir: &Path) -> Result<(Self, Recovered<T>), WalError> {
        std::fs::create_dir_all(dir).map_err(io_error("create the directory", dir))?;
        let lock = lock(dir)?;
        let path = dir.join(LOG);
        let new = dir.join(NEW);
        match std::fs::remove_file(&new) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(io_error("remove", &new)(error)),
            _ => {}
        }
        if !path.try_exists().map_err(io_error("access", &path))? {
            replace_file(dir, &frame::file_header(FILE_HEADER as u64))?;
        }
        let mut file = OpenOptions::new().read(true).write(true).open(&path).map_err(io_error("open", &path))?;
        let mut bytes = Vec::new();
        file.read_to_end(&mut bytes).map_err(io_error("read", &path))?;
        let LogFile { records, durable, end } = parse(&path, &bytes)?;
        let torn = bytes.len() as u64 - end;
        file.set_len(end).map_err(io_error("truncate the incomplete end of", &path))?;
        // Returned records must be durable, also if the last fsync of the previous process failed or never came.
        file.write_all_at(&bytes[durable as usize..end as usize], durable).map_err(io_error("write to", &path))?;
        file.sync_all().map_err(io_error("fsync", &path))?;
        let wal = Wal {
            dir: dir.to_owned(),
            path,
            file,
            end,
            durable: end,
            broken: false,
            _lock: lock,
            _records: PhantomData,
        };
        Ok((wal, Recovered { records, torn }))
    }

    /// Appends records. They are durable after the next [`sync`](Wal::sync).
    ///
    /// # Errors
    /// See [`WalError`]. After an I/O error the log accepts no more writes.
    pub fn append(&mut self, records: &[T]) -> Result<(), WalError> {
        self.check_usable()?;
        let mut bytes = Vec::new();
        for record in records {
            frame::write(&mut bytes, self.end, self.durable, record)?;
        }
        let written = self.file.write_all_at(&bytes, self.end);
        self.end += bytes.len() as u64;
        self.record_result(written, "write to")
    }

    /// Makes all appended records durable.
    ///
    /// # Errors
    /// See [`WalError`]. The log then accepts no more writes.
    pub fn sync(&mut self) -> Result<(), WalError> {
        self.check_usable()?;
        let synced = self.file.sync_data();
        self.record_result(synced, "fsync")?;
        self.durable = self.end;
        Ok(())
    }

    /// Replaces all records, atomically and durably: after a crash the log has either the old records or the new ones.
    ///
    /// # Errors
    /// See [`WalError`]. The log then accepts no more writes.
    pub fn rewrite(&mut self, records: &[T]) -> Result<(), WalError> {
        self.check_usable()?;
        let bytes = encode_file(records)?;
        let length = bytes.len() as u64;
        self.broken = true;
        self.file = replace_file(&self.dir, &bytes)?;
        self.broken = false;
        self.end = length;
        self.durable = length;
        Ok(())
    }

    /// The length of the file in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.end
    }

    fn check_usable(&self) -> Result<(), WalError> {
        if self.broken { Err(WalError::Broken(self.path.clone())) } else { Ok(()) }
    }

    fn record_result(&mut self, result: io::Result<()>, what: &'static str) -> Result<(), WalError> {
        self.broken = result.is_err();
        result.map_err(io_error(what, &self.path))
    }
}

fn io_error(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> WalError {
    let path = path.to_owned();
    move |source| WalError::Io { what, path, source }
}

/// Locks the directory for this process. The kernel releases the lock when the process ends, in whatever way.
fn lock(dir: &Path) -> Result<File, WalError> {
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
    file.set_len(0).and_then(|()| writeln!(file, "{}", std::process::id())).map_err(io_error("write to", &path))?;
    Ok(file)
}

/// Replaces the log file by one with these bytes, and returns it open for writing.
fn replace_file(dir: &Path, bytes: &[u8]) -> Result<File, WalError> {
    let (new, path) = (dir.join(NEW), dir.join(LOG));
    let mut file = OpenOptions::new()
        .read(true)
        .write(true)
        .create(true)
        .truncate(true)
        .open(&new)
        .map_err(io_error("make", &new))?;
    file.write_all(bytes).map_err(io_error("write to", &new))?;
    file.sync_all().map_err(io_error("fsync", &new))?;
    std::fs::rename(&new, &path).map_err(io_error("rename to", &path))?;
    // A rename is durable only after an fsync of its directory.
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(io_error("fsync", dir))?;
    Ok(file)
}

/// Returns the bytes of a new log file with these records.
pub(crate) fn encode_file<T: Serialize>(records: &[T]) -> Result<Vec<u8>, WalError> {
    let mut bytes = vec![0; FILE_HEADER];
    for record in records {
        frame::write(&mut bytes, 0, 0, record)?;
    }
    let header = frame::file_header(bytes.len() as u64);
    bytes[..FILE_HEADER].copy_from_slice(&header);
    Ok(bytes)
}

/// A decoded log file.
pub(crate) struct LogFile<T> {
    pub(crate) records: Vec<T>,
    /// The length of the part that is known to be durable; at most `end`.
    durable: u64,
    /// The length without the torn tail.
    pub(crate) end: u64,
}

/// Decodes a log file.
pub(crate) fn parse<T: DeserializeOwned>(path: &Path, bytes: &[u8]) -> Result<LogFile<T>, WalError> {
    let initial_length =
        frame::parse_file_header(bytes).map_err(|what| WalError::Foreign { path: path.to_owned(), what })?;
    let corrupt = |offset: usize, what: &str| WalError::Corrupt {
        path: path.to_owned(),
        offset: offset as u64,
        what: what.to_owned(),
    };
    let mut records = Vec::new();
    let (mut at, mut durable) = (FILE_HEADER, initial_length);
    while at < bytes.len() {
        match frame::parse(bytes, at) {
            Parsed::Frame { payload, watermark } => {
                durable = durable.max(watermark.min(at as u64));
                let record = postcard::from_bytes(payload).map_err(|error| {
                    corrupt(at, &format!("a record has a correct checksum, but cannot be decoded: {error}"))
                })?;
                records.push(record);
                at += HEADER + payload.len();
            }
            Parsed::Bad(what) if was_durable(bytes, at) => return Err(corrupt(at, what)),
            Parsed::Bad(_) => break,
        }
    }
    if (at as u64) < initial_length {
        return Err(corrupt(at, &format!("the file took its place with {initial_length} bytes")));
    }
    Ok(LogFile { records, durable, end: at as u64 })
}

/// True if a valid frame after the invalid one at `bad` has a watermark beyond `bad`, so that the invalid one was
/// durable.
fn was_durable(bytes: &[u8], bad: usize) -> bool {
    (bad + 1..bytes.len()).any(|at| match frame::parse(bytes, at) {
        Parsed::Frame { watermark, .. } => watermark > bad as u64,
        Parsed::Bad(_) => false,
    })
}

#[cfg(test)]
mod tests;
