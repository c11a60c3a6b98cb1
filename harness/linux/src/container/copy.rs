//! Durable copies that keep owners, permissions and times.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt, lchown, symlink};
use std::path::Path;

/// Copies a file, and creates the folders above the copy.
pub(super) fn copy_file(original: &Path, copy: &Path) -> io::Result<()> {
    if !original.is_file() {
        return Err(io::Error::other(format!("cannot mount {}: it is no file or folder", original.display())));
    }

    fs::create_dir_all(copy.with_file_name(""))?;
    fs::copy(original, copy)?;
    finish_copy(original, copy)
}

/// Copies the entries of a folder into an empty one.
pub(super) fn copy_entries(from: &Path, to: &Path) -> io::Result<()> {
    for entry in fs::read_dir(from)? {
        let original = entry?.path();
        let copy = to.join(original.file_name().expect("an entry has a name"));

        if original.is_symlink() {
            symlink(fs::read_link(&original)?, copy)?;
        } else if original.is_dir() {
            fs::create_dir(&copy)?;
            copy_entries(&original, &copy)?;
        } else {
            fs::copy(&original, &copy)?;
            finish_copy(&original, &copy)?;
        }
    }
    finish_copy(from, to)
}

fn finish_copy(original: &Path, copy: &Path) -> io::Result<()> {
    let original = fs::metadata(original)?;
    let kept_bits = if original.is_dir() { 0o3777 } else { 0o777 };

    // An ordinary user cannot change owners. The run's folder must get no setuid programs.
    drop(lchown(copy, Some(original.uid()), Some(original.gid())));
    fs::set_permissions(copy, fs::Permissions::from_mode(original.mode() & kept_bits))?;

    let copy = File::open(copy)?;
    drop(copy.set_modified(original.modified()?));
    copy.sync_all()
}
