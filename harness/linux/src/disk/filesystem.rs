//! The FUSE filesystem: passes each request of the kernel to the [`DiskState`], and fsyncs outside its lock.

use std::ffi::OsStr;
use std::fs;
use std::io;
use std::os::unix::fs::{FileExt, FileTypeExt, PermissionsExt};
use std::path::Path;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use fuser::{
    Errno as Refusal, FallocateFlags, FileAttr, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    InitFlags, KernelConfig, LockOwner, Mode, Notifier, OpenFlags, RenameFlags, ReplyAttr, ReplyCreate, ReplyData,
    ReplyDirectory, ReplyEmpty, ReplyEntry, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr, Request, SecurityContext,
    SetAttr, TimeOrNow, WriteFlags, XattrFlags,
};
use nix::errno::Errno;
use nix::sys::stat::{FileStat, SFlag, UtimensatFlags, utimensat};
use nix::sys::statvfs::statvfs;
use nix::sys::time::TimeSpec;

use super::gate::{FileCall, Gate};
use super::harness_file::HarnessFile;
use super::state::{DirEntry, DiskState, OpenFile, Owner, ROOT, clear_setid_bits};
use super::{DiskDefects, attributes, errno};

/// Time for which the kernel may cache names and attributes: none, since a loss of power changes both.
const CACHE_TTL: Duration = Duration::ZERO;

/// The same for the attributes of a folder. Every absolute path of a node begins at one.
const FOLDER_TTL: Duration = Duration::from_secs(1);

/// A disk, shared by the kernel's requests and the commands of the harness.
#[derive(Debug)]
pub(super) struct SharedDisk {
    state: Mutex<DiskState>,
    /// The number of times that waiting fsyncs were made to fail.
    released: Mutex<u64>,
    release: Condvar,
    /// Sends notifications to the kernel, once the filesystem is mounted.
    kernel: OnceLock<Notifier>,
    pub(super) gate: Gate,
}

impl SharedDisk {
    pub(super) fn new(state: DiskState) -> SharedDisk {
        SharedDisk {
            state: Mutex::new(state),
            released: Mutex::new(0),
            release: Condvar::new(),
            kernel: OnceLock::new(),
            gate: Gate::default(),
        }
    }

    pub(super) fn state(&self) -> MutexGuard<'_, DiskState> {
        self.state.lock().expect("no holder panics")
    }

    pub(super) fn mounted(&self, kernel: Notifier) {
        self.kernel.set(kernel).expect("it is mounted once");
    }

    /// Makes the kernel drop what it has cached of these files. That waits for calls that are held, so it is done in the
    /// background.
    pub(super) fn invalidate(self: &Arc<SharedDisk>, inodes: Vec<u64>) {
        let shared = Arc::clone(self);
        std::thread::spawn(move || {
            let Some(kernel) = shared.kernel.get() else { return };
            for ino in inodes {
                // The kernel does not know every file.
                let _ = kernel.inval_inode(INodeNo(ino), 0, 0);
            }
        });
    }

    /// Makes a call on an inode, which may be held.
    fn on_inode<T>(&self, call: FileCall, ino: u64, make: impl FnOnce() -> Result<T, Errno>) -> Result<T, Errno> {
        self.gate.around(call, || self.state().node_path(ino).into_iter().collect(), make)
    }

    /// Makes a call on names in folders, which may be held.
    fn on_names<T>(
        &self,
        call: FileCall,
        names: &[(u64, &OsStr)],
        make: impl FnOnce(&mut DiskState) -> Result<T, Errno>,
    ) -> Result<T, Errno> {
        let paths = || names.iter().filter_map(|(folder, name)| self.state().node_path_in(*folder, name)).collect();
        self.gate.around(call, paths, || make(&mut self.state()))
    }

    /// Lets every waiting call fail at once, since its process is being killed.
    pub(super) fn release(&self) {
        self.gate.fail();
        *self.released.lock().expect("no holder panics") += 1;
        self.release.notify_all();
    }

    /// Sets the disk's defects. Waiting fsyncs go on if it is no longer slow enough to keep them.
    pub(super) fn set_defects(&self, defects: DiskDefects) {
        self.state().defects = defects;
        let _waiting = self.released.lock().expect("no holder panics");
        self.release.notify_all();
    }

    /// Waits as long as the disk delays an fsync. Returns false if [`SharedDisk::release`] ended the wait.
    fn wait_while_slow(&self, can_be_released: bool) -> bool {
        let began = Instant::now();
        let mut released = self.released.lock().expect("no holder panics");
        let before = *released;
        while *released == before || !can_be_released {
            let slow = self.state().defects.slow.unwrap_or_default();
            let Some(left) = slow.checked_sub(began.elapsed()) else { return true };
            released = self.release.wait_timeout(released, left).expect("no holder panics").0;
        }
        false
    }

    /// Makes a file or folder durable, and all names with it, unless only its data was requested and does not need the
    /// journal. After a failure it is not durable, now or later.
    fn sync(&self, open: &OpenFile, only_data: bool) -> Result<(), Errno> {
        let journal = self.state().begin_sync(open.ino, only_data)?;
        open.file.sync_data().map_err(|error| errno(&error))?;
        self.state().synced(open.ino, journal)
    }

    /// Makes everything durable, including changes in memory that processes have mapped.
    fn sync_all(&self) -> Result<(), Errno> {
        let writable = self.state().writable();
        for ino in writable {
            // The kernel writes the changed pages before it drops them, and waits for that.
            let invalidated = self.kernel.get().map(|kernel| kernel.inval_inode(INodeNo(ino), 0, 0));
            invalidated.transpose().map_err(|error| errno(&error))?;
        }

        let mut state = self.state();
        let works = !state.defects.fsync_error;
        state.all_synced(works)
    }

    /// Makes a file durable after the delay of a slow disk.
    fn sync_late(&self, open: &OpenFile, only_data: bool) -> Result<(), Errno> {
        let ours = self.state().harness_file(open.ino);

        // The fsync that proves a slow disk must not be shortened by a kill, nor lengthened by the machine's disk.
        let is_proof = ours == Some(HarnessFile::Slow);
        if !self.wait_while_slow(!is_proof) {
            return Err(Errno::EIO);
        }

        match ours {
            Some(HarnessFile::Slow) => Ok(()),
            Some(HarnessFile::Sync) => self.sync_all(),
            _ => self.sync(open, only_data),
        }
    }
}

