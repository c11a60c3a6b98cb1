//! Defects of a disk, as faults name them and as the filesystem has them.

use std::fmt;
use std::time::Duration;

use jiff::fmt::serde::unsigned_duration;
use serde::{Deserialize, Serialize};

/// A defect of a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DiskDefect {
    /// Every fsync takes so much longer.
    Slow(#[serde(with = "unsigned_duration::friendly::compact::required")] Duration),
    /// Nothing can be written (ENOSPC).
    Full,
    /// Every read fails (EIO). A process that reads nothing while it runs notices this at its next recovery.
    ReadError,
    /// Every write fails (EIO).
    WriteError,
    /// Every fsync fails (EIO), and the data that it should have saved may be lost.
    FsyncError,
    /// One bit of a closed file is flipped, and stays so.
    Flip,
}

impl DiskDefect {
    /// Returns true if a process may die of it.
    pub fn can_kill(self) -> bool {
        !matches!(self, DiskDefect::Slow(_))
    }
}

impl fmt::Display for DiskDefect {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            DiskDefect::Slow(by) => write!(f, "slow by {by:?}"),
            DiskDefect::Full => f.write_str("full"),
            DiskDefect::ReadError => f.write_str("read-error"),
            DiskDefect::WriteError => f.write_str("write-error"),
            DiskDefect::FsyncError => f.write_str("fsync-error"),
            DiskDefect::Flip => f.write_str("flip"),
        }
    }
}

/// All defects that a disk has at the moment.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct DiskDefects {
    /// The extra time of every fsync.
    pub slow: Option<Duration>,
    /// Writes that need new blocks fail with ENOSPC.
    pub full: bool,
    /// Reads fail with EIO.
    pub read_error: bool,
    /// Writes fail with EIO.
    pub write_error: bool,
    /// Fsyncs fail with EIO.
    pub fsync_error: bool,
}

impl DiskDefects {
    /// Adds a defect; of two delays the longer counts. A flipped bit is no lasting state of a disk.
    pub fn and(self, more: DiskDefect) -> DiskDefects {
        match more {
            DiskDefect::Slow(by) => DiskDefects { slow: self.slow.max(Some(by)), ..self },
            DiskDefect::Full => DiskDefects { full: true, ..self },
            DiskDefect::ReadError => DiskDefects { read_error: true, ..self },
            DiskDefect::WriteError => DiskDefects { write_error: true, ..self },
            DiskDefect::FsyncError => DiskDefects { fsync_error: true, ..self },
            DiskDefect::Flip => self,
        }
    }
}
