//! The calls that describe files, folders and file systems.

use std::ffi::{CStr, OsStr};
use std::mem::MaybeUninit;
use std::os::unix::ffi::OsStrExt;
use std::time::Duration;

use nix::errno::Errno;
use nix::libc;
use nix::sys::stat::fstat;
use rustix::fs::{FileType, RawDir};
use syscalls::Sysno;

use super::names::At;
use super::{Call, CallError, CallResult, Outcome};
use crate::abi::bytes_of;
use crate::abi::{Device, Statfs, Statx, Timespec, Timeval, Utimbuf};
use crate::descriptor::{Kind, Listing, OpenFile, path_of};
use crate::machine::inodes::Inode;
use crate::machine::proc_files;
use crate::time::{self, ClockKind};
use crate::world::World;

const BLOCK_BYTES: i64 = 4_096;

/// The blocks that every file system claims to have, of which half are free.
const BLOCKS: i64 = 32 << 20;

/// The types of two file systems (statfs(2)). The C libraries give their constants different types.
const PROC_TYPE: i64 = 0x9fa0;
const EXT4_TYPE: i64 = 0xef53;

impl World {
    /// Returns the number that programs see of a file.
    fn number_of(&mut self, call: &Call, inode: &Inode) -> u64 {
        let machine = &mut self.machines[call.machine.0];
        let number = inode.number.get().unwrap_or_else(|| {
            machine.inodes += 1;
            (call.machine.0 as u64 + 1) << 24 | machine.inodes
        });

        inode.number.set(Some(number));
        number
    }

    /// Returns the number that programs see of the pipe or socket with this number in the kernel.
    pub(crate) fn number_of_unnamed(&mut self, call: &Call, inode: u64) -> u64 {
        let inode = self.inodes.of_unnamed(inode);
        self.number_of(call, &inode)
    }

    /// Handles a call that writes a `struct stat` to this address.
    pub(super) fn stat(&mut self, call: &Call, address: u64) -> CallResult {
        if self.is_harness(call.machine) {
            return Ok(Outcome::Pass);
        }

        let stat = self.attributes(call, address, |world| world.execute_call(call))?;
        call.tracee.write(address, &stat)?;
        Ok(Outcome::DONE)
    }

    /// Handles statx(2). Like many file systems, it reports only what stat(2) has.
    pub(super) fn statx(&mut self, call: &Call) -> CallResult {
        if self.is_harness(call.machine) {
            return Ok(Outcome::Pass);
        }

        let [folder, path, flags, _, address, _] = call.arguments;
        let arguments = [folder, path, address, flags & !(libc::AT_STATX_SYNC_TYPE as u64), 0, 0];
        let stat = self.attributes(call, address, |world| world.execute_instead(call, Sysno::newfstatat, arguments))?;
        call.tracee.write(address, &extended(&stat))?;
        Ok(Outcome::DONE)
    }

