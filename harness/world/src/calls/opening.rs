//! The calls that open files.

use grudge_linux::disk::FileCall;
use nix::errno::Errno;
use nix::libc;
use syscalls::Sysno;

use super::arguments::At;
use super::names::{Name, NewName, look_up};
use super::{Call, CallError, CallResult, Outcome, named_pipes};
use crate::abi::{Fd, OpenHow, Pointer};
use crate::descriptor::{NamedPipe, hidden_flags};
use crate::kernel_files;
use crate::world::World;

/// A call that opens a file.
#[derive(Clone, Copy)]
struct Opening {
    at: At,
    flags: i32,
    mode: u64,
    /// Set if it limits how its path is resolved, so that no other call can take its place.
    is_restricted: bool,
}

pub(crate) fn open(world: &mut World, call: &mut Call, at: At, flags: i32, mode: u64) -> CallResult {
    Opening { at, flags, mode, is_restricted: false }.evaluate(world, call)
}

/// Handles openat2(2). What only the real disk or its cache could decide fails as on a kernel without that call.
pub(super) fn open_restricted(world: &mut World, call: &mut Call, at: At, how: Pointer<OpenHow>) -> CallResult {
    let OpenHow { flags, mode, resolve } = call.tracee.read(how)?;
    let flags = flags as i32;
    if flags & hidden_flags::ALL != 0 || resolve & (libc::RESOLVE_CACHED | libc::RESOLVE_IN_ROOT) != 0 {
        return Err(Errno::ENOSYS.into());
    }
    Opening { at, flags, mode, is_restricted: true }.evaluate(world, call)
}

impl Opening {
    fn evaluate(self, world: &mut World, call: &mut Call) -> CallResult {
        let Opening { at, flags, .. } = self;
        let changes = flags & (libc::O_CREAT | libc::O_TRUNC | hidden_flags::ALL) != 0;
        if call.is_of_harness && !changes {
            return Ok(Outcome::Pass);
        }

        let path = call.tracee.read_path(at.path)?;
        if !call.is_of_harness && kernel_files::is_hidden(&path) {
            return Err(Errno::ENOENT.into());
        }

        let is_exclusive = flags & (libc::O_CREAT | libc::O_EXCL) == libc::O_CREAT | libc::O_EXCL;
        if world.streams.has_named_pipes()
            && flags & (libc::O_PATH | libc::O_DIRECTORY) == 0
            && !is_exclusive
            && let Some(pipe) = look_up(call, at.folder, &path, flags & libc::O_NOFOLLOW == 0).and_then(NamedPipe::of)
        {
            return named_pipes::open(world, call, &pipe, flags, |call| self.execute(call));
        }

        // As on the disk layer of real runs, whose model knows files by their names.
        let may_be_on_disk = world.storage.may_use_disk(call) && !path.starts_with("/proc");
        if may_be_on_disk
            && flags & libc::O_TMPFILE == libc::O_TMPFILE
            && Name::resolve(&world.storage, call, at.folder, &path.join("file")).is_some_and(|it| it.is_on_disk())
        {
            return Err(CallError::absent("`O_TMPFILE`", Errno::EOPNOTSUPP));
        }

        if changes && let Some(name) = Name::resolve(&world.storage, call, at.folder, &path) {
            return self.change(world, call, &name);
        }

        // A disk has to know all open files, since it flips no bit of those.
        let writes_to_disk = may_be_on_disk && flags & libc::O_ACCMODE != libc::O_RDONLY;
        if changes || writes_to_disk { self.execute_and_learn(world, call) } else { Ok(Outcome::Pass) }
    }

    /// Opens a name whose file it may make or empty.
    fn change(self, world: &mut World, call: &mut Call, name: &Name) -> CallResult {
        let truncates = self.flags & (libc::O_TRUNC | libc::O_EXCL) == libc::O_TRUNC;

        match name.stat() {
            None if self.flags & libc::O_CREAT != 0 => name.change(world, call, FileCall::Create, |world, call| {
                let descriptor = self.execute(call)?;
                name.note_made(&mut world.storage, call, NewName::File)?;
                self.learn(world, call, descriptor)
            }),
            Some(stat) if truncates && stat.st_size > 0 => {
                name.change(world, call, FileCall::Truncate, |world, call| {
                    name.before_truncating(&mut world.storage, call, 0)?;
                    self.execute_and_learn(world, call)
                })
            }
            _ => self.execute_and_learn(world, call),
        }
    }

    fn execute_and_learn(self, world: &mut World, call: &mut Call) -> CallResult {
        let descriptor = self.execute(call)?;
        self.learn(world, call, descriptor)
    }

    /// Lets the kernel open the file, without the flags that would make the caller wait.
    fn execute(self, call: &mut Call) -> Result<Fd, CallError> {
        if self.is_restricted {
            return call.execute_for_descriptor();
        }

        let flags = self.flags & !hidden_flags::ALL;
        let arguments = [self.at.folder.0 as u64, self.at.path.address(), flags as u64, self.mode, 0, 0];
        Ok(Fd(call.execute_instead(Sysno::openat, arguments)? as i32))
    }

    fn learn(self, world: &mut World, call: &Call, descriptor: Fd) -> CallResult {
        if let Some(file) = world.description(call, descriptor)?.file() {
            file.set_hidden_flags(self.flags);
            if self.flags & libc::O_TRUNC != 0 {
                world.storage.touch(call, &file.inode);
            }
        }
        Ok(Outcome::descriptor(descriptor))
    }
}
