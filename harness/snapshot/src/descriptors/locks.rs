//! Locks on files, as proc_pid_fdinfo(5) lists them.

use std::os::fd::OwnedFd;

use anyhow::{Context, Result, bail};
use nix::errno::Errno;
use nix::fcntl::{FcntlArg, fcntl};
use nix::libc;
use syscalls::Sysno;

use crate::batch::Batch;

#[derive(Clone, Copy)]
pub(super) struct Lock {
    kind: Kind,
    is_exclusive: bool,
    start: i64,
    /// 0 for all bytes from its start on.
    length: i64,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// That of flock(2).
    WholeFile,
    /// The two of fcntl_locking(2).
    OfDescription,
    OfProcess,
}

impl Lock {
    /// Parses a line such as `1: POSIX  ADVISORY  WRITE 12 08:01:345 0 EOF`.
    pub(super) fn parse(line: &str) -> Result<Lock> {
        let [_, kind, _, access, _, _, first, last] = line.split_whitespace().collect::<Vec<_>>()[..] else {
            bail!("the kernel describes a lock in an unknown way: {line}");
        };

        let kind = match kind {
            "FLOCK" => Kind::WholeFile,
            "OFDLCK" => Kind::OfDescription,
            "POSIX" => Kind::OfProcess,
            _ => bail!("it has a lease on a file"),
        };

        let start = first.parse()?;
        let length = last.parse().map_or(0, |last: i64| last - start + 1);
        Ok(Lock { kind, is_exclusive: access == "WRITE", start, length })
    }

    pub(super) fn is_of_process(&self) -> bool {
        self.kind == Kind::OfProcess
    }

    fn access(self) -> i16 {
        (if self.is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK }) as i16
    }

    /// Takes one that belongs to a description.
    pub(super) fn take(self, description: &OwnedFd) -> Result<()> {
        let taken = if self.kind == Kind::WholeFile {
            let access = if self.is_exclusive { libc::LOCK_EX } else { libc::LOCK_SH };
            let descriptor = std::os::fd::AsRawFd::as_raw_fd(description);

            // SAFETY: the call takes no pointer.
            Errno::result(unsafe { libc::flock(descriptor, access | libc::LOCK_NB) })
        } else {
            let range =
                libc::flock { l_type: self.access(), l_whence: 0, l_start: self.start, l_len: self.length, l_pid: 0 };
            fcntl(description, FcntlArg::F_OFD_SETLK(&range))
        };
        taken.map(drop).context("cannot lock a file again")
    }

    /// Lets a process take one of its own.
    pub(super) fn take_in(self, batch: &mut Batch, descriptor: u64) {
        let range = batch.words(&[self.access() as u64, self.start as u64, self.length as u64, 0]);
        batch.call(Sysno::fcntl, &[descriptor, libc::F_SETLK as u64, range]);
    }
}
