//! The calls that make, remove, rename and truncate files by their names.

use std::ffi::OsString;
use std::fs;
use std::os::fd::OwnedFd;
use std::path::{Component, Path, PathBuf};

use grudge_linux::attic;
use grudge_linux::disk::{DiskPath, FileCall};
use nix::errno::Errno;
use nix::fcntl::AtFlags;
use nix::libc;
use nix::sys::stat::{fstat, fstatat};
use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};

use super::arguments::At;
use super::disk::on_disk;
use super::{Call, CallResult, Outcome};
use crate::abi::Fd;
use crate::descriptor::path_of;
use crate::kernel_files;
use crate::machine::MachineId;
use crate::storage::Storage;

/// Completes a path of the caller that begins in a folder.
pub(super) fn absolute(call: &Call, folder: Fd, path: &Path) -> Option<PathBuf> {
    let own = call.tracee.0;
    Some(match folder {
        _ if path.is_absolute() => path.to_owned(),
        Fd::WORKING_FOLDER => fs::read_link(format!("/proc/{own}/cwd")).ok()?.join(path),
        _ => fs::read_link(format!("/proc/{own}/fd/{folder}")).ok()?.join(path),
    })
}

/// Finds a file as the caller would, and opens it as a path. With `follows`, a last link is followed, too.
pub(super) fn look_up(call: &Call, folder: Fd, path: &Path, follows: bool) -> Option<OwnedFd> {
    let own = format!("/proc/{}", call.tracee.0);
    let whole = absolute(call, folder, path)?;

    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let root = rustix::fs::open(format!("{own}/root"), flags, Mode::empty()).ok()?;

    // A link to an absolute path must lead into the caller's root, and not into that of the world.
    let flags = if follows { flags } else { flags | OFlags::NOFOLLOW };
    loop {
        match openat2(&root, &whole, flags, Mode::empty(), ResolveFlags::IN_ROOT) {
            // Any rename on the machine can disturb the lookup of `..`.
            Err(rustix::io::Errno::AGAIN) => {}
            opened => return opened.ok(),
        }
    }
}

/// What a call gives a name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum NewName {
    Folder,
    /// A new file of any other type.
    File,
    /// A file that has a name already.
    Link,
}

/// A name in a folder that exists.
pub(super) struct Name {
    folder: OwnedFd,
    folder_stat: libc::stat,
    leaf: OsString,
    /// Its place, if it lies on a disk whose journal covers it.
    on_disk: Option<(MachineId, DiskPath)>,
}

impl Name {
    pub(super) fn at(storage: &Storage, call: &Call, at: At) -> Result<Option<Name>, Errno> {
        Ok(Name::resolve(storage, call, at.folder, &call.tracee.read_path(at.path)?))
    }

    /// Finds the folder of a path as the caller would. Returns none if the kernel will refuse the call anyway.
    pub(super) fn resolve(storage: &Storage, call: &Call, folder: Fd, path: &Path) -> Option<Name> {
        let Component::Normal(leaf) = path.components().next_back()? else { return None };
        if path.as_os_str().as_encoded_bytes().ends_with(b"/.") {
            return None;
        }

        let folder = look_up(call, folder, path.parent()?, true)?;
        let folder_stat = fstat(&folder).ok().filter(|stat| stat.st_mode & libc::S_IFMT == libc::S_IFDIR)?;

        let mut on_disk = None;
        if storage.may_use_disk(call)
            && let Some((machine, path)) = storage.find_on_disk(call, &path_of(&folder), folder_stat.st_ino)
        {
            on_disk = path.entry(leaf).map(|entry| (machine, entry));
        }
        Some(Name { folder, folder_stat, leaf: leaf.to_owned(), on_disk })
    }

    /// Describes the file that has the name.
    pub(super) fn stat(&self) -> Option<libc::stat> {
        fstatat(&self.folder, self.leaf.as_os_str(), AtFlags::AT_SYMLINK_NOFOLLOW).ok().map(attic::without_attic)
    }

