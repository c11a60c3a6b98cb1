//! Durability: acknowledged writes are there in the end, at every node.
//!
//! Only the last read of each key at each node counts, since an earlier one may be stale. A write that all of them miss
//! is *lost*. If only some do, the nodes have *diverged*. The counterexample shows the read since which the write is
//! missing. The check takes O(n log n).

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use grudge_checkers_core::diagnosis::Diagnosis;
use grudge_checkers_core::verdict::Witness;
use grudge_checkers_history::paired::PairedHistory;
use grudge_checkers_history::{Operation, Outcome};

use super::access::{Key, Shape};
use super::tolerance::Tolerance;
use super::{logs, sums, unique};

/// The check that acknowledged writes are kept.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct Durability {
    /// The form of the operations.
    pub shape: Shape,
    /// The index of the first event after the last fault. Earlier reads prove no loss.
    pub since: u64,
    /// Writes that were acknowledged at most so long before a fault may be lost.
    pub max_loss: Option<Duration>,
}

impl Durability {
    /// Creates a check that allows no loss, and takes the last reads of the history for final ones.
    #[must_use]
    pub fn of(shape: Shape) -> Durability {
        Durability { shape, since: 0, max_loss: None }
    }

    /// Checks a history. The verdict is `unknown` if no acknowledged write was read back.
    #[must_use]
    pub fn diagnose(self, history: &PairedHistory<'_>) -> Diagnosis {
        let operations = history.operations();
        let tolerance = Tolerance::of(history.events(), self.max_loss);

        // A fault can strike during the last writes, but not during the final reads.
        let is_final = |read: &&Operation<'_>| read.invoke.index >= self.since && read.outcome() == Outcome::Ok;
        let finals: Vec<Operation<'_>> = operations.iter().filter(is_final).copied().collect();

        let audit = match self.shape {
            Shape::Counters | Shape::Balances(_) => sums::audit(self.shape, operations, &finals, &tolerance),
            Shape::Logs => unique::audit(self.shape, history, &logs::last_reads(&finals), &tolerance, self.since),
            shape => unique::audit(shape, history, &unique::last_reads(shape, &finals), &tolerance, self.since),
        };
        audit.diagnosis(self.shape)
    }
}

/// The last read of each key at each node, with its result.
pub(super) struct LastReads<'h, T>(BTreeMap<Key<'h>, BTreeMap<Option<&'h str>, LastRead<'h, T>>>);

pub(super) struct LastRead<'h, T> {
    pub operation: Operation<'h>,
    pub result: T,
}

impl<'h, T> LastReads<'h, T> {
    pub(super) fn new() -> Self {
        LastReads(BTreeMap::new())
    }

    /// Keeps a read, unless a later one of its key and node is known.
    pub(super) fn add(&mut self, key: Key<'h>, operation: Operation<'h>, result: T) {
        let nodes = self.0.entry(key).or_default();
        if nodes.get(&operation.node()).is_none_or(|last| last.operation.call <= operation.call) {
            nodes.insert(operation.node(), LastRead { operation, result });
        }
    }

    /// Returns each key with its reads.
    pub(super) fn by_key(&self) -> impl Iterator<Item = (&Key<'h>, Vec<&LastRead<'h, T>>)> {
        self.0.iter().map(|(key, nodes)| (key, nodes.values().collect()))
    }
}

/// The comparison of writes with last reads. Writes are identified by the positions of their calls.
#[derive(Default)]
pub(super) struct Audit<'h> {
    /// The writes that were acknowledged before a final read of their key.
    pub read_back: BTreeSet<usize>,
    /// The number of keys that were written before the final reads, and of those among them that these have read.
    pub keys: usize,
    pub keys_read: usize,
    /// The writes that no node has.
    pub lost: Losses<'h>,
    /// The writes that some nodes have, and others lack.
    pub diverged: Losses<'h>,
    /// The missing writes that the test allows to be lost.
    pub excused: BTreeSet<usize>,
}

/// Writes that are missing.
#[derive(Default)]
pub(super) struct Losses<'h> {
    /// Those that are known one by one.
    pub writes: BTreeSet<usize>,
    /// The least number of others, which a sum shows without naming them.
    pub unnamed: usize,
    /// The earliest that was found.
    pub example: Option<Loss<'h>>,
}

/// A missing write, with the read that lacks it.
pub(super) struct Loss<'h> {
    pub write: Operation<'h>,
    pub read: Operation<'h>,
    /// The evidence in words.
    pub words: String,
    /// The reads that show the write.
    pub others: Vec<Operation<'h>>,
}

impl<'h> Losses<'h> {
    /// Makes a write the example, if it is earlier than the present one.
    pub(super) fn offer(&mut self, write: &Operation<'h>, example: impl FnOnce() -> Loss<'h>) {
        if self.example.as_ref().is_none_or(|first| write.call < first.write.call) {
            self.example = Some(example());
        }
    }

    /// Counts them for a sentence: `297 acknowledged commits are`.
    fn subject(&self, noun: &str) -> String {
        let least = if self.unnamed > 0 { "at least " } else { "" };
        match self.writes.len() + self.unnamed {
            1 => format!("{least}1 acknowledged {noun} is"),
            count => format!("{least}{count} acknowledged {noun}s are"),
        }
    }
}

impl Audit<'_> {
    fn diagnosis(self, shape: Shape) -> Diagnosis {
        let noun = match shape {
            Shape::Transactions | Shape::Counters | Shape::Balances(_) => "commit",
            Shape::Logs => "message",
            _ => "write",
        };

        let mut notes = Vec::new();
        if !self.excused.is_empty() {
            notes.push(format!("lost within the allowed time before a fault: {}", self.excused.len()));
        }

        if self.keys_read < self.keys {
            notes.push(format!("{} of {} keys were read in the end", self.keys_read, self.keys));
        }
        if self.lost.example.is_some() && self.diverged.example.is_some() {
            notes.push(format!("also, {} lost at some nodes", self.diverged.subject(noun)));
        }

        let findings = [("lost", "lost", &self.lost), ("diverged", "lost at some nodes", &self.diverged)];
        let first = findings.into_iter().find_map(|(anomaly, state, losses)| {
            let Loss { write, read, words, others } = losses.example.as_ref()?;
            let reason = format!("{} {state}: {words}", losses.subject(noun));
            let shown = [write, read].into_iter().chain(others).copied();
            Some(Diagnosis::invalid(Some(anomaly), Witness::of(None, reason, shown)))
        });

        let undecided = || Diagnosis::unknown(format!("no acknowledged {noun} was read back in the end"));
        let fallback = if self.read_back.is_empty() { undecided() } else { Diagnosis::valid() };
        first.unwrap_or(fallback).with_notes(notes)
    }
}

/// Names a read for a sentence: `the last read at n2 (events 8 and 9)`.
pub(super) fn last_read(read: &Operation<'_>) -> String {
    format!("the last {}", read_at_node(read))
}

/// Names a read without an article: `read at n2 (events 8 and 9)`.
pub(super) fn read_at_node(read: &Operation<'_>) -> String {
    let node = read.node().map_or_else(String::new, |node| format!(" at {node}"));
    format!("read{node} ({})", read.events())
}
