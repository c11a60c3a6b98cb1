//! The calls that describe files and file systems, and that set the times of files.

use std::path::{Path, PathBuf};

use grudge_linux::attic;
use nix::errno::Errno;
use nix::libc;
use nix::sys::stat::fstat;

use super::arguments::At;
use super::names::{absolute, look_up};
use super::{Call, CallError, CallResult, Outcome};
use crate::abi::{Device, Fd, Pointer, Statfs, Statx, Timespec, Timeval, Utimbuf};
use crate::arch;
use crate::descriptor::{Table, path_of};
use crate::storage::{Inode, Storage, Times, proc_numbers};
use crate::world::World;

pub(crate) const BLOCK_BYTES: i64 = 4_096;

/// The blocks that every file system claims to have, of which half are free.
const BLOCKS: i64 = 32 << 20;

/// The types of two file systems (statfs(2)). The C libraries give their constants different types.
const PROC_TYPE: i64 = 0x9fa0;
const EXT4_TYPE: i64 = 0xef53;

/// The file that a call describes.
#[derive(Clone, Copy)]
pub(crate) enum Target {
    Open(Fd),
    /// With the flags of fstatat(2).
    At(At, i32),
}

impl Target {
    /// Returns its descriptor, if it is named by one.
    fn descriptor(self, call: &Call) -> Result<Option<Fd>, Errno> {
        match self {
            Target::Open(descriptor) => Ok(Some(descriptor)),
            Target::At(At { folder, path }, flags) if flags & libc::AT_EMPTY_PATH != 0 && folder.0 >= 0 => {
                let is_empty = call.tracee.read_optional(path.cast::<u8>())?.is_none_or(|first| first == 0);
                Ok(if is_empty { Some(folder) } else { None })
            }
            Target::At(..) => Ok(None),
        }
    }

    /// Returns its absolute path, in which links may not be resolved.
    fn path(self, call: &Call) -> Option<PathBuf> {
        match (self.descriptor(call).ok()?, self) {
            (Some(descriptor), _) | (None, Target::Open(descriptor)) => absolute(call, descriptor, Path::new("")),
            (None, Target::At(at, _)) => absolute(call, at.folder, &call.tracee.read_path(at.path).ok()?),
        }
    }
}

pub(crate) fn stat(world: &mut World, call: &mut Call, target: Target, place: Pointer<libc::stat>) -> CallResult {
    if call.is_of_harness {
        return Ok(Outcome::Pass);
    }

    let stat = attributes(world, call, target, place, Call::execute)?;
    call.tracee.write(place, &stat)?;
    Ok(Outcome::DONE)
}

/// Handles statx(2). Like many file systems, it reports only what stat(2) has.
pub(super) fn statx(world: &mut World, call: &mut Call, at: At, flags: i32, place: Pointer<Statx>) -> CallResult {
    if call.is_of_harness {
        return Ok(Outcome::Pass);
    }

    // The kernel's `struct stat` fits into the place of the answer.
    let common_flags = flags & !libc::AT_STATX_SYNC_TYPE;
    let arguments = [at.folder.0 as u64, at.path.address(), place.address(), common_flags as u64, 0, 0];
    let stat = attributes(world, call, Target::At(at, flags), place.cast(), |call| {
        call.execute_instead(arch::calls::STAT_AT, arguments)
    })?;

    call.tracee.write(place, &extended(&stat))?;
    Ok(Outcome::DONE)
}

/// Describes a file as programs see it. `ask_kernel` has the kernel's description written to `place`.
fn attributes(
    world: &mut World,
    call: &mut Call,
    target: Target,
    place: Pointer<libc::stat>,
    ask_kernel: impl FnOnce(&mut Call) -> Result<i64, CallError>,
) -> Result<libc::stat, CallError> {
    // An open file needs no second stop, and is known even without a name.
    if let Some(descriptor) = target.descriptor(call)?
        && let Some(file) = world.description(call, descriptor)?.file()
    {
        return Ok(steady(&mut world.storage, call, target, fstat(&file.copy)?, &file.inode));
    }

    ask_kernel(call)?;
    let stat = call.tracee.read(place)?;

    // Only a description keeps the record of a file without a name.
    if stat.st_nlink == 0
        && let Some(descriptor) = Table::find(call.tracee, &stat)
    {
        world.description(call, descriptor)?;
    }

    let inode = world.storage.inode(call, &stat);
    Ok(steady(&mut world.storage, call, target, stat, &inode))
}

/// Replaces all in the kernel's description of a file that differs from run to run.
fn steady(storage: &mut Storage, call: &Call, target: Target, mut stat: libc::stat, inode: &Inode) -> libc::stat {
    stat = attic::without_attic(stat);
    if let Some(disk) = storage.own_disk(call) {
        stat = disk.attributes(stat);
    }

    let Times { accessed, modified, changed } = storage.inodes().times(inode, &stat);
    Timespec { seconds: stat.st_atime, nanoseconds: stat.st_atime_nsec } = accessed;
    Timespec { seconds: stat.st_mtime, nanoseconds: stat.st_mtime_nsec } = modified;
    Timespec { seconds: stat.st_ctime, nanoseconds: stat.st_ctime_nsec } = changed;

    if stat.st_mode & libc::S_IFMT == libc::S_IFDIR {
        (stat.st_size, stat.st_nlink) = (BLOCK_BYTES, stat.st_nlink.min(1));
    }

    if proc_numbers::is_in_proc(call, &stat) {
        stat.st_dev = proc_numbers::DEVICE;
        stat.st_ino = proc_numbers::number_at(&target.path(call).unwrap_or_default());
    } else {
        stat.st_dev = storage.device_of(call, &stat);
        stat.st_ino = storage.number_of(call, inode);
    }
    stat.st_blksize = BLOCK_BYTES as _;

    let filled = stat.st_size.cast_unsigned().min(inode.filled.get().unwrap_or(u64::MAX));
    stat.st_blocks = (filled.div_ceil(BLOCK_BYTES as u64) * 8).cast_signed();
    stat
}

