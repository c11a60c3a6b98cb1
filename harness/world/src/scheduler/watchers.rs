//! Who waits for which source.

use std::rc::{Rc, Weak};

use super::Scheduler;
use crate::abi::Fd;
use crate::descriptor::Description;
use crate::process::ThreadId;
use crate::wait::Source;

/// Those who wait for one source.
#[derive(Default)]
pub(super) struct Watchers {
    /// They are woken once.
    threads: Vec<ThreadId>,
    epolls: Vec<Membership>,
}

/// An instance of epoll that has a source, and its descriptor there.
#[derive(Clone)]
struct Membership {
    instance: Weak<Description>,
    descriptor: Fd,
}

impl Scheduler {
    /// Lets the next change of a source wake a thread.
    pub(crate) fn watch(&mut self, thread: ThreadId, source: Source) {
        let threads = &mut self.watchers.entry(source).or_default().threads;
        if !threads.contains(&thread) {
            // A source that never changes must not collect all threads that have ever waited for it.
            threads.retain(|other| self.threads.contains_key(other));
            threads.push(thread);
        }
    }

    /// Lets each change of a source mark its descriptor in an instance of epoll.
    pub(crate) fn watch_by_epoll(&mut self, instance: &Rc<Description>, descriptor: Fd, source: Source) {
        let membership = Membership { instance: Rc::downgrade(instance), descriptor };
        self.watchers.entry(source).or_default().epolls.push(membership);
    }

    pub(crate) fn unwatch_by_epoll(&mut self, instance: &Rc<Description>, descriptor: Fd, source: Source) {
        let epolls = &mut self.watchers.entry(source).or_default().epolls;
        epolls.retain(|it| it.instance.as_ptr() != Rc::as_ptr(instance) || it.descriptor != descriptor);
    }

    /// Wakes all who wait for a source, also through epoll.
    pub(crate) fn notify(&mut self, source: Source) {
        let Some(watchers) = self.watchers.get_mut(&source) else { return };
        let threads = std::mem::take(&mut watchers.threads);
        watchers.epolls.retain(|membership| membership.instance.strong_count() > 0);
        let epolls = watchers.epolls.clone();

        for thread in threads {
            self.wake(thread);
        }

        for Membership { instance, descriptor } in epolls {
            let Some(instance) = instance.upgrade() else { continue };
            if instance.epoll().is_some_and(|epoll| epoll.borrow_mut().mark(descriptor, source)) {
                self.notify(instance.source());
            }
        }
    }

    /// Forgets a source that is gone, and takes it out of all instances of epoll.
    pub(crate) fn forget(&mut self, source: Source) {
        let Some(watchers) = self.watchers.remove(&source) else { return };
        for Membership { instance, descriptor } in watchers.epolls {
            if let Some(instance) = instance.upgrade()
                && let Some(epoll) = instance.epoll()
            {
                let _ = epoll.borrow_mut().remove(descriptor, source);
            }
        }
    }
}
