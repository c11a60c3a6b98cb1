//! System calls. The [`table`] decodes each and says what becomes of it, and the other files have the handlers.
//!
//! A handler takes the parts of the world that it needs, the [`Call`], and typed arguments. It takes the whole world if
//! it needs many parts, as one does that may have to [learn a descriptor](crate::World::description).
//!
//! A handler may be called several times for one call, once after each wake. What it must remember between them is in
//! the [`CallState`].

pub(crate) mod arguments;
pub(crate) mod attributes;
mod call;
mod clocks;
pub(crate) mod descriptors;
mod disk;
mod files;
mod futexes;
pub(crate) mod links;
mod listing;
mod machine;
mod mappings;
pub(crate) mod named_pipes;
pub(crate) mod names;
pub(crate) mod opening;
pub(crate) mod polling;
pub(crate) mod processes;
mod scheduling;
pub(crate) mod signals;
mod socket_options;
mod sockets;
mod system_v;
mod table;
mod timers;
mod transfer;

use nix::errno::Errno;
use syscalls::Sysno;

use crate::abi::Fd;
use crate::halt::Halt;
use crate::limitations::Treatment;
use crate::tracee::Stuck;
use crate::wait::Wait;
pub(crate) use call::{Call, CallState};
pub(crate) use table::{Subject, evaluate, is_at, subject_of};

/// The end of one evaluation of a call.
#[derive(Clone, Copy)]
pub(crate) enum Outcome {
    /// The kernel makes it, and will not wait.
    Pass,
    Return(i64),
    /// It returns this, having found nothing to do. A thread that does only that is slowed down.
    Idle(i64),
    /// It returns 0 in the same way, and ends the turn of its thread.
    Yield,
    Wait(Wait),
    /// The thread makes it again.
    Repeat,
}

pub(crate) enum CallError {
    /// The call fails.
    Errno(Errno),
    /// It fails with this error although Linux would make it, in the hope that its program can do without.
    Refused {
        what: String,
        treatment: Treatment,
        error: Errno,
    },
    /// It needs this, which the world does not have.
    Unsupported(String),
    /// The kernel does not come to its end.
    Stuck(Stuck),
    Halt(Halt),
}

pub(crate) type CallResult = Result<Outcome, CallError>;

impl From<Errno> for CallError {
    fn from(error: Errno) -> CallError {
        CallError::Errno(error)
    }
}

impl From<Halt> for CallError {
    fn from(halt: Halt) -> CallError {
        CallError::Halt(halt)
    }
}

impl CallError {
    pub(crate) fn unsupported(what: &str) -> CallError {
        CallError::Unsupported(what.to_owned())
    }

    /// Refuses something that every Linux has.
    pub(crate) fn refused(what: impl Into<String>, error: Errno) -> CallError {
        CallError::Refused { what: what.into(), treatment: Treatment::Refused, error }
    }

    /// Refuses something as a kernel does that lacks it, or a container that forbids it.
    pub(crate) fn absent(what: impl Into<String>, error: Errno) -> CallError {
        CallError::Refused { what: what.into(), treatment: Treatment::Absent, error }
    }
}

impl Outcome {
    pub(crate) const DONE: Outcome = Outcome::Return(0);

    pub(crate) fn count(count: usize) -> Outcome {
        Outcome::Return(count as i64)
    }

    fn descriptor(descriptor: Fd) -> Outcome {
        Outcome::Return(descriptor.0.into())
    }

    /// Returns that of a call which fails since it has found nothing to do.
    fn idle_error(error: Errno) -> Outcome {
        Outcome::Idle(-(error as i64))
    }
}

pub(crate) fn name_of(number: u64) -> String {
    Sysno::new(number as usize).map_or_else(|| format!("system call {number}"), |call| call.name().to_owned())
}
