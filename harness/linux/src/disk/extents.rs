//! Finds the parts of a file that have no blocks on the disk, as the file system underneath reports them (FIEMAP).

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::AsRawFd;
use std::os::unix::fs::MetadataExt;

use nix::errno::Errno;

/// Number of extents in one request.
const EXTENTS_PER_REQUEST: usize = 32;
/// `FIEMAP_EXTENT_LAST`, and the flags of extents without data on the disk: `UNKNOWN` and `DELALLOC` (no block was
/// chosen yet), `UNWRITTEN` (preallocated). linux/fiemap.h
const LAST: u32 = 0x1;
const NOT_WRITTEN: u32 = 0x2 | 0x4 | 0x800;

/// `struct fiemap_extent`.
#[repr(C)]
#[derive(Clone, Copy, Default)]
struct FiemapExtent {
    logical: u64,
    physical: u64,
    length: u64,
    reserved: [u64; 2],
    flags: u32,
    reserved_too: [u32; 3],
}

/// `struct fiemap`, with space for the result.
#[repr(C)]
#[derive(Default)]
struct FiemapRequest {
    start: u64,
    length: u64,
    flags: u32,
    mapped: u32,
    count: u32,
    reserved: u32,
    extents: [FiemapExtent; EXTENTS_PER_REQUEST],
}

/// `FS_IOC_FIEMAP`: `_IOWR('f', 11, struct fiemap)`, counted without the extents.
const FIEMAP: u64 = nix::request_code_readwrite!(b'f', 11, 32);
nix::ioctl_readwrite_bad!(map_extents, FIEMAP, FiemapRequest);

/// A property of a part of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExtentProperty {
    /// A write needs no more space: preallocated blocks are enough (posix_fallocate(3)).
    Space,
    /// The data can be read without a change of the file's extents.
    Data,
}

/// Returns the parts of a range that lack a property, in order. On a file system without FIEMAP (tmpfs) the whole range
/// has it or not.
pub(super) fn gaps(file: &File, range: Range<u64>, has: ExtentProperty) -> io::Result<Vec<Range<u64>>> {
    let mut gaps = Vec::new();
    let mut at = range.start;
    while at < range.end {
        let count = u32::try_from(EXTENTS_PER_REQUEST).expect("a small number");
        let mut request = FiemapRequest { start: at, length: range.end - at, count, ..FiemapRequest::default() };

        // SAFETY: the file is open, and the request has room for as many extents as it says.
        match unsafe { map_extents(file.as_raw_fd(), &raw mut request) } {
            Ok(_) => {}
            Err(Errno::EOPNOTSUPP | Errno::ENOTTY) => return whole(file, range),
            Err(error) => return Err(error.into()),
        }

        let found = &request.extents[..request.mapped as usize];
        for extent in found {
            let begin = extent.logical.max(at);
            let end = (extent.logical + extent.length).min(range.end);

            // A hole lies before this extent.
            if begin > at {
                gaps.push(at..begin.min(range.end));
            }

            if has == ExtentProperty::Data && extent.flags & NOT_WRITTEN != 0 && begin < end {
                gaps.push(begin..end);
            }
            at = at.max(end);
        }

        if found.last().is_none_or(|last| last.flags & LAST != 0) {
            break;
        }
    }

    // The rest of the range lies behind the last extent.
    if at < range.end {
        gaps.push(at..range.end);
    }
    Ok(gaps)
}

fn whole(file: &File, range: Range<u64>) -> io::Result<Vec<Range<u64>>> {
    let data = file.metadata()?;
    let is_there = range.end <= data.len() && data.blocks() * 512 >= data.len();
    Ok(if is_there { Vec::new() } else { vec![range] })
}
