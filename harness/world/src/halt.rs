//! The reasons why a world cannot go on. None of them says anything about its programs.

use std::fmt;
use std::io;
use std::time::Duration;

use nix::errno::Errno;
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// A reason why a world cannot go on.
#[derive(Debug, Error)]
pub enum Halt {
    /// A program needs something that the world does not have.
    #[error("{place} uses {what}, which the simulation does not support")]
    Unsupported {
        /// The thread.
        place: Place,
        /// A system call, or one form of it.
        what: String,
    },
    /// A thread does not stop, so no other can run.
    #[error(
        "{place} has run for {} s without a system call, last at {address}; either nothing ends its loop, or \
         it computes for too long",
        limit.as_secs()
    )]
    Spinning {
        /// The thread.
        place: Place,
        /// The time for which it was let run.
        limit: Duration,
        /// The file and offset of its instruction.
        address: String,
    },
    /// A thread waits for something that the world does not know of.
    #[error("{place} waits in the kernel in `{call}`, which the simulation does not support in this form")]
    Sleeping {
        /// The thread.
        place: Place,
        /// The system call.
        call: String,
    },
    /// A process of the world has ended while it was standing still.
    #[error("{0} was killed from outside the simulation; the machine may have run out of memory (`dmesg` tells)")]
    Killed(Place),
    /// Nothing can ever happen again.
    #[error("all threads wait for ever, those of the harness too; this is a bug in grudge")]
    Deadlock,
    /// The kernel has refused something that the world needs.
    #[error("the simulation cannot {step}: {cause}")]
    Failed {
        /// What was tried.
        step: &'static str,
        /// The error.
        cause: io::Error,
    },
}

impl Halt {
    /// Returns the conversion of the errors of a step.
    pub(crate) fn at<E: Into<io::Error>>(step: &'static str) -> impl FnOnce(E) -> Halt {
        move |cause| Halt::Failed { step, cause: cause.into() }
    }

    /// Returns true if the process that a step was about no longer exists.
    pub(crate) fn is_about_lost_process(&self) -> bool {
        matches!(self, Halt::Failed { cause, .. } if cause.raw_os_error() == Some(Errno::ESRCH as i32))
    }
}

/// A thread at some time.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Place {
    /// `n1`, `clients` or `harness`.
    pub machine: String,
    /// The name of the thread, which begins as that of its program.
    pub thread: String,
    /// The seconds since the beginning of the history; absent before that.
    pub time: Option<f64>,
}

impl fmt::Display for Place {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "thread `{}` of {}", self.thread.escape_debug(), self.machine)?;
        match self.time {
            Some(time) => write!(f, " (at {time:.6} s)"),
            None => f.write_str(" (while the cluster starts)"),
        }
    }
}
