//! How threads wait, and what wakes them.
//!
//! A wake is only a hint: the call of the thread is evaluated again, and may wait on.

use std::rc::Weak;

use crate::descriptor::{Description, DescriptionId};
use crate::machine::MachineId;
use crate::net::SocketId;
use crate::process::{ProcessId, ThreadId, ThreadState};
use crate::time::Deadline;
use crate::world::{Event, World};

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

/// Those who wait for one source.
#[derive(Default)]
pub(crate) struct Watchers {
    /// They are woken once.
    pub threads: Vec<ThreadId>,
    /// The instances of epoll that have it, and its descriptor there.
    pub epolls: Vec<(Weak<Description>, i32)>,
}

/// The terms on which a call waits. It has named its sources before.
#[derive(Clone, Copy)]
pub(crate) struct Wait {
    pub deadline: Option<Deadline>,
    pub on_signal: OnSignal,
    /// The address of a mask of signals that replaces the thread's own meanwhile; 0 if there is none.
    pub mask: u64,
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
        Wait { deadline, on_signal, mask: 0 }
    }

    /// Returns the wait of a call that is restarted unless it has a time limit.
    pub(crate) fn restartable(deadline: Option<Deadline>) -> Wait {
        Wait::until(deadline, if deadline.is_some() { OnSignal::Fail } else { OnSignal::Restart })
    }
}

impl World {
    /// Lets the next change of a source wake a thread.
    pub(crate) fn watch(&mut self, thread: ThreadId, source: Source) {
        let threads = &mut self.watchers.entry(source).or_default().threads;
        if !threads.contains(&thread) {
            // A source that never changes must not collect all threads that have ever waited for it.
            threads.retain(|other| self.threads.contains_key(other));
            threads.push(thread);
        }
    }

    /// Wakes all who wait for a source, also through epoll.
    pub(crate) fn notify(&mut self, source: Source) {
        let Some(watchers) = self.watchers.get_mut(&source) else { return };
        let threads = std::mem::take(&mut watchers.threads);
        watchers.epolls.retain(|(epoll, _)| epoll.strong_count() > 0);
        let epolls = watchers.epolls.clone();

        for thread in threads {
            self.wake(thread);
        }

        for (epoll, descriptor) in epolls {
            let Some(epoll) = epoll.upgrade() else { continue };
            if epoll.epoll().is_some_and(|list| list.borrow_mut().mark(descriptor, source)) {
                self.notify(epoll.source());
            }
        }
    }

    /// Lets a thread run again if it waits. It may have ended meanwhile.
    pub(crate) fn wake(&mut self, id: ThreadId) {
        if self.threads.get(&id).is_some_and(|thread| thread.state == ThreadState::Waiting) {
            self.make_ready(id);
        }
    }

    /// Takes the running thread off the processor, until it is woken or this time of the world has come.
    pub(crate) fn suspend(&mut self, id: ThreadId, until: Option<std::time::Duration>) {
        let alarm = until.map(|time| self.agenda.add(time, Event::Wake(id)));
        let thread = self.thread_mut(id);
        thread.state = ThreadState::Waiting;
        thread.alarm = alarm;
    }
}
