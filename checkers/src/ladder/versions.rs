//! The versions that each call may have written or read.
//!
//! Most calls report their version. That of a read has to be inferred from the writes of its value in three cases:
//!
//! - It reports none.
//! - It has found nothing. Stores give an absent key any version, such as 0. It is believed only if a `write` of `null`
//!   has the same, or if the history has no values at all.
//! - It has found the initial value, with a version below all others of its key: a history may begin when its keys have
//!   versions already.
//!
//! A value may have been written several times, as `null` is by deletions, so such a read may have several versions.

use grudge_checkers_linearizability::model::Datum;
use rustc_hash::FxHashMap;

use super::record::{RegisterAccess, RegisterCall, RegisterRecord};

/// The version of the initial state, which is older than every other.
pub(super) const NOTHING: i64 = i64::MIN;

/// The writes from which a read may have its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sources {
    /// Those that were called before the read returned.
    Earlier,
    /// All, since the levels below linearizability ignore real time.
    Any,
}

/// The writes of one value to one key.
#[derive(Default)]
struct ValueWrites {
    /// Those with a version, from the oldest to the newest.
    versioned: Vec<VersionedWrite>,
    /// The position of the first call that has reported no version.
    first_unversioned: Option<usize>,
}

impl ValueWrites {
    fn sort(&mut self) {
        self.versioned.sort_unstable_by_key(|write| (write.version, write.at));

        let mut earliest = usize::MAX;
        for write in self.versioned.iter_mut().rev() {
            earliest = earliest.min(write.called);
            write.earliest_from_here = earliest;
        }
    }

    /// Returns the writes with a version, up to the newest that was called before a position.
    fn up_to(&self, horizon: usize) -> &[VersionedWrite] {
        &self.versioned[..self.versioned.partition_point(|write| write.earliest_from_here < horizon)]
    }
}

struct VersionedWrite {
    version: i64,
    /// Its number among the calls.
    at: usize,
    /// The position of its call.
    called: usize,
    /// The earliest such position of this write and the newer ones.
    earliest_from_here: usize,
}

/// One version that a call may have.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) struct Candidate {
    pub(super) version: i64,
    /// The write from which it was inferred.
    pub(super) source: Option<usize>,
}

impl Candidate {
    const INITIAL_STATE: Candidate = Candidate { version: NOTHING, source: None };

    fn of(write: &VersionedWrite) -> Candidate {
        Candidate { version: write.version, source: Some(write.at) }
    }
}

/// The versions in which a key has held the value of a read.
#[derive(Clone, Copy)]
pub(super) struct Candidates<'v> {
    initial_state: Option<Candidate>,
    writes: &'v [VersionedWrite],
    /// Only the writes that were called before this position count, which the last of them was.
    horizon: usize,
}

impl Candidates<'_> {
    fn oldest_from(&self, floor: i64) -> Option<Candidate> {
        let writes = &self.writes[self.writes.partition_point(|write| write.version < floor)..];
        let written = || writes.iter().find(|write| write.called < self.horizon).map(Candidate::of);
        self.initial_state.filter(|_| floor == NOTHING).or_else(written)
    }

    fn newest(&self) -> Option<Candidate> {
        self.writes.last().map(Candidate::of).or(self.initial_state)
    }
}

/// What is known about the version of a call.
#[derive(Clone, Copy)]
pub(super) enum Version<'v> {
    /// The call has reported it.
    Reported(i64),
    /// It is a read, and has one of these.
    Inferred(Candidates<'v>),
    /// It is a write without a version, or a read that may have seen one.
    Unknown,
}

impl Version<'_> {
    /// Returns the oldest candidate that is not older than `floor`, or else the newest.
    pub(super) fn closest_to(self, floor: i64) -> Option<Candidate> {
        match self {
            Version::Reported(version) => Some(Candidate { version, source: None }),
            Version::Inferred(candidates) => candidates.oldest_from(floor).or_else(|| candidates.newest()),
            Version::Unknown => None,
        }
    }

    /// Returns the version if there is only one that it can be.
    pub(super) fn certain(self) -> Option<i64> {
        let oldest = self.closest_to(NOTHING)?;
        (self.closest_to(i64::MAX) == Some(oldest)).then_some(oldest.version)
    }
}

