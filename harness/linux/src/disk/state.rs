//! The state of a disk: passes requests to the folder underneath, and records what is not durable.

use std::collections::btree_map::Entry as MapEntry;
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ffi::{OsStr, OsString};
use std::fs::{self, File, OpenOptions};
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::os::unix::fs::{DirEntryExt, FileExt, FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::fcntl::{AtFlags, FallocateFlags, OFlag, fallocate, openat};
use nix::sys::stat::{FchmodatFlags, FileStat, Mode, SFlag, fchmod, fchmodat, fstat, fstatat, mkdirat, mknodat};
use nix::unistd::{Gid, Uid, UnlinkatFlags, fchownat, getegid, geteuid, linkat, symlinkat, unlinkat};
use rand::{RngExt, SeedableRng};
use rand_chacha::ChaCha8Rng;

use super::dirty_pages::{CrashModel, DirtyFile, PAGE};
use super::extents::{self, ExtentProperty};
use super::harness_file::{self, HarnessFile};
use super::layers::{MACHINE_FOLDER, WHITEOUT, path_of_node, with_whiteout};
use super::mapped_pages::ChangedPage;
use super::name_journal::{EntryName, NameJournal};
use super::{COMMIT_AFTER, DiskDefects, Loss, WRITE_BACK_AFTER, errno};
use crate::attic;
use crate::files::{is_folder, reopened};

/// The inode number of the root for the kernel.
pub(super) const ROOT: u64 = 1;

/// An open file.
#[derive(Clone, Debug)]
pub(super) struct OpenFile {
    pub(super) file: Arc<File>,
    pub(super) ino: u64,
    pub(super) write: bool,
}

/// An entry of a folder.
#[derive(Clone, Debug)]
pub(super) struct DirEntry {
    pub(super) ino: u64,
    pub(super) kind: fs::FileType,
    pub(super) is_whiteout: bool,
    pub(super) name: OsString,
}

/// A folder that is being listed.
#[derive(Clone, Debug)]
pub(super) struct DirListing {
    ino: u64,
    pub(super) entries: Arc<Vec<DirEntry>>,
}

/// The owner of a new file: the process that creates it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) uid: u32,
    pub(super) gid: u32,
}

impl Owner {
    /// Returns the user of this process, who owns new files underneath at first.
    pub(super) fn own() -> Owner {
        Owner { uid: geteuid().as_raw(), gid: getegid().as_raw() }
    }
}

/// A file or folder that the kernel knows.
#[derive(Debug)]
struct Inode {
    /// Opened as a path: it leads to the file under any name, and the inode number is not reused meanwhile.
    place: Arc<OwnedFd>,
    lookups: u64,
}

/// The disk.
#[derive(Debug)]
pub(super) struct DiskState {
    nodes: HashMap<u64, Inode>,
    files: HashMap<u64, OpenFile>,
    folders: HashMap<u64, DirListing>,
    next_handle: u64,
    journal: NameJournal,
    dirty: BTreeMap<u64, DirtyFile>,
    /// Files created since the journal was last written.
    new: HashSet<u64>,
    /// The files of the harness, by inode.
    ours: HashMap<u64, HarnessFile>,
    control: Vec<ControlFiles>,
    own: Owner,
    pub(super) defects: DiskDefects,
    /// The time of a simulated world. Such a disk depends on nothing that differs between two runs.
    simulated_time: Option<Instant>,
    /// The ends of the space that was reserved for files of such a disk (fallocate(2)), by inode.
    reserved: HashMap<u64, u64>,
}

type SysResult<T> = Result<T, Errno>;

/// A regular file of the node.
#[derive(Clone, Debug)]
pub(super) struct NodeFile {
    /// Its path for the node: absolute, or relative to the node's folder.
    pub(super) path: PathBuf,
    /// Its path from the root of the disk.
    pub(super) on_disk: PathBuf,
    pub(super) metadata: fs::Metadata,
}

/// Files in one folder that have no defects and lose nothing.
#[derive(Debug)]
struct ControlFiles {
    folder: u64,
    names: glob::Pattern,
}

