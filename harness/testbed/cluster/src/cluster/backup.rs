//! Carries a backup from the disk of one node to those of all.

use std::fs::{self, File};
use std::io::{self, Seek};
use std::path::Path;

use grudge_linux::disk::DATA;

use super::launch::Launcher;

/// The name of the backup in a node's folder.
const BACKUP: &str = "backup";

/// All of these block.
impl Launcher {
    /// Removes the backup of an earlier restore, which must not pass for a new one.
    pub(crate) fn remove_backup(&self) -> io::Result<()> {
        let path = self.machine.own_folder().join(BACKUP);
        if path.exists() { fs::remove_file(path) } else { Ok(()) }
    }

    /// Copies the node's backup to a temporary file.
    pub(crate) fn fetch_backup(&self) -> io::Result<File> {
        let missing = |error| io::Error::other(format!("`save` has not written the file `{{home}}/{BACKUP}`: {error}"));
        let mut copy = tempfile::tempfile()?;
        let original = File::open(self.machine.own_folder().join(BACKUP));
        original.and_then(|mut original| io::copy(&mut original, &mut copy)).map_err(missing)?;
        Ok(copy)
    }

    /// Gives the node a copy of a backup.
    pub(crate) fn place_backup(&self, mut backup: &File) -> io::Result<()> {
        backup.rewind()?;
        let mut copy = File::create(self.machine.own_folder().join(BACKUP))?;
        io::copy(&mut backup, &mut copy)?;
        copy.sync_all()
    }

    /// Makes the node's data durable, so that a loss of power does not undo a part of a restore.
    pub(crate) fn sync_data(&self) -> io::Result<()> {
        sync_tree(&self.machine.own_folder().join(DATA))?;
        File::open(self.machine.own_folder())?.sync_all()
    }
}

fn sync_tree(path: &Path) -> io::Result<()> {
    let kind = path.symlink_metadata()?.file_type();
    if kind.is_dir() {
        fs::read_dir(path)?.try_for_each(|entry| sync_tree(&entry?.path()))?;
    }
    if kind.is_dir() || kind.is_file() { File::open(path)?.sync_all() } else { Ok(()) }
}
