//! Changes of names that are not durable yet: one journal for the whole disk, in the order of the changes, as in ext4
//! and XFS. A loss of power undoes the last ones.

use std::collections::hash_map::Entry;
use std::collections::{HashMap, VecDeque};
use std::ffi::OsString;
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::time::Instant;

use nix::errno::Errno;
use nix::fcntl::{AtFlags, RenameFlags, renameat, renameat2};
use nix::libc::nlink_t;
use nix::sys::stat::{FileStat, fstatat};
use nix::unistd::{UnlinkatFlags, unlinkat};

use super::errno;
use crate::attic;
use crate::files::{is_folder, reopened};

/// A name in a folder.
#[derive(Clone, Debug)]
pub(super) struct EntryName {
    pub(super) folder: Arc<OwnedFd>,
    pub(super) name: OsString,
}

impl EntryName {
    pub(super) fn stat(&self) -> Result<FileStat, Errno> {
        fstatat(&self.folder, self.name.as_os_str(), AtFlags::AT_SYMLINK_NOFOLLOW)
    }

    pub(super) fn exists(&self) -> bool {
        self.stat().is_ok()
    }

    pub(super) fn remove(&self) -> Result<(), Errno> {
        let stat = self.stat()?;
        let how = if is_folder(&stat) { UnlinkatFlags::RemoveDir } else { UnlinkatFlags::NoRemoveDir };
        attic::removing(&stat, || unlinkat(&self.folder, self.name.as_os_str(), how))
    }

    pub(super) fn rename(&self, to: &EntryName) -> Result<(), Errno> {
        renameat(&self.folder, self.name.as_os_str(), &to.folder, to.name.as_os_str())
    }
}

/// A removed file or folder, kept as long as the removal may be undone.
#[derive(Debug)]
struct RemovedFile {
    /// Its name in the trash folder.
    name: EntryName,
    ino: u64,
}

/// A change of a name.
#[derive(Debug)]
enum NameChange {
    Made(EntryName),
    Removed {
        name: EntryName,
        kept: RemovedFile,
    },
    Moved {
        from: EntryName,
        to: EntryName,
        /// The file that had the new name before.
        replaced: Option<RemovedFile>,
    },
    Exchanged(EntryName, EntryName),
}

/// The changes that are not durable, oldest first.
#[derive(Debug)]
pub(super) struct NameJournal {
    changes: VecDeque<(Instant, NameChange)>,
    /// A folder beside the disk for removed files, as long as their removal may be undone.
    trash: Arc<OwnedFd>,
    next: u64,
    /// Number of names in the trash, by inode.
    removed: HashMap<u64, nlink_t>,
}

impl NameJournal {
    pub(super) fn new(trash: Arc<OwnedFd>) -> NameJournal {
        NameJournal { changes: VecDeque::new(), trash, next: 0, removed: HashMap::new() }
    }

    /// Returns the number of changes that are not durable.
    pub(super) fn len(&self) -> usize {
        self.changes.len()
    }

    /// Returns the number of a file's names in the trash; the node must not see them.
    pub(super) fn removed(&self, ino: u64) -> nlink_t {
        self.removed.get(&ino).copied().unwrap_or(0)
    }

    /// Returns true if the oldest change was made before that moment.
    pub(super) fn is_older_than(&self, moment: Instant) -> bool {
        self.changes.front().is_some_and(|(when, _)| *when < moment)
    }

    /// Records a new name.
    pub(super) fn made(&mut self, name: EntryName, now: Instant) {
        self.changes.push_back((now, NameChange::Made(name)));
    }

    /// Removes a name; a folder must be empty.
    pub(super) fn remove(&mut self, name: EntryName, now: Instant) -> Result<(), Errno> {
        let kept = self.keep(&name)?;
        self.changes.push_back((now, NameChange::Removed { name, kept }));
        Ok(())
    }

