//! Eventual convergence: the nodes agree once there are no more writes.
//!
//! For each key the quiet time begins when its last update has ended, whatever its outcome. Of the reads called after
//! that, only the last at each node counts, because earlier ones may have come before the node had all updates. Of
//! overlapping reads any may be the last. If the last reads of two nodes differ, whichever they are, the key has not
//! converged.
//!
//! An update of unknown outcome may take effect during the quiet time, and then nodes may legally differ: a difference
//! counts only between two values of which neither can come from such an update. The check takes O(n log n).
//!
//! In a history without values, reads agree if their versions do. Two versions prove a difference only if each is known
//! to stand for a certain write, or for none.

use std::collections::{BTreeMap, BTreeSet};

use grudge_checkers_core::verdict::Verdict;
use grudge_checkers_history::{Process, possibly_last};
use grudge_checkers_linearizability::model::Datum;
use rustc_hash::FxHashSet;

use super::record::{RegisterAccess, RegisterCall, RegisterRecord};

/// The node that served a read, or the process that made it if the node is unknown.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum ReadSite<'h> {
    Node(&'h str),
    Process(Process),
}

/// What a read has found, by which it is told from other reads.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Found {
    /// In a history without values, this stands for an absent key or its initial state.
    Value(Datum),
    /// In a history without values, the write with this version.
    Write(i64),
}

/// The reads of one key.
#[derive(Default)]
struct KeyReads<'h> {
    /// Position after which there are no updates.
    quiet: Option<usize>,
    /// Values of updates that may still take effect.
    pending: FxHashSet<Datum>,
    /// The versions of the writes whose values were not recorded.
    unrecorded: BTreeSet<i64>,
    /// Reads that were called in the quiet time.
    reads: BTreeMap<ReadSite<'h>, Vec<usize>>,
}

impl KeyReads<'_> {
    /// Returns what a read has found, unless that is in doubt, or may come from an update of unknown outcome.
    fn settled(&self, read: &RegisterCall<'_>, record: &RegisterRecord<'_>) -> Option<Found> {
        if let Some(version) = read.version.filter(|version| self.unrecorded.contains(version)) {
            return Some(Found::Write(version));
        }

        let value = read.access.leaves();
        let precedes_writes = read.version < self.unrecorded.first().copied();
        let is_in_doubt = record.has_unrecorded_value(read) && !precedes_writes;
        (!is_in_doubt && !self.pending.contains(&value)).then_some(Found::Value(value))
    }
}

/// Checks that all keys converged that were read at several nodes.
pub(super) fn judge(record: &RegisterRecord<'_>) -> Verdict {
    let mut keys: Vec<KeyReads<'_>> = record.keys.iter().map(|_| KeyReads::default()).collect();
    for call in &record.calls {
        if let Some(value) = call.access.produces() {
            let key = &mut keys[call.key];
            // A call that never returned has no end, but its client has stopped.
            key.quiet = key.quiet.max(Some(call.operation.ret.unwrap_or(call.operation.call)));
            key.unrecorded.extend(call.version.filter(|_| record.has_unrecorded_value(call)));
            if !call.happened {
                key.pending.insert(value);
            }
        }
    }

    for (at, call) in record.calls.iter().enumerate() {
        let key = &mut keys[call.key];
        if matches!(call.access, RegisterAccess::Read(_)) && key.quiet.is_some_and(|quiet| call.operation.call > quiet)
        {
            key.reads.entry(site(call)).or_default().push(at);
        }
    }

    let mut compared = false;
    let mut excused = None;
    for key in &keys {
        compared |= key.reads.len() > 1;
        let last_of = |reads: &Vec<usize>| possibly_last(reads, |at| record.calls[*at].operation).copied().collect();
        let last_reads: Vec<Vec<usize>> = key.reads.values().map(last_of).collect();
        let Some((first, others)) = last_reads.split_first() else { continue };

        // The key has converged if one value can be the last at every node.
        let is_same = |one: &usize, other: &usize| is_same_answer(&record.calls[*one], &record.calls[*other], record);
        let in_all = |at: &usize| others.iter().all(|other| other.iter().any(|it| is_same(at, it)));
        if first.iter().any(in_all) {
            continue;
        }

        // A node that shows the value of an update of unknown outcome may legally differ from the others.
        let found = |at: &usize| key.settled(&record.calls[*at], record);
        let agree = |one: &[usize], other: &[usize]| one.iter().any(|at| other.iter().any(|it| found(at) == found(it)));
        let is_settled = |at: &usize| found(at).is_some();
        let settled: Vec<&Vec<usize>> = last_reads.iter().filter(|last| last.iter().all(is_settled)).collect();

        // Only a few nodes have overlapping reads: mostly the first node differs from another, or none does.
        let differ = settled
            .iter()
            .enumerate()
            .find_map(|(at, one)| Some((one[0], settled[at + 1..].iter().find(|other| !agree(one, other))?[0])));

        match differ {
            Some((one, other)) => {
                let former = record.describe(one);
                let latter = record.describe(other);
                let reason = format!("after the last update the nodes never agreed: last {former}, and {latter}");
                return Verdict::Invalid { witness: record.witness(reason, [one, other]) };
            }
            None => excused = excused.or(first.first().copied()),
        }
    }

    match (excused, compared) {
        (Some(at), _) if record.lacks_values => Verdict::Unknown {
            reason: format!(
                "{}, and others read another version; without values, it is not certain that they have seen another write",
                record.describe(at)
            ),
        },
        (Some(at), _) => Verdict::Unknown {
            reason: format!(
                "{}, and others read another value; an update with an unknown outcome, or reads at the same time, may be \
                 the reason",
                record.describe(at)
            ),
        },
        (None, false) => Verdict::Unknown { reason: "no key was read at two nodes after its last update".to_owned() },
        (None, true) => Verdict::Valid,
    }
}

fn is_same_answer(one: &RegisterCall<'_>, other: &RegisterCall<'_>, record: &RegisterRecord<'_>) -> bool {
    if record.lacks_values { one.version == other.version } else { one.access == other.access }
}

fn site<'h>(call: &RegisterCall<'h>) -> ReadSite<'h> {
    let process = ReadSite::Process(call.operation.session());
    call.operation.node().map_or(process, ReadSite::Node)
}
