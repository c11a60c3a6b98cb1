//! The last reads of a run. Each node has to answer each of them once, so the workers of a node share them.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use super::Worker;

/// Hands the last reads of each node to its workers, the most important first, as far as the node's speed allows.
pub(crate) struct SharedReads<T> {
    nodes: usize,
    /// The time after a node's first answer in which further reads begin there.
    time: Duration,
    backlogs: BTreeMap<usize, Backlog<T>>,
    /// The read that each worker has begun and not finished.
    begun: BTreeMap<Worker, T>,
}

/// The reads that no worker of a node has begun.
struct Backlog<T> {
    reads: VecDeque<T>,
    deadline: Option<Duration>,
}

impl<T> SharedReads<T> {
    pub(crate) fn new(nodes: usize, time: Duration) -> SharedReads<T> {
        SharedReads { nodes, time, backlogs: BTreeMap::new(), begun: BTreeMap::new() }
    }

    /// Creates reads of which none may be left out, because an earlier, stale one would then be the last of its key.
    pub(crate) fn without_deadline(nodes: usize) -> SharedReads<T> {
        SharedReads::new(nodes, Duration::MAX)
    }

    /// Returns the read that a worker has to make, if any is left. `plan` lists the reads of a node.
    ///
    /// A worker keeps its read until that is finished, even after the deadline, so that a key which stays unreadable
    /// shows as a failure to recover.
    pub(crate) fn next(&mut self, now: Duration, worker: Worker, plan: impl FnOnce() -> Vec<T>) -> Option<&T> {
        if !self.begun.contains_key(&worker) {
            let backlog = self.backlogs.entry(worker.0 % self.nodes);
            let backlog = backlog.or_insert_with(|| Backlog { reads: plan().into(), deadline: None });
            if backlog.deadline.is_some_and(|deadline| now >= deadline) {
                return None;
            }

            let read = backlog.reads.pop_front()?;
            self.begun.insert(worker, read);
        }
        self.begun.get(&worker)
    }

    /// Ends the read of a worker and returns it, if it has one.
    pub(crate) fn finish(&mut self, now: Duration, worker: Worker) -> Option<T> {
        let read = self.begun.remove(&worker)?;
        let backlog = self.backlogs.get_mut(&(worker.0 % self.nodes))?;
        backlog.deadline.get_or_insert(now.saturating_add(self.time));
        Some(read)
    }

    /// Takes the read of a worker back, so that the next worker of its node makes it.
    pub(crate) fn take_back(&mut self, worker: Worker) {
        if let Some(backlog) = self.backlogs.get_mut(&(worker.0 % self.nodes))
            && let Some(read) = self.begun.remove(&worker)
        {
            backlog.reads.push_front(read);
        }
    }

    /// Lets a worker go on with the first part of its read, if `split` returns two. The second is next at its node.
    pub(crate) fn split(&mut self, worker: Worker, split: impl FnOnce(&T) -> Option<[T; 2]>) {
        if let Some(read) = self.begun.get_mut(&worker)
            && let Some(backlog) = self.backlogs.get_mut(&(worker.0 % self.nodes))
            && let Some([first, second]) = split(read)
        {
            *read = first;
            backlog.reads.push_front(second);
        }
    }

    /// Returns the read of a worker, and those that nobody has begun at its node.
    pub(crate) fn unfinished(&self, worker: Worker) -> impl Iterator<Item = &T> {
        let backlog = self.backlogs.get(&(worker.0 % self.nodes));
        self.begun.get(&worker).into_iter().chain(backlog.into_iter().flat_map(|backlog| &backlog.reads))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_node_gets_fewer_reads_but_has_to_answer_those_that_were_begun() {
        let second = Duration::from_secs;
        let mut reads = SharedReads::new(2, second(10));
        let next = |reads: &mut SharedReads<u32>, now, worker| {
            reads.next(second(now), Worker(worker), || vec![1, 2, 3, 4]).copied()
        };
        assert_eq!([0, 1, 2].map(|worker| next(&mut reads, 0, worker)), [Some(1), Some(1), Some(2)]);

        // The time counts from the first answer of the node.
        reads.finish(second(20), Worker(0));
        assert_eq!(next(&mut reads, 20, 0), Some(3));

        reads.finish(second(30), Worker(0));
        reads.finish(second(30), Worker(1));
        assert_eq!([0, 1, 2].map(|worker| next(&mut reads, 30, worker)), [None, Some(2), Some(2)]);
    }
}
