//! The disk of a node in a simulated world. It has the model of the file system, and no mount: the world sees each call
//! of the node on its files, and reports it here.
//!
//! Only names in the node's own folder can be lost; those in the upper layers of its overlays are durable at once. That
//! makes a loss of power milder than it may be, and never worse.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsStr;
use std::fs::{self, DirBuilder, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::{DirBuilderExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, SystemTime};

use nix::errno::Errno;
use nix::fcntl::FallocateFlags;
use nix::sys::stat::FileStat;

use super::damage::{self, FileCopy};
use super::dirty_pages::PAGE;
use super::gate::{CallCounts, Watch};
use super::harness_file::{self, TRASH};
use super::layers::{self, MACHINE_FOLDER};
use super::mapped_pages::{MappedFile, MappedId, WHOLE_FILE};
use super::state::{DiskState, ROOT};
use super::{DATA, DiskCommand, DiskDefects, DiskResponse, FileCall, Moment, errno};
use crate::attic;

/// A disk without a mount.
#[derive(Debug)]
pub struct SimulatedDisk {
    /// The node's folder.
    home: PathBuf,
    /// A second path of that folder, which the harness uses.
    place: PathBuf,
    /// The real device on which it lies.
    device: u64,
    state: DiskState,
    /// The moment that stands for the beginning of the world.
    origin: Instant,
    /// The number of the last change of each file, by inode.
    changes: BTreeMap<u64, u64>,
    last_change: u64,
    /// The files with shared mappings, in the order in which they were first mapped.
    mapped: Vec<MappedFile>,
    /// The inodes of the files that have got the last of the space since the disk is full.
    filled: BTreeSet<u64>,
    /// Older copies of files, by the numbers of their faults.
    copies: BTreeMap<u64, Vec<FileCopy>>,
    watch: Option<Watch>,
    /// The file of the call that is held.
    held: Option<PathBuf>,
    counts: CallCounts,
}

/// A file or folder of a [`SimulatedDisk`] that is open, until it is passed to [`SimulatedDisk::close`].
#[derive(Clone, Copy, Debug)]
pub struct DiskFile {
    handle: u64,
    ino: u64,
}

/// The path of a file or folder from the root of a disk.
#[derive(Clone, Debug)]
pub struct DiskPath(PathBuf);

impl DiskPath {
    /// Returns the path of an entry of this folder; none if the journal does not cover its names.
    pub fn entry(&self, name: &OsStr) -> Option<DiskPath> {
        let path = self.0.join(name);
        if path.starts_with(MACHINE_FOLDER) { None } else { Some(DiskPath(path)) }
    }

    /// Returns the path that patterns are matched with; none for a file of the harness.
    pub fn for_node(&self) -> Option<PathBuf> {
        layers::path_of_node(&self.0)
    }

    /// Returns true if the listing of this folder omits an entry.
    pub fn hides(&self, name: &OsStr) -> bool {
        self.0.as_os_str().is_empty() && harness_file::is_hidden(name)
    }
}

impl SimulatedDisk {
    /// Begins to model the disk of a node's folder, which is also mounted at `place`.
    pub fn open(home: PathBuf, place: PathBuf) -> io::Result<SimulatedDisk> {
        let trash = home.join(TRASH);
        DirBuilder::new().recursive(true).mode(0o700).create(&trash)?;

        let origin = Instant::now();
        let mut state = DiskState::open(&home, &trash)?;
        state.simulate(origin);

        Ok(SimulatedDisk {
            device: home.metadata()?.dev(),
            home,
            place,
            state,
            origin,
            changes: BTreeMap::new(),
            last_change: 0,
            mapped: Vec::new(),
            filled: BTreeSet::new(),
            copies: BTreeMap::new(),
            watch: None,
            held: None,
            counts: CallCounts::default(),
        })
    }

    /// Returns the path by which the harness names it.
    pub fn place(&self) -> &Path {
        &self.place
    }

    /// Lets its time pass, in which old changes become durable.
    pub fn advance_to(&mut self, time: Duration) -> Result<(), Errno> {
        let now = self.origin + time;
        self.state.simulate(now);
        self.state.write_back(now)
    }

    /// Finds a path in the node's folder, by either name of that.
    pub fn find_in_home(&self, path: &Path) -> Option<DiskPath> {
        let inside = path.strip_prefix(&self.home).or_else(|_| path.strip_prefix(&self.place));
        inside.ok().map(|inside| DiskPath(inside.to_owned()))
    }

    /// Finds the file or folder that the node has at this absolute path, with this inode.
    pub fn find(&self, path: &Path, ino: u64) -> Option<DiskPath> {
        if let Some(found) = self.find_in_home(path) {
            return Some(found);
        }

        // The volumes of an image lie in the data folder, under their own paths.
        let in_volume = Path::new(DATA).join(path.strip_prefix("/").ok()?);
        if self.home.join(&in_volume).metadata().is_ok_and(|found| found.ino() == ino) {
            return Some(DiskPath(in_volume));
        }

        layers::find_changed(&self.home, path).map(DiskPath)
    }

    /// Corrects the attributes of any file: names that were removed do not count, although the disk may still keep them.
    pub fn attributes(&self, real: FileStat) -> FileStat {
        if real.st_dev == self.device { self.state.without_trash(real) } else { real }
    }

    /// Executes a command of the harness.
    pub fn execute(&mut self, command: DiskCommand) -> io::Result<DiskResponse> {
        let loses_power = matches!(command, DiskCommand::Lose { .. });
        let changes_files =
            matches!(command, DiskCommand::Flip { .. } | DiskCommand::Damage(..) | DiskCommand::Restore(_));
        if loses_power || changes_files || matches!(command, DiskCommand::Sync) {
            self.collect_changes(None, WHOLE_FILE)?;
        }

        let response = self.obey(command);
        if loses_power {
            self.keep_mappings(&BTreeSet::new());
        }

        // Damage is no change of the node's, which a loss of power could undo.
        if changes_files {
            self.mapped.iter_mut().try_for_each(|file| file.take_changes(WHOLE_FILE).map(drop))?;
        }
        response
    }

    fn obey(&mut self, command: DiskCommand) -> io::Result<DiskResponse> {
        match command {
            DiskCommand::Troubles(defects) => {
                self.state.defects = defects;
                self.filled.retain(|_| defects.full);
            }
            DiskCommand::Exempt(paths) => self.state.exempt(&paths)?,
            DiskCommand::Sync => self.state.all_synced(true)?,
            DiskCommand::Release => self.held = None,
            DiskCommand::Watch(watch) => {
                self.watch = watch;
                self.held = None;
            }
            DiskCommand::Held => return Ok(DiskResponse::Held(self.held.clone())),
            DiskCommand::Calls => return Ok(DiskResponse::Calls(self.counts.take())),
            DiskCommand::Lose { seed } => return Ok(DiskResponse::Lost(self.state.lose(seed)?)),
            DiskCommand::Flip { seed } => return damage::flip_any(&mut self.state, seed).map(DiskResponse::Flipped),
            DiskCommand::Damage(number, order) => {
                self.date_files()?;
                let damaged = damage::damage(&mut self.state, &order, &self.home.join(TRASH))?;
                self.copies.insert(number, damaged.copies);
                return Ok(DiskResponse::Changed(damaged.changes));
            }
            DiskCommand::Restore(number) => {
                let restored = damage::restore(&mut self.state, self.copies.remove(&number).unwrap_or_default())?;
                return Ok(DiskResponse::Changed(restored.changes));
            }
        }
        Ok(DiskResponse::Done)
    }

    /// Gives the files times in the order of their changes. Those of the kernel are too coarse to repeat.
    fn date_files(&self) -> io::Result<()> {
        for file in self.state.files_of_node()? {
            let change = self.changes.get(&file.metadata.ino()).copied().unwrap_or_default();
            let time = SystemTime::UNIX_EPOCH + Duration::from_secs(change);
            File::open(self.home.join(file.on_disk))?.set_modified(time)?;
        }
        Ok(())
    }

    // ---- triggers

    /// Returns true if the files of such a call are of interest.
    pub fn observes(&self, call: FileCall) -> bool {
        self.counts.is_counting() || self.waits_for(call)
    }

    /// Returns true if such a call may be held.
    pub fn waits_for(&self, call: FileCall) -> bool {
        self.watch.as_ref().is_some_and(|watch| watch.event.call == call)
    }

    /// Reports a moment of a call on these files. Returns true if it is held there, for as long as
    /// [`SimulatedDisk::holds_call`] says so.
    pub fn pass(&mut self, moment: Moment, call: FileCall, files: &[PathBuf]) -> bool {
        if moment == Moment::Before {
            self.counts.count(call, files);
        }

        let Some(file) = self.watch.as_mut().and_then(|watch| watch.is_due(moment, call, files)) else { return false };
        self.held = Some(file.clone());
        self.watch = None;
        true
    }

    /// Returns true while a call is held.
    pub fn holds_call(&self) -> bool {
        self.held.is_some()
    }

    // ---- files

    /// Opens a file or folder that the node has open.
    pub fn open_file(&mut self, path: &DiskPath, write: bool) -> Result<DiskFile, Errno> {
        let ino = self.look_up(&path.0)?;
        match self.state.open_file(ino, write) {
            Ok(handle) => Ok(DiskFile { handle, ino }),
            Err(error) => {
                self.state.forget(ino, 1);
                Err(error)
            }
        }
    }

    /// Closes it again.
    pub fn close(&mut self, file: DiskFile) {
        self.state.release(file.handle);
        self.state.forget(file.ino, 1);
    }

    /// Returns the present path of a file for the node; none for a file of the harness.
    pub fn path_of(&self, file: DiskFile) -> Option<PathBuf> {
        self.state.node_path(file.ino)
    }

    /// Returns the defects that affect a file, or the whole disk.
    pub fn defects(&self, file: Option<DiskFile>) -> DiskDefects {
        file.map_or(self.state.defects, |file| self.state.defects_of(file.ino))
    }

    /// Reports a write that is about to be made, unless it fails here.
    pub fn before_write(&mut self, file: DiskFile, offset: u64, length: u64) -> Result<(), Errno> {
        self.collect_changes(Some(file), offset..offset.saturating_add(length))?;
        self.state.before_write(&self.state.file(file.handle)?, offset, length)?;
        self.note_change(file.ino);
        Ok(())
    }

    /// Does the same for the part that still fits of a write which a full disk has refused, and returns its length.
    ///
    /// What lies within the blocks of the file fits. The first such write to each file also gets the blocks that were left,
    /// and `choose` picks the byte before which they end.
    pub fn before_short_write(
        &mut self,
        file: DiskFile,
        offset: u64,
        length: u64,
        choose: impl FnOnce(Range<u64>) -> u64,
    ) -> Result<u64, Errno> {
        let allocated = self.state.end_of_blocks(&self.state.file(file.handle)?)?;
        let end = match self.filled.insert(file.ino) {
            true => choose(allocated.max(offset)..offset + length) / PAGE * PAGE,
            false => allocated,
        };

        let fitting = end.saturating_sub(offset);
        if fitting == 0 {
            return Err(Errno::ENOSPC);
        }

        self.state.before_unchecked_write(&self.state.file(file.handle)?, offset, fitting)?;
        self.note_change(file.ino);
        Ok(fitting)
    }

    /// Reports a change of the length that is about to be made.
    pub fn before_resize(&mut self, file: DiskFile, length: u64) -> Result<(), Errno> {
        self.collect_changes(Some(file), length..WHOLE_FILE.end)?;
        self.state.before_resize(&self.state.file(file.handle)?, length)?;
        self.note_change(file.ino);
        Ok(())
    }

    /// Does the same for fallocate(2).
    pub fn before_allocate(&mut self, file: DiskFile, mode: i32, offset: u64, length: u64) -> Result<(), Errno> {
        let mode = FallocateFlags::from_bits(mode).ok_or(Errno::EOPNOTSUPP)?;
        self.collect_changes(Some(file), offset..offset.saturating_add(length))?;
        self.state.before_allocate(&self.state.file(file.handle)?, mode, offset, length)?;
        self.note_change(file.ino);
        Ok(())
    }

    fn note_change(&mut self, ino: u64) {
        self.last_change += 1;
        self.changes.insert(ino, self.last_change);
    }

    /// Makes a file or folder durable, or else everything.
    pub fn sync(&mut self, file: Option<DiskFile>, only_data: bool) -> Result<(), Errno> {
        self.collect_changes(file, WHOLE_FILE)?;
        let Some(DiskFile { ino, .. }) = file else { return self.state.all_synced(!self.state.defects.fsync_error) };

        if self.state.harness_file(ino) == Some(harness_file::HarnessFile::Slow) {
            return Ok(());
        }
        let journal = self.state.begin_sync(ino, only_data)?;
        self.state.synced(ino, journal)
    }

    // ---- mappings

    /// Reports a shared mapping of a file that is open for writing.
    pub fn map(&mut self, file: DiskFile, id: MappedId) -> Result<(), Errno> {
        for mapped in &mut self.mapped {
            mapped.ids.remove(&id);
        }

        if let Some(known) = self.mapped.iter_mut().find(|mapped| mapped.open.ino == file.ino) {
            known.ids.insert(id);
            return Ok(());
        }

        self.mapped.push(MappedFile::new(id, self.state.file(file.handle)?));
        self.state.remember(file.ino);
        Ok(())
    }

    /// Reports that a mapped file can be changed through memory from now on, if it lies on this disk.
    pub fn allow_writes(&mut self, id: MappedId) -> Result<(), Errno> {
        let Some(mapped) = self.mapped.iter_mut().find(|mapped| mapped.ids.contains(&id)) else { return Ok(()) };
        mapped.allow_writes().map_err(|error| errno(&error))
    }

    /// Opens a mapped file; none if it does not lie on this disk.
    pub fn open_mapped(&mut self, id: MappedId) -> Option<DiskFile> {
        let open = &self.mapped.iter().find(|mapped| mapped.ids.contains(&id))?.open;

        self.state.remember(open.ino);
        Some(DiskFile { handle: self.state.add_handle(open.clone()), ino: open.ino })
    }

    /// Returns true if any file is mapped.
    pub fn has_mappings(&self) -> bool {
        !self.mapped.is_empty()
    }

    /// Notes the changes so far, so that they begin to age. Only these files can change any further.
    pub fn look_at_mappings(&mut self, still_mapped: &BTreeSet<MappedId>) -> Result<(), Errno> {
        self.collect_changes(None, WHOLE_FILE)?;
        self.keep_mappings(still_mapped);
        Ok(())
    }

    fn keep_mappings(&mut self, kept: &BTreeSet<MappedId>) {
        for unmapped in self.mapped.extract_if(.., |mapped| mapped.ids.is_disjoint(kept)) {
            self.state.forget(unmapped.open.ino, 1);
        }
    }

    /// Makes these bytes of a file durable, as msync(2) does.
    pub fn sync_range(&mut self, file: DiskFile, bytes: Range<u64>) -> Result<(), Errno> {
        if bytes.start == 0 && bytes.end >= self.state.stat(file.ino)?.st_size.cast_unsigned() {
            return self.sync(Some(file), true);
        }

        self.collect_changes(Some(file), bytes.clone())?;
        let journal = self.state.begin_sync(file.ino, true)?;
        self.state.range_synced(file.ino, bytes, journal)
    }

    /// Finds the changes through memory in these bytes of one file or of all. From then on they count as written.
    fn collect_changes(&mut self, only: Option<DiskFile>, bytes: Range<u64>) -> Result<(), Errno> {
        let mut changed = Vec::new();

        for mapped in self.mapped.iter_mut().filter(|mapped| only.is_none_or(|file| file.ino == mapped.open.ino)) {
            let pages = mapped.take_changes(bytes.clone()).map_err(|error| errno(&error))?;
            if !pages.is_empty() {
                changed.push(mapped.open.ino);
            }
            pages.into_iter().try_for_each(|page| self.state.after_change(&mapped.open, page))?;
        }

        changed.into_iter().for_each(|ino| self.note_change(ino));
        Ok(())
    }

    // ---- names

    /// Reports a name that has just been made. It is `is_link` if its file had another before.
    pub fn made(&mut self, path: &DiskPath, is_link: bool) -> Result<(), Errno> {
        let ino = self.in_folder(path, |state, folder, name| {
            let stat = state.add(folder, name, |_| Ok(()))?;
            state.forget(stat.st_ino, 1);
            Ok(stat.st_ino)
        })?;

        // The real disk gives out the number of a removed file again whenever it likes.
        if !is_link {
            self.filled.remove(&ino);
            self.state.note_new(ino);
            self.note_change(ino);
        }
        Ok(())
    }

    /// Removes the name of a file, or with `is_folder` of a folder.
    pub fn remove(&mut self, path: &DiskPath, is_folder: bool) -> Result<(), Errno> {
        match (is_folder, self.is_folder(path)?) {
            (false, false) => self.in_folder(path, DiskState::unlink),
            (true, true) => self.in_folder(path, DiskState::rmdir),
            (false, true) => Err(Errno::EISDIR),
            (true, false) => Err(Errno::ENOTDIR),
        }
    }

    /// Renames a file or folder, with the flags of renameat2(2).
    pub fn rename(&mut self, from: &DiskPath, to: &DiskPath, how: u32) -> Result<(), Errno> {
        match (self.is_folder(from)?, self.is_folder(to)) {
            (false, Ok(true)) if how == 0 => return Err(Errno::EISDIR),
            (true, Ok(false)) if how == 0 => return Err(Errno::ENOTDIR),
            _ => {}
        }

        let (Some(folder), Some(name)) = (to.0.parent(), to.0.file_name()) else { return Err(Errno::EBUSY) };
        let folder = self.look_up(folder)?;
        let renamed = self.in_folder(from, |state, old, old_name| state.rename((old, old_name), (folder, name), how));
        self.state.forget(folder, 1);
        renamed
    }

    fn is_folder(&self, path: &DiskPath) -> Result<bool, Errno> {
        let metadata = fs::symlink_metadata(self.home.join(&path.0)).map_err(|error| errno(&error))?;
        Ok(metadata.is_dir())
    }

    /// Works with the folder and the name of a path.
    fn in_folder<T>(
        &mut self,
        path: &DiskPath,
        work: impl FnOnce(&mut DiskState, u64, &OsStr) -> Result<T, Errno>,
    ) -> Result<T, Errno> {
        let (Some(folder), Some(name)) = (path.0.parent(), path.0.file_name()) else { return Err(Errno::EBUSY) };

        let folder = self.look_up(folder)?;
        let result = work(&mut self.state, folder, name);
        self.state.forget(folder, 1);
        result
    }

    /// Returns the inode of a path, which the caller has to forget.
    fn look_up(&mut self, path: &Path) -> Result<u64, Errno> {
        let mut ino = ROOT;
        for name in path {
            let found = self.state.lookup(ino, name);
            self.state.forget(ino, 1);
            ino = found?.st_ino;
        }
        Ok(ino)
    }
}

impl Drop for SimulatedDisk {
    /// Leaves in the folder what the node has written, and nothing else. A snapshot still needs the rest.
    fn drop(&mut self) {
        if !attic::is_in_use() {
            harness_file::remove(&self.home);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_new_file_gets_the_last_blocks_of_a_full_disk_although_it_has_the_number_of_an_old_one() {
        let home = tempfile::tempdir().unwrap();
        let mut disk = SimulatedDisk::open(home.path().to_owned(), home.path().to_owned()).unwrap();
        disk.execute(DiskCommand::Troubles(DiskDefects { full: true, ..DiskDefects::default() })).unwrap();

        let path = DiskPath("journal".into());
        fs::write(home.path().join(&path.0), "").unwrap();
        let file = disk.open_file(&path, true).unwrap();
        let write = |disk: &mut SimulatedDisk| disk.before_short_write(file, 0, 2 * PAGE, |_| PAGE);

        assert_eq!(write(&mut disk), Ok(PAGE));
        assert_eq!(write(&mut disk), Err(Errno::ENOSPC));

        disk.made(&path, false).unwrap();
        assert_eq!(write(&mut disk), Ok(PAGE));
    }
}