/// The mounted filesystem.
#[derive(Debug)]
pub(super) struct FaultyFilesystem {
    pub(super) disk: Arc<SharedDisk>,
}

impl FaultyFilesystem {
    fn sync(&self, open: OpenFile, only_data: bool, reply: ReplyEmpty) {
        let (slow, ours) = {
            let state = self.disk.state();
            (state.defects_of(open.ino).slow, state.harness_file(open.ino))
        };

        if slow.is_none() && !matches!(ours, Some(HarnessFile::Sync | HarnessFile::Slow)) {
            return finish(self.disk.on_inode(FileCall::Fsync, open.ino, || self.disk.sync(&open, only_data)), reply);
        }

        // On a thread of its own, so that a waiting fsync does not block other requests.
        let shared = Arc::clone(&self.disk);
        std::thread::spawn(move || {
            finish(shared.on_inode(FileCall::Fsync, open.ino, || shared.sync_late(&open, only_data)), reply);
        });
    }
}

fn finish(result: Result<(), Errno>, reply: ReplyEmpty) {
    match result {
        Ok(()) => reply.ok(),
        Err(error) => reply.error(refusal(error)),
    }
}

fn refusal(error: Errno) -> Refusal {
    io::Error::from(error).into()
}

/// Returns the value, or responds with the error.
macro_rules! or_refuse {
    ($reply:expr, $result:expr) => {
        match $result {
            Ok(value) => value,
            Err(error) => return $reply.error(refusal(error)),
        }
    };
}

impl From<fuser::Owner> for Owner {
    fn from(owner: fuser::Owner) -> Owner {
        Owner { uid: owner.uid, gid: owner.gid }
    }
}

fn is_by_root(request: &Request) -> bool {
    request.uid() == Some(0)
}

/// Returns the permission bits of a new file.
fn permissions(mode: Mode, umask: Mode) -> u32 {
    (mode - umask).bits().into()
}

/// Responds with an extended attribute, or its length if `room` is 0.
fn attribute(value: Result<Vec<u8>, Errno>, room: u32, reply: ReplyXattr) {
    let value = or_refuse!(reply, value);
    match u32::try_from(value.len()) {
        Ok(length) if room == 0 => reply.size(length),
        Ok(length) if length <= room => reply.data(&value),
        _ => reply.error(Refusal::ERANGE),
    }
}

fn time(seconds: i64, nanoseconds: i64) -> SystemTime {
    let since = Duration::new(seconds.unsigned_abs(), u32::try_from(nanoseconds).unwrap_or(0));
    if seconds < 0 { UNIX_EPOCH - since } else { UNIX_EPOCH + since }
}

