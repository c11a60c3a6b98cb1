//! Changed pages of one file with their last durable content, which a loss of power restores.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::time::Instant;

use nix::sys::stat::fstat;
use rand::{Rng, RngExt};
use rustix::fs::{OFlags, fcntl_getfl};

use super::extents::{self, ExtentProperty};
use crate::files::{data_of, is_zero, reopened};

use crate::attic;

/// Unit in which data is written back: the usual block of a file system. It does not follow the size of the machine's
/// pages of memory, so that a seed loses the same data everywhere.
pub(super) const PAGE: u64 = 4096;
/// Unit that a disk writes atomically.
pub(super) const SECTOR: u64 = 512;

/// Durable content of a page, up to the file's end; none if it was all zeros or lay behind that end.
pub(super) type Old = Option<Box<[u8]>>;

/// A file that was changed since it was last durable.
#[derive(Debug)]
pub(super) struct DirtyFile {
    file: Arc<File>,
    /// The durable length.
    length: u64,
    /// The shortest length since then, if it was truncated.
    cut: Option<u64>,
    /// The length in the file system's journal, if it was set since then: data written behind the end counts only when
    /// it is durable.
    set: Option<u64>,
    /// The pages that were changed since then.
    pages: BTreeMap<u64, Old>,
    /// The pages whose fsync failed: the kernel takes them for clean and never writes them again.
    doomed: BTreeMap<u64, Old>,
    /// Time of the first change.
    pub(super) since: Instant,
}

/// Model of the changes that survive a loss of power.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CrashModel {
    /// None: no page was written back.
    Nothing,
    /// The first pages in order, the last of them torn between two sectors: the kernel was writing them back.
    Prefix,
    /// Any pages: a disk's cache has no order.
    Scattered,
}

impl CrashModel {
    /// Draws a model; mostly `Nothing`, since the kernel writes back pages without an fsync only after half a minute.
    pub(super) fn draw(rng: &mut impl Rng) -> CrashModel {
        match rng.random_range(0..10) {
            0..6 => CrashModel::Nothing,
            6..8 => CrashModel::Prefix,
            _ => CrashModel::Scattered,
        }
    }
}

impl DirtyFile {
    /// Takes a file that is durable as it is. It must be open for reading.
    pub(super) fn new(file: Arc<File>, now: Instant) -> io::Result<DirtyFile> {
        let length = file.metadata()?.len();
        Ok(DirtyFile {
            file,
            length,
            cut: None,
            set: None,
            pages: BTreeMap::new(),
            doomed: BTreeMap::new(),
            since: now,
        })
    }

    /// Remembers the old content of a range. Call it before a write.
    pub(super) fn before_write(&mut self, offset: u64, length: u64) -> io::Result<()> {
        if length == 0 {
            return Ok(());
        }

        for page in offset / PAGE..=(offset + length - 1) / PAGE {
            self.remember(page)?;
        }
        Ok(())
    }

    /// Remembers the content behind the new end. Call it before the length is set.
    pub(super) fn before_resize(&mut self, to: u64) -> io::Result<()> {
        let length = self.file.metadata()?.len();
        if to != length {
            self.set = Some(to);
        }

        if to >= length {
            return Ok(());
        }

        // Data that was appended since is not durable, so there is nothing to remember.
        let durable = length.min(self.length);
        if to < durable {
            let data = data_of(&self.file)?;
            for page in to / PAGE..=(durable - 1) / PAGE {
                if is_hole(&data, page) { self.after_change(page, None) } else { self.remember(page)? }
            }
            self.cut = Some(self.cut.map_or(to, |cut| cut.min(to)));
        }

        Ok(())
    }

    fn remember(&mut self, page: u64) -> io::Result<()> {
        if self.pages.contains_key(&page) {
            return Ok(());
        }

        // After a failed fsync the file no longer holds the page's durable content, but `doomed` does.
        let old = match self.doomed.remove(&page) {
            Some(old) => old,
            None => self.read(page)?,
        };

        self.pages.insert(page, old);
        Ok(())
    }