impl DiskState {
    /// Opens the disk in that folder. Removed files stay in `trash` until the removal is durable.
    pub(super) fn open(folder: &Path, trash: &Path) -> std::io::Result<DiskState> {
        let place = |path: &Path| -> std::io::Result<Arc<OwnedFd>> {
            let flags = OFlag::O_PATH | OFlag::O_DIRECTORY | OFlag::O_CLOEXEC;
            Ok(Arc::new(nix::fcntl::open(path, flags, Mode::empty())?))
        };

        let root = Inode { place: place(folder)?, lookups: 1 };
        Ok(DiskState {
            nodes: HashMap::from([(ROOT, root)]),
            files: HashMap::new(),
            folders: HashMap::new(),
            next_handle: 1,
            journal: NameJournal::new(place(trash)?),
            dirty: BTreeMap::new(),
            new: HashSet::new(),
            ours: harness_file::create(folder)?,
            control: Vec::new(),
            own: Owner::own(),
            defects: DiskDefects::default(),
            simulated_time: None,
            reserved: HashMap::new(),
        })
    }

    /// Makes it a disk of a simulated world, in which this time has come.
    pub(super) fn simulate(&mut self, now: Instant) {
        self.simulated_time = self.simulated_time.max(Some(now));
    }

    /// Returns the time of a change. No two have the same in a simulation, so that their order is known.
    fn now(&mut self) -> Instant {
        let Some(time) = &mut self.simulated_time else { return Instant::now() };
        *time += Duration::from_nanos(1);
        *time
    }

    /// Exempts the files with these paths from defects and losses. The last part of a path may be a pattern.
    pub(super) fn exempt(&mut self, paths: &[PathBuf]) -> std::io::Result<()> {
        for path in paths {
            let folder = match path.parent().filter(|folder| !folder.as_os_str().is_empty()) {
                Some(folder) => fs::metadata(self.path(ROOT)?.join(folder))?.ino(),
                None => ROOT,
            };
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let names = glob::Pattern::new(&name).map_err(std::io::Error::other)?;
            self.control.push(ControlFiles { folder, names });
        }
        Ok(())
    }

    fn is_control_file(&self, folder: u64, name: &OsStr) -> bool {
        self.control.iter().any(|files| files.folder == folder && files.names.matches_path(Path::new(name)))
    }

    // ---- names

    /// Returns the path of an inode from the root.
    fn on_disk(&self, ino: u64) -> Option<PathBuf> {
        let present = |ino| fs::read_link(self.path(ino).ok()?).ok();
        Some(present(ino)?.strip_prefix(present(ROOT)?).ok()?.to_owned())
    }

    /// Returns the path by which the node knows an inode; none for the files of the harness.
    pub(super) fn node_path(&self, ino: u64) -> Option<PathBuf> {
        path_of_node(&self.on_disk(ino)?).filter(|_| !self.ours.contains_key(&ino))
    }

    /// Returns the path by which the node knows a name in a folder; none for the files of the harness.
    pub(super) fn node_path_in(&self, folder: u64, name: &OsStr) -> Option<PathBuf> {
        path_of_node(&self.on_disk(folder)?.join(name)).filter(|_| !self.is_control_file(folder, name))
    }

    /// Returns true for the folders of the node's overlays.
    pub(super) fn is_of_overlay(&self, ino: u64) -> bool {
        self.on_disk(ino).is_some_and(|path| path.starts_with(MACHINE_FOLDER))
    }

    fn place(&self, ino: u64) -> SysResult<Arc<OwnedFd>> {
        self.nodes.get(&ino).map(|node| Arc::clone(&node.place)).ok_or(Errno::ENOENT)
    }

    fn name(&self, folder: u64, name: &OsStr) -> SysResult<EntryName> {
        Ok(EntryName { folder: self.place(folder)?, name: name.to_owned() })
    }

    pub(super) fn lookup(&mut self, folder: u64, name: &OsStr) -> SysResult<FileStat> {
        let flags = OFlag::O_PATH | OFlag::O_NOFOLLOW | OFlag::O_CLOEXEC;
        let place = openat(self.place(folder)?, name, flags, Mode::empty())?;
        let stat = fstatat(&place, "", AtFlags::AT_EMPTY_PATH)?;
        let node = self.nodes.entry(stat.st_ino).or_insert_with(|| Inode { place: Arc::new(place), lookups: 0 });
        node.lookups += 1;

        if self.is_control_file(folder, name) {
            self.ours.insert(stat.st_ino, HarnessFile::Control);
        }
        Ok(self.without_trash(stat))
    }

