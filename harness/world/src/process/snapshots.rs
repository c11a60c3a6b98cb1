//! What a snapshot has to know of processes, and what a restore changes about them.

use super::family::namespace_inode_of;
use super::{Processes, Thread};
use crate::halt::Halt;

impl Processes {
    /// Fails if a process is in the middle of something whose state the kernel does not show.
    pub(crate) fn check_rest(&self) -> Result<(), &'static str> {
        if self.all().any(|process| process.postponed.is_some()) {
            return Err("a container is about to end");
        }
        if self.all().any(|process| process.vfork_parent.is_some()) {
            return Err("a program is about to be started");
        }
        if self.threads.values().any(Thread::is_spinning) {
            return Err("a thread is spinning");
        }
        if self.threads.values().any(Thread::has_deferred_signal) {
            return Err("a thread is about to get a signal");
        }
        Ok(())
    }

    /// Notes that all are made anew: in other PID namespaces, and without breakpoints of the processor.
    pub(crate) fn note_restore(&mut self) -> Result<(), Halt> {
        for process in self.processes.values_mut() {
            process.namespace_inode = namespace_inode_of(process.pid)?;
        }
        for thread in self.threads.values_mut() {
            thread.known_loops = 0;
        }
        Ok(())
    }
}