    /// Remembers the old content of a page that has changed already.
    pub(super) fn after_change(&mut self, page: u64, old: Old) {
        if !self.pages.contains_key(&page) {
            let durable = self.doomed.remove(&page).unwrap_or(old);
            self.pages.insert(page, durable);
        }
    }

    /// Reads a page that has not changed.
    fn read(&self, page: u64) -> io::Result<Old> {
        let held = self.length.saturating_sub(page * PAGE).min(PAGE);
        let bytes = read_at_most(&self.file, page * PAGE, held)?;

        Ok((!is_zero(&bytes)).then(|| bytes.into_boxed_slice()))
    }

    /// Records that the journal was written, and with it a length that was set, but not the data.
    pub(super) fn journaled(&mut self) {
        // The truncation is durable now, so no loss of power brings back what lay behind it.
        if let Some(cut) = self.cut.take() {
            for (page, old) in self.pages.iter_mut().chain(&mut self.doomed) {
                let left = usize::try_from(cut.saturating_sub(page * PAGE).min(PAGE)).expect("a page is small");
                *old = old.take().filter(|_| left > 0).map(|old| old[..left.min(old.len())].into());
            }
            self.length = self.length.min(cut);
        }

        self.length = self.set.take().unwrap_or(self.length);
    }

    /// Does what [`DirtyFile::needs_journal`] does without asking for the file's blocks, which depend on the moment at
    /// which the kernel has written it. A page of zeros counts as one without a block.
    pub(super) fn may_need_journal(&self) -> io::Result<bool> {
        let has_new_length = self.set.is_some() || self.file.metadata()?.len() != self.length;
        Ok(has_new_length || self.pages.values().any(Option::is_none))
    }

    /// Returns true if the data cannot be found without the journal: the length has changed, or blocks are new.
    pub(super) fn needs_journal(&self) -> io::Result<bool> {
        if self.set.is_some() || self.file.metadata()?.len() != self.length {
            return Ok(true);
        }

        let Some((first, _)) = self.pages.first_key_value() else { return Ok(false) };
        let Some((last, _)) = self.pages.last_key_value() else { return Ok(false) };

        // A changed page that has no written block yet needs a new extent, and extents are in the journal.
        let new = extents::gaps(&self.file, first * PAGE..((last + 1) * PAGE).min(self.length), ExtentProperty::Data)?;
        Ok(new.iter().any(|new| self.pages.range(new.start / PAGE..new.end.div_ceil(PAGE)).next().is_some()))
    }

    /// Records that the file was made durable. True if a loss of power can no longer take anything of it.
    pub(super) fn synced(&mut self) -> io::Result<bool> {
        self.length = self.file.metadata()?.len();
        self.cut = None;
        self.set = None;
        self.pages.clear();

        // The kernel takes pages whose fsync failed for clean, so a later fsync does not save them.
        self.doomed.retain(|page, _| page * PAGE < self.length);
        Ok(self.doomed.is_empty())
    }

    /// Records that the pages with these bytes were made durable, and no others.
    pub(super) fn range_synced(&mut self, bytes: Range<u64>) -> io::Result<()> {
        self.pages.retain(|page, _| !(bytes.start / PAGE..bytes.end.div_ceil(PAGE)).contains(page));

        // The data could not be read again if the file did not reach as far.
        self.length = self.length.max(bytes.end.min(self.file.metadata()?.len()));
        Ok(())
    }

    /// Records a failed fsync: a loss of power takes the data that it should have saved.
    pub(super) fn sync_failed(&mut self) {
        for (page, old) in std::mem::take(&mut self.pages) {
            self.doomed.entry(page).or_insert(old);
        }
    }

    /// Returns true if the file has no name any more.
    pub(super) fn is_gone(&self) -> io::Result<bool> {
        Ok(attic::without_attic(fstat(&self.file)?).st_nlink == 0)
    }

