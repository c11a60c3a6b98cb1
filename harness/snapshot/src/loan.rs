//! The way in which a process that is being made gets descriptors: it takes them from its tracer (pidfd_getfd(2)).

use std::os::fd::{AsFd, AsRawFd};

use nix::libc;
use syscalls::Sysno;

use crate::batch::Batch;

/// The number that a process gets for a descriptor while it has no other but its [`Lender`].
pub(crate) const FIRST_DESCRIPTOR: u64 = 0;

/// The descriptor by which each new process refers to the tracer. Its number is above all that are to be restored, and
/// leaves one free.
#[derive(Clone, Copy)]
pub(crate) struct Lender(pub u64);

impl Lender {
    /// Closes all descriptors of the first process, and gives it this one. The others inherit that.
    pub(crate) fn introduce(self, batch: &mut Batch) {
        batch.call(Sysno::close_range, &[0, u32::MAX.into()]);
        batch.call(Sysno::pidfd_open, &[std::process::id().into()]);
        batch.call(Sysno::dup3, &[FIRST_DESCRIPTOR, self.0, libc::O_CLOEXEC as u64]);
        batch.call(Sysno::close, &[FIRST_DESCRIPTOR]);
    }

    /// Lets the process take a descriptor of the tracer, under its lowest free number.
    pub(crate) fn give(self, batch: &mut Batch, descriptor: impl AsFd) {
        batch.call(Sysno::pidfd_getfd, &[self.0, descriptor.as_fd().as_raw_fd() as u64]);
    }

    /// Lets it have one as [`FIRST_DESCRIPTOR`] for the calls that `add_calls` adds.
    pub(crate) fn lend(self, batch: &mut Batch, descriptor: impl AsFd, add_calls: impl FnOnce(&mut Batch)) {
        self.give(batch, descriptor);
        add_calls(batch);
        batch.call(Sysno::close, &[FIRST_DESCRIPTOR]);
    }

    /// Lets it make a call whose first argument is such a descriptor.
    pub(crate) fn call_with(self, batch: &mut Batch, descriptor: impl AsFd, call: Sysno) {
        self.lend(batch, descriptor, |batch| {
            batch.call(call, &[FIRST_DESCRIPTOR]);
        });
    }
}
