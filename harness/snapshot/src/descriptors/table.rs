//! The descriptors of one process.

use std::fs::{self, File};
use std::os::fd::{AsFd, AsRawFd, OwnedFd, RawFd};

use anyhow::{Context, Result};
use nix::errno::Errno;
use nix::libc;
use nix::unistd::Pid;
use rustix::process::{PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};
use syscalls::Sysno;

use super::locks::Lock;
use super::{DescriptionId, Info, NewDescriptions};
use crate::batch::Batch;
use crate::loan::Lender;

/// Its entries, by ascending numbers.
pub(crate) struct Table(Vec<Entry>);

struct Entry {
    number: RawFd,
    description: DescriptionId,
    closes_on_exec: bool,
    /// Those that the process has taken through it.
    locks: Vec<Lock>,
}

/// Returns the numbers of the descriptors of a process, in ascending order.
pub(crate) fn numbers_of(pid: Pid) -> Result<Vec<RawFd>> {
    let folder = format!("/proc/{pid}/fd");
    let mut numbers: Vec<RawFd> = crate::pids::numbers_in(&folder)?.collect();

    // A process that lists its own has had one more for that.
    numbers.retain(|number| fs::symlink_metadata(format!("{folder}/{number}")).is_ok());
    numbers.sort_unstable();
    Ok(numbers)
}

impl Table {
    /// Reads these entries. `describe` gets a copy of each.
    pub(crate) fn read(
        pid: Pid,
        numbers: &[RawFd],
        mut describe: impl FnMut(OwnedFd, &Info) -> Result<DescriptionId>,
    ) -> Result<Table> {
        let process = rustix::process::Pid::from_raw(pid.as_raw()).context("no process has the id 0")?;
        let process = pidfd_open(process, PidfdFlags::empty())?;

        let mut entries = Vec::new();
        for &number in numbers {
            let info = Info(fs::read_to_string(format!("/proc/{pid}/fdinfo/{number}"))?);
            entries.push(Entry {
                number,
                description: describe(pidfd_getfd(&process, number, PidfdGetfdFlags::empty())?, &info)?,
                closes_on_exec: info.flags()? & libc::O_CLOEXEC != 0,
                locks: info.locks()?.into_iter().filter(Lock::is_of_process).collect(),
            });
        }
        Ok(Table(entries))
    }

    /// Returns the number above all of its own.
    pub(crate) fn end(&self) -> u64 {
        self.0.last().map_or(0, |last| last.number as u64 + 1)
    }

    /// Gives it to a process that has no descriptor but its lender.
    /// Returns the lowest number that is free afterwards.
    pub(crate) fn restore(&self, batch: &mut Batch, lender: Lender, descriptions: &NewDescriptions) -> u64 {
        let mut lowest_free = 0;
        for entry in &self.0 {
            let number = entry.number as u64;
            lender.give(batch, descriptions.get(entry.description));

            if number == lowest_free {
                lowest_free += 1;
            } else {
                batch.call(Sysno::dup3, &[lowest_free, number]);
                batch.call(Sysno::close, &[lowest_free]);
            }
            batch.call(Sysno::fcntl, &[number, libc::F_SETFD as u64, entry.closes_on_exec.into()]);
        }

        // Closing any descriptor of a file would have released these.
        for entry in &self.0 {
            entry.locks.iter().for_each(|lock| lock.take_in(batch, entry.number as u64));
        }
        lowest_free
    }

    /// Restores the entries of the calling process, whose owners go on using them.
    pub(crate) fn restore_own(&self, descriptions: &NewDescriptions) -> Result<()> {
        self.0.iter().try_for_each(|entry| entry.replace_by(descriptions.get(entry.description)))
    }

    /// Lets the calling process let go of the files and locks of its entries, but not of their numbers.
    pub(crate) fn release_own(&self) -> Result<()> {
        let nothing = File::open("/dev/null")?;
        self.0.iter().try_for_each(|entry| entry.replace_by(&nothing))
    }
}

impl Entry {
    fn replace_by(&self, new: impl AsFd) -> Result<()> {
        let flags = if self.closes_on_exec { libc::O_CLOEXEC } else { 0 };

        // SAFETY: the number stays open, so its owner can still use it and close it.
        Errno::result(unsafe { libc::dup3(new.as_fd().as_raw_fd(), self.number, flags) })?;
        Ok(())
    }
}