    /// Returns the attributes of a file as the node sees them: without names in the trash.
    pub(super) fn without_trash(&self, mut stat: FileStat) -> FileStat {
        let removed = self.journal.removed(stat.st_ino);
        if removed > 0 {
            stat.st_nlink = if is_folder(&stat) { 0 } else { stat.st_nlink.saturating_sub(removed) };
        }
        with_whiteout(stat)
    }

    /// Counts one more lookup of an inode that is known.
    pub(super) fn remember(&mut self, ino: u64) {
        self.nodes.entry(ino).and_modify(|node| node.lookups += 1);
    }

    pub(super) fn forget(&mut self, ino: u64, lookups: u64) {
        if let Some(node) = self.nodes.get_mut(&ino).filter(|_| ino != ROOT) {
            node.lookups = node.lookups.saturating_sub(lookups);
            if node.lookups == 0 {
                self.nodes.remove(&ino);
            }
        }
    }

    pub(super) fn stat(&self, ino: u64) -> SysResult<FileStat> {
        Ok(self.without_trash(fstatat(self.place(ino)?, "", AtFlags::AT_EMPTY_PATH)?))
    }

    /// Returns a path to the inode, for calls that take no open file.
    pub(super) fn path(&self, ino: u64) -> SysResult<PathBuf> {
        self.place(ino).map(|place| reopened(&place))
    }

    pub(super) fn mkdir(&mut self, folder: u64, name: &OsStr, mode: u32, owner: Owner) -> SysResult<FileStat> {
        // As on ext4, a folder needs a block, and an empty file does not. A node cannot start without its overlays.
        if self.defects.full && name != MACHINE_FOLDER && !self.is_of_overlay(folder) {
            return Err(Errno::ENOSPC);
        }
        self.make(folder, name, owner, |at| mkdirat(&at.folder, name, Mode::from_bits_truncate(mode)))
    }

    pub(super) fn mknod(
        &mut self,
        folder: u64,
        name: &OsStr,
        mode: u32,
        device: u64,
        owner: Owner,
    ) -> SysResult<FileStat> {
        let is_whiteout = mode & SFlag::S_IFMT.bits() == SFlag::S_IFCHR.bits() && device == 0;
        let mode = if is_whiteout { WHITEOUT } else { mode };

        let kind = SFlag::from_bits_truncate(mode);
        let mode = Mode::from_bits_truncate(mode);
        self.make(folder, name, owner, |at| mknodat(&at.folder, name, kind & SFlag::S_IFMT, mode, device))
    }

    pub(super) fn symlink(&mut self, folder: u64, name: &OsStr, target: &Path, owner: Owner) -> SysResult<FileStat> {
        self.make(folder, name, owner, |at| symlinkat(target, &at.folder, name))
    }

    pub(super) fn link(&mut self, ino: u64, folder: u64, name: &OsStr) -> SysResult<FileStat> {
        let place = self.path(ino)?;
        let link = |at: &EntryName| linkat(nix::fcntl::AT_FDCWD, &place, &at.folder, name, AtFlags::AT_SYMLINK_FOLLOW);
        self.add(folder, name, link)
    }

    /// Creates a new file or folder.
    fn make(
        &mut self,
        folder: u64,
        name: &OsStr,
        owner: Owner,
        make: impl FnOnce(&EntryName) -> SysResult<()>,
    ) -> SysResult<FileStat> {
        let own = self.own;
        let stat = self.add(folder, name, |at| {
            make(at)?;
            if owner == own { Ok(()) } else { set_owner(at, owner).or_else(|error| at.remove().and(Err(error))) }
        })?;

        self.note_new(stat.st_ino);
        Ok(stat)
    }

    /// Records that a file or folder was created.
    pub(super) fn note_new(&mut self, ino: u64) {
        self.new.insert(ino);
        self.reserved.remove(&ino);
    }

