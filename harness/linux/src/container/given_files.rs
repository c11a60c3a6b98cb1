//! The files that a system's description gives to a node.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// A file that is put into a container before its commands start.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct GivenFile {
    /// Its path in the container.
    pub path: PathBuf,
    /// A file in memory with its content.
    pub source: PathBuf,
    /// Set if only a link to the source is made: a secret must not stay in the run's folder.
    pub is_secret: bool,
    /// Set if a file that is there already is left alone.
    pub keeps_existing: bool,
}

impl GivenFile {
    /// Writes the file and syncs it, so that a later loss of power does not remove it.
    pub(super) fn install(&self) -> io::Result<()> {
        if self.keeps_existing && self.path.symlink_metadata().is_ok() {
            return Ok(());
        }
        self.write().map_err(|error| io::Error::other(format!("cannot write {}: {error}", self.path.display())))
    }

    fn write(&self) -> io::Result<()> {
        let folder = self.path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
        fs::create_dir_all(folder)?;

        if self.is_secret {
            drop(fs::remove_file(&self.path));
            symlink(&self.source, &self.path)?;
        } else {
            fs::write(&self.path, fs::read(&self.source)?)?;
            File::open(&self.path)?.sync_all()?;
        }

        // The name of a new file is durable only once its folder is synced.
        File::open(folder)?.sync_all()
    }
}
