//! Finds processes and threads by the ids that programs know, which depend on their container.

use std::time::Duration;

use nix::unistd::{Pid, getpgid};

use super::{ProcessId, Processes, ThreadId};
use crate::halt::Halt;
use crate::tracee::{Status, Tracee};

impl Processes {
    /// Returns the parent of a process, unless that is the world itself.
    pub(crate) fn parent_of(&self, id: ProcessId) -> Result<Option<ProcessId>, Halt> {
        Ok(self.parent_in(&Tracee(self.process(id).pid).status()?))
    }

    /// Does the same for the process with this status.
    pub(crate) fn parent_in(&self, status: &Status) -> Option<ProcessId> {
        let parent = status.ids("PPid").first().copied().map(Pid::from_raw);
        self.processes.iter().find(|(_, other)| Some(other.pid) == parent).map(|(parent, _)| *parent)
    }

    /// Returns the processes that one of them can see, oldest first.
    pub(crate) fn visible_from(&self, viewer: ProcessId) -> Vec<ProcessId> {
        let container = self.process(viewer).container();
        let visible = self.processes.iter().filter(|(_, process)| process.namespaces.contains(&container));
        visible.map(|(id, _)| *id).collect()
    }

    /// Finds the thread that a process knows by this id.
    pub(crate) fn find_thread(&mut self, viewer: ProcessId, id: i32) -> Option<ThreadId> {
        let depth = self.process(viewer).depth();

        // Mostly it is a process, or a thread of the viewer.
        let visible = self.visible_from(viewer);
        let leaders = visible.iter().map(|process| self.process(*process).threads[0]);
        let all = std::iter::once(&viewer).chain(&visible).flat_map(|process| &self.process(*process).threads);

        let candidates: Vec<ThreadId> = leaders.chain(all.copied()).collect();
        candidates.into_iter().find(|thread| self.thread_mut(*thread).id_at(depth) == Some(id))
    }

    /// Keeps the start of a process that is about to end. The end of an init ends all that is known of its container.
    pub(crate) fn remember_start(&mut self, id: ProcessId, status: &Status) {
        let process = self.process(id);
        let container = process.container();
        let started = process.started;
        let depth = process.depth();

        if process.is_init {
            self.starts_of_ended.retain(|(other, _), _| *other != container);
        } else if let Some(own_id) = status.ids("NSpid").get(depth) {
            self.starts_of_ended.insert((container, *own_id), started);
        }
    }

    /// Returns the start of the zombie that a process knows by this id.
    pub(crate) fn start_of_zombie(&self, viewer: ProcessId, id: i32) -> Option<Duration> {
        self.starts_of_ended.get(&(self.process(viewer).container(), id)).copied()
    }

    /// Returns the processes that a process means by the first argument of kill(2).
    pub(crate) fn named_by(&mut self, viewer: ProcessId, id: i32) -> Vec<ProcessId> {
        if id > 0 {
            return Vec::from_iter(self.find_thread(viewer, id).map(|thread| self.thread(thread).process()));
        }

        let mut visible = self.visible_from(viewer);
        visible.retain(|other| self.is_in_group(*other, viewer, id));
        visible
    }

    /// Returns true if a process is among those that an id of 0 or less names for a viewer.
    fn is_in_group(&self, member: ProcessId, viewer: ProcessId, id: i32) -> bool {
        let process = self.process(member);
        let caller = self.process(viewer);

        match id {
            0 => getpgid(Some(process.pid)) == getpgid(Some(caller.pid)),
            -1 => member != viewer && !(process.is_init && process.container() == caller.container()),
            _ => {
                let Ok(status) = Tracee(process.pid).status() else { return false };
                status.ids("NSpgid").get(caller.depth()) == Some(&id.wrapping_neg())
            }
        }
    }
}