    /// Creates a new name.
    pub(super) fn add(
        &mut self,
        folder: u64,
        name: &OsStr,
        make: impl FnOnce(&EntryName) -> SysResult<()>,
    ) -> SysResult<FileStat> {
        let control = self.is_control_file(folder, name);

        let at = self.name(folder, name)?;
        make(&at)?;

        if !control {
            // The inode number may have belonged to a deleted file.
            self.ours.remove(&at.stat()?.st_ino);
            let now = self.now();
            self.journal.made(at, now);
        }

        self.lookup(folder, name)
    }

    pub(super) fn create(&mut self, folder: u64, name: &OsStr, mode: u32, owner: Owner) -> SysResult<(FileStat, u64)> {
        let stat = if self.name(folder, name)?.exists() {
            self.lookup(folder, name)?
        } else {
            let flags = OFlag::O_CREAT | OFlag::O_EXCL | OFlag::O_WRONLY | OFlag::O_CLOEXEC;
            let mode = Mode::from_bits_truncate(mode);
            self.make(folder, name, owner, |at| openat(&at.folder, name, flags, mode).map(drop))?
        };
        Ok((stat, self.open_file(stat.st_ino, true)?))
    }

    pub(super) fn unlink(&mut self, folder: u64, name: &OsStr) -> SysResult<()> {
        let at = self.name(folder, name)?;
        if self.is_control_file(folder, name) {
            return attic::removing(&at.stat()?, || unlinkat(&at.folder, name, UnlinkatFlags::NoRemoveDir));
        }
        let now = self.now();
        self.journal.remove(at, now)
    }

    pub(super) fn rmdir(&mut self, folder: u64, name: &OsStr) -> SysResult<()> {
        let at = self.name(folder, name)?;
        let now = self.now();
        self.journal.remove(at, now)
    }

    pub(super) fn rename(&mut self, from: (u64, &OsStr), to: (u64, &OsStr), how: u32) -> SysResult<()> {
        let (from_folder, from_name) = from;
        let (to_folder, to_name) = to;
        if how & nix::libc::RENAME_WHITEOUT != 0 {
            self.rename(from, to, how & !nix::libc::RENAME_WHITEOUT)?;
            let whiteout = self.mknod(from_folder, from_name, WHITEOUT, 0, self.own)?;
            // The kernel has not asked for it, and will not forget it.
            self.forget(whiteout.st_ino, 1);
            return Ok(());
        }

        let control = self.is_control_file(from_folder, from_name) && self.is_control_file(to_folder, to_name);
        let from = self.name(from_folder, from_name)?;
        let to = self.name(to_folder, to_name)?;
        let now = self.now();

        match how {
            // Control files bypass the journal, so that no loss of power changes them.
            0 if control => match to.stat() {
                Ok(replaced) => attic::removing(&replaced, || from.rename(&to)),
                Err(_) => from.rename(&to),
            },
            0 => self.journal.rename(from, to, now),
            nix::libc::RENAME_NOREPLACE if to.exists() => Err(Errno::EEXIST),
            nix::libc::RENAME_NOREPLACE => self.journal.rename(from, to, now),
            nix::libc::RENAME_EXCHANGE => self.journal.exchange(from, to, now),
            _ => Err(Errno::EINVAL),
        }
    }

    pub(super) fn readlink(&self, ino: u64) -> SysResult<OsString> {
        nix::fcntl::readlinkat(self.place(ino)?, "")
    }

    // ---- files

    pub(super) fn open_file(&mut self, ino: u64, write: bool) -> SysResult<u64> {
        let path = self.path(ino)?;

        // In a simulation the node writes by itself. A file that is open for writing here could not be executed there.
        let writes_here = write && self.simulated_time.is_none();
        let file = OpenOptions::new().read(true).write(writes_here).open(path).map_err(|error| errno(&error))?;

        Ok(self.add_handle(OpenFile { file: Arc::new(file), ino, write }))
    }

    pub(super) fn add_handle(&mut self, open: OpenFile) -> u64 {
        let handle = self.handle();
        self.files.insert(handle, open);
        handle
    }

    fn handle(&mut self) -> u64 {
        self.next_handle += 1;
        self.next_handle
    }

    pub(super) fn file(&self, handle: u64) -> SysResult<OpenFile> {
        self.files.get(&handle).cloned().ok_or(Errno::EBADF)
    }

    pub(super) fn release(&mut self, handle: u64) {
        self.files.remove(&handle);
        self.folders.remove(&handle);
    }

