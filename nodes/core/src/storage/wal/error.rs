//! The errors of a log.

use std::io;
use std::path::{Path, PathBuf};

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
    /// The segments are not in the directory that was named for them.
    #[error("{expected} has no log, which was last in {last_place}: name that directory, or move the files `wal*`")]
    Elsewhere {
        /// The directory that was named.
        expected: PathBuf,
        /// The directory of the last start.
        last_place: PathBuf,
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
        /// The error of the operating system.
        source: io::Error,
    },
    /// A write has found no room. Unlike other errors it is not final: the call can be repeated.
    #[error("no space is left for {0}: make room on its file system")]
    Full(PathBuf),
    /// An earlier write or fsync failed.
    #[error("{0} accepts no more writes, since one failed")]
    Broken(PathBuf),
}

pub(super) fn io_error(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> WalError {
    move |source| WalError::Io { what, path: path.to_owned(), source }
}

/// Converts the error of a write. A full disk is told apart, because that write can be repeated.
pub(super) fn write_error(path: &Path) -> impl FnOnce(io::Error) -> WalError {
    |source| match source.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => WalError::Full(path.to_owned()),
        _ => io_error("write to", path)(source),
    }
}

pub(super) fn corrupt(path: &Path, offset: u64, what: impl Into<String>) -> WalError {
    WalError::Corrupt { path: path.to_owned(), offset, what: what.into() }
}