    /// Returns its whole path in the caller's container.
    fn path(&self) -> PathBuf {
        path_of(&self.folder).join(&self.leaf)
    }

    fn paths(&self) -> Vec<PathBuf> {
        Vec::from_iter(self.on_disk.as_ref().and_then(|(_, path)| path.for_node()))
    }

    pub(super) fn is_on_disk(&self) -> bool {
        self.on_disk.is_some()
    }

    /// Makes a call on it by `act`, on its disk if it has one.
    pub(super) fn change<P: AsMut<Storage>>(
        &self,
        parts: &mut P,
        call: &mut Call,
        kind: FileCall,
        act: impl FnOnce(&mut P, &mut Call) -> CallResult,
    ) -> CallResult {
        match &self.on_disk {
            Some((machine, _)) => on_disk(parts, call, *machine, kind, |_| self.paths(), act),
            None => act(parts, call),
        }
    }

    fn touch_folder(&self, storage: &mut Storage, call: &Call) {
        let folder = storage.lasting_inode(call, &self.folder_stat, || path_of(&self.folder));
        storage.touch(call, &folder);
    }

    /// Notes that its file has just got it, by a link or a rename.
    fn note_given(&self, storage: &mut Storage, call: &Call) {
        if let Some(stat) = self.stat() {
            storage.lasting_inode(call, &stat, || self.path()).changed.set(Some(call.time_of_day()));
        }
    }

    /// Notes that the kernel has just made it.
    pub(super) fn note_made(&self, storage: &mut Storage, call: &Call, kind: NewName) -> Result<(), Errno> {
        let is_link = kind == NewName::Link;
        if is_link {
            self.note_given(storage, call);
        } else if let Some(stat) = self.stat() {
            // A new file may have got the number of one that is gone.
            storage.forget(call, &stat);

            let inode = storage.lasting_inode(call, &stat, || self.path());
            storage.touch(call, &inode);
            inode.accessed.set(Some(call.time_of_day()));
            inode.filled.set((stat.st_mode & libc::S_IFMT == libc::S_IFREG).then_some(0));
        }

        self.touch_folder(storage, call);
        self.on_disk.as_ref().map_or(Ok(()), |(machine, path)| storage.disk(*machine).made(path, is_link))
    }

    /// Tells the disk that its file is about to get this length.
    pub(super) fn before_truncating(&self, storage: &mut Storage, call: &Call, length: u64) -> Result<(), Errno> {
        let Some(stat) = self.stat().filter(|stat| stat.st_mode & libc::S_IFMT == libc::S_IFREG) else {
            return Ok(());
        };
        let inode = storage.lasting_inode(call, &stat, || self.path());
        storage.touch(call, &inode);

        if !storage.may_use_disk(call) {
            return Ok(());
        }
        let Some((machine, path)) = storage.find_on_disk(call, &self.path(), stat.st_ino) else { return Ok(()) };

        let disk = storage.disk(machine);
        let file = disk.open_file(&path, true)?;
        let noted = disk.before_resize(file, length);
        disk.close(file);
        noted
    }
}

pub(super) fn truncate(storage: &mut Storage, call: &mut Call, at: At, length: i64) -> CallResult {
    let length = u64::try_from(length).map_err(|_| Errno::EINVAL)?;
    let Some(name) = Name::at(storage, call, at)? else { return Ok(Outcome::Pass) };

    name.change(storage, call, FileCall::Truncate, |storage, call| {
        name.before_truncating(storage, call, length)?;
        Ok(Outcome::Pass)
    })
}

pub(crate) fn make(storage: &mut Storage, call: &mut Call, at: At, kind: NewName) -> CallResult {
    let path = call.tracee.read_path(at.path)?;
    if !call.is_of_harness && kernel_files::is_hidden(&path) {
        return Err(Errno::EACCES.into());
    }

    let name = Name::resolve(storage, call, at.folder, &path);
    make_at(storage, call, name, kind)
}

