//! The queues of futex(2). Waiters are woken in the order in which they came.

use rustc_hash::FxHashMap;

use crate::abi::Pointer;
use crate::machine::MachineId;
use crate::process::{ProcessId, Processes, ThreadId};
use crate::scheduler::Scheduler;
use crate::tracee::{Mapping, SMALLEST_PAGE_BYTES, Tracee};

/// The bits of a wait or a wake that matches all others.
pub(crate) const ANY_BITS: u32 = u32::MAX;

/// All waiters. A thread is in at most one queue.
#[derive(Default)]
pub(crate) struct Futexes {
    queues: FxHashMap<QueueId, Vec<Waiter>>,
    places: FxHashMap<ThreadId, QueueId>,
}

/// The waiters of one machine for words at one offset of a page, which a word has wherever it is mapped.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
struct QueueId {
    machine: MachineId,
    offset: u64,
}

/// A futex, as one process names it.
#[derive(Clone, Copy)]
pub(crate) struct Word {
    pub machine: MachineId,
    pub process: ProcessId,
    /// A thread of that process.
    pub tracee: Tracee,
    pub pointer: Pointer<u32>,
    /// Set unless it is private to that process.
    pub may_be_shared: bool,
}

#[derive(Clone, Copy)]
pub(crate) struct Waiter {
    pub thread: ThreadId,
    pub word: Word,
    pub bits: u32,
    pub expected: u32,
}

impl Word {
    fn queue(&self) -> QueueId {
        QueueId { machine: self.machine, offset: self.pointer.address() % SMALLEST_PAGE_BYTES }
    }

    fn is(&self, other: &Word) -> bool {
        if self.process == other.process && self.pointer.address() == other.pointer.address() {
            return true;
        }
        if !self.may_be_shared || !other.may_be_shared {
            return false;
        }

        let Some(own) = self.shared_mapping() else { return false };
        other.shared_mapping().is_some_and(|others| own.has_place_of(&others))
    }

    fn shared_mapping(&self) -> Option<Mapping> {
        self.tracee.mapping_at(self.pointer.address()).filter(|mapping| mapping.is_shared)
    }
}

impl Futexes {
    pub(crate) fn enqueue(&mut self, waiter: Waiter) {
        let queue = waiter.word.queue();
        let earlier = self.places.insert(waiter.thread, queue);
        assert!(earlier.is_none(), "a thread waits for one futex at a time");

        self.queues.entry(queue).or_default().push(waiter);
    }

    pub(crate) fn is_queued(&self, thread: ThreadId) -> bool {
        self.places.contains_key(&thread)
    }

    /// Takes a thread out of its queue, if it is in one.
    pub(crate) fn leave(&mut self, thread: ThreadId) {
        let Some(queue) = self.places.remove(&thread) else { return };
        self.queues.get_mut(&queue).expect("a queue is never removed").retain(|waiter| waiter.thread != thread);
    }

    /// Returns the first so many waiters for a word that have one of these bits.
    fn waiters(&self, processes: &Processes, word: Word, bits: u32, most: i32) -> Vec<Waiter> {
        let mut waiters = Vec::new();
        let mut left = most;

        for waiter in self.queues.get(&word.queue()).into_iter().flatten() {
            if left <= 0 {
                break;
            }
            if waiter.bits & bits == 0 || !waiter.word.is(&word) {
                continue;
            }

            // A stopped thread has left its queue on Linux, and would use up a wake that is meant for another process.
            left -= i32::from(!processes.process(waiter.word.process).is_stopped());
            waiters.push(*waiter);
        }
        waiters
    }

    /// Wakes at most so many waiters for a word that have one of these bits, and returns their number.
    pub(crate) fn wake(
        &mut self,
        scheduler: &mut Scheduler,
        processes: &Processes,
        word: Word,
        bits: u32,
        most: i32,
    ) -> usize {
        let waiters = self.waiters(processes, word, bits, most);
        for waiter in &waiters {
            self.leave(waiter.thread);
            scheduler.wake(waiter.thread);
        }
        waiters.len()
    }

    /// Lets at most so many waiters wait for another word, and returns their number.
    pub(crate) fn requeue(&mut self, processes: &Processes, from: Word, to: Word, most: i32) -> usize {
        let waiters = self.waiters(processes, from, ANY_BITS, most);
        for waiter in &waiters {
            let word = if waiter.word.process == to.process { Word { pointer: to.pointer, ..waiter.word } } else { to };
            self.leave(waiter.thread);
            self.enqueue(Waiter { word, ..*waiter });
        }
        waiters.len()
    }

    /// Wakes the waiters whose words the kernel has changed at the end of a thread: those who join it, and those who want
    /// a robust mutex that it has held. Both wait as if the word were shared.
    pub(crate) fn wake_changed(&mut self, scheduler: &mut Scheduler, machine: MachineId) {
        let queues = self.queues.iter().filter(|(queue, _)| queue.machine == machine);
        let waiters = queues.flat_map(|(_, waiters)| waiters).filter(|waiter| waiter.word.may_be_shared);

        let changed = waiters.filter(|waiter| waiter.word.tracee.read(waiter.word.pointer) != Ok(waiter.expected));
        let mut threads: Vec<ThreadId> = changed.map(|waiter| waiter.thread).collect();
        threads.sort_unstable();

        for thread in threads {
            self.leave(thread);
            scheduler.wake(thread);
        }
    }
}