    /// Renames a file or folder, and replaces the one that has the new name.
    pub(super) fn rename(&mut self, from: EntryName, to: EntryName, now: Instant) -> Result<(), Errno> {
        if same(&from, &to)? {
            return Ok(());
        }

        let replaced = if to.exists() { Some(self.keep(&to)?) } else { None };
        if let Err(error) = from.rename(&to) {
            if let Some(kept) = replaced {
                self.put_back(&kept, &to)?;
            }
            return Err(error);
        }

        self.changes.push_back((now, NameChange::Moved { from, to, replaced }));
        Ok(())
    }

    /// Exchanges two names.
    pub(super) fn exchange(&mut self, one: EntryName, other: EntryName, now: Instant) -> Result<(), Errno> {
        exchange(&one, &other)?;
        self.changes.push_back((now, NameChange::Exchanged(one, other)));
        Ok(())
    }

    /// Moves a file or folder into the trash.
    fn keep(&mut self, name: &EntryName) -> Result<RemovedFile, Errno> {
        let stat = name.stat()?;
        if is_folder(&stat) && !is_empty(name)? {
            return Err(Errno::ENOTEMPTY);
        }

        let kept = EntryName { folder: Arc::clone(&self.trash), name: self.next.to_string().into() };
        name.rename(&kept)?;
        self.next += 1;
        *self.removed.entry(stat.st_ino).or_default() += 1;
        Ok(RemovedFile { name: kept, ino: stat.st_ino })
    }

    fn put_back(&mut self, kept: &RemovedFile, name: &EntryName) -> Result<(), Errno> {
        kept.name.rename(name)?;
        self.forget(kept);
        Ok(())
    }

    /// Removes it from the count of names in the trash.
    fn forget(&mut self, kept: &RemovedFile) {
        if let Entry::Occupied(mut names) = self.removed.entry(kept.ino) {
            *names.get_mut() -= 1;
            if *names.get() == 0 {
                names.remove();
            }
        }
    }

    /// Makes all changes durable.
    pub(super) fn commit(&mut self) -> Result<(), Errno> {
        while let Some((_, change)) = self.changes.pop_front() {
            if let NameChange::Removed { kept, .. } | NameChange::Moved { replaced: Some(kept), .. } = change {
                kept.name.remove()?;
                self.forget(&kept);
            }
        }

        Ok(())
    }

    /// Undoes all changes but the first `kept` ones, which become durable.
    pub(super) fn lose_after(&mut self, kept: usize) -> Result<(), Errno> {
        while self.changes.len() > kept {
            let Some((_, change)) = self.changes.pop_back() else { break };
            match change {
                NameChange::Made(name) => name.remove()?,
                NameChange::Removed { name, kept } => self.put_back(&kept, &name)?,
                NameChange::Moved { from, to, replaced } => {
                    to.rename(&from)?;
                    if let Some(kept) = replaced {
                        self.put_back(&kept, &to)?;
                    }
                }
                NameChange::Exchanged(one, other) => exchange(&one, &other)?,
            }
        }

        self.commit()
    }
}

fn exchange(one: &EntryName, other: &EntryName) -> Result<(), Errno> {
    let flags = RenameFlags::RENAME_EXCHANGE;
    renameat2(&one.folder, one.name.as_os_str(), &other.folder, other.name.as_os_str(), flags)
}

/// Returns true if both are names of one file: a rename does nothing then (rename(2)).
fn same(one: &EntryName, other: &EntryName) -> Result<bool, Errno> {
    let identity = |name: &EntryName| name.stat().map(|stat| (stat.st_dev, stat.st_ino));
    Ok(other.exists() && identity(one)? == identity(other)?)
}

fn is_empty(folder: &EntryName) -> Result<bool, Errno> {
    let path = reopened(&folder.folder).join(&folder.name);
    let mut entries = std::fs::read_dir(path).map_err(|error| errno(&error))?;
    Ok(entries.next().is_none())
}
