//! The harness's own files on a disk: those that prove a fault, and those through which it communicates with the node.
//! Listings do not show the former.

use std::collections::HashMap;
use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use super::{DiskDefects, MACHINE_FOLDER};

/// Content of the files that prove a fault.
pub(super) const CONTENT: [u8; 16] = *b"this was fsynced";
/// The beginning of the names that the harness has in the root.
const HIDDEN_PREFIX: &str = ".grudge-";

/// The folder for files whose removal is not durable, and for older copies.
pub(super) const TRASH: &str = ".grudge-removed";

/// Purpose of a file of the harness.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum HarnessFile {
    /// Carries orders to the node or its output: it has no defects, and no loss of power changes it.
    Control,
    /// Proves a loss of power: it has no defects, and all of it that is not durable is lost.
    Canary,
    /// Has all defects of the disk.
    Any,
    /// Has one defect, whatever others the disk has: two faults of one disk do not affect each other's proof.
    Slow,
    Full,
    ReadError,
    WriteError,
    FsyncError,
    /// An fsync of it is a `sync` of the whole disk.
    Sync,
}

/// The files in the root while the filesystem is mounted.
const FILES: [HarnessFile; 8] = [
    HarnessFile::Canary,
    HarnessFile::Any,
    HarnessFile::Slow,
    HarnessFile::Full,
    HarnessFile::ReadError,
    HarnessFile::WriteError,
    HarnessFile::FsyncError,
    HarnessFile::Sync,
];

impl HarnessFile {
    pub(super) fn file(self) -> &'static str {
        match self {
            HarnessFile::Control => "",
            HarnessFile::Canary => ".grudge-canary",
            HarnessFile::Any => ".grudge-probe",
            HarnessFile::Slow => ".grudge-slow",
            HarnessFile::Full => ".grudge-full",
            HarnessFile::ReadError => ".grudge-read-error",
            HarnessFile::WriteError => ".grudge-write-error",
            HarnessFile::FsyncError => ".grudge-fsync-error",
            HarnessFile::Sync => ".grudge-sync",
        }
    }

    /// Returns the defects of its disk that affect it.
    pub(super) fn check_defect(self, disk: DiskDefects) -> DiskDefects {
        let none = DiskDefects::default();
        match self {
            HarnessFile::Control | HarnessFile::Canary => none,
            HarnessFile::Any | HarnessFile::Sync => disk,
            HarnessFile::Slow => DiskDefects { slow: disk.slow, ..none },
            HarnessFile::Full => DiskDefects { full: disk.full, ..none },
            HarnessFile::ReadError => DiskDefects { read_error: disk.read_error, ..none },
            HarnessFile::WriteError => DiskDefects { write_error: disk.write_error, ..none },
            HarnessFile::FsyncError => DiskDefects { fsync_error: disk.fsync_error, ..none },
        }
    }
}

/// Returns true if a listing of the root omits that name.
pub(super) fn is_hidden(name: &OsStr) -> bool {
    name.as_encoded_bytes().starts_with(HIDDEN_PREFIX.as_bytes())
}

/// Creates the files in a durable state, and returns them by inode.
pub(super) fn create(folder: &Path) -> io::Result<HashMap<u64, HarnessFile>> {
    let made = FILES.iter().map(|file| {
        let path = folder.join(file.file());
        fs::write(&path, CONTENT)?;
        Ok((fs::metadata(path)?.ino(), *file))
    });
    made.collect()
}

/// Removes all that is hidden.
pub(super) fn remove(folder: &Path) {
    for file in &FILES {
        let _ = fs::remove_file(folder.join(file.file()));
    }
    for name in [TRASH, MACHINE_FOLDER] {
        drop(fs::remove_dir_all(folder.join(name)));
    }
}
