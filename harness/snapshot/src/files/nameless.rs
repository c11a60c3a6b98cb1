//! Files that no path leads to: removed ones, those of memfd_create(2), and anonymous shared memory.

use std::fs::File;
use std::ops::Range;
use std::os::fd::AsFd;

use anyhow::Result;
use grudge_linux::attic;
use nix::sys::stat::fstat;
use rustix::fs::{MemfdFlags, OFlags, memfd_create};

use super::content::Content;
use super::{FileId, reopen};
use crate::allowance::Allowance;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct NamelessId(usize);

/// All of them. Each is kept open, and gets its content back in place.
#[derive(Default)]
pub(crate) struct NamelessFiles(Vec<Nameless>);

struct Nameless {
    id: FileId,
    handle: File,
    /// The parts that were copied from mappings; none if it is the file itself.
    copied: Option<Vec<Range<u64>>>,
    /// Absent until it is read, and for a folder or a file with a name.
    content: Option<Content>,
}

impl NamelessFiles {
    /// Adds the file of a descriptor, unless it is known.
    pub(crate) fn add(&mut self, descriptor: impl AsFd) -> Result<NamelessId> {
        let id = FileId::of(&descriptor)?;
        if let Some(known) = self.opened(id) {
            return Ok(known);
        }

        // A description of its own holds no lock of the original.
        let handle = reopen(&descriptor, OFlags::RDWR).or_else(|_| reopen(&descriptor, OFlags::RDONLY))?;
        self.0.push(Nameless { id, handle, copied: None, content: None });
        Ok(NamelessId(self.0.len() - 1))
    }

    /// Finds one of which some process has a descriptor.
    pub(crate) fn opened(&self, id: FileId) -> Option<NamelessId> {
        self.0.iter().position(|file| file.id == id && file.copied.is_none()).map(NamelessId)
    }

    /// Returns the substitute for one that is only mapped, since only root can open that. `copy` fills this part of
    /// the substitute, unless that has been done for another mapping.
    pub(crate) fn substitute(
        &mut self,
        id: FileId,
        part: Range<u64>,
        copy: impl FnOnce(&File) -> Result<()>,
    ) -> Result<NamelessId> {
        let index = self.0.iter().position(|file| file.id == id).unwrap_or(self.0.len());
        if index == self.0.len() {
            let handle = memfd_create("shared", MemfdFlags::CLOEXEC)?.into();
            self.0.push(Nameless { id, handle, copied: None, content: None });
        }

        let Nameless { handle, copied, .. } = &mut self.0[index];
        let copied = copied.get_or_insert_default();
        if !copied.contains(&part) {
            handle.set_len(handle.metadata()?.len().max(part.end))?;
            copy(handle)?;
            copied.push(part);
        }
        Ok(NamelessId(index))
    }

    pub(crate) fn handle(&self, id: NamelessId) -> &File {
        &self.0[id.0].handle
    }

    /// Saves the content of all, once none is added any more.
    pub(crate) fn read(&mut self, allowance: &Allowance) -> Result<()> {
        for file in &mut self.0 {
            // One that still has a name somewhere is restored with its folder, or belongs to the machine.
            let has_name = attic::without_attic(fstat(&file.handle)?).st_nlink > 0;

            if !has_name && file.handle.metadata()?.is_file() {
                file.content = Some(Content::read(&file.handle, allowance)?);
            }
        }
        Ok(())
    }

    pub(crate) fn restore(&self) -> Result<()> {
        self.0.iter().try_for_each(|file| file.content.iter().try_for_each(|content| content.restore(&file.handle)))
    }
}
