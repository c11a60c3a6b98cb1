//! The calls on the content of files. The kernel makes them, after the disk has noted what they will change.

use std::os::unix::fs::FileExt;

use grudge_linux::disk::FileCall;
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::sys::stat::fstat;
use nix::unistd::{Whence, lseek};

use super::disk::{self, Durable, await_sync, on_disk, paths_of};
use super::{Call, CallResult, Outcome};
use crate::abi::{Buffer, Fd, Pointer};
use crate::descriptor::{Kind, OnDisk, OpenFile};
use crate::storage::Storage;
use crate::world::World;

/// The flags with which one write is durable.
pub(super) const SYNC_FLAGS: i32 = libc::RWF_DSYNC | libc::RWF_SYNC;

/// The unit of all transfers with `O_DIRECT`: the sector of a usual disk (open(2)).
const SECTOR_BYTES: u64 = 512;

/// A write to a file.
#[derive(Clone, Copy)]
pub(super) struct FileWrite<'a> {
    /// The memory from which it writes; none if it copies from another file or a pipe.
    pub buffers: Option<&'a [Buffer]>,
    /// Its place, unless that is the position of the description.
    pub offset: Option<u64>,
    pub length: u64,
    /// The flags of pwritev2(2).
    pub flags: i32,
}

impl OpenFile {
    /// Returns its flags if it is open for writing.
    pub(super) fn flags_for_writing(&self) -> Option<i32> {
        fcntl(&self.copy, FcntlArg::F_GETFL).ok().filter(|flags| flags & libc::O_ACCMODE != libc::O_RDONLY)
    }

    /// Returns an offset if one is given, and otherwise its position.
    pub(super) fn offset_or_position(&self, offset: Option<i64>) -> Result<i64, Errno> {
        match offset {
            Some(offset) => Ok(offset),
            None => lseek(&self.copy, 0, Whence::SeekCur),
        }
    }

    /// Fails if it was opened with `O_DIRECT`, and a transfer is not made of whole sectors.
    pub(super) fn check_alignment(&self, offset: Option<u64>, buffers: &[Buffer]) -> Result<(), Errno> {
        if !self.has_hidden_flag(libc::O_DIRECT) || Buffer::total(buffers) == 0 {
            return Ok(());
        }

        let offset = self.offset_or_position(offset.map(u64::cast_signed))?.cast_unsigned();
        let mut numbers =
            buffers.iter().flat_map(|buffer| [buffer.start.address(), buffer.length as u64]).chain([offset]);
        if numbers.all(|number| number.is_multiple_of(SECTOR_BYTES)) { Ok(()) } else { Err(Errno::EINVAL) }
    }

    /// Returns the number of its bytes from there on.
    pub(super) fn bytes_from(&self, offset: Option<i64>) -> Result<u64, Errno> {
        let offset = self.offset_or_position(offset)?;
        Ok(fstat(&self.copy)?.st_size.saturating_sub(offset).max(0).cast_unsigned())
    }
}

/// Fails if a fault keeps a file from being read.
pub(super) fn check_read(storage: &mut Storage, open: &OpenFile) -> Result<(), Errno> {
    match open.on_disk {
        Some(OnDisk { machine, file, .. }) if storage.disk(machine).defects(Some(file)).read_error => Err(Errno::EIO),
        _ => Ok(()),
    }
}

