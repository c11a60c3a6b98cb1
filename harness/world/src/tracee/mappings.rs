//! The mappings of a process (proc_pid_maps(5)).

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::ops::Range;

use grudge_linux::disk::MappedId;
use nix::sys::stat::makedev;

use super::Tracee;

/// A range of the memory of a process.
pub(crate) struct Mapping {
    pub is_shared: bool,
    /// Its inode is 0 for memory without a file.
    pub file: MappedId,
    /// Its offset in that file.
    pub offset: u64,
    pub length: u64,
    pub path: String,
}

impl Mapping {
    /// Returns true if both are the same byte of one file, under whichever names.
    pub(crate) fn has_place_of(&self, other: &Mapping) -> bool {
        (self.file, self.offset) == (other.file, other.offset)
    }
}

impl Tracee {
    /// Returns the part of a mapping that begins at an address.
    pub(crate) fn mapping_at(self, address: u64) -> Option<Mapping> {
        self.mappings_in(address..address.saturating_add(1)).pop()
    }

    /// Returns the parts of mappings that lie in a range of addresses, in their order.
    pub(crate) fn mappings_in(self, wanted: Range<u64>) -> Vec<Mapping> {
        let Ok(maps) = File::open(format!("/proc/{}/maps", self.0)) else { return Vec::new() };
        let mut parts = Vec::new();

        // The kernel writes only the lines that are read. A store may have thousands, and its newest mappings come first.
        for line in BufReader::new(maps).split(b'\n').map_while(Result::ok) {
            let line = String::from_utf8_lossy(&line);
            let Some(whole) = addresses_of(&line) else { continue };

            let part = whole.start.max(wanted.start)..whole.end.min(wanted.end);
            if !part.is_empty() {
                parts.extend(parse(&line, part.start - whole.start, part.end - part.start));
            }
            if whole.end >= wanted.end {
                break;
            }
        }
        parts
    }
}

/// Returns the addresses of the mapping that a line describes.
pub(crate) fn addresses_of(line: &str) -> Option<Range<u64>> {
    let (start, end) = line.split(' ').next()?.split_once('-')?;
    Some(hexadecimal(start)?..hexadecimal(end)?)
}

/// Returns a part of the mapping that a line describes.
fn parse(line: &str, skipped: u64, length: u64) -> Option<Mapping> {
    let [_, rights, offset, device, inode, path] = line.splitn(6, ' ').collect::<Vec<_>>()[..] else { return None };
    let (major, minor) = device.split_once(':')?;

    Some(Mapping {
        is_shared: rights.ends_with('s'),
        file: MappedId { device: makedev(hexadecimal(major)?, hexadecimal(minor)?), inode: inode.parse().ok()? },
        offset: hexadecimal(offset)? + skipped,
        length,
        path: path.trim_start().to_owned(),
    })
}

fn hexadecimal(text: &str) -> Option<u64> {
    u64::from_str_radix(text, 16).ok()
}
