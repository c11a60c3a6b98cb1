//! What calls wait for, and on which terms.
//!
//! A wake is only a hint: the call of the thread is evaluated again, and may wait on.

use crate::abi::{Pointer, SignalSet};
use crate::descriptor::DescriptionId;
use crate::machine::MachineId;
use crate::net::SocketId;
use crate::process::ProcessId;
use crate::time::Deadline;

/// Something whose changes can be waited for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Source {
    Socket(SocketId),
    Description(DescriptionId),
    /// The pending signals of a process.
    Signals(ProcessId),
    /// The ends of the children of a process.
    Children(ProcessId),
    /// Their stops and continuations.
    StopsOfChildren(ProcessId),
    Disk(MachineId),
}

/// The terms on which a call waits.
#[derive(Clone, Copy)]
pub(crate) struct Wait {
    /// What wakes it. A call with several sources has told the scheduler of them.
    pub source: Option<Source>,
    pub deadline: Option<Deadline>,
    pub on_signal: OnSignal,
    /// Set if the call fails with `EINTR` when its process is stopped and continued, even without a handler (signal(7)).
    pub ends_at_stop: bool,
    /// The signals that are blocked meanwhile; null for the thread's own mask.
    pub mask: Pointer<SignalSet>,
}

/// What a signal with a handler does to a call that waits (signal(7), "Interruption of system calls").
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum OnSignal {
    /// The call is made again if the handler has `SA_RESTART`, and fails otherwise.
    Restart,
    /// It fails with `EINTR`.
    Fail,
    /// The signal waits for the call.
    Defer,
}

impl Wait {
    pub(crate) fn until(deadline: Option<Deadline>, on_signal: OnSignal) -> Wait {
        Wait { source: None, deadline, on_signal, ends_at_stop: false, mask: Pointer::NULL }
    }

    /// Returns the wait of a call that is restarted unless it has a time limit.
    pub(crate) fn restartable(deadline: Option<Deadline>) -> Wait {
        Wait::until(deadline, if deadline.is_some() { OnSignal::Fail } else { OnSignal::Restart })
    }

    /// Lets the next change of a source end it.
    pub(crate) fn on(self, source: Source) -> Wait {
        Wait { source: Some(source), ..self }
    }
}
