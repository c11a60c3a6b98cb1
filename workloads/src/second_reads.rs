//! Repeats the last read of a set at a node that lacks an element which another has shown.
//!
//! An addition with an unknown outcome may take effect at any time, also between the last reads of two nodes. Only a read
//! that begins after the element was seen can prove that its node lacks it.
//!
//! If the ordinary reads of `set` keep failing, its nodes are read one by one. A worker waits an eighth of `--recovery`
//! for the answers of the other nodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use crate::generator::{Next, Worker};

pub(crate) struct SecondReads {
    /// The number of nodes that are read.
    nodes: usize,
    /// The time for which a worker waits for the answers of the other nodes, and for its own second ones.
    patience: Duration,
    answers: BTreeMap<usize, Answers>,
    readers: BTreeMap<Worker, Reader>,
}

/// The first answers of the nodes for one set.
#[derive(Default)]
struct Answers {
    count: usize,
    union: BTreeSet<u64>,
}

/// A worker that has made last reads.
#[derive(Default)]
struct Reader {
    /// The sizes that it has seen, by key, as long as it may have to read those sets again.
    sizes: BTreeMap<usize, usize>,
    /// The key of its second read that has not succeeded yet.
    begun: Option<usize>,
    deadline: Option<Duration>,
}

impl SecondReads {
    pub(crate) fn new(nodes: usize, patience: Duration) -> SecondReads {
        SecondReads { nodes, patience, answers: BTreeMap::new(), readers: BTreeMap::new() }
    }

    /// Notes the first answer of a worker's node for a set.
    pub(crate) fn record(&mut self, worker: Worker, key: usize, elements: BTreeSet<u64>) {
        self.readers.entry(worker).or_default().sizes.insert(key, elements.len());

        let answers = self.answers.entry(key).or_default();
        answers.count += 1;
        answers.union.extend(elements);
    }

    /// Returns the key of a set that a worker has to read again.
    pub(crate) fn next(&mut self, now: Duration, worker: Worker) -> Next<usize> {
        let Some(reader) = self.readers.get_mut(&worker) else { return Next::Done };
        let deadline = *reader.deadline.get_or_insert(now + self.patience);
        let has_time = now < deadline;

        if let Some(key) = reader.begun.filter(|_| has_time) {
            return Next::Op(key);
        }

        // What is known to differ is read after the deadline, too, unless the node has stopped answering.
        let differing = reader.sizes.iter().find(|(key, size)| self.answers[*key].union.len() > **size);
        if let Some((&key, _)) = differing.filter(|_| reader.begun.is_none()) {
            reader.sizes.remove(&key);
            reader.begun = Some(key);
            return Next::Op(key);
        }

        reader.sizes.retain(|key, _| has_time && self.answers[key].count < self.nodes);
        if reader.sizes.is_empty() { Next::Done } else { Next::At(deadline) }
    }

    /// Notes that this read has succeeded.
    pub(crate) fn finish(&mut self, worker: Worker) {
        if let Some(reader) = self.readers.get_mut(&worker) {
            reader.begun = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PATIENCE: Duration = Duration::from_secs(3);

    /// Returns the reads of two nodes, after the first workers have seen these elements in set 7.
    fn after(answers: &[&[u64]]) -> SecondReads {
        let mut reads = SecondReads::new(2, PATIENCE);
        for (worker, elements) in answers.iter().enumerate() {
            reads.record(Worker(worker), 7, elements.iter().copied().collect());
        }
        reads
    }

    fn next_of_both(reads: &mut SecondReads) -> [Next<usize>; 2] {
        [0, 1].map(|worker| reads.next(Duration::ZERO, Worker(worker)))
    }

    #[test]
    fn only_the_node_that_lacks_an_element_is_read_again() {
        assert_eq!(next_of_both(&mut after(&[&[1], &[1, 2]])), [Next::Op(7), Next::Done]);
    }

    #[test]
    fn a_second_read_is_repeated_until_it_has_succeeded() {
        let mut reads = after(&[&[1], &[2]]);
        assert_eq!(next_of_both(&mut reads), [Next::Op(7), Next::Op(7)]);

        reads.finish(Worker(0));
        assert_eq!(next_of_both(&mut reads), [Next::Done, Next::Op(7)]);
    }

    #[test]
    fn a_set_that_differs_does_not_wait_for_one_whose_answers_are_missing() {
        let mut reads = after(&[&[1], &[1, 2]]);
        reads.record(Worker(0), 3, BTreeSet::new());
        assert_eq!(reads.next(Duration::ZERO, Worker(0)), Next::Op(7));
    }

    #[test]
    fn a_node_that_does_not_answer_holds_the_others_up_only_for_a_while() {
        let mut reads = after(&[&[1]]);
        let next = [Duration::ZERO, PATIENCE].map(|now| reads.next(now, Worker(0)));
        assert_eq!(next, [Next::At(PATIENCE), Next::Done]);
    }
}
