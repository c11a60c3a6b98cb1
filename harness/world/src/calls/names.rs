//! The calls that open, make, remove and rename files by their names.

use std::ffi::OsString;
use std::fs;
use std::os::fd::OwnedFd;
use std::path::{Component, Path};

use grudge_linux::disk::{DiskPath, FileCall};
use nix::errno::Errno;
use nix::fcntl::AtFlags;
use nix::libc;
use nix::sys::stat::{fstat, fstatat};
use rustix::fs::{Mode, OFlags, ResolveFlags, openat2};
use syscalls::Sysno;

use super::{Call, CallError, CallResult, Outcome};
use crate::abi::OpenHow;
use crate::descriptor::path_of;
use crate::machine::{MachineId, proc_files};
use crate::world::World;

/// The flags of open(2) that would let the real disk make the caller wait.
const WAITING_FLAGS: i32 = libc::O_SYNC | libc::O_DSYNC | libc::O_DIRECT;

/// The arguments that name a file: the descriptor of a folder, and the address of a path.
#[derive(Clone, Copy)]
pub(super) struct At {
    pub folder: i32,
    pub path: u64,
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
    /// Describes the file that has the name, or with `follows` that to which it leads.
    pub(super) fn stat(&self, follows: bool) -> Option<libc::stat> {
        let flags = if follows { AtFlags::empty() } else { AtFlags::AT_SYMLINK_NOFOLLOW };
        fstatat(&self.folder, self.leaf.as_os_str(), flags).ok()
    }

    fn paths(&self) -> Vec<std::path::PathBuf> {
        Vec::from_iter(self.on_disk.as_ref().and_then(|(_, path)| path.for_node()))
    }
}

impl World {
    pub(super) fn name_at(&self, call: &Call, at: At) -> Result<Option<Name>, Errno> {
        Ok(self.resolve(call, at.folder, &call.tracee.read_path(at.path)?))
    }

    /// Finds the folder of a path as the caller would. Returns none if the kernel will refuse the call anyway.
    pub(super) fn resolve(&self, call: &Call, folder: i32, path: &Path) -> Option<Name> {
        let Component::Normal(leaf) = path.components().next_back()? else { return None };
        if path.as_os_str().as_encoded_bytes().ends_with(b"/.") {
            return None;
        }

        let own = format!("/proc/{}", call.tracee.0);
        let parent = match folder {
            _ if path.is_absolute() => path.parent()?.to_owned(),
            libc::AT_FDCWD => fs::read_link(format!("{own}/cwd")).ok()?.join(path.parent()?),
            _ => fs::read_link(format!("{own}/fd/{folder}")).ok()?.join(path.parent()?),
        };

        // A link to an absolute path must lead into the caller's root, and not into that of the world.
        let flags = OFlags::PATH | OFlags::DIRECTORY | OFlags::CLOEXEC;
        let root = rustix::fs::open(format!("{own}/root"), flags, Mode::empty()).ok()?;
        let folder = loop {
            match openat2(&root, &parent, flags, Mode::empty(), ResolveFlags::IN_ROOT) {
                // Any rename on the machine can disturb the lookup of `..`.
                Err(rustix::io::Errno::AGAIN) => {}
                opened => break opened.ok()?,
            }
        };

        let folder_stat = fstat(&folder).ok()?;
        let found =
            if self.may_use_disk(call) { self.find_on_disk(call, &path_of(&folder), folder_stat.st_ino) } else { None };
        let on_disk = found.and_then(|(machine, path)| Some((machine, path.entry(leaf)?)));
        Some(Name { folder, folder_stat, leaf: leaf.to_owned(), on_disk })
    }

    fn touch_folder(&mut self, call: &Call, name: &Name) {
        let folder = self.inode(call, &name.folder_stat);
        self.touch(call, &folder);
    }

    /// Makes a call on a name by `act`, on its disk if it has one.
    fn on_name(
        &mut self,
        call: &Call,
        name: &Name,
        kind: FileCall,
        act: impl FnOnce(&mut World) -> CallResult,
    ) -> CallResult {
        match &name.on_disk {
            Some((machine, _)) => self.on_disk(call, *machine, kind, |_| name.paths(), act),
            None => act(self),
        }
    }

