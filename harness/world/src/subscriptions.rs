//! The eventfds in which the harness counts events.

use std::rc::{Rc, Weak};

use crate::descriptor::{Description, Kind};
use crate::net::Host;
use crate::scheduler::Scheduler;
use crate::storage::{Activity, Inode};

#[derive(Default)]
pub(crate) struct Subscriptions(Vec<Subscription>);

struct Subscription {
    subject: Subject,
    /// It ends when this is closed.
    counter: Weak<Description>,
}

pub(crate) enum Subject {
    Writes(Vec<Rc<Inode>>),
    Connections(Host),
    HeldCalls,
}

impl Subscriptions {
    pub(crate) fn add(&mut self, subject: Subject, counter: &Rc<Description>) {
        self.0.push(Subscription { subject, counter: Rc::downgrade(counter) });
    }

    /// Counts the events of a step: the nodes that have got a connection, and what has happened to files.
    pub(crate) fn publish(&mut self, scheduler: &mut Scheduler, connected: &[Host], files: &Activity) {
        if connected.is_empty() && files.written.is_empty() && files.held_calls == 0 {
            return;
        }

        self.0.retain(|subscription| subscription.counter.strong_count() > 0);
        for Subscription { subject, counter } in &self.0 {
            let count = subject.count(connected, files) as u64;
            let counter = counter.upgrade().expect("those that were closed are gone");
            let Kind::Counter { value, .. } = &counter.kind else { continue };

            // The harness has been told of a counter that it has not read yet.
            if count > 0 && value.replace(value.get() + count) == 0 {
                scheduler.notify(counter.source());
            }
        }
    }
}

impl Subject {
    fn count(&self, connected: &[Host], files: &Activity) -> usize {
        match self {
            Subject::Connections(node) => connected.iter().filter(|host| *host == node).count(),
            Subject::HeldCalls => files.held_calls,
            Subject::Writes(watched) => {
                files.written.iter().filter(|it| watched.iter().any(|file| Rc::ptr_eq(file, it))).count()
            }
        }
    }
}
