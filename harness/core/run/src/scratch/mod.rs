//! Hidden folders in a store, for files that a command needs only while it runs.

mod sweeper;

use std::io::PipeReader;
use std::path::Path;
use std::process::Stdio;
use std::{fs, io};

use grudge_linux::locked_folder::LockedFolder;
use sweeper::Sweeper;
pub use sweeper::sweep;

/// Such a folder. It is removed when this is dropped, and by a [sweeper](sweep) if its owner is killed. If that is killed, too,
/// the next folder for the same purpose removes it.
pub struct Scratch {
    folder: LockedFolder,
    _sweeper: Sweeper,
}

/// What such a folder is for.
#[derive(Debug, Clone, Copy)]
pub enum Purpose {
    /// The runs of a lab that are not kept.
    Runs,
    /// What a run on real processes shares with its process.
    Test,
    /// A second run of a recorded test.
    Repetition,
    /// A world with snapshots, and the data of its nodes.
    Trunk,
    /// The store in which `grudge doctor` tries a run.
    Trial,
}

impl Purpose {
    const ALL: [Purpose; 5] = [Purpose::Runs, Purpose::Test, Purpose::Repetition, Purpose::Trunk, Purpose::Trial];

    /// Returns the beginning of the folder's name.
    fn prefix(self) -> &'static str {
        match self {
            Purpose::Runs => ".running-",
            Purpose::Test => ".test-",
            Purpose::Repetition => ".again-",
            Purpose::Trunk => ".trunk-",
            Purpose::Trial => ".grudge-doctor-",
        }
    }
}

impl Scratch {
    /// Creates one in `store`, and the store if necessary.
    pub fn create(store: &Path, purpose: Purpose) -> io::Result<Scratch> {
        Scratch::with_sweeper(store, purpose, Stdio::piped())
    }

    /// Creates one that outlasts its owner until the other end of this pipe is closed.
    pub(crate) fn kept_by(pipe: PipeReader, store: &Path, purpose: Purpose) -> io::Result<Scratch> {
        Scratch::with_sweeper(store, purpose, pipe.into())
    }

    fn with_sweeper(store: &Path, purpose: Purpose, pipe: Stdio) -> io::Result<Scratch> {
        fs::create_dir_all(store)?;
        let folder = LockedFolder::create(store, purpose.prefix())?;

        let sweeper = Sweeper::start(folder.path(), pipe).inspect_err(|_| folder.remove())?;
        Ok(Scratch { folder, _sweeper: sweeper })
    }

    pub fn path(&self) -> &Path {
        self.folder.path()
    }
}

impl Drop for Scratch {
    fn drop(&mut self) {
        self.folder.remove();
    }
}