    /// Notes a name that the kernel has just made.
    fn note_made(&mut self, call: &Call, name: &Name) -> Result<(), Errno> {
        let is_link = matches!(call.number, Sysno::link | Sysno::linkat);
        if let Some(stat) = name.stat(false).filter(|_| !is_link) {
            self.inodes.forget(self.process(call.process).container(), &stat);
            let inode = self.inode(call, &stat);
            self.touch(call, &inode);
        }

        self.touch_folder(call, name);
        name.on_disk.as_ref().map_or(Ok(()), |(machine, path)| self.disk(*machine).made(path, is_link))
    }

    pub(super) fn create(&mut self, call: &Call) -> CallResult {
        let [path, mode, ..] = call.arguments;
        let flags = libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC;
        self.open_with(call, At { folder: libc::AT_FDCWD, path }, flags, mode)
    }

    /// Handles a call whose flags are the argument with this index.
    pub(super) fn open(&mut self, call: &Call, at: At, index: usize) -> CallResult {
        self.open_with(call, at, call.int(index), call.arguments[index + 1])
    }

    /// Handles openat2(2). What only the real disk or its cache could decide fails as on a kernel without that call.
    pub(super) fn open_restricted(&mut self, call: &Call, at: At) -> CallResult {
        let OpenHow { flags, mode, resolve } = call.tracee.read(call.arguments[2])?;
        let flags = flags as i32;
        if flags & WAITING_FLAGS != 0 || resolve & (libc::RESOLVE_CACHED | libc::RESOLVE_IN_ROOT) != 0 {
            return Err(Errno::ENOSYS.into());
        }
        self.open_with(call, at, flags, mode)
    }

    fn open_with(&mut self, call: &Call, at: At, flags: i32, mode: u64) -> CallResult {
        let is_harness = self.is_harness(call.machine);
        let changes = flags & (libc::O_CREAT | libc::O_TRUNC | WAITING_FLAGS) != 0;
        if is_harness && !changes {
            return Ok(Outcome::Pass);
        }

        let path = call.tracee.read_path(at.path)?;
        if !is_harness && proc_files::is_hidden(&path) {
            return Err(Errno::ENOENT.into());
        }

        // A disk has to know all open files, since it flips no bit of those.
        let may_be_on_disk = self.may_use_disk(call) && !path.starts_with("/proc");
        if may_be_on_disk && flags & libc::O_TMPFILE == libc::O_TMPFILE {
            // As on the disk layer of real runs, whose model knows files by their names.
            let inside = self.resolve(call, at.folder, &path.join("file"));
            if inside.is_some_and(|name| name.on_disk.is_some()) {
                return Err(Errno::EOPNOTSUPP.into());
            }
        }

        let writes_to_disk = may_be_on_disk && flags & libc::O_ACCMODE != libc::O_RDONLY;
        if !changes && !writes_to_disk {
            return Ok(Outcome::Pass);
        }

        let open = |world: &mut World| -> Result<i64, CallError> {
            if call.number == Sysno::openat2 {
                return world.execute_call(call);
            }
            let arguments = [at.folder as u64, at.path, (flags & !WAITING_FLAGS) as u64, mode, 0, 0];
            world.execute_instead(call, Sysno::openat, arguments)
        };
        let learn = |world: &mut World, descriptor: i64| -> CallResult {
            if let Some(file) = world.description(call, descriptor as i32)?.file() {
                file.syncs_writes.set(flags & libc::O_DSYNC != 0);
                if flags & libc::O_TRUNC != 0 {
                    world.touch(call, &file.inode);
                }
            }
            Ok(Outcome::Return(descriptor))
        };

        let name = if changes { self.resolve(call, at.folder, &path) } else { None };
        match name.as_ref().map(|name| (name, name.stat(false))) {
            Some((name, None)) if flags & libc::O_CREAT != 0 => self.on_name(call, name, FileCall::Create, |world| {
                let descriptor = open(world)?;
                world.note_made(call, name)?;
                learn(world, descriptor)
            }),
            Some((name, Some(stat))) if flags & (libc::O_TRUNC | libc::O_EXCL) == libc::O_TRUNC && stat.st_size > 0 => {
                self.on_name(call, name, FileCall::Truncate, |world| {
                    world.before_truncating(call, name, 0)?;
                    open(world).and_then(|descriptor| learn(world, descriptor))
                })
            }
            _ => open(self).and_then(|descriptor| learn(self, descriptor)),
        }
    }