fn extended(stat: &libc::stat) -> Statx {
    Statx {
        mask: libc::STATX_BASIC_STATS,
        block_size: stat.st_blksize as u32,
        links: stat.st_nlink as _,
        user: stat.st_uid,
        group: stat.st_gid,
        mode: stat.st_mode as u16,
        inode: stat.st_ino,
        size: stat.st_size,
        blocks: stat.st_blocks,
        accessed: Timespec { seconds: stat.st_atime, nanoseconds: stat.st_atime_nsec },
        changed: Timespec { seconds: stat.st_ctime, nanoseconds: stat.st_ctime_nsec },
        modified: Timespec { seconds: stat.st_mtime, nanoseconds: stat.st_mtime_nsec },
        special_device: device(stat.st_rdev),
        device: device(stat.st_dev),
        ..Statx::default()
    }
}

fn device(number: libc::dev_t) -> Device {
    Device { major: libc::major(number), minor: libc::minor(number) }
}

pub(super) fn describe_file_system(storage: &Storage, call: &mut Call, place: Pointer<Statfs>) -> CallResult {
    if call.is_of_harness {
        return Ok(Outcome::Pass);
    }

    call.execute()?;
    let is_full = storage.own_disk(call).is_some_and(|disk| disk.defects(None).full);
    let free = if is_full { 0 } else { BLOCKS / 2 };

    // Programs check the type of `/proc`, and some refuse to keep data on an overlay or in memory.
    let kind = match call.tracee.read(place)?.kind {
        PROC_TYPE => PROC_TYPE,
        _ => EXT4_TYPE,
    };

    let description = Statfs {
        kind,
        block_size: BLOCK_BYTES,
        blocks: BLOCKS,
        free_blocks: free,
        available_blocks: free,
        files: BLOCKS,
        free_files: BLOCKS / 2,
        id: 1,
        longest_name: 255,
        fragment_size: BLOCK_BYTES,
    };
    call.tracee.write(place, &description)?;
    Ok(Outcome::DONE)
}

/// The times of the last access and the last change that a call gives a file. Null stands for the present.
#[derive(Clone, Copy)]
pub(crate) enum NewTimes {
    #[cfg_attr(not(target_arch = "x86_64"), expect(dead_code, reason = "only older calls have this form"))]
    Seconds(Pointer<Utimbuf>),
    #[cfg_attr(not(target_arch = "x86_64"), expect(dead_code, reason = "only older calls have this form"))]
    Microseconds(Pointer<[Timeval; 2]>),
    Nanoseconds(Pointer<[Timespec; 2]>),
}

impl NewTimes {
    /// Returns both in the form of utimensat(2).
    fn read(self, call: &Call) -> Result<[Timespec; 2], Errno> {
        let of_seconds = |seconds: u64| Timespec { seconds: seconds.cast_signed(), nanoseconds: 0 };
        let of_timeval = |time: Timeval| Timespec { seconds: time.seconds, nanoseconds: 1_000 * time.microseconds };

        let given = match self {
            NewTimes::Seconds(times) => {
                call.tracee.read_optional(times)?.map(|it| [it.accessed, it.modified].map(of_seconds))
            }
            NewTimes::Microseconds(times) => call.tracee.read_optional(times)?.map(|both| both.map(of_timeval)),
            NewTimes::Nanoseconds(times) => call.tracee.read_optional(times)?,
        };
        Ok(given.unwrap_or([call.time_of_day(); 2]))
    }
}

/// Handles utimensat(2) and its older forms.
pub(crate) fn set_times(world: &mut World, call: &mut Call, at: At, times: NewTimes, flags: i32) -> CallResult {
    call.execute()?;
    let [accessed, modified] = times.read(call)?;

    // Without a path, the call is about the descriptor itself.
    let file = if at.path.is_null() {
        world.description(call, at.folder)?;
        Some(call.descriptors.copy(at.folder)?)
    } else {
        look_up(call, at.folder, &call.tracee.read_path(at.path)?, flags & libc::AT_SYMLINK_NOFOLLOW == 0)
    };
    let Some(file) = file else { return Ok(Outcome::DONE) };

    let inode = world.storage.lasting_inode(call, &fstat(&file)?, || path_of(&file));
    for (time, given) in [(&inode.accessed, accessed), (&inode.modified, modified)] {
        match given.nanoseconds {
            libc::UTIME_OMIT => {}
            libc::UTIME_NOW => time.set(Some(call.time_of_day())),
            _ => time.set(Some(given)),
        }
    }

    inode.changed.set(Some(call.time_of_day()));
    Ok(Outcome::DONE)
}

/// Answers `FS_IOC_GETVERSION`, which the kernel draws at random for each new file.
pub(super) fn tell_generation(world: &mut World, call: &mut Call, descriptor: Fd, place: Pointer<u32>) -> CallResult {
    let description = world.description(call, descriptor)?;
    let Some(file) = description.file() else { return Ok(Outcome::Pass) };

    call.execute()?;
    call.tracee.write(place, &(world.storage.number_of(call, &file.inode) as u32))?;
    Ok(Outcome::DONE)
}
