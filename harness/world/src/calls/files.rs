//! The calls on the content of files. The kernel makes them, after the disk has noted what they will change.

use std::path::Path;
use std::rc::Rc;

use grudge_linux::disk::{DiskFile, FileCall, SimulatedDisk};
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use nix::sys::stat::fstat;
use nix::unistd::{Whence, lseek};
use syscalls::Sysno;

use super::{Call, CallResult, Outcome};
use crate::descriptor::{Kind, OnDisk, OpenFile};
use crate::machine::MachineId;
use crate::machine::inodes::Inode;
use crate::time::ClockKind;
use crate::world::World;

/// The flags with which one write is durable.
pub(super) const SYNC_FLAGS: i32 = libc::RWF_DSYNC | libc::RWF_SYNC;

/// Returns the flags of preadv2(2) or pwritev2(2); none for any other call.
pub(super) fn file_flags(call: &Call) -> i32 {
    if matches!(call.number, Sysno::preadv2 | Sysno::pwritev2) { call.int(5) } else { 0 }
}

/// Returns the function that names an open file for triggers.
fn paths_of(file: DiskFile) -> impl FnOnce(&SimulatedDisk) -> Vec<std::path::PathBuf> {
    move |disk| Vec::from_iter(disk.path_of(file))
}

impl OpenFile {
    /// Returns its flags if it is open for writing.
    fn flags_for_writing(&self) -> Option<i32> {
        fcntl(&self.copy, FcntlArg::F_GETFL).ok().filter(|flags| flags & libc::O_ACCMODE != libc::O_RDONLY)
    }

    /// Returns the number of its bytes from an offset on, or from its position.
    pub(super) fn bytes_from(&self, offset: Option<i64>) -> Result<u64, Errno> {
        let offset = offset.map_or_else(|| lseek(&self.copy, 0, Whence::SeekCur), Ok)?;
        Ok(fstat(&self.copy)?.st_size.saturating_sub(offset).max(0).cast_unsigned())
    }
}

impl World {
    /// Gives a file or folder the present time of the caller's machine.
    pub(super) fn touch(&mut self, call: &Call, inode: &Rc<Inode>) {
        inode.modified.set(Some(self.read_clock(call.machine, ClockKind::Wall)));
        self.subscriptions.note_write(inode);
    }

    pub(super) fn read_file(&mut self, file: &OpenFile) -> CallResult {
        match &file.on_disk {
            Some(OnDisk { machine, file, .. }) if self.disk(*machine).defects(Some(*file)).read_error => {
                Err(Errno::EIO.into())
            }
            _ => Ok(Outcome::Pass),
        }
    }

    pub(super) fn write_file(&mut self, call: &Call, open: &OpenFile, offset: Option<u64>, length: u64) -> CallResult {
        let syncs = open.syncs_writes.get() || file_flags(call) & SYNC_FLAGS != 0;
        let Some((OnDisk { machine, file, .. }, flags)) =
            open.on_disk.as_ref().and_then(|it| Some((it, open.flags_for_writing()?)))
        else {
            if syncs && let Some(wait) = self.await_sync(call, None, None) {
                return Ok(wait);
            }
            self.touch(call, &open.inode);
            return Ok(Outcome::Pass);
        };
        let (machine, file) = (*machine, *file);

        // A write with `O_SYNC` is both.
        let kind =
            if syncs && self.disk(machine).waits_for(FileCall::Fsync) { FileCall::Fsync } else { FileCall::Write };
        self.on_disk(call, machine, kind, paths_of(file), |world| {
            if syncs && let Some(wait) = world.await_sync(call, Some(machine), Some(file)) {
                return Ok(wait);
            }

            let offset = match offset {
                _ if flags & libc::O_APPEND != 0 || file_flags(call) & libc::RWF_APPEND != 0 => {
                    fstat(&open.copy)?.st_size.cast_unsigned()
                }
                Some(offset) => offset,
                None => lseek(&open.copy, 0, Whence::SeekCur)?.cast_unsigned(),
            };

            // Linux writes at most 2 GiB at once, and refuses what lies beyond the largest file.
            let length = length.min(i32::MAX as u64);
            offset.checked_add(length).and_then(|end| i64::try_from(end).ok()).ok_or(Errno::EINVAL)?;
            world.disk(machine).before_write(file, offset, length)?;
            world.touch(call, &open.inode);
            if !syncs {
                return Ok(Outcome::Pass);
            }

            let written = world.execute_call(call)?;
            world.disk(machine).sync(Some(file), false)?;
            Ok(Outcome::Return(written))
        })
    }

    /// Handles copy_file_range(2), which the disk sees as a write of the bytes that there are to copy.
    pub(super) fn copy_range(&mut self, call: &Call) -> CallResult {
        let [_, from_address, _, to_address, length, _] = call.arguments;
        let origin = self.description(call, call.int(0))?;
        let target = self.description(call, call.int(2))?;
        let (origin, target) = origin.file().zip(target.file()).ok_or(Errno::EINVAL)?;
        self.read_file(origin)?;

        let length = origin.bytes_from(call.tracee.read_optional(from_address)?)?.min(length);
        if length == 0 {
            return Ok(Outcome::Pass);
        }
        self.write_file(call, target, call.tracee.read_optional(to_address)?, length)
    }