    /// Simulates a loss of power: restores the durable content, except for pages that survive. Returns the number of
    /// changed bytes.
    pub(super) fn lose(mut self, model: CrashModel, rng: &mut impl Rng) -> io::Result<u64> {
        if !fcntl_getfl(&self.file)?.contains(OFlags::RDWR) {
            self.file = Arc::new(File::options().read(true).write(true).open(reopened(&self.file))?);
        }

        let before = self.file.metadata()?.len();

        // A truncation that is not durable yet may survive or not.
        let cut = self.cut.filter(|_| model != CrashModel::Nothing && rng.random());

        // Data written behind a truncation lies in blocks that the file has only if the truncation survives.
        let reach = if cut.is_some() { u64::MAX } else { self.cut.map_or(u64::MAX, |cut| cut / PAGE * PAGE) };
        let survivors = self.survivors(model, reach, before, rng);

        // The file keeps its durable length, extended by the pages that survive behind it.
        let base = cut.unwrap_or(self.length);
        let end = survivors.iter().map(|(page, kept)| (page * PAGE + kept).min(before)).fold(base, u64::max);
        let mut lost = before.abs_diff(end);

        self.file.set_len(end)?;
        let data = data_of(&self.file)?;

        // A page of zeros that is a hole now has nothing to restore.
        let pages = self.pages.iter().chain(&self.doomed);
        for (page, old) in pages.filter(|(page, old)| old.is_some() || !is_hole(&data, **page)) {
            let kept = survivors.get(page).copied().unwrap_or(0);
            let known = base.saturating_sub(page * PAGE).min(PAGE);
            lost += restore(&self.file, *page, kept, end, old.as_deref().unwrap_or_default(), known)?;
        }

        Ok(lost)
    }

    /// Draws the pages that survive, with the number of bytes of each.
    fn survivors(&self, model: CrashModel, reach: u64, length: u64, rng: &mut impl Rng) -> BTreeMap<u64, u64> {
        let pages: Vec<u64> = self.pages.keys().copied().filter(|page| page * PAGE < length.min(reach)).collect();
        match model {
            CrashModel::Nothing => BTreeMap::new(),
            CrashModel::Scattered => pages.into_iter().filter(|_| rng.random()).map(|page| (page, PAGE)).collect(),
            CrashModel::Prefix => {
                let whole = rng.random_range(0..=pages.len());
                let torn = SECTOR * rng.random_range(0..PAGE / SECTOR);
                let kept = |(index, page)| (page, if index < whole { PAGE } else { torn });
                pages.into_iter().take(whole + 1).enumerate().map(kept).filter(|(_, kept)| *kept > 0).collect()
            }
        }
    }
}

/// Returns true if a page lies outside these parts of its file.
fn is_hole(data: &[Range<u64>], page: u64) -> bool {
    let next = data.partition_point(|part| part.end <= page * PAGE);
    data.get(next).is_none_or(|part| part.start >= (page + 1) * PAGE)
}

/// Restores a page behind its first `kept` bytes, up to the file's end: `known` bytes of the old content, and then
/// zeros. Returns the number of changed bytes.
fn restore(file: &File, page: u64, kept: u64, end: u64, old: &[u8], known: u64) -> io::Result<u64> {
    let begin = page * PAGE + kept;
    let end = end.min((page + 1) * PAGE);
    if begin >= end {
        return Ok(0);
    }

    let now = read_at_most(file, begin, end - begin)?;
    let was = |index: usize| {
        let at = index + usize::try_from(kept).expect("a page is small");
        if at as u64 >= known { 0 } else { old.get(at).copied().unwrap_or(0) }
    };

    let bytes: Vec<u8> = (0..now.len()).map(was).collect();
    file.write_all_at(&bytes, begin)?;
    Ok(now.iter().zip(&bytes).filter(|(now, was)| now != was).count() as u64)
}

/// Reads a range; returns fewer bytes at the file's end.
pub(super) fn read_at_most(file: &File, offset: u64, length: u64) -> io::Result<Vec<u8>> {
    let mut bytes = vec![0; usize::try_from(length).expect("a page is small")];
    let mut read = 0;
    while read < bytes.len() {
        match file.read_at(&mut bytes[read..], offset + read as u64)? {
            0 => break,
            more => read += more,
        }
    }

    bytes.truncate(read);
    Ok(bytes)
}