    /// Describes the file of such a call. `ask_kernel` has the kernel's `struct stat` written to `address`.
    fn attributes(
        &mut self,
        call: &Call,
        address: u64,
        ask_kernel: impl FnOnce(&mut World) -> Result<i64, CallError>,
    ) -> Result<libc::stat, CallError> {
        let flags = call.int(if call.number == Sysno::statx { 2 } else { 3 });
        let is_of_descriptor = match call.number {
            Sysno::newfstatat | Sysno::statx if flags & libc::AT_EMPTY_PATH != 0 && call.int(0) >= 0 => {
                call.tracee.read_optional::<u8>(call.arguments[1])?.is_none_or(|first| first == 0)
            }
            number => number == Sysno::fstat,
        };

        // An open file needs no second stop, and is known even without a name.
        let description = if is_of_descriptor { Some(self.description(call, call.int(0))?) } else { None };
        let (mut stat, inode) = match description.as_ref().map(|description| &description.kind) {
            Some(Kind::File(file)) => (fstat(&file.copy)?, file.inode.clone()),
            _ => {
                ask_kernel(self)?;
                let stat: libc::stat = call.tracee.read(address)?;
                if stat.st_nlink == 0 {
                    self.learn_descriptor_of(call, &stat)?;
                }
                (stat, self.inode(call, &stat))
            }
        };

        if let Some(disk) = &self.machines[call.machine.0].disk {
            stat = disk.attributes(stat);
        }

        let Timespec { seconds, nanoseconds } = self.inodes.modified(&inode, &stat);
        (stat.st_atime, stat.st_mtime, stat.st_ctime) = (seconds, seconds, seconds);
        (stat.st_atime_nsec, stat.st_mtime_nsec, stat.st_ctime_nsec) = (nanoseconds, nanoseconds, nanoseconds);

        if stat.st_mode & libc::S_IFMT == libc::S_IFDIR {
            (stat.st_size, stat.st_nlink) = (BLOCK_BYTES, stat.st_nlink.min(1));
        }
        stat.st_dev = 1;
        stat.st_ino = self.number_of(call, &inode);
        stat.st_blksize = BLOCK_BYTES;
        stat.st_blocks = (stat.st_size.cast_unsigned().div_ceil(BLOCK_BYTES as u64) * 8).cast_signed();
        Ok(stat)
    }

