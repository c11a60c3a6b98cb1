//! Repeats the last read of a set at a node that has shown fewer elements than another.
//!
//! An addition with an unknown outcome may take effect at any time, also between the last reads of two nodes. Only a read
//! that begins after the element was seen can prove that its node lacks it.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::generator::{Next, Worker};

pub(crate) struct SecondReads {
    /// The number of nodes that are read.
    nodes: usize,
    /// The time for which a worker waits for the answers of the other nodes, which may never come.
    patience: Duration,
    /// The number of elements in each node's answer, by the key of the set.
    sizes: BTreeMap<usize, Vec<usize>>,
    readers: BTreeMap<Worker, Reader>,
}

/// A worker that has made last reads.
#[derive(Default)]
struct Reader {
    /// The sizes that it has seen, by key, as long as it may have to read those sets again.
    sizes: BTreeMap<usize, usize>,
    deadline: Option<Duration>,
}

impl SecondReads {
    pub(crate) fn new(nodes: usize, patience: Duration) -> SecondReads {
        SecondReads { nodes, patience, sizes: BTreeMap::new(), readers: BTreeMap::new() }
    }

    /// Notes the first answer of a worker's node for a set.
    pub(crate) fn record(&mut self, worker: Worker, key: usize, size: usize) {
        self.sizes.entry(key).or_default().push(size);
        self.readers.entry(worker).or_default().sizes.insert(key, size);
    }

    /// Returns the key of a set that a worker has to read again. Each gets one attempt.
    pub(crate) fn next(&mut self, now: Duration, worker: Worker) -> Next<usize> {
        let Some(reader) = self.readers.get_mut(&worker) else { return Next::Done };
        let deadline = *reader.deadline.get_or_insert(now + self.patience);

        while let Some(own) = reader.sizes.first_entry() {
            let all = &self.sizes[own.key()];
            if all.iter().any(|size| size > own.get()) {
                return Next::Op(own.remove_entry().0);
            }
            if all.len() < self.nodes && now < deadline {
                return Next::At(deadline);
            }
            own.remove();
        }
        Next::Done
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: Duration = Duration::from_secs(3);

    /// Returns the reads of two nodes, after the first workers have seen these sizes of set 7.
    fn after(sizes: &[usize]) -> SecondReads {
        let mut reads = SecondReads::new(2, PATIENCE);
        for (worker, size) in sizes.iter().enumerate() {
            reads.record(Worker(worker), 7, *size);
        }
        reads
    }

    #[test]
    fn only_the_node_with_fewer_elements_is_read_again_and_only_once() {
        let mut reads = after(&[19, 25]);
        let next = [0, 0, 1].map(|worker| reads.next(Duration::ZERO, Worker(worker)));
        assert_eq!(next, [Next::Op(7), Next::Done, Next::Done]);
    }

    #[test]
    fn a_node_that_does_not_answer_holds_the_others_up_only_for_a_while() {
        let mut reads = after(&[19]);
        let next = [Duration::ZERO, PATIENCE].map(|now| reads.next(now, Worker(0)));
        assert_eq!(next, [Next::At(PATIENCE), Next::Done]);
    }
}
