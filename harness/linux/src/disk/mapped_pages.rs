//! The pages of a file that a simulated program has changed through a shared mapping.
//!
//! Such a change makes no system call, so it is found by comparing the file with a copy. That costs as much as the file
//! has data, for each sync of it; holes cost nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;
use std::ops::Range;

use rustix::fs::{SeekFrom, seek};
use rustix::io::Errno;

use super::dirty_pages::{Old, PAGE, read_at_most};
use super::state::OpenFile;

/// All bytes of any file.
pub(super) const WHOLE_FILE: Range<u64> = 0..i64::MAX as u64 / PAGE * PAGE;

/// The pages that are read at a time.
const BATCH: u64 = 64;

const ZEROS: &[u8] = &[0; PAGE as usize];

/// A file as the kernel names it in the list of a process's mappings (proc_pid_maps(5)). The path in that list is of no use:
/// it may have been removed since, and is not quoted.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct MappedId {
    /// The number of its file system.
    pub device: u64,
    /// Its number there.
    pub inode: u64,
}

/// A file with a shared mapping.
#[derive(Debug)]
pub(super) struct MappedFile {
    /// An overlay gets another device with each start of its node, so there may be several.
    pub(super) ids: BTreeSet<MappedId>,
    pub(super) open: OpenFile,
    /// Absent while no mapping was writable. Many stores only read through theirs, and must not pay for a copy.
    copy: Option<PageCopy>,
}

/// The pages of a file as they were at the last look, without those of zeros.
#[derive(Debug, Default)]
struct PageCopy(BTreeMap<u64, Box<[u8]>>);

/// A page that has changed, with what it held before.
pub(super) struct ChangedPage {
    pub(super) page: u64,
    pub(super) old: Old,
}

impl MappedFile {
    pub(super) fn new(id: MappedId, open: OpenFile) -> MappedFile {
        MappedFile { ids: BTreeSet::from([id]), open, copy: None }
    }

    /// Notes that it may change at any moment from now on.
    pub(super) fn allow_writes(&mut self) -> io::Result<()> {
        if self.copy.is_none() {
            self.copy.insert(PageCopy::default()).take_changes(&self.open.file, WHOLE_FILE)?;
        }
        Ok(())
    }

    /// Returns the pages with one of these bytes that have changed since the last look.
    pub(super) fn take_changes(&mut self, bytes: Range<u64>) -> io::Result<Vec<ChangedPage>> {
        self.copy.as_mut().map_or(Ok(Vec::new()), |copy| copy.take_changes(&self.open.file, bytes))
    }
}

impl PageCopy {
    fn take_changes(&mut self, file: &File, bytes: Range<u64>) -> io::Result<Vec<ChangedPage>> {
        let end = bytes.end.min(WHOLE_FILE.end).div_ceil(PAGE);
        let mut next = bytes.start / PAGE;
        let mut changes = Vec::new();

        while next < end {
            let data = pages_with_data(file, next..end)?;

            // What has become a hole, or now lies behind the end, reads as zeros.
            let emptied: Vec<u64> = self.0.range(next..data.start).map(|(page, _)| *page).collect();
            changes.extend(emptied.into_iter().filter_map(|page| self.update(page, ZEROS)));

            for first in data.clone().step_by(BATCH as usize) {
                let length = BATCH.min(data.end - first) * PAGE;
                let mut content = read_at_most(file, first * PAGE, length)?;
                content.resize(length as usize, 0);

                let pages = content.chunks(PAGE as usize).zip(first..);
                changes.extend(pages.filter_map(|(content, page)| self.update(page, content)));
            }
            next = data.end;
        }
        Ok(changes)
    }

    fn update(&mut self, page: u64, content: &[u8]) -> Option<ChangedPage> {
        if self.0.get(&page).map_or(ZEROS, |known| known) == content {
            return None;
        }

        let old = if content == ZEROS { self.0.remove(&page) } else { self.0.insert(page, content.into()) };
        Some(ChangedPage { page, old })
    }
}

/// Returns the first of these pages in a row that are no hole (lseek(2), `SEEK_DATA`); an empty range at their end if all are.
fn pages_with_data(file: &File, pages: Range<u64>) -> io::Result<Range<u64>> {
    let start = match seek(file, SeekFrom::Data(pages.start * PAGE)) {
        Err(Errno::NXIO) => return Ok(pages.end..pages.end),
        found => found?,
    };

    let end = seek(file, SeekFrom::Hole(start))?;
    Ok((start / PAGE).min(pages.end)..end.div_ceil(PAGE).min(pages.end))
}
