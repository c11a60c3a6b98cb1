//! getdents64(2). The kernel's order depends on hashes and on the history of a folder, so the world sorts the names.

use std::ffi::{CString, OsStr};
use std::mem::{MaybeUninit, offset_of};
use std::os::unix::ffi::OsStrExt;

use nix::errno::Errno;
use nix::sys::stat::fstat;
use rustix::fs::{FileType, RawDir};

use super::{Call, CallResult, Outcome};
use crate::abi::{Dirent, Fd, Pointer, bytes_of};
use crate::descriptor::{Listing, OpenFile, path_of};
use crate::kernel_files;
use crate::record::Recorder;
use crate::storage::{Storage, proc_numbers};
use crate::world::World;

struct Entry {
    name: CString,
    inode: u64,
    kind: FileType,
}

/// Writes the next entries of a folder to a buffer with room for so many bytes.
pub(super) fn list(world: &mut World, call: &Call, descriptor: Fd, buffer: Pointer<u8>, room: i32) -> CallResult {
    let description = world.description(call, descriptor)?;
    let Some(folder) = description.file() else { return Ok(Outcome::Pass) };

    let mut listing = folder.listing.borrow_mut();
    let Listing { entries, next } = match &mut *listing {
        Some(listing) => listing,
        None => listing.insert(begin_listing(&mut world.storage, &mut world.recorder, call, folder)?),
    };

    let mut bytes: Vec<u8> = Vec::new();
    while let Some(entry) = entries.get(*next).filter(|entry| bytes.len() + entry.len() <= room as usize) {
        bytes.extend(entry);
        *next += 1;
    }
    if bytes.is_empty() && *next < entries.len() {
        return Err(Errno::EINVAL.into());
    }

    call.tracee.write_array(buffer, &bytes)?;
    Ok(Outcome::count(bytes.len()))
}

fn begin_listing(
    storage: &mut Storage,
    recorder: &mut Recorder,
    call: &Call,
    folder: &OpenFile,
) -> Result<Listing, Errno> {
    let mut found = read_folder(folder)?;
    found.sort_by(|one, other| one.name.cmp(&other.name));

    // One more name in a folder of the machine moves the memory of the program that lists it.
    let stat = fstat(&folder.copy)?;
    let path = path_of(&folder.copy);
    if !call.is_of_harness && !kernel_files::is_of_kernel(&path) && storage.inodes().is_untouched(&folder.inode, &stat)
    {
        recorder.note_input(&path, &stat);
    }

    let is_in_proc = proc_numbers::is_in_proc(call, &stat);
    let mut entries = Vec::new();
    for mut entry in found {
        if is_in_proc {
            entry.inode = proc_numbers::number_at(&path.join(OsStr::from_bytes(entry.name.to_bytes())));
        } else if !call.is_of_harness {
            entry.inode = storage.number_of_entry(call, stat.st_dev, entry.inode);
        }
        entries.push(entry.encode(entries.len() as u64 + 1));
    }
    Ok(Listing { entries, next: 0 })
}

fn read_folder(folder: &OpenFile) -> Result<Vec<Entry>, Errno> {
    let mut found = Vec::new();
    let mut buffer = vec![MaybeUninit::uninit(); 32 << 10];
    let mut reader = RawDir::new(&folder.copy, &mut buffer);

    while let Some(entry) = reader.next() {
        let entry = entry.map_err(|error| Errno::from_raw(error.raw_os_error()))?;
        let name = OsStr::from_bytes(entry.file_name().to_bytes());
        if !folder.on_disk.as_ref().is_some_and(|on_disk| on_disk.path.hides(name)) {
            found.push(Entry { name: entry.file_name().to_owned(), inode: entry.ino(), kind: entry.file_type() });
        }
    }
    Ok(found)
}

impl Entry {
    /// `next` is the position of the entry after it.
    fn encode(&self, next: u64) -> Vec<u8> {
        const NAME_OFFSET: usize = offset_of!(Dirent, name);

        let name = self.name.to_bytes_with_nul();
        let length = (NAME_OFFSET + name.len()).next_multiple_of(align_of::<Dirent>());
        let kind = if self.kind == FileType::Unknown { 0 } else { (self.kind.as_raw_mode() >> 12) as u8 };
        let head = Dirent { inode: self.inode, next, length: length as u16, kind, ..Dirent::default() };

        let mut bytes = [&bytes_of(&[head])[..NAME_OFFSET], name].concat();
        bytes.resize(length, 0);
        bytes
    }
}