    /// Returns the defects that affect a file.
    pub(super) fn defects_of(&self, ino: u64) -> DiskDefects {
        self.ours.get(&ino).map_or(self.defects, |ours| ours.check_defect(self.defects))
    }

    /// Returns the purpose of a file of the harness; none for other files.
    pub(super) fn harness_file(&self, ino: u64) -> Option<HarnessFile> {
        self.ours.get(&ino).copied()
    }

    /// Returns the files that may be changed through mapped memory.
    pub(super) fn writable(&self) -> HashSet<u64> {
        self.files.values().filter(|open| open.write).map(|open| open.ino).collect()
    }

    pub(super) fn write(&mut self, handle: u64, offset: u64, bytes: &[u8]) -> SysResult<()> {
        let open = self.file(handle)?;
        self.before_write(&open, offset, bytes.len() as u64)?;
        open.file.write_all_at(bytes, offset).map_err(|error| errno(&error))
    }

    /// Checks that a write can be made, and saves the durable content that it will replace.
    pub(super) fn before_write(&mut self, open: &OpenFile, offset: u64, length: u64) -> SysResult<()> {
        self.check_write(open, offset, length)?;
        self.before_unchecked_write(open, offset, length)
    }

    /// Does the same for a write that no defect keeps from being made.
    pub(super) fn before_unchecked_write(&mut self, open: &OpenFile, offset: u64, length: u64) -> SysResult<()> {
        let Some(dirty) = self.dirty(open)? else { return Ok(()) };
        dirty.before_write(offset, length).map_err(|error| errno(&error))
    }

    /// Records a page that has changed through a mapping.
    pub(super) fn after_change(&mut self, open: &OpenFile, ChangedPage { page, old }: ChangedPage) -> SysResult<()> {
        if let Some(dirty) = self.dirty(open)? {
            dirty.after_change(page, old);
        }
        Ok(())
    }

    pub(super) fn before_resize(&mut self, open: &OpenFile, length: u64) -> SysResult<()> {
        // As on ext4, only a truncation that does not lengthen the file gives reserved space back.
        if self.reserved.contains_key(&open.ino) && length <= self.stat(open.ino)?.st_size.cast_unsigned() {
            self.reserved.remove(&open.ino);
        }

        let Some(dirty) = self.dirty(open)? else { return Ok(()) };
        dirty.before_resize(length).map_err(|error| errno(&error))
    }

    pub(super) fn resize(&mut self, ino: u64, length: u64, is_by_root: bool) -> SysResult<()> {
        let path = self.path(ino)?;
        let file = OpenOptions::new().read(true).write(true).open(path).map_err(|error| errno(&error))?;
        let open = OpenFile { file: Arc::new(file), ino, write: true };
        self.before_resize(&open, length)?;
        open.file.set_len(length).map_err(|error| errno(&error))?;

        // As on any file system, a truncation by another user than root clears the set-ID bits.
        if is_by_root { Ok(()) } else { clear_setid_bits(&open.file) }
    }

    pub(super) fn allocate(&mut self, handle: u64, mode: i32, offset: u64, length: u64) -> SysResult<()> {
        let open = self.file(handle)?;
        let mode = FallocateFlags::from_bits(mode).ok_or(Errno::EOPNOTSUPP)?;
        self.before_allocate(&open, mode, offset, length)?;

        let signed = |number: u64| i64::try_from(number).map_err(|_| Errno::EFBIG);
        fallocate(&open.file, mode, signed(offset)?, signed(length)?)
    }

    pub(super) fn before_allocate(
        &mut self,
        open: &OpenFile,
        mode: FallocateFlags,
        offset: u64,
        length: u64,
    ) -> SysResult<()> {
        // Punching a hole needs no space, so it works on a full disk.
        let new = if mode.contains(FallocateFlags::FALLOC_FL_PUNCH_HOLE) { 0 } else { length };
        self.check_write(open, offset, new)?;

        if self.simulated_time.is_some() && new > 0 {
            let reserved = self.reserved.entry(open.ino).or_default();
            *reserved = offset.saturating_add(new).max(*reserved);
        }

        // Zeroing a range overwrites durable content, and growing the file sets its length.
        let zeroes = mode.intersects(FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_ZERO_RANGE);
        let end = offset.saturating_add(length);
        let grows = !mode.contains(FallocateFlags::FALLOC_FL_KEEP_SIZE) && end > self.stat(open.ino)?.st_size as u64;
        if let Some(dirty) = self.dirty(open)? {
            let remembered = if zeroes { dirty.before_write(offset, length) } else { Ok(()) };
            remembered
                .and_then(|()| if grows { dirty.before_resize(end) } else { Ok(()) })
                .map_err(|error| errno(&error))?;
        }
        Ok(())
    }

