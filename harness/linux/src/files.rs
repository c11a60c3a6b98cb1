//! Small operations on files that several mechanisms need.

use std::fs::{self, File, Permissions};
use std::io;
use std::ops::Range;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use nix::libc;
use nix::sys::stat::FileStat;
use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

/// Returns a path to the inode that is open, whatever its name is now.
pub fn reopened(descriptor: impl AsFd) -> PathBuf {
    format!("/proc/self/fd/{}", descriptor.as_fd().as_raw_fd()).into()
}

pub(crate) fn is_folder(stat: &FileStat) -> bool {
    stat.st_mode & libc::S_IFMT == libc::S_IFDIR
}

/// Returns true if a page has nothing but zeros, as a hole has.
#[must_use]
pub fn is_zero(page: &[u8]) -> bool {
    static ZEROS: [u8; 4_096] = [0; _];
    page.chunks(ZEROS.len()).all(|chunk| *chunk == ZEROS[..chunk.len()])
}

/// Returns the first part of a file from this offset on that is no hole (lseek(2)). That moves its position.
pub fn next_data(file: &File, offset: u64) -> io::Result<Option<Range<u64>>> {
    match seek(file, SeekFrom::Data(offset)) {
        Ok(start) => Ok(Some(start..seek(file, SeekFrom::Hole(start))?)),
        Err(Errno::NXIO) => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Returns all those parts, in order. Databases reserve much more than they have written.
pub fn data_of(file: &File) -> io::Result<Vec<Range<u64>>> {
    let mut parts: Vec<Range<u64>> = Vec::new();
    while let Some(part) = next_data(file, parts.last().map_or(0, |last| last.end))? {
        parts.push(part);
    }
    Ok(parts)
}

/// Gives the owner all rights to a folder and those in it. Archives, overlays and nodes have read-only ones, whose
/// files could not be removed.
pub fn open_folders(folder: &Path) -> io::Result<()> {
    let mode = fs::metadata(folder)?.permissions().mode();
    fs::set_permissions(folder, Permissions::from_mode(mode | 0o700))?;

    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            open_folders(&entry.path())?;
        }
    }
    Ok(())
}