fn kind(mode: u32) -> FileType {
    match SFlag::from_bits_truncate(mode) & SFlag::S_IFMT {
        SFlag::S_IFDIR => FileType::Directory,
        SFlag::S_IFLNK => FileType::Symlink,
        SFlag::S_IFIFO => FileType::NamedPipe,
        SFlag::S_IFSOCK => FileType::Socket,
        SFlag::S_IFCHR => FileType::CharDevice,
        SFlag::S_IFBLK => FileType::BlockDevice,
        _ => FileType::RegularFile,
    }
}

/// Returns the bits of a mode that say which kind of file it is.
fn kind_bits(kind: FileType) -> SFlag {
    match kind {
        FileType::Directory => SFlag::S_IFDIR,
        FileType::Symlink => SFlag::S_IFLNK,
        FileType::NamedPipe => SFlag::S_IFIFO,
        FileType::Socket => SFlag::S_IFSOCK,
        FileType::CharDevice => SFlag::S_IFCHR,
        FileType::BlockDevice => SFlag::S_IFBLK,
        FileType::RegularFile => SFlag::S_IFREG,
    }
}

fn kind_of(entry: &DirEntry) -> FileType {
    match entry.kind {
        _ if entry.is_whiteout => FileType::CharDevice,
        of if of.is_dir() => FileType::Directory,
        of if of.is_symlink() => FileType::Symlink,
        of if of.is_fifo() => FileType::NamedPipe,
        of if of.is_socket() => FileType::Socket,
        _ => FileType::RegularFile,
    }
}

/// Returns the attributes of a file for the kernel; the root has a special inode number.
fn attributes(ino: u64, stat: &FileStat) -> FileAttr {
    FileAttr {
        ino: INodeNo(ino),
        size: stat.st_size.unsigned_abs(),
        blocks: stat.st_blocks.unsigned_abs(),
        atime: time(stat.st_atime, stat.st_atime_nsec),
        mtime: time(stat.st_mtime, stat.st_mtime_nsec),
        ctime: time(stat.st_ctime, stat.st_ctime_nsec),
        crtime: time(stat.st_ctime, stat.st_ctime_nsec),
        kind: kind(stat.st_mode),
        perm: u16::try_from(stat.st_mode & 0o7777).expect("twelve bits"),
        #[allow(clippy::useless_conversion, reason = "the type of this field differs between processors")]
        nlink: u32::try_from(stat.st_nlink).unwrap_or(u32::MAX),
        uid: stat.st_uid,
        gid: stat.st_gid,
        rdev: u32::try_from(stat.st_rdev).unwrap_or(0),
        blksize: u32::try_from(stat.st_blksize).unwrap_or(4096),
        flags: 0,
    }
}

fn entry(result: Result<FileStat, Errno>, reply: ReplyEntry) {
    let stat = or_refuse!(reply, result);
    reply.entry(&CACHE_TTL, &attributes(stat.st_ino, &stat), Generation(0));
}

fn moment(wanted: Option<TimeOrNow>) -> TimeSpec {
    match wanted {
        None => TimeSpec::UTIME_OMIT,
        Some(TimeOrNow::Now) => TimeSpec::UTIME_NOW,
        Some(TimeOrNow::SpecificTime(time)) => {
            TimeSpec::from_duration(time.duration_since(UNIX_EPOCH).unwrap_or_default())
        }
    }
}