    /// On a full disk a write succeeds where the file already has blocks, as posix_fallocate(3) guarantees.
    fn check_write(&self, open: &OpenFile, offset: u64, length: u64) -> SysResult<()> {
        let defects = self.defects_of(open.ino);
        if defects.write_error {
            return Err(Errno::EIO);
        }
        if !defects.full {
            return Ok(());
        }

        if self.simulated_time.is_some() {
            let allocated = self.end_of_blocks(open)?;
            return if length == 0 || offset.saturating_add(length) <= allocated { Ok(()) } else { Err(Errno::ENOSPC) };
        }

        let lacking = extents::gaps(&open.file, offset..offset.saturating_add(length), ExtentProperty::Space);
        if lacking.map_err(|error| errno(&error))?.is_empty() { Ok(()) } else { Err(Errno::ENOSPC) }
    }

    /// Returns the end of the blocks of a simulated file. Which ones the real file has differs from run to run, so it counts
    /// as having all up to its end, or to the end of what was reserved.
    pub(super) fn end_of_blocks(&self, open: &OpenFile) -> SysResult<u64> {
        let size = open.file.metadata().map_err(|error| errno(&error))?.len();
        let reserved = self.reserved.get(&open.ino).copied().unwrap_or_default();
        Ok(size.max(reserved).checked_next_multiple_of(PAGE).unwrap_or(u64::MAX))
    }

    /// Returns the record of a file that is about to change; none for files that lose nothing.
    fn dirty(&mut self, open: &OpenFile) -> SysResult<Option<&mut DirtyFile>> {
        if self.harness_file(open.ino) == Some(HarnessFile::Control) {
            return Ok(None);
        }

        let now = self.now();
        match self.dirty.entry(open.ino) {
            MapEntry::Occupied(known) => Ok(Some(known.into_mut())),
            MapEntry::Vacant(new) => {
                let fresh = DirtyFile::new(Arc::clone(&open.file), now);
                Ok(Some(new.insert(fresh.map_err(|error| errno(&error))?)))
            }
        }
    }

    // ---- folders

    pub(super) fn open_folder(&mut self, ino: u64) -> SysResult<u64> {
        self.place(ino)?;
        let handle = self.handle();
        self.folders.insert(handle, DirListing { ino, entries: Arc::default() });
        Ok(handle)
    }

    /// Returns the entries of a folder. They are read again if the listing starts anew, after opendir or rewinddir,
    /// else they stay the same.
    pub(super) fn listing(&mut self, handle: u64, begins: bool) -> SysResult<DirListing> {
        let known = self.folders.get(&handle).ok_or(Errno::EBADF)?;
        if !begins {
            return Ok(known.clone());
        }

        let ino = known.ino;
        let entries = fs::read_dir(self.path(ino)?).map_err(|error| errno(&error))?;
        let mut list = Vec::new();
        for entry in entries.flatten().filter(|entry| ino != ROOT || !harness_file::is_hidden(&entry.file_name())) {
            let kind = entry.file_type().map_err(|error| errno(&error))?;
            let is_whiteout = kind.is_fifo() && entry.metadata().is_ok_and(|data| data.mode() == WHITEOUT);
            list.push(DirEntry { ino: entry.ino(), kind, is_whiteout, name: entry.file_name() });
        }

        list.sort_by(|one, other| one.name.cmp(&other.name));
        let listing = DirListing { ino, entries: Arc::new(list) };
        self.folders.insert(handle, listing.clone());
        Ok(listing)
    }

    // ---- durability

