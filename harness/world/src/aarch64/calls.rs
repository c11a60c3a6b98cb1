//! The calls of arm64. It has only the [common ones](crate::calls::evaluate), and none of their older forms.

use nix::errno::Errno;
use syscalls::Sysno;

use crate::calls::{Call, CallError, CallResult, Subject};
use crate::tracee::{CallRegisters, Registers};
use crate::world::World;

/// fstatat(2), whose name differs between architectures.
pub(crate) const STAT_AT: Sysno = Sysno::fstatat;

/// All calls that make a thread or a process.
pub(crate) const FORKS: &[Sysno] = &[Sysno::clone];

/// The calls that the filter lets pass, beside the common ones.
pub(crate) const UNSEEN: &[Sysno] = &[];

/// Turns a [quick poll](crate::tracee::quick_poll) into a call that the filter does not answer. Only the kernel's note of its
/// number changes, and no register of the program.
pub(crate) fn as_visible_poll(poll: Registers) -> Registers {
    poll.with_call(Sysno::epoll_pwait2, poll.arguments())
}

/// Returns a call at the filter as its program has made it.
pub(crate) fn as_made(call: Registers) -> Registers {
    let is_poll = call.x[8] == Sysno::epoll_pwait.id() as u64;
    if is_poll { call.with_call(Sysno::epoll_pwait, call.arguments()) } else { call }
}

/// Evaluates a call that the common table does not have.
pub(crate) fn evaluate(_: &mut World, call: &mut Call) -> CallResult {
    match call.undecoded().0 {
        // Linux has removed these.
        Sysno::lookup_dcookie | Sysno::nfsservctl => Err(Errno::ENOSYS.into()),

        // Only 32-bit programs have the calls with these numbers.
        number if (Sysno::clock_gettime64..=Sysno::sched_rr_get_interval_time64).contains(&number) => {
            Err(Errno::ENOSYS.into())
        }

        unknown => Err(CallError::Unsupported(format!("the system call `{unknown}`"))),
    }
}

/// Says what a call is about that the common table does not know.
pub(crate) fn subject_of(_: &Call) -> Subject {
    Subject::Nothing
}