impl Filesystem for FaultyFilesystem {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        // Without it the kernel reads `security.capability` before each write. Kernels older than 5.11 do so anyway.
        let _ = config.add_capabilities(InitFlags::FUSE_HANDLE_KILLPRIV_V2);
        Ok(())
    }

    fn lookup(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        let found = self.disk.state().lookup(parent.0, name);
        entry(found, reply);
    }

    fn forget(&self, _: &Request, ino: INodeNo, lookups: u64) {
        self.disk.state().forget(ino.0, lookups);
    }

    fn getattr(&self, _: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let stat = self.disk.state().stat(ino.0);
        let attributes = attributes(ino.0, &or_refuse!(reply, stat));
        reply.attr(if attributes.kind == FileType::Directory { &FOLDER_TTL } else { &CACHE_TTL }, &attributes);
    }

    fn setattr(
        &self,
        request: &Request,
        ino: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        let SetAttr { mode, uid, gid, size, atime, mtime, .. } = changes;

        if let Some(size) = size {
            let resize = || self.disk.state().resize(ino.0, size, is_by_root(request));
            or_refuse!(reply, self.disk.on_inode(FileCall::Truncate, ino.0, resize));
        }

        let state = self.disk.state();
        let path = or_refuse!(reply, state.path(ino.0));
        if let Some(mode) = mode {
            // An overlay closes its work folder to everybody, and an ordinary user could not remove the run any more.
            let is_work_folder = mode.is_empty() && state.is_of_overlay(ino.0) && path.is_dir();
            let mode = if is_work_folder { Mode::S_IRWXU } else { mode };
            let set = fs::set_permissions(&path, fs::Permissions::from_mode(mode.bits().into()));
            or_refuse!(reply, set.map_err(|error| errno(&error)));
        }

        if uid.is_some() || gid.is_some() {
            let set = std::os::unix::fs::chown(&path, uid, gid);
            or_refuse!(reply, set.map_err(|error| errno(&error)));
        }

        if atime.is_some() || mtime.is_some() {
            let atime = moment(atime);
            let mtime = moment(mtime);
            let set = utimensat(nix::fcntl::AT_FDCWD, &path, &atime, &mtime, UtimensatFlags::FollowSymlink);
            or_refuse!(reply, set);
        }

        let stat = or_refuse!(reply, state.stat(ino.0));
        reply.attr(&CACHE_TTL, &attributes(ino.0, &stat));
    }

    fn readlink(&self, _: &Request, ino: INodeNo, reply: ReplyData) {
        let target = self.disk.state().readlink(ino.0);
        let target = or_refuse!(reply, target);
        reply.data(target.as_encoded_bytes());
    }

    fn mknod(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        umask: Mode,
        rdev: u32,
        owner: fuser::Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let mode = kind_bits(kind).bits() | permissions(mode, umask);
        entry(self.disk.state().mknod(parent.0, name, mode, u64::from(rdev), owner.into()), reply);
    }

    fn mkdir(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        owner: fuser::Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let make = |state: &mut DiskState| state.mkdir(parent.0, name, permissions(mode, umask), owner.into());
        entry(self.disk.on_names(FileCall::Create, &[(parent.0, name)], make), reply);
    }

    fn unlink(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        finish(self.disk.on_names(FileCall::Unlink, &[(parent.0, name)], |state| state.unlink(parent.0, name)), reply);
    }

    fn rmdir(&self, _: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        finish(self.disk.on_names(FileCall::Unlink, &[(parent.0, name)], |state| state.rmdir(parent.0, name)), reply);
    }

    fn symlink(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: fuser::Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        entry(self.disk.state().symlink(parent.0, name, target, owner.into()), reply);
    }

    fn rename(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        newparent: INodeNo,
        newname: &OsStr,
        flags: RenameFlags,
        _: Option<fuser::Owner>,
        reply: ReplyEmpty,
    ) {
        let from = (parent.0, name);
        let to = (newparent.0, newname);
        finish(self.disk.on_names(FileCall::Rename, &[from, to], |state| state.rename(from, to, flags.bits())), reply);
    }

    fn link(&self, _: &Request, ino: INodeNo, newparent: INodeNo, newname: &OsStr, reply: ReplyEntry) {
        entry(self.disk.state().link(ino.0, newparent.0, newname), reply);
    }

    fn open(&self, _: &Request, ino: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        let write = flags.0 & nix::libc::O_ACCMODE != nix::libc::O_RDONLY;
        let handle = self.disk.state().open_file(ino.0, write);
        let handle = or_refuse!(reply, handle);
        reply.opened(FileHandle(handle), FopenFlags::empty());
    }

    fn create(
        &self,
        _: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        umask: Mode,
        _: OpenFlags,
        _: bool,
        owner: fuser::Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let make = |state: &mut DiskState| state.create(parent.0, name, permissions(mode, umask), owner.into());
        let made = self.disk.on_names(FileCall::Create, &[(parent.0, name)], make);
        let (stat, handle) = or_refuse!(reply, made);
        let attributes = attributes(stat.st_ino, &stat);
        reply.created(&CACHE_TTL, &attributes, Generation(0), FileHandle(handle), FopenFlags::empty());
    }

    fn read(
        &self,
        _: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        let open = {
            let state = self.disk.state();
            if state.defects_of(ino.0).read_error {
                return reply.error(Refusal::EIO);
            }
            or_refuse!(reply, state.file(fh.0))
        };

        let mut bytes = vec![0; size as usize];
        let mut read = 0;
        while read < bytes.len() {
            let more = open.file.read_at(&mut bytes[read..], offset + read as u64);
            match or_refuse!(reply, more.map_err(|error| errno(&error))) {
                0 => break,
                more => read += more,
            }
        }

        reply.data(&bytes[..read]);
    }

    fn write(
        &self,
        _: &Request,
        ino: INodeNo,
        fh: FileHandle,
        offset: u64,
        data: &[u8],
        how: WriteFlags,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        or_refuse!(reply, self.disk.on_inode(FileCall::Write, ino.0, || self.disk.state().write(fh.0, offset, data)));
        if how.contains(WriteFlags::FUSE_WRITE_KILL_SUIDGID) {
            let open = self.disk.state().file(fh.0);
            or_refuse!(reply, open.and_then(|open| clear_setid_bits(&open.file)));
        }

        reply.written(u32::try_from(data.len()).expect("the kernel counts it with 32 bits, too"));
    }

    fn flush(&self, _: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        reply.ok();
    }

    fn release(
        &self,
        _: &Request,
        _: INodeNo,
        fh: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.disk.state().release(fh.0);
        reply.ok();
    }

    fn fsync(&self, _: &Request, _: INodeNo, fh: FileHandle, datasync: bool, reply: ReplyEmpty) {
        let open = self.disk.state().file(fh.0);
        self.sync(or_refuse!(reply, open), datasync, reply);
    }

    fn opendir(&self, _: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let handle = self.disk.state().open_folder(ino.0);
        let handle = or_refuse!(reply, handle);
        reply.opened(FileHandle(handle), FopenFlags::empty());
    }

    fn readdir(&self, _: &Request, ino: INodeNo, fh: FileHandle, offset: u64, mut reply: ReplyDirectory) {
        let listing = self.disk.state().listing(fh.0, offset == 0);
        let listing = or_refuse!(reply, listing);

        // A lookup of `..` here would lead out of the folder and into the mount, and block forever.
        let dots = [(ino.0, "."), (ROOT, "..")].map(|(ino, name)| (ino, FileType::Directory, OsStr::new(name)));
        let all = dots.into_iter().chain(listing.entries.iter().map(|it| (it.ino, kind_of(it), it.name.as_os_str())));
        let from = usize::try_from(offset).unwrap_or(usize::MAX);

        for (index, (ino, kind, name)) in all.enumerate().skip(from) {
            // Each entry carries the offset of the next one. `add` returns true when the kernel's buffer is full.
            if reply.add(INodeNo(ino), index as u64 + 1, kind, name) {
                break;
            }
        }

        reply.ok();
    }

    fn releasedir(&self, _: &Request, _: INodeNo, fh: FileHandle, _: OpenFlags, reply: ReplyEmpty) {
        self.disk.state().release(fh.0);
        reply.ok();
    }

    fn fsyncdir(&self, _: &Request, ino: INodeNo, _: FileHandle, only_data: bool, reply: ReplyEmpty) {
        let path = self.disk.state().path(ino.0);
        let folder = fs::File::open(or_refuse!(reply, path));
        let file = Arc::new(or_refuse!(reply, folder.map_err(|error| errno(&error))));
        self.sync(OpenFile { file, ino: ino.0, write: false }, only_data, reply);
    }

    fn setxattr(
        &self,
        _: &Request,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        let path = self.disk.state().path(ino.0);
        finish(path.and_then(|path| attributes::set(&path, name, value, flags.bits())), reply);
    }

    fn getxattr(&self, _: &Request, ino: INodeNo, name: &OsStr, size: u32, reply: ReplyXattr) {
        let path = self.disk.state().path(ino.0);
        attribute(path.and_then(|path| attributes::get(&path, name)), size, reply);
    }

    fn listxattr(&self, request: &Request, ino: INodeNo, size: u32, reply: ReplyXattr) {
        let path = self.disk.state().path(ino.0);
        attribute(path.and_then(|path| attributes::list(&path, is_by_root(request))), size, reply);
    }

    fn removexattr(&self, _: &Request, ino: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let path = self.disk.state().path(ino.0);
        finish(path.and_then(|path| attributes::remove(&path, name)), reply);
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let (path, full) = {
            let state = self.disk.state();
            (state.path(ROOT), state.defects.full)
        };

        let path = or_refuse!(reply, path);
        let stat = or_refuse!(reply, statvfs(&path));
        let free = |blocks: u64| if full { 0 } else { blocks };
        reply.statfs(
            stat.blocks(),
            free(stat.blocks_free()),
            free(stat.blocks_available()),
            stat.files(),
            stat.files_free(),
            u32::try_from(stat.block_size()).unwrap_or(4096),
            u32::try_from(stat.name_max()).unwrap_or(255),
            u32::try_from(stat.fragment_size()).unwrap_or(4096),
        );
    }

    fn fallocate(
        &self,
        _: &Request,
        _: INodeNo,
        fh: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        finish(self.disk.state().allocate(fh.0, mode.bits(), offset, length), reply);
    }
}
