//! A file system in memory, with a page cache above a disk. It promises what POSIX does and no more (Pillai et al.,
//! "All file systems are not created equal", OSDI 2014):
//!
//! - A killed process leaves its writes in the cache, where its successor reads them.
//! - A power loss keeps any of the sectors that were written since the last fsync of their file, and any of the changes
//!   of names since the last fsync of the directory.
//! - A failed fsync leaves its pages in the cache as clean ones, so no later fsync writes them (Rebello et al., "Can
//!   applications recover from fsync failures?", ATC 2020).

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, Cursor, ErrorKind, Read};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use rand::RngExt;
use rand_chacha::ChaCha8Rng;

use crate::storage::wal::{FileSystem, Job, WritableFile};

/// The bytes that reach the disk together or not at all. Real sectors are larger, and tear fewer of the short records.
const SECTOR: usize = 32;

/// The faults that the next calls meet. Only calls that change something count.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct FileFaults {
    /// The process dies after so many calls: all further ones fail without an effect.
    pub calls_left: Option<u32>,
    /// The fsync of a file fails after so many that succeed.
    pub fsyncs_left: Option<u32>,
    /// The bytes by which the files can grow.
    pub room: Option<usize>,
}

/// The files of one directory. Clones are the same files.
#[derive(Clone, Debug, Default)]
pub(crate) struct SimFiles(Arc<Mutex<Machine>>);

#[derive(Clone, Debug, Default)]
struct Machine {
    inodes: BTreeMap<u64, Inode>,
    created: u64,
    names: BTreeMap<PathBuf, u64>,
    durable_names: BTreeMap<PathBuf, u64>,
    /// The changes that lead from the durable names to the present ones.
    unsynced_names: Vec<NameChange>,
    faults: FileFaults,
}

/// A creation, a removal, or with both names a rename, which is atomic.
#[derive(Clone, Debug)]
struct NameChange {
    inode: u64,
    from: Option<PathBuf>,
    to: Option<PathBuf>,
}

impl NameChange {
    fn apply(&self, names: &mut BTreeMap<PathBuf, u64>) {
        names.retain(|name, inode| (Some(name), *inode) != (self.from.as_ref(), self.inode));
        names.extend(self.to.clone().map(|name| (name, self.inode)));
    }
}

#[derive(Clone, Debug, Default)]
struct Inode {
    cache: Vec<u8>,
    disk: Vec<u8>,
    dirty: Vec<Range<usize>>,
}

impl Inode {
    /// Writes the dirty parts of the cache to the disk, as far as they are chosen.
    fn write_back(&mut self, unit: usize, mut chosen: impl FnMut() -> bool) {
        // The new length of a file reaches the disk independently of its data.
        if chosen() {
            self.disk.resize(self.cache.len(), 0);
        }

        let length = self.cache.len().min(self.disk.len());
        for dirty in self.dirty.drain(..) {
            let end = dirty.end.min(length);
            for start in (dirty.start..end).step_by(unit).filter(|_| chosen()) {
                let part = start..end.min(start.saturating_add(unit));
                self.disk[part.clone()].copy_from_slice(&self.cache[part]);
            }
        }
    }
}

impl Machine {
    fn inode(&self, path: &Path) -> io::Result<u64> {
        self.names.get(path).copied().ok_or(ErrorKind::NotFound.into())
    }

    fn change_name(&mut self, inode: u64, from: Option<&Path>, to: Option<&Path>) {
        let change = NameChange { inode, from: from.map(Path::to_owned), to: to.map(Path::to_owned) };
        change.apply(&mut self.names);
        self.unsynced_names.push(change);
    }

    fn make_names_durable(&mut self) {
        self.durable_names = self.names.clone();
        self.unsynced_names.clear();
        self.inodes.retain(|inode, _| self.names.values().any(|named| named == inode));
    }
}