/// The writes of a history, by which the versions of its reads are inferred.
pub(super) struct Versions<'r, 'h> {
    record: &'r RegisterRecord<'h>,
    /// For each key and value whose reads may need that.
    writes: FxHashMap<(usize, Datum), ValueWrites>,
    /// For each key, the lowest version that cannot be that of its initial state.
    lowest_written: Vec<i64>,
    /// True if the history has only versions, so that `null` does not mean that a key is absent.
    lacks_values: bool,
}

impl<'r, 'h> Versions<'r, 'h> {
    pub(super) fn new(record: &'r RegisterRecord<'h>) -> Self {
        let mut writes: FxHashMap<(usize, Datum), ValueWrites> = FxHashMap::default();
        let mut lowest_written = vec![i64::MAX; record.keys.len()];

        for call in &record.calls {
            match (call.access, call.version) {
                (RegisterAccess::Read(value), version)
                    if version.is_none() || value == record.initial || record.finds_nothing(call) =>
                {
                    writes.entry((call.key, value)).or_default();
                }
                (_, Some(version)) => lowest_written[call.key] = version.min(lowest_written[call.key]),
                (_, None) => {}
            }
        }

        for (at, call) in record.calls.iter().enumerate() {
            let Some(value) = call.access.produces() else { continue };
            let Some(of_value) = writes.get_mut(&(call.key, value)) else { continue };
            let called = call.operation.call;
            match call.version {
                Some(version) => {
                    of_value.versioned.push(VersionedWrite { version, at, called, earliest_from_here: called })
                }
                None => of_value.first_unversioned = of_value.first_unversioned.or(Some(called)),
            }
        }

        writes.values_mut().for_each(ValueWrites::sort);
        Versions { record, writes, lowest_written, lacks_values: record.lacks_values() }
    }

    /// Returns what is known about the version of a call.
    pub(super) fn of(&self, at: usize, sources: Sources) -> Version<'_> {
        let call = &self.record.calls[at];
        let RegisterAccess::Read(value) = call.access else {
            return call.version.map_or(Version::Unknown, Version::Reported);
        };

        if let Some(version) = call.version.filter(|version| self.is_of_a_write(call, value, *version)) {
            return Version::Reported(version);
        }

        let horizon = call.ret().filter(|_| sources == Sources::Earlier).unwrap_or(usize::MAX);
        let of_value = self.writes.get(&(call.key, value));
        if of_value.and_then(|writes| writes.first_unversioned).is_some_and(|called| called < horizon) {
            return Version::Unknown;
        }

        // A value with a version below those of all writes comes from none of them.
        let precedes_writes = call.version.is_some() && !self.finds_absent_key(call);
        let writes = of_value.filter(|_| !precedes_writes).map_or(&[][..], |writes| writes.up_to(horizon));
        let initial_state = (value == self.record.initial).then_some(Candidate::INITIAL_STATE);
        Version::Inferred(Candidates { initial_state, writes, horizon })
    }

    fn finds_absent_key(&self, read: &RegisterCall<'_>) -> bool {
        self.record.finds_nothing(read) && !self.lacks_values
    }

    /// Returns true if the version that a read has reported has to be that of a write.
    fn is_of_a_write(&self, read: &RegisterCall<'_>, value: Datum, version: i64) -> bool {
        if self.finds_absent_key(read) {
            let writes = self.writes.get(&(read.key, value)).map_or(&[][..], |writes| &writes.versioned);
            let found = writes.binary_search_by_key(&version, |write| write.version);
            return found.is_ok_and(|found| !self.record.calls[writes[found].at].is_deletion());
        }

        version >= self.lowest_written[read.key]
    }
}