pub(super) fn write(storage: &mut Storage, call: &mut Call, open: &OpenFile, write: FileWrite<'_>) -> CallResult {
    open.check_alignment(write.offset, write.buffers.unwrap_or_default())?;

    let syncs = open.has_hidden_flag(libc::O_DSYNC) || write.flags & SYNC_FLAGS != 0;
    let Some(place) = &open.on_disk else { return write_elsewhere(storage, call, open, write, syncs) };
    let Some(flags) = open.flags_for_writing() else { return write_elsewhere(storage, call, open, write, syncs) };
    let OnDisk { machine, file, .. } = *place;

    // A write with `O_SYNC` is both.
    let kind =
        if syncs && storage.disk(machine).waits_for(FileCall::Fsync) { FileCall::Fsync } else { FileCall::Write };
    on_disk(storage, call, machine, kind, paths_of(Some(file)), |storage, call| {
        if syncs && let Some(wait) = await_sync(storage, call, Some(machine), Some(file)) {
            return Ok(wait);
        }

        let appends = flags & libc::O_APPEND != 0 || write.flags & libc::RWF_APPEND != 0;
        let offset = match write.offset {
            _ if appends => fstat(&open.copy)?.st_size.cast_unsigned(),
            Some(offset) => offset,
            None => lseek(&open.copy, 0, Whence::SeekCur)?.cast_unsigned(),
        };

        // Linux writes at most 2 GiB at once, and refuses what lies beyond the largest file.
        let length = write.length.min(i32::MAX as u64);
        if offset.saturating_add(length) > i64::MAX as u64 {
            return Err(Errno::EINVAL.into());
        }

        let short = match (storage.disk(machine).before_write(file, offset, length), write.buffers) {
            (Err(Errno::ENOSPC), Some(buffers)) if !call.is_of_harness => {
                let fitting = storage.cut_short(place, offset, length)?;
                Some(call.tracee.gather::<u8>(buffers, fitting as usize)?)
            }
            (checked, _) => checked.map(|()| None)?,
        };

        storage.touch(call, &open.inode);
        open.inode.fill(length);

        let written = match short {
            Some(bytes) => write_for_caller(open, &bytes, offset, write.offset.is_none())?,
            None if syncs => call.execute()?,
            None => return Ok(Outcome::Pass),
        };

        if syncs {
            storage.disk(machine).sync(Some(file), false)?;
        }
        Ok(Outcome::Return(written))
    })
}

/// Writes the part of a write that fits on a full disk. With `moves`, the position of the file follows.
fn write_for_caller(open: &OpenFile, bytes: &[u8], offset: u64, moves: bool) -> Result<i64, Errno> {
    let written =
        open.copy.write_at(bytes, offset).map_err(|error| Errno::try_from(error).unwrap_or(Errno::EIO))? as i64;
    if moves {
        lseek(&open.copy, offset.cast_signed() + written, Whence::SeekSet)?;
    }
    Ok(written)
}

/// Handles a write that changes no model of a disk.
fn write_elsewhere(
    storage: &mut Storage,
    call: &mut Call,
    open: &OpenFile,
    write: FileWrite<'_>,
    syncs: bool,
) -> CallResult {
    if syncs && let Some(wait) = await_sync(storage, call, None, None) {
        return Ok(wait);
    }

    storage.touch(call, &open.inode);
    open.inode.fill(write.length);
    Ok(Outcome::Pass)
}

/// Handles copy_file_range(2), which the disk sees as a write of the bytes that there are to copy.
pub(super) fn copy_range(
    world: &mut World,
    call: &mut Call,
    origin: Fd,
    origin_offset: Pointer<i64>,
    target: Fd,
    target_offset: Pointer<u64>,
    most: u64,
) -> CallResult {
    let origin = world.description(call, origin)?;
    let target = world.description(call, target)?;
    let (origin, target) = origin.file().zip(target.file()).ok_or(Errno::EINVAL)?;
    check_read(&mut world.storage, origin)?;

    let length = origin.bytes_from(call.tracee.read_optional(origin_offset)?)?.min(most);
    if length == 0 {
        return Ok(Outcome::Pass);
    }

    let offset = call.tracee.read_optional(target_offset)?;
    write(&mut world.storage, call, target, FileWrite { buffers: None, offset, length, flags: 0 })
}