impl SimFiles {
    fn machine(&self) -> MutexGuard<'_, Machine> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Counts a call that changes something.
    fn call(&self) -> io::Result<MutexGuard<'_, Machine>> {
        let mut machine = self.machine();
        if let Some(left) = &mut machine.faults.calls_left {
            *left = left.checked_sub(1).ok_or_else(|| io::Error::other("the process is dead"))?;
        }
        Ok(machine)
    }

    pub(crate) fn set_faults(&self, faults: FileFaults) {
        self.machine().faults = faults;
    }

    /// Empties the cache. Mostly none of it has reached the disk.
    pub(crate) fn lose_power(&self, rng: &mut ChaCha8Rng) {
        let machine = &mut *self.machine();
        let share = [0.0, 0.0, 0.5, 0.95][rng.random_range(0..4)];

        // Each change of a name survives or is lost on its own (Pillai et al.).
        for change in machine.unsynced_names.iter().filter(|_| rng.random_bool(share)) {
            change.apply(&mut machine.durable_names);
        }

        machine.names = machine.durable_names.clone();
        machine.make_names_durable();

        for inode in machine.inodes.values_mut() {
            inode.write_back(SECTOR, || rng.random_bool(share));
            inode.cache.clone_from(&inode.disk);
        }
    }

    /// Returns other files with the same contents.
    #[cfg(test)]
    pub(crate) fn copy(&self) -> SimFiles {
        SimFiles(Arc::new(Mutex::new(self.machine().clone())))
    }
}

impl FileSystem for SimFiles {
    fn list(&self, _: &Path) -> io::Result<Vec<PathBuf>> {
        Ok(self.machine().names.keys().cloned().collect())
    }

    fn read(&self, path: &Path) -> io::Result<Box<dyn Read>> {
        let machine = self.machine();
        Ok(Box::new(Cursor::new(machine.inodes[&machine.inode(path)?].cache.clone())))
    }

    fn open(&self, path: &Path) -> io::Result<Box<dyn WritableFile>> {
        Ok(Box::new(SimFile { files: self.clone(), inode: self.machine().inode(path)? }))
    }

    fn create(&self, path: &Path) -> io::Result<Box<dyn WritableFile>> {
        if let Ok(file) = self.open(path) {
            return file.truncate(0).map(|()| file);
        }

        let mut machine = self.call()?;
        machine.created += 1;
        let inode = machine.created;
        machine.inodes.insert(inode, Inode::default());
        machine.change_name(inode, None, Some(path));
        Ok(Box::new(SimFile { files: self.clone(), inode }))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut machine = self.call()?;
        machine.inode(from).map(|inode| machine.change_name(inode, Some(from), Some(to)))
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut machine = self.call()?;
        machine.inode(path).map(|inode| machine.change_name(inode, Some(path), None))
    }

    fn sync_directory(&self, _: &Path) -> io::Result<()> {
        self.call().map(|mut machine| machine.make_names_durable())
    }

    fn spawn(&self, work: Box<dyn FnOnce() + Send>) -> io::Result<Box<dyn Job>> {
        Ok(Box::new(DeferredJob(work)))
    }
}

#[derive(Debug)]
struct SimFile {
    files: SimFiles,
    inode: u64,
}

impl SimFile {
    fn change(&self, change: impl FnOnce(&mut Inode, &mut FileFaults) -> io::Result<()>) -> io::Result<()> {
        let Machine { inodes, faults, .. } = &mut *self.files.call()?;
        change(inodes.get_mut(&self.inode).ok_or(ErrorKind::NotFound)?, faults)
    }
}

impl WritableFile for SimFile {
    /// On a full disk the bytes that fit are written.
    fn write_all_at(&self, bytes: &[u8], offset: u64) -> io::Result<()> {
        self.change(|inode, faults| {
            let start = offset as usize;
            let before = inode.cache.len();
            let end = (start + bytes.len()).min(before.saturating_add(faults.room.unwrap_or(usize::MAX)));
            if end > start {
                inode.cache.resize(before.max(end), 0);
                inode.cache[start..end].copy_from_slice(&bytes[..end - start]);
                inode.dirty.push(start..end);
                faults.room = faults.room.map(|room| room - end.saturating_sub(before));
            }

            if end < start + bytes.len() { Err(ErrorKind::StorageFull.into()) } else { Ok(()) }
        })
    }