/// Lets the kernel make a call that gives something this name.
pub(super) fn make_at(storage: &mut Storage, call: &mut Call, name: Option<Name>, kind: NewName) -> CallResult {
    let Some(name) = name.filter(|name| name.stat().is_none()) else { return Ok(Outcome::Pass) };

    name.change(storage, call, FileCall::Create, |storage, call| {
        // As on ext4, a folder needs a block, and an empty file does not.
        if kind == NewName::Folder
            && let Some((machine, _)) = name.on_disk
            && storage.disk(machine).defects(None).full
        {
            return Err(Errno::ENOSPC.into());
        }

        let result = call.execute()?;
        name.note_made(storage, call, kind)?;
        Ok(Outcome::Return(result))
    })
}

/// Forgets a file that has lost a name, if it has no other.
fn note_removed(storage: &mut Storage, call: &Call, stat: &libc::stat) {
    if stat.st_nlink == 1 || stat.st_mode & libc::S_IFMT == libc::S_IFDIR {
        storage.forget(call, stat);
    }
}

/// A disk removes and renames by itself, since it keeps what is removed until that is durable.
pub(crate) fn remove(storage: &mut Storage, call: &mut Call, at: At, flags: i32) -> CallResult {
    let Some(name) = Name::at(storage, call, at)? else { return Ok(Outcome::Pass) };
    let Some(stat) = name.stat() else { return Ok(Outcome::Pass) };

    name.change(storage, call, FileCall::Unlink, |storage, call| {
        match &name.on_disk {
            Some((machine, path)) => storage.disk(*machine).remove(path, flags & libc::AT_REMOVEDIR != 0)?,
            None => drop(attic::removing(&stat, || call.execute())?),
        }

        note_removed(storage, call, &stat);
        if !storage.changed_files(call).is_empty() {
            storage.changed_files(call).remove(&name.path());
        }

        name.touch_folder(storage, call);
        Ok(Outcome::DONE)
    })
}

pub(crate) fn rename(storage: &mut Storage, call: &mut Call, from: At, to: At, flags: u32) -> CallResult {
    let (Some(from), Some(to)) = (Name::at(storage, call, from)?, Name::at(storage, call, to)?) else {
        return Ok(Outcome::Pass);
    };
    let Some(moved) = from.stat() else { return Ok(Outcome::Pass) };

    // With any flag, the file that has the new name keeps a name.
    let replaced = to.stat().filter(|other| flags == 0 && other.st_ino != moved.st_ino);

    match (&from.on_disk, &to.on_disk) {
        (Some((machine, old)), Some((other, new))) if machine == other => on_disk(
            storage,
            call,
            *machine,
            FileCall::Rename,
            |_| paths_of_both(&from, &to),
            |storage, call| {
                storage.disk(*machine).rename(old, new, flags)?;
                note_renamed(storage, call, &from, &to, replaced, flags);
                Ok(Outcome::DONE)
            },
        ),
        (None, None) => {
            match &replaced {
                Some(replaced) => attic::removing(replaced, || call.execute()),
                None => call.execute(),
            }?;

            note_renamed(storage, call, &from, &to, replaced, flags);
            Ok(Outcome::DONE)
        }
        _ => Err(Errno::EXDEV.into()),
    }
}

fn paths_of_both(from: &Name, to: &Name) -> Vec<PathBuf> {
    [from.paths(), to.paths()].concat()
}

fn note_renamed(storage: &mut Storage, call: &Call, from: &Name, to: &Name, replaced: Option<libc::stat>, flags: u32) {
    if let Some(replaced) = replaced {
        note_removed(storage, call, &replaced);
    }
    if !storage.changed_files(call).is_empty() {
        storage.changed_files(call).rename(&from.path(), &to.path(), flags & libc::RENAME_EXCHANGE != 0);
    }

    to.note_given(storage, call);
    from.touch_folder(storage, call);
    to.touch_folder(storage, call);
}