    /// Returns true if an fdatasync of that file has to write the journal, which makes names durable, too.
    pub(super) fn needs_journal(&self, ino: u64) -> SysResult<bool> {
        if self.new.contains(&ino) {
            return Ok(true);
        }

        // The names in a folder are its data, and SQLite saves them by fdatasync.
        let Some(dirty) = self.dirty.get(&ino) else {
            return Ok(is_folder(&nix::sys::stat::fstat(&*self.place(ino)?)?));
        };
        let changed = if self.simulated_time.is_some() { dirty.may_need_journal() } else { dirty.needs_journal() };
        changed.map_err(|error| errno(&error))
    }

    /// Begins an fsync, and returns true if it writes the journal. After a failure the file is not durable, now or
    /// later.
    pub(super) fn begin_sync(&mut self, ino: u64, only_data: bool) -> SysResult<bool> {
        if self.defects_of(ino).fsync_error {
            self.sync_failed(ino);
            return Err(Errno::EIO);
        }
        Ok(!only_data || self.needs_journal(ino)?)
    }

    /// Records that the file was made durable, and with the journal every change of names until now.
    pub(super) fn synced(&mut self, ino: u64, journal: bool) -> SysResult<()> {
        if journal {
            self.write_journal()?;
        }
        self.file_synced(ino)
    }

    /// Does the same for some bytes of the file.
    pub(super) fn range_synced(&mut self, ino: u64, bytes: Range<u64>, journal: bool) -> SysResult<()> {
        if journal {
            self.write_journal()?;
        }

        let Some(dirty) = self.dirty.get_mut(&ino) else { return Ok(()) };
        dirty.range_synced(bytes).map_err(|error| errno(&error))
    }

    fn write_journal(&mut self) -> SysResult<()> {
        self.new.clear();
        self.dirty.values_mut().for_each(DirtyFile::journaled);
        self.journal.commit()
    }

    fn file_synced(&mut self, ino: u64) -> SysResult<()> {
        let Some(dirty) = self.dirty.get_mut(&ino) else { return Ok(()) };
        if dirty.synced().map_err(|error| errno(&error))? {
            self.dirty.remove(&ino);
        }
        Ok(())
    }

    /// Records that the file could not be made durable.
    pub(super) fn sync_failed(&mut self, ino: u64) {
        if let Some(dirty) = self.dirty.get_mut(&ino) {
            dirty.sync_failed();
        }
    }

    /// Records that all files were made durable, or none.
    pub(super) fn all_synced(&mut self, done: bool) -> SysResult<()> {
        // The canary must be lost with the power, whatever the node has synced.
        let is_synced = |ino: &u64| self.harness_file(*ino) != Some(HarnessFile::Canary);
        let files: Vec<u64> = self.dirty.keys().copied().filter(is_synced).collect();
        if !done {
            files.into_iter().for_each(|ino| self.sync_failed(ino));
            return Err(Errno::EIO);
        }

        self.write_journal()?;
        files.into_iter().try_for_each(|ino| self.file_synced(ino))
    }

    /// Makes old changes durable, as the kernel does by itself.
    pub(super) fn write_back(&mut self, now: Instant) -> SysResult<()> {
        if now.checked_sub(COMMIT_AFTER).is_some_and(|moment| self.journal.is_older_than(moment)) {
            self.write_journal()?;
        }

        let Some(moment) = now.checked_sub(WRITE_BACK_AFTER) else { return Ok(()) };
        let old: Vec<u64> = self.dirty.iter().filter(|(_, file)| file.since < moment).map(|(ino, _)| *ino).collect();
        old.into_iter().try_for_each(|ino| self.file_synced(ino))
    }

    /// Makes everything durable.
    pub(super) fn make_all_durable(&mut self) -> SysResult<()> {
        self.journal.commit()?;
        self.dirty.clear();
        Ok(())
    }

