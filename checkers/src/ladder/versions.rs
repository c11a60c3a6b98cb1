//! The versions that each call may have written or read.
//!
//! Most calls report their version. That of a read has to be inferred from the writes of its value in three cases:
//!
//! - It reports none.
//! - It has found nothing. Stores give an absent key any version, such as 0. It is believed only if a `write` of `null`
//!   has the same, and even then the read may have seen a later deletion.
//! - It has found the initial value, with a version below all others of its key: a history may begin when its keys have
//!   versions already.
//!
//! A value may have been written several times, as `null` is by deletions, so such a read may have several versions.
//!
//! In a history without values, all writes seem to write `null` and all reads to find nothing. There a read has found
//! its key absent if it has no version, or if its key has deletions and no write with that version. Only a deletion or
//! the initial state explains such a read.

use grudge_checkers_linearizability::model::Datum;
use rustc_hash::{FxHashMap, FxHashSet};

use super::record::{RegisterAccess, RegisterCall, RegisterRecord};

/// The version of the initial state, which is older than every other.
pub(super) const NOTHING: i64 = i64::MIN;

/// The writes from which a read may have its value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Sources {
    /// Those that were called before the read returned, and have reported a version.
    Versioned,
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
    /// True if one of them is a deletion.
    has_deletion: bool,
    /// The versions of the others.
    of_plain_writes: FxHashSet<i64>,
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
    pub(super) lacks_values: bool,
}

impl<'r, 'h> Versions<'r, 'h> {
    pub(super) fn new(record: &'r RegisterRecord<'h>) -> Self {
        let mut writes: FxHashMap<(usize, Datum), ValueWrites> = FxHashMap::default();
        let mut lowest_written = vec![i64::MAX; record.keys.len()];
        let lacks_values = record.lacks_values();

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
            of_value.has_deletion |= call.is_deletion();
            of_value.of_plain_writes.extend(call.version.filter(|_| !call.is_deletion()));

            let called = call.operation.call;
            match call.version {
                Some(_) if lacks_values && !call.is_deletion() => {}
                Some(version) => {
                    of_value.versioned.push(VersionedWrite { version, at, called, earliest_from_here: called })
                }
                None => of_value.first_unversioned = of_value.first_unversioned.or(Some(called)),
            }
        }

        writes.values_mut().for_each(ValueWrites::sort);
        Versions { record, writes, lowest_written, lacks_values }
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

        let horizon = call.ret().filter(|_| sources != Sources::Any).unwrap_or(usize::MAX);
        let of_value = self.writes.get(&(call.key, value));
        let first_unversioned = of_value.and_then(|writes| writes.first_unversioned);
        if sources != Sources::Versioned && first_unversioned.is_some_and(|called| called < horizon) {
            return Version::Unknown;
        }

        // A value with a version below those of all writes comes from none of them.
        let precedes_writes = call.version.is_some() && !self.may_find_absent_key(call, value);
        let writes = of_value.filter(|_| !precedes_writes).map_or(&[][..], |writes| writes.up_to(horizon));

        // A read with the version of a write of `null` has seen that write, or a deletion after it.
        let is_of_plain_write = |version: &i64| of_value.is_some_and(|writes| writes.of_plain_writes.contains(version));
        if let Some(oldest) = call.version.filter(is_of_plain_write) {
            let writes = &writes[writes.partition_point(|write| write.version < oldest)..];
            return Version::Inferred(Candidates { initial_state: None, writes, horizon });
        }

        let may_be_initial = value == self.record.initial || (precedes_writes && self.lacks_values);
        let initial_state = may_be_initial.then_some(Candidate::INITIAL_STATE);
        Version::Inferred(Candidates { initial_state, writes, horizon })
    }

    /// Returns true if the version of a read may be one that the store gives to an absent key.
    fn may_find_absent_key(&self, read: &RegisterCall<'_>, value: Datum) -> bool {
        let has_deletion = || self.writes.get(&(read.key, value)).is_some_and(|writes| writes.has_deletion);
        self.record.finds_nothing(read) && (!self.lacks_values || has_deletion())
    }

    /// Returns true if the version that a read has reported has to be that of a write.
    fn is_of_a_write(&self, read: &RegisterCall<'_>, value: Datum, version: i64) -> bool {
        if self.may_find_absent_key(read, value) {
            // A deletion after a write of `null` may have changed nothing, and then the read may still show that write.
            let writes = self.writes.get(&(read.key, value)).filter(|writes| self.lacks_values || !writes.has_deletion);
            return writes.is_some_and(|writes| writes.of_plain_writes.contains(&version));
        }

        version >= self.lowest_written[read.key]
    }
}
