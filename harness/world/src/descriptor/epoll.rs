//! The lists of an instance of epoll(7).

use std::collections::VecDeque;
use std::rc::{Rc, Weak};

use nix::errno::Errno;
use nix::libc;
use rustc_hash::FxHashMap;

use super::{Description, events};
use crate::abi::Fd;
use crate::arch::EpollEvent;
use crate::wait::Source;

/// A descriptor with the description that it had when it was added.
type Key = (Fd, Source);

#[derive(Default)]
pub(crate) struct Epoll {
    items: FxHashMap<Key, Item>,
    /// The items that have changed since they were last seen without an event, oldest first.
    marked: VecDeque<Key>,
    /// Whether it was waited on by code that can make [quick polls](crate::tracee::quick_poll); none before the first wait.
    has_quick_polls: Option<bool>,
}

/// What a program wants to know of a description.
#[derive(Clone, Copy)]
pub(crate) struct Interest {
    /// Events and flags.
    pub events: u32,
    pub data: u64,
}

struct Item {
    target: Weak<Description>,
    /// None after the event of `EPOLLONESHOT`.
    interest: Option<Interest>,
    is_marked: bool,
}

impl Item {
    fn events(&self, readiness: &impl Fn(&Description) -> u32) -> u32 {
        let Some((target, interest)) = self.target.upgrade().zip(self.interest) else { return 0 };
        readiness(&target) & (interest.events | events::ALWAYS)
    }
}

impl Epoll {
    pub(crate) fn add(&mut self, descriptor: Fd, target: &Rc<Description>, interest: Interest) -> Result<(), Errno> {
        let key = (descriptor, target.source());
        if self.items.contains_key(&key) {
            return Err(Errno::EEXIST);
        }

        self.items.insert(key, Item { target: Rc::downgrade(target), interest: Some(interest), is_marked: false });
        Ok(())
    }

    pub(crate) fn change(&mut self, descriptor: Fd, source: Source, interest: Interest) -> Result<(), Errno> {
        self.items.get_mut(&(descriptor, source)).ok_or(Errno::ENOENT)?.interest = Some(interest);
        Ok(())
    }

    pub(crate) fn remove(&mut self, descriptor: Fd, source: Source) -> Result<(), Errno> {
        if self.items.remove(&(descriptor, source)).ok_or(Errno::ENOENT)?.is_marked {
            self.marked.retain(|key| *key != (descriptor, source));
        }
        Ok(())
    }

    /// Returns true if it contains another instance, directly or not.
    pub(crate) fn contains(&self, other: Source) -> bool {
        let mut targets = self.items.values().filter_map(|item| item.target.upgrade());
        targets.any(|it| it.source() == other || it.epoll().is_some_and(|inner| inner.borrow().contains(other)))
    }

    /// Notes that an item may have an event. Returns false if there is no such item.
    pub(crate) fn mark(&mut self, descriptor: Fd, source: Source) -> bool {
        let Some(item) = self.items.get_mut(&(descriptor, source)) else { return false };
        if !std::mem::replace(&mut item.is_marked, true) {
            self.marked.push_back((descriptor, source));
        }
        true
    }

    /// Notes a wait by code that can make quick polls, or by other code.
    pub(crate) fn note_wait(&mut self, can_be_quick: bool) {
        *self.has_quick_polls.get_or_insert(false) |= can_be_quick;
    }

    /// Returns true if a quick poll could miss an event. `is_stale` says that changes of streams have not been marked yet.
    pub(crate) fn must_see_polls(&mut self, is_stale: bool, readiness: impl Fn(&Description) -> u32) -> bool {
        if self.has_quick_polls == Some(false) {
            return false;
        }

        // Each call has three stops while polls are seen, and a program that starts may not look at its items for long.
        while let Some(key) = self.marked.front() {
            let item = self.items.get_mut(key).expect("an item that is removed loses its mark");
            if item.events(&readiness) != 0 {
                return true;
            }

            item.is_marked = false;
            self.marked.pop_front();
        }
        is_stale
    }

    pub(crate) fn has_event(&mut self, readiness: impl Fn(&Description) -> u32) -> bool {
        self.marked.iter().any(|key| self.items[key].events(&readiness) != 0)
    }

    /// Takes at most so many events.
    pub(crate) fn take(&mut self, most: usize, readiness: impl Fn(&Description) -> u32) -> Vec<EpollEvent> {
        let mut taken = Vec::new();
        for _ in 0..self.marked.len() {
            if taken.len() == most {
                break;
            }

            let key = self.marked.pop_front().expect("so many were marked");
            let item = self.items.get_mut(&key).expect("an item that is removed loses its mark");
            item.is_marked = false;

            let events = item.events(&readiness);
            if events == 0 {
                continue;
            }

            let interest = item.interest.expect("an item without an interest has no events");
            taken.push(EpollEvent::new(events, interest.data));

            if interest.events & libc::EPOLLONESHOT as u32 != 0 {
                item.interest = None;
            } else if interest.events & libc::EPOLLET as u32 == 0 {
                // A level is reported for as long as it lasts, after the others.
                item.is_marked = true;
                self.marked.push_back(key);
            }
        }
        taken
    }
}
