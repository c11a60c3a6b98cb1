//! Versions of an object in the order of their commits, with their latest reads.

use serde_json::Value;
use smallvec::SmallVec;

use super::value::CompactValue;
use super::violation::TxnRef;

/// A timestamp of the database.
pub(super) type Time = i64;
/// Number of a transaction, in the order of invocations.
pub(super) type Txn = u32;
/// Number of an object.
pub(super) type Key = u32;

/// Number of values of failed transactions stored per object.
const MAX_ABORTED: usize = 8;

/// Effect of a transaction on an object: the register's value, or all appended elements.
pub(super) type Elements = SmallVec<[CompactValue; 1]>;
/// Writes of a transaction, each key once.
pub(super) type Writes = SmallVec<[(Key, Elements); 2]>;

/// A read of a version.
#[derive(Clone, Debug)]
pub(super) struct VersionRead {
    /// Time up to which all commits are visible to the read.
    pub(super) at: Time,
    /// Commit time of the reader, if it directly follows its reads: a transaction with the same commit time may then
    /// precede or follow it.
    pub(super) commit: Option<Time>,
    /// True if the read may have been earlier, since another transaction wrote the same value again.
    pub(super) is_rough: bool,
    pub(super) by: TxnRef,
}

/// Version of an object that a transaction wrote.
#[derive(Clone, Debug)]
pub(super) struct ObjectVersion {
    /// Commit time; for an indeterminate transaction, the latest possible one.
    pub(super) at: Time,
    pub(super) txn: Txn,
    /// True if `at` is the commit time, not only the latest possible one.
    pub(super) is_known: bool,
    pub(super) snapshot: Option<Time>,
    pub(super) elements: Elements,
    /// Length of the list up to this version, if it was read.
    pub(super) length: Option<u32>,
    /// Latest read of the version.
    pub(super) read: Option<VersionRead>,
    pub(super) by: TxnRef,
}

impl ObjectVersion {
    pub(super) fn last(&self) -> Option<&CompactValue> {
        self.elements.last()
    }

    /// Sort key in a list; versions that were never read come last.
    pub(super) fn rank(&self) -> u32 {
        self.length.unwrap_or(u32::MAX)
    }
}

/// A list or register.
#[derive(Debug)]
pub(super) struct Object {
    pub(super) name: CompactValue,
    pub(super) versions: Vec<ObjectVersion>,
    /// Latest read of the initial state.
    pub(super) empty: Option<VersionRead>,
    /// Possible writers without a timestamp so far.
    pub(super) unanswered: SmallVec<[Txn; 2]>,
    /// Longest list that was read, and its reader.
    pub(super) list: Vec<CompactValue>,
    pub(super) longest: Option<TxnRef>,
    /// Last values written by failed transactions, for explanations.
    pub(super) aborted: Vec<(CompactValue, TxnRef)>,
    /// True if older versions were discarded.
    pub(super) is_truncated: bool,
}

impl Object {
    pub(super) fn new(name: CompactValue) -> Object {
        Object {
            name,
            versions: Vec::new(),
            empty: None,
            unanswered: SmallVec::new(),
            list: Vec::new(),
            longest: None,
            aborted: Vec::new(),
            is_truncated: false,
        }
    }

    /// Returns the number of versions committed by a time.
    pub(super) fn until(&self, at: Time) -> usize {
        // Most queries are about the newest versions.
        let late = self.versions.iter().rev().take(4).take_while(|version| version.at > at).count();
        if late < 4 { self.versions.len() - late } else { self.versions.partition_point(|version| version.at <= at) }
    }

    /// Returns the index of a transaction's version with this commit time.
    pub(super) fn place(&self, at: Time, txn: Txn) -> Option<usize> {
        let versions = self.versions[..self.until(at)].iter().enumerate().rev();
        versions.take_while(|(_, version)| version.at == at).find(|(_, version)| version.txn == txn).map(|(at, _)| at)
    }

    /// Inserts a version after all that were committed by its time, and returns its index.
    pub(super) fn insert(&mut self, version: ObjectVersion) -> usize {
        let place = self.until(version.at);
        self.versions.insert(place, version);
        place
    }

    /// Records a read of the version at this index, or of the initial state.
    pub(super) fn note(&mut self, place: Option<usize>, reading: &VersionRead) {
        let read = match place {
            Some(place) => &mut self.versions[place].read,
            None => &mut self.empty,
        };

        // Only the latest read is kept: a new version that contradicts an earlier read contradicts this one, too.
        let order = |reading: &VersionRead| (reading.at, reading.commit.is_some());
        if read.as_ref().is_none_or(|known| order(known) < order(reading)) {
            *read = Some(reading.clone());
        }
    }

    /// Tells whether the version can have given a list this length; registers have none.
    pub(super) fn may_end(&self, version: &ObjectVersion, length: Option<u32>) -> bool {
        // A version that no read has shown can only lie beyond the longest list read.
        let is_new = || length.is_none_or(|length| length as usize > self.list.len());
        if version.length.is_some() { version.length == length } else { is_new() }
    }

    /// Tells whether some version contains the value.
    pub(super) fn has(&self, value: &Value) -> bool {
        self.versions.iter().any(|version| version.elements.iter().any(|element| element.is(value)))
    }

    /// Moves the latest read to the second of two adjacent versions with the same value, at this index.
    pub(super) fn move_read_to_next(&mut self, place: usize) {
        let Some(reading) = self.versions[place - 1].read.take() else { return };
        let before = self.versions[place].at.saturating_sub(1);
        self.note(Some(place), &reading);

        // The first version may have had reads of its own until it was overwritten, but their times are lost.
        self.versions[place - 1].read = Some(VersionRead { at: before, commit: None, is_rough: true, ..reading });
    }

    /// Stores a failed transaction's write, to explain a read of it.
    pub(super) fn abort(&mut self, value: CompactValue, by: &TxnRef) {
        if self.aborted.len() == MAX_ABORTED {
            self.aborted.remove(0);
        }
        self.aborted.push((value, by.clone()));
    }

    pub(super) fn forget_writer(&mut self, txn: Txn) {
        if let Some(place) = self.unanswered.iter().rposition(|known| *known == txn) {
            self.unanswered.remove(place);
        }
    }

    /// Tells whether several transactions appended the same element, or may have, so that its writer is ambiguous.
    pub(super) fn repeats<'e>(&'e self, unanswered: impl Iterator<Item = (Txn, &'e Elements)>) -> bool {
        let known = self.versions.iter().filter(|version| version.is_known);
        let known = known.map(|version| (version.txn, &version.elements));
        let writers = known.chain(unanswered);
        let mut all: Vec<(String, Txn)> =
            writers.flat_map(|(txn, written)| written.iter().map(move |element| (element.to_string(), txn))).collect();

        all.sort_unstable();
        all.dedup();
        all.windows(2).any(|pair| pair[0].0 == pair[1].0)
    }
}

/// Tells whether a list ends with a transaction's appends.
pub(super) fn ends_with(list: &[Value], elements: &[CompactValue]) -> bool {
    let from = list.len().checked_sub(elements.len());
    from.is_some_and(|from| elements.iter().zip(&list[from..]).all(|(element, value)| element.is(value)))
}