    pub(super) fn seek(&mut self, call: &Call) -> CallResult {
        // Other files need not be known for this.
        let Some(description) = self.process(call.process).descriptors.get(&call.int(0)) else {
            return Ok(Outcome::Pass);
        };
        let offset = call.arguments[1].cast_signed();

        match (&description.kind, call.int(2)) {
            (Kind::Text(text), whence @ (libc::SEEK_SET | libc::SEEK_CUR)) => {
                let position = &mut text.borrow_mut().position;
                let from = if whence == libc::SEEK_CUR { *position } else { 0 };
                *position = from.checked_add_signed(offset as isize).ok_or(Errno::EINVAL)?;
                Ok(Outcome::count(*position))
            }

            // The position in a listing is the number of an entry.
            (Kind::File(file), libc::SEEK_SET) if offset == 0 => {
                file.listing.take();
                Ok(Outcome::Pass)
            }
            (Kind::File(file), whence @ (libc::SEEK_SET | libc::SEEK_CUR)) => match &mut *file.listing.borrow_mut() {
                Some(listing) => {
                    let from = if whence == libc::SEEK_CUR { listing.next } else { 0 };
                    listing.next = from.checked_add_signed(offset as isize).ok_or(Errno::EINVAL)?;
                    Ok(Outcome::count(listing.next))
                }
                None => Ok(Outcome::Pass),
            },
            _ => Ok(Outcome::Pass),
        }
    }

    pub(super) fn truncate_open(&mut self, call: &Call) -> CallResult {
        let description = self.description(call, call.int(0))?;
        let Some(open) = description.file().filter(|open| open.flags_for_writing().is_some()) else {
            return Ok(Outcome::Pass);
        };
        let length = u64::try_from(call.arguments[1].cast_signed()).map_err(|_| Errno::EINVAL)?;

        self.touch(call, &open.inode);
        let Some(OnDisk { machine, file, .. }) = open.on_disk else { return Ok(Outcome::Pass) };
        self.on_disk(call, machine, FileCall::Truncate, paths_of(file), |world| {
            world.disk(machine).before_resize(file, length)?;
            Ok(Outcome::Pass)
        })
    }

    pub(super) fn allocate(&mut self, call: &Call) -> CallResult {
        let [_, _, offset, length, ..] = call.arguments;
        let description = self.description(call, call.int(0))?;
        let Some(open) = description.file().filter(|open| open.flags_for_writing().is_some()) else {
            return Ok(Outcome::Pass);
        };
        if offset.cast_signed() < 0 || length.cast_signed() <= 0 {
            return Err(Errno::EINVAL.into());
        }

        if let Some(OnDisk { machine, file, .. }) = open.on_disk {
            let now = self.now;
            self.disk(machine).advance_to(now)?;
            self.disk(machine).before_allocate(file, call.int(1), offset, length)?;
        }
        self.touch(call, &open.inode);
        Ok(Outcome::Pass)
    }

    pub(super) fn sync(&mut self, call: &Call) -> CallResult {
        let own_disk = Some(call.machine).filter(|machine| self.machines[machine.0].disk.is_some());
        match call.number {
            Sysno::sync => return self.sync_on(call, own_disk, None, false),
            Sysno::msync => return self.sync_mapping(call, own_disk),
            _ => {}
        }

        let description = self.description(call, call.int(0))?;
        let on_disk = description.file().ok_or(Errno::EINVAL)?.on_disk.as_ref();
        match on_disk {
            _ if call.number == Sysno::syncfs => {
                self.sync_on(call, on_disk.map(|it| it.machine).or(own_disk), None, false)
            }
            Some(OnDisk { machine, file, .. }) => {
                self.sync_on(call, Some(*machine), Some(*file), call.number == Sysno::fdatasync)
            }
            None => self.sync_on(call, None, None, false),
        }
    }

    /// Handles msync(2), which is an fdatasync of the file that is mapped there.
    fn sync_mapping(&mut self, call: &Call, own_disk: Option<MachineId>) -> CallResult {
        if call.int(2) & libc::MS_SYNC == 0 {
            return Ok(Outcome::Pass);
        }

        let mapping = call.tracee.mapping_at(call.arguments[0]).ok_or(Errno::ENOMEM)?;
        let found = own_disk.and_then(|_| self.find_on_disk(call, Path::new(&mapping.path), mapping.inode));
        let opened =
            found.and_then(|(machine, path)| Some((machine, self.disk(machine).open_file(&path, false).ok()?)));
        let Some((machine, file)) = opened else { return self.sync_on(call, None, None, true) };

        let outcome = self.sync_on(call, Some(machine), Some(file), true);
        self.disk(machine).close(file);
        outcome
    }
}
