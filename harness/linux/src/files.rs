//! Small operations on files that several mechanisms need.

use std::fs::{self, Permissions};
use std::io;
use std::os::fd::{AsFd, AsRawFd};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use nix::libc;
use nix::sys::stat::FileStat;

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
