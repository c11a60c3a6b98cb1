//! The calls that a log makes to its machine. The simulator answers them from memory, and interrupts them anywhere.

use std::fmt::Debug;
use std::fs::{self, File};
use std::io::{self, BufReader, Read};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::thread::JoinHandle;

/// The files of a machine. A new, renamed or removed name is durable after [`FileSystem::sync_directory`].
pub(crate) trait FileSystem: Debug + Send + Sync {
    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>>;
    fn read(&self, path: &Path) -> io::Result<Box<dyn Read>>;
    /// Opens a file that exists.
    fn open(&self, path: &Path) -> io::Result<Box<dyn WritableFile>>;
    /// Opens a file, and creates or empties it.
    fn create(&self, path: &Path) -> io::Result<Box<dyn WritableFile>>;
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;
    fn remove(&self, path: &Path) -> io::Result<()>;
    fn sync_directory(&self, dir: &Path) -> io::Result<()>;
    /// Starts work in the background.
    fn spawn(&self, work: Box<dyn FnOnce() + Send>) -> io::Result<Box<dyn Job>>;

    /// Frees a large value, so that no write waits for that.
    fn discard(&self, _garbage: crate::replica::Garbage) {}
}

/// An open file. Its contents and its length are durable after [`WritableFile::sync`].
pub(crate) trait WritableFile: Debug + Send {
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()>;
    fn truncate(&self, length: u64) -> io::Result<()>;
    fn sync(&self) -> io::Result<()>;
}

/// Work in the background.
pub(crate) trait Job: Debug + Send {
    fn is_finished(&self) -> bool;
    fn join(self: Box<Self>);
}

/// The files of this machine.
#[derive(Debug)]
pub(super) struct RealFiles;

impl FileSystem for RealFiles {
    fn list(&self, dir: &Path) -> io::Result<Vec<PathBuf>> {
        fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect()
    }

    fn read(&self, path: &Path) -> io::Result<Box<dyn Read>> {
        Ok(Box::new(BufReader::new(File::open(path)?)))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn WritableFile>> {
        Ok(Box::new(File::options().write(true).open(path)?))
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn WritableFile>> {
        Ok(Box::new(File::create(path)?))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        fs::rename(from, to)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        fs::remove_file(path)
    }

    fn sync_directory(&self, dir: &Path) -> io::Result<()> {
        File::open(dir)?.sync_all()
    }

    fn spawn(&self, work: Box<dyn FnOnce() + Send>) -> io::Result<Box<dyn Job>> {
        let work = || {
            crate::storage::background::lower_priority();
            work();
        };
        Ok(Box::new(std::thread::Builder::new().name("snapshot".to_owned()).spawn(work)?))
    }

    fn discard(&self, garbage: crate::replica::Garbage) {
        // Without a thread, it is freed here.
        let _ = self.spawn(Box::new(move || drop(garbage)));
    }
}

impl WritableFile for File {
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        FileExt::write_all_at(self, bytes, offset)
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.set_len(length)
    }

    /// Calls `fdatasync`, which covers a changed length, and leaves out only the times of the file.
    fn sync(&self) -> io::Result<()> {
        self.sync_data()
    }
}

impl Job for JoinHandle<()> {
    fn is_finished(&self) -> bool {
        JoinHandle::is_finished(self)
    }

    fn join(self: Box<Self>) {
        if JoinHandle::join(*self).is_err() {
            tracing::error!("the writer of a snapshot panicked");
        }
    }
}
