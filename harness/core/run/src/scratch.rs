//! Hidden folders in a store, for files that a command needs only while it runs.

use std::path::Path;
use std::{fs, io};

use grudge_linux::locked_folder::LockedFolder;

/// Such a folder. It is removed when this is dropped, or, after a kill, when the next with its prefix is created.
pub struct Scratch(LockedFolder);

impl Scratch {
    /// Creates one in `store`, and the store if necessary.
    pub fn create(store: &Path, prefix: &str) -> io::Result<Scratch> {
        fs::create_dir_all(store)?;
        LockedFolder::create(store, prefix).map(Scratch)
    }

    pub fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        self.0.remove();
    }
}
