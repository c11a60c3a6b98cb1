//! The threads that wait in open(2) for the other end of a named pipe (fifo(7)).
//!
//! The kernel counts such a thread as a reader or a writer already. So the world holds that end for it meanwhile.

use std::fs::File;
use std::io::Read;
use std::os::fd::OwnedFd;

use grudge_linux::files::reopened;
use nix::errno::Errno;
use nix::fcntl::{OFlag, open};
use nix::libc;
use nix::sys::stat::{Mode, fstat};

use crate::process::ThreadId;

/// A named pipe.
pub(crate) struct NamedPipe {
    /// It is open as a path, and so is none of the ends.
    place: OwnedFd,
    /// Its device and its inode.
    id: (u64, u64),
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum PipeEnd {
    Reading,
    Writing,
}

/// A thread in such a call.
pub(super) struct Opener {
    pub thread: ThreadId,
    pipe: (u64, u64),
    end: PipeEnd,
    _held: File,
    /// Set once the other end was open, even if it no longer is.
    pub is_met: bool,
}

impl NamedPipe {
    /// Returns none if the file is of another type.
    pub(crate) fn of(place: OwnedFd) -> Option<NamedPipe> {
        let stat = fstat(&place).ok().filter(|stat| stat.st_mode & libc::S_IFMT == libc::S_IFIFO)?;
        Some(NamedPipe { place, id: (stat.st_dev, stat.st_ino) })
    }

    fn open(&self, access: OFlag) -> Result<File, Errno> {
        open(&reopened(&self.place), access | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC, Mode::empty()).map(File::from)
    }

    /// Opens both ends. While they are open, the kernel lets no thread wait for either.
    pub(crate) fn open_both_ends(&self) -> Result<File, Errno> {
        self.open(OFlag::O_RDWR)
    }
}

impl Opener {
    pub(super) fn new(thread: ThreadId, pipe: &NamedPipe, end: PipeEnd) -> Result<Opener, Errno> {
        let (held, is_met) = match end {
            PipeEnd::Reading => {
                // An empty pipe without a writer is at its end, and one with a writer would make its reader wait.
                let mut reader = pipe.open(OFlag::O_RDONLY)?;
                let has_bytes = rustix::io::ioctl_fionread(&reader).is_ok_and(|count| count > 0);
                let has_writer = has_bytes || reader.read(&mut [0]).is_err();
                (reader, has_writer)
            }
            PipeEnd::Writing => match pipe.open(OFlag::O_WRONLY) {
                Err(Errno::ENXIO) => {
                    let _reader = pipe.open(OFlag::O_RDONLY)?;
                    (pipe.open(OFlag::O_WRONLY)?, false)
                }
                writer => (writer?, true),
            },
        };
        Ok(Opener { thread, pipe: pipe.id, end, _held: held, is_met })
    }

    /// Returns true if it still waits for this end of a pipe.
    pub(super) fn waits_for(&self, pipe: &NamedPipe, other: PipeEnd) -> bool {
        !self.is_met && self.pipe == pipe.id && self.end != other
    }
}