    /// Tells the disk that the file with a name is about to get this length.
    fn before_truncating(&mut self, call: &Call, name: &Name, length: u64) -> Result<(), Errno> {
        let Some(stat) = name.stat(false).filter(|stat| stat.st_mode & libc::S_IFMT == libc::S_IFREG) else {
            return Ok(());
        };
        let inode = self.inode(call, &stat);
        self.touch(call, &inode);

        let path = || path_of(&name.folder).join(&name.leaf);
        let found = if self.may_use_disk(call) { self.find_on_disk(call, &path(), stat.st_ino) } else { None };
        let Some((machine, path)) = found else { return Ok(()) };

        let disk = self.disk(machine);
        let file = disk.open_file(&path, true)?;
        let noted = disk.before_resize(file, length);
        disk.close(file);
        noted
    }

    pub(super) fn truncate(&mut self, call: &Call, at: At) -> CallResult {
        let length = u64::try_from(call.arguments[1].cast_signed()).map_err(|_| Errno::EINVAL)?;
        let Some(name) = self.name_at(call, at)? else { return Ok(Outcome::Pass) };

        self.on_name(call, &name, FileCall::Truncate, |world| {
            world.before_truncating(call, &name, length)?;
            Ok(Outcome::Pass)
        })
    }

    pub(super) fn make_name(&mut self, call: &Call, at: At) -> CallResult {
        let path = call.tracee.read_path(at.path)?;
        if !self.is_harness(call.machine) && proc_files::is_hidden(&path) {
            return Err(Errno::EACCES.into());
        }
        self.make_at(call, self.resolve(call, at.folder, &path))
    }

    /// Lets the kernel make a call that gives something this name.
    pub(super) fn make_at(&mut self, call: &Call, name: Option<Name>) -> CallResult {
        let Some(name) = name.filter(|name| name.stat(false).is_none()) else { return Ok(Outcome::Pass) };

        self.on_name(call, &name, FileCall::Create, |world| {
            // As on ext4, a folder needs a block, and an empty file does not.
            let is_folder = matches!(call.number, Sysno::mkdir | Sysno::mkdirat);
            if is_folder && name.on_disk.as_ref().is_some_and(|(machine, _)| world.disk(*machine).defects(None).full) {
                return Err(Errno::ENOSPC.into());
            }

            let result = world.execute_call(call)?;
            world.note_made(call, &name)?;
            Ok(Outcome::Return(result))
        })
    }

    /// Forgets a file that has lost this name, if it has no other.
    fn note_removed(&mut self, call: &Call, stat: &libc::stat) {
        if stat.st_nlink == 1 || stat.st_mode & libc::S_IFMT == libc::S_IFDIR {
            self.inodes.forget(self.process(call.process).container(), stat);
        }
    }

    /// A disk removes and renames by itself, since it keeps what is removed until that is durable.
    pub(super) fn remove_name(&mut self, call: &Call, at: At, is_folder: bool) -> CallResult {
        let Some(name) = self.name_at(call, at)? else { return Ok(Outcome::Pass) };
        let Some(stat) = name.stat(false) else { return Ok(Outcome::Pass) };

        self.on_name(call, &name, FileCall::Unlink, |world| {
            match &name.on_disk {
                Some((machine, path)) => world.disk(*machine).remove(path, is_folder)?,
                None => drop(world.execute_call(call)?),
            }

            world.note_removed(call, &stat);
            world.touch_folder(call, &name);
            Ok(Outcome::DONE)
        })
    }

    pub(super) fn rename(&mut self, call: &Call, from: At, to: At, how: u32) -> CallResult {
        let (Some(from), Some(to)) = (self.name_at(call, from)?, self.name_at(call, to)?) else {
            return Ok(Outcome::Pass);
        };
        let Some(moved) = from.stat(false) else { return Ok(Outcome::Pass) };
        let replaced = to.stat(false).filter(|other| how == 0 && other.st_ino != moved.st_ino);

        let note = |world: &mut World| {
            if let Some(replaced) = &replaced {
                world.note_removed(call, replaced);
            }
            world.touch_folder(call, &from);
            world.touch_folder(call, &to);
            Ok(Outcome::DONE)
        };

        match (&from.on_disk, &to.on_disk) {
            (Some((machine, old)), Some((other, new))) if machine == other => {
                let paths = |_: &_| [from.paths(), to.paths()].concat();
                self.on_disk(call, *machine, FileCall::Rename, paths, |world| {
                    world.disk(*machine).rename(old, new, how)?;
                    note(world)
                })
            }
            (None, None) => self.execute_call(call).and_then(|_| note(self)),
            _ => Err(Errno::EXDEV.into()),
        }
    }
}