    pub(super) fn describe_file_system(&mut self, call: &Call) -> CallResult {
        if self.is_harness(call.machine) {
            return Ok(Outcome::Pass);
        }

        self.execute_call(call)?;
        let address = call.arguments[1];
        let is_full = self.machines[call.machine.0].disk.as_ref().is_some_and(|disk| disk.defects(None).full);
        let free = if is_full { 0 } else { BLOCKS / 2 };

        // Programs check the type of `/proc`, and some refuse to keep data on an overlay or in memory.
        let kind = match call.tracee.read::<i64>(address)? {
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
        call.tracee.write(address, &description)?;
        Ok(Outcome::DONE)
    }

    /// Handles getdents64(2). The kernel's order depends on hashes and on the history of a folder.
    pub(super) fn list(&mut self, call: &Call) -> CallResult {
        let description = self.description(call, call.int(0))?;
        let Some(folder) = description.file() else { return Ok(Outcome::Pass) };

        let mut listing = folder.listing.borrow_mut();
        let Listing { entries, next } = match &mut *listing {
            Some(listing) => listing,
            None => listing.insert(Listing { entries: self.read_folder(call, folder)?, next: 0 }),
        };

        let mut bytes: Vec<u8> = Vec::new();
        while let Some(entry) = entries.get(*next).filter(|entry| bytes.len() + entry.len() <= call.int(2) as usize) {
            bytes.extend(entry);
            *next += 1;
        }
        if bytes.is_empty() && *next < entries.len() {
            return Err(Errno::EINVAL.into());
        }

        call.tracee.write_array(call.arguments[1], &bytes)?;
        Ok(Outcome::count(bytes.len()))
    }

    fn read_folder(&mut self, call: &Call, folder: &OpenFile) -> Result<Vec<Vec<u8>>, CallError> {
        let mut found = Vec::new();
        let mut buffer = vec![MaybeUninit::uninit(); 32 << 10];
        let mut reader = RawDir::new(&folder.copy, &mut buffer);

        while let Some(entry) = reader.next() {
            let entry = entry.map_err(|error| Errno::from_raw(error.raw_os_error()))?;
            let name = OsStr::from_bytes(entry.file_name().to_bytes());
            if !folder.on_disk.as_ref().is_some_and(|on_disk| on_disk.path.hides(name)) {
                found.push((entry.file_name().to_owned(), entry.ino(), entry.file_type()));
            }
        }
        found.sort_by(|one, other| one.0.cmp(&other.0));

        // One more name in a folder of the machine moves the memory of the program that lists it.
        let stat = fstat(&folder.copy)?;
        let path = path_of(&folder.copy);
        if !self.is_harness(call.machine)
            && !proc_files::is_of_kernel(&path)
            && self.inodes.is_untouched(&folder.inode, &stat)
        {
            self.recorder.note_input(&path, &stat);
        }

        let container = self.process(call.process).container();
        let mut entries = Vec::new();

        for (name, mut number, kind) in found {
            if !self.is_harness(call.machine) {
                let inode = self.inodes.of_number(container, stat.st_dev, number);
                number = self.number_of(call, &inode);
            }
            entries.push(entry(&name, number, kind, entries.len() as u64 + 1));
        }
        Ok(entries)
    }

    /// Handles utimensat(2) and its older forms. Only the time of the last change is kept.
    pub(super) fn set_times(&mut self, call: &Call) -> CallResult {
        let [first, second, third, ..] = call.arguments;
        let (at, times) = match call.number {
            Sysno::utime | Sysno::utimes => (At { folder: libc::AT_FDCWD, path: first }, second),
            _ => (At { folder: call.int(0), path: second }, third),
        };
        self.execute_call(call)?;

        let time = match call.number {
            _ if times == 0 => self.read_clock(call.machine, ClockKind::Wall),
            Sysno::utime => Duration::from_secs(call.tracee.read::<Utimbuf>(times)?.modified),
            Sysno::utimensat => {
                let [_accessed, modified]: [Timespec; 2] = call.tracee.read(times)?;
                match modified.nanoseconds {
                    libc::UTIME_OMIT => return Ok(Outcome::DONE),
                    libc::UTIME_NOW => self.read_clock(call.machine, ClockKind::Wall),
                    _ => time::of_timespec(modified).unwrap_or_default(),
                }
            }
            _ => {
                let [_accessed, modified]: [Timeval; 2] = call.tracee.read(times)?;
                time::of_timeval(modified).unwrap_or_default()
            }
        };

        let follows = call.number != Sysno::utimensat || call.int(3) & libc::AT_SYMLINK_NOFOLLOW == 0;
        let inode = match at.path {
            0 => self.description(call, at.folder)?.file().map(|file| file.inode.clone()),
            _ => self.name_at(call, at)?.and_then(|name| name.stat(follows)).map(|stat| self.inode(call, &stat)),
        };

        if let Some(inode) = inode {
            inode.modified.set(Some(time));
        }
        Ok(Outcome::DONE)
    }
}

fn extended(stat: &libc::stat) -> Statx {
    let time = Timespec { seconds: stat.st_mtime, nanoseconds: stat.st_mtime_nsec };

    Statx {
        mask: libc::STATX_BASIC_STATS,
        block_size: stat.st_blksize as u32,
        links: stat.st_nlink as u32,
        user: stat.st_uid,
        group: stat.st_gid,
        mode: stat.st_mode as u16,
        inode: stat.st_ino,
        size: stat.st_size,
        blocks: stat.st_blocks,
        accessed: time,
        changed: time,
        modified: time,
        special_device: device(stat.st_rdev),
        device: device(stat.st_dev),
        ..Statx::default()
    }
}

fn device(number: libc::dev_t) -> Device {
    Device { major: libc::major(number), minor: libc::minor(number) }
}

/// Returns a `struct linux_dirent64`. `next` is the position of the entry after it.
fn entry(name: &CStr, number: u64, kind: FileType, next: u64) -> Vec<u8> {
    const NAME_OFFSET: usize = 19;

    let name = name.to_bytes_with_nul();
    let length = (NAME_OFFSET + name.len()).next_multiple_of(8);
    let kind = if kind == FileType::Unknown { 0 } else { (kind.as_raw_mode() >> 12) as u8 };

    let mut entry = [bytes_of(&[number, next]), &(length as u16).to_le_bytes(), &[kind], name].concat();
    entry.resize(length, 0);
    entry
}