pub(super) fn seek(call: &Call, descriptor: Fd, offset: i64, whence: i32) -> CallResult {
    // Other files need not be known for this.
    let Some(description) = call.descriptors.get(descriptor) else { return Ok(Outcome::Pass) };
    if !matches!(whence, libc::SEEK_SET | libc::SEEK_CUR) {
        return Ok(Outcome::Pass);
    }

    match &description.kind {
        Kind::Text(text) => move_position(&mut text.borrow_mut().position, offset, whence),

        // The position in a listing is the number of an entry.
        Kind::File(file) if whence == libc::SEEK_SET && offset == 0 => {
            file.listing.take();
            Ok(Outcome::Pass)
        }
        Kind::File(file) => match &mut *file.listing.borrow_mut() {
            Some(listing) => move_position(&mut listing.next, offset, whence),
            None => Ok(Outcome::Pass),
        },
        _ => Ok(Outcome::Pass),
    }
}

fn move_position(position: &mut usize, offset: i64, whence: i32) -> CallResult {
    let from = if whence == libc::SEEK_CUR { *position } else { 0 };
    *position = from.checked_add_signed(offset as isize).ok_or(Errno::EINVAL)?;
    Ok(Outcome::count(*position))
}

pub(super) fn truncate(world: &mut World, call: &mut Call, descriptor: Fd, length: i64) -> CallResult {
    let description = world.description(call, descriptor)?;
    let Some(open) = description.file().filter(|open| open.flags_for_writing().is_some()) else {
        return Ok(Outcome::Pass);
    };
    let length = u64::try_from(length).map_err(|_| Errno::EINVAL)?;

    world.storage.touch(call, &open.inode);
    let Some(OnDisk { machine, file, .. }) = open.on_disk else { return Ok(Outcome::Pass) };
    on_disk(&mut world.storage, call, machine, FileCall::Truncate, paths_of(Some(file)), |storage, _| {
        storage.disk(machine).before_resize(file, length)?;
        Ok(Outcome::Pass)
    })
}

pub(super) fn allocate(
    world: &mut World,
    call: &Call,
    descriptor: Fd,
    mode: i32,
    offset: i64,
    length: i64,
) -> CallResult {
    let description = world.description(call, descriptor)?;
    let Some(open) = description.file().filter(|open| open.flags_for_writing().is_some()) else {
        return Ok(Outcome::Pass);
    };
    if offset < 0 || length <= 0 {
        return Err(Errno::EINVAL.into());
    }

    if let Some(OnDisk { machine, file, .. }) = open.on_disk {
        let disk = world.storage.disk(machine);
        disk.advance_to(call.now)?;
        disk.before_allocate(file, mode, offset.cast_unsigned(), length.cast_unsigned())?;
    }

    world.storage.touch(call, &open.inode);
    open.inode.fill(length.cast_unsigned());
    Ok(Outcome::Pass)
}

pub(super) fn sync_file(world: &mut World, call: &mut Call, descriptor: Fd, durable: Durable) -> CallResult {
    let description = world.description(call, descriptor)?;
    let open = description.file().ok_or(Errno::EINVAL)?;
    let Some(OnDisk { machine, file, .. }) = open.on_disk else {
        return disk::sync_elsewhere(&mut world.storage, call);
    };
    disk::sync(&mut world.storage, call, machine, Some(file), durable)
}

pub(super) fn sync_file_system(world: &mut World, call: &mut Call, descriptor: Fd) -> CallResult {
    let description = world.description(call, descriptor)?;
    match description.file().ok_or(Errno::EINVAL)?.on_disk {
        Some(OnDisk { machine, .. }) => disk::sync(&mut world.storage, call, machine, None, Durable::All),
        None => sync_machine(&mut world.storage, call),
    }
}

pub(super) fn sync_machine(storage: &mut Storage, call: &mut Call) -> CallResult {
    if storage.own_disk(call).is_none() {
        return disk::sync_elsewhere(storage, call);
    }

    let machine = call.machine;
    disk::sync(storage, call, machine, None, Durable::All)
}