    fn truncate(&self, length: u64) -> io::Result<()> {
        self.change(|inode, _| {
            inode.cache.resize(length as usize, 0);
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.change(|inode, faults| {
            let fails = faults.fsyncs_left == Some(0);
            faults.fsyncs_left = faults.fsyncs_left.and_then(|left| left.checked_sub(1));

            // A failed fsync marks the pages as clean without writing them (Rebello et al.).
            inode.write_back(usize::MAX, || !fails);
            if fails { Err(io::Error::other("the disk has failed")) } else { Ok(()) }
        })
    }
}

/// Work that is done when it is waited for, so that the simulator chooses the moment.
struct DeferredJob(Box<dyn FnOnce() + Send>);

impl fmt::Debug for DeferredJob {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("DeferredJob")
    }
}

impl Job for DeferredJob {
    fn is_finished(&self) -> bool {
        false
    }

    fn join(self: Box<Self>) {
        self.0();
    }
}

#[cfg(test)]
mod tests {
    use rand::SeedableRng;

    use super::*;

    fn contents(files: &SimFiles, name: &str) -> Option<Vec<u8>> {
        let mut bytes = Vec::new();
        files.read(Path::new(name)).ok()?.read_to_end(&mut bytes).ok().map(|_| bytes)
    }

    /// Returns the distinct contents of a file after power losses with many seeds.
    fn remains(files: &SimFiles, name: &str) -> Vec<Option<Vec<u8>>> {
        let after_loss = |seed| {
            let copy = files.copy();
            copy.lose_power(&mut ChaCha8Rng::seed_from_u64(seed));
            contents(&copy, name)
        };

        let mut remains: Vec<_> = (0..200).map(after_loss).collect();
        remains.sort();
        remains.dedup();
        remains
    }

    fn with_file() -> io::Result<(SimFiles, Box<dyn WritableFile>)> {
        let files = SimFiles::default();
        let file = files.create(Path::new("a"))?;
        files.sync_directory(Path::new("")).map(|()| (files, file))
    }

    #[test]
    fn sectors_reach_the_disk_in_any_order_until_an_fsync() -> io::Result<()> {
        let (files, file) = with_file()?;
        file.write_all_at(&[7; 2 * SECTOR], 0)?;
        let torn = [[0, 0], [0, 7], [7, 0], [7, 7]].map(|sectors| Some(sectors.map(|it| [it; SECTOR]).concat()));
        assert_eq!(remains(&files, "a"), [&[Some(Vec::new())][..], &torn].concat());

        file.sync()?;
        assert_eq!(remains(&files, "a"), torn[3..]);
        Ok(())
    }

    #[test]
    fn a_name_is_durable_only_with_its_directory() -> io::Result<()> {
        let (files, _) = with_file()?;
        files.rename(Path::new("a"), Path::new("b"))?;
        assert_eq!(remains(&files, "b"), [None, Some(Vec::new())]);
        files.sync_directory(Path::new(""))?;
        assert_eq!(remains(&files, "b"), [Some(Vec::new())]);
        Ok(())
    }

    #[test]
    fn the_pages_of_a_failed_fsync_are_read_but_never_written() -> io::Result<()> {
        let (files, file) = with_file()?;
        files.set_faults(FileFaults { fsyncs_left: Some(0), ..FileFaults::default() });
        file.write_all_at(&[7], 0)?;
        file.sync().expect_err("it fails once");
        file.sync()?;
        assert_eq!((contents(&files, "a"), remains(&files, "a")), (Some(vec![7]), vec![Some(vec![0])]));
        Ok(())
    }
}