    /// Simulates a loss of power; only killed processes may still have files open.
    pub(super) fn lose(&mut self, seed: u64) -> SysResult<Loss> {
        let mut rng = ChaCha8Rng::seed_from_u64(seed);

        // Names are journaled in order, so a prefix of their changes survives. In half of the losses none does.
        let names = self.journal.len();
        let kept = if rng.random() { 0 } else { rng.random_range(0..=names) };
        self.journal.lose_after(kept)?;
        self.new.clear();

        let mut loss = Loss { names: (names - kept) as u64, ..Loss::default() };

        // The numbers of inodes differ from run to run, so they must not decide which file gets which draw.
        let mut files = Vec::from_iter(std::mem::take(&mut self.dirty));
        files.sort_by_key(|(_, dirty)| dirty.since);

        for (ino, dirty) in files {
            if dirty.is_gone().map_err(|error| errno(&error))? {
                continue;
            }

            // The canary must lose everything, because it proves the loss of power.
            let ours = self.harness_file(ino);
            let model =
                if ours == Some(HarnessFile::Canary) { CrashModel::Nothing } else { CrashModel::draw(&mut rng) };
            let bytes = dirty.lose(model, &mut rng).map_err(|error| errno(&error))?;

            if bytes > 0 && ours.is_none() {
                loss.files += 1;
                loss.bytes += bytes;
            }
        }

        Ok(loss)
    }

    /// Returns all regular files of the node, sorted by their paths.
    pub(super) fn files_of_node(&self) -> std::io::Result<Vec<NodeFile>> {
        let root = self.path(ROOT)?;
        let mut files = Vec::new();
        let mut folders = vec![(PathBuf::new(), ROOT)];
        while let Some((folder, ino)) = folders.pop() {
            for entry in fs::read_dir(root.join(&folder))?.flatten() {
                let on_disk = folder.join(entry.file_name());
                let Ok(metadata) = entry.metadata() else { continue };

                if metadata.is_dir() {
                    folders.push((on_disk, metadata.ino()));
                } else if let Some(path) = path_of_node(&on_disk)
                    && metadata.is_file()
                    && !self.is_control_file(ino, &entry.file_name())
                {
                    files.push(NodeFile { path, on_disk, metadata });
                }
            }
        }

        files.sort_by(|one, other| one.path.cmp(&other.path));
        Ok(files)
    }

    /// Returns the inodes of all open files.
    pub(super) fn open_files(&self) -> HashSet<u64> {
        self.files.values().map(|open| open.ino).collect()
    }

    /// Returns the path underneath for a change of names by the harness. All earlier changes become durable, since they
    /// could no longer be undone.
    pub(super) fn durable_path(&mut self, on_disk: &Path) -> SysResult<PathBuf> {
        self.write_journal()?;
        Ok(self.path(ROOT)?.join(on_disk))
    }

    /// Opens a file for a change by the harness. Its current content becomes durable.
    pub(super) fn open_durable(&mut self, path: &Path, ino: u64) -> SysResult<File> {
        self.file_synced(ino)?;
        let path = self.path(ROOT)?.join(path);
        OpenOptions::new().read(true).write(true).open(path).map_err(|error| errno(&error))
    }
}

/// Changes the owner of a new file to the process that created it; in a folder with the set-group-ID bit, the group
/// stays that of the folder (inode(7)).
fn set_owner(at: &EntryName, owner: Owner) -> SysResult<()> {
    let folder = fstatat(&at.folder, "", AtFlags::AT_EMPTY_PATH)?;
    let made = at.stat()?;
    let inherited = Mode::from_bits_truncate(folder.st_mode).contains(Mode::S_ISGID);
    let group = (!inherited).then(|| Gid::from_raw(owner.gid));
    let name = at.name.as_os_str();
    let flags = AtFlags::AT_SYMLINK_NOFOLLOW;

    fchownat(&at.folder, name, Some(Uid::from_raw(owner.uid)), group, flags)?;
    // chown(2) clears these bits.
    let mode = Mode::from_bits_truncate(made.st_mode);
    if !is_folder(&made) && mode.intersects(Mode::S_ISUID | Mode::S_ISGID) {
        fchmodat(&at.folder, name, mode, FchmodatFlags::FollowSymlink)?;
    }

    Ok(())
}

/// Clears the set-user-ID and set-group-ID bits of a file, since another user changes it.
pub(super) fn clear_setid_bits(file: &File) -> SysResult<()> {
    let mode = Mode::from_bits_truncate(fstat(file)?.st_mode);
    let group = if mode.contains(Mode::S_IXGRP) { Mode::S_ISGID } else { Mode::empty() };
    let armed = mode & (Mode::S_ISUID | group);
    if armed.is_empty() { Ok(()) } else { fchmod(file, mode - armed) }
}
