//! The versions that each call may have written or read.
//!
//! Most calls report their version. That of a read has to be inferred from the writes of its value in three cases:
//!
//! - It reports none.
//! - It has found nothing. Stores give an absent key any version, such as 0. That counts only if a write of `null`
//!   has the same. The read has then seen that write, or a deletion which follows it with no other write between.
//! - It has found the initial value, with a version below all others of its key: a history may begin when its keys have
//!   versions already.
//!
//! A value may have been written several times, as `null` is by deletions, so such a read may have several versions.

use std::collections::BTreeSet;
use std::ops::Bound;

use grudge_checkers_linearizability::model::Datum;
use rustc_hash::FxHashMap;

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

    /// Returns the writes whose versions are above `low`, and below `high` if there is one.
    fn between(&self, low: i64, high: Option<i64>) -> &[VersionedWrite] {
        let start = self.versioned.partition_point(|write| write.version <= low);
        let end = self.versioned.partition_point(|write| high.is_none_or(|high| write.version < high));
        &self.versioned[start..end]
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

/// A write that has emptied its key, and is not a deletion.
#[derive(Clone, Copy)]
pub(super) struct NullWrite {
    version: i64,
    /// Its number among the calls.
    pub(super) at: usize,
    /// The next version of its key that is not that of a deletion.
    overwritten: Option<i64>,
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
    /// A version below those of the writes: that of the initial state, or the one that the read has reported.
    oldest: Option<Candidate>,
    writes: &'v [VersionedWrite],
    /// Only the writes that were called before this position count.
    horizon: usize,
}

impl<'v> Candidates<'v> {
    fn new(oldest: Option<Candidate>, writes: &'v [VersionedWrite], horizon: usize) -> Self {
        // Without the newest writes, which were all called too late, a search for a candidate ends soon.
        let writes = &writes[..writes.partition_point(|write| write.earliest_from_here < horizon)];
        Candidates { oldest, writes, horizon }
    }

    fn oldest_from(&self, floor: i64) -> Option<Candidate> {
        let writes = &self.writes[self.writes.partition_point(|write| write.version < floor)..];
        let written = || writes.iter().find(|write| write.called < self.horizon).map(Candidate::of);
        self.oldest.filter(|oldest| oldest.version >= floor).or_else(written)
    }

    fn newest(&self) -> Option<Candidate> {
        self.writes.iter().rfind(|write| write.called < self.horizon).map(Candidate::of).or(self.oldest)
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
    /// The writes of `null` by their key and version.
    null_writes: FxHashMap<(usize, i64), NullWrite>,
}

impl<'r, 'h> Versions<'r, 'h> {
    pub(super) fn new(record: &'r RegisterRecord<'h>) -> Self {
        let mut writes: FxHashMap<(usize, Datum), ValueWrites> = FxHashMap::default();
        let mut lowest_written = vec![i64::MAX; record.keys.len()];

        for call in &record.calls {
            match (call.access, call.version) {
                (RegisterAccess::Read(value), version)
                    if version.is_none() || call.is_empty || may_be_initial(record, call) =>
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
                // Only a read with the same version can have seen it.
                Some(_) if record.has_unrecorded_value(call) => {}
                Some(version) => {
                    of_value.versioned.push(VersionedWrite { version, at, called, earliest_from_here: called })
                }
                None => of_value.first_unversioned = of_value.first_unversioned.or(Some(called)),
            }
        }

        writes.values_mut().for_each(ValueWrites::sort);
        Versions { record, writes, lowest_written, null_writes: null_writes(record) }
    }

    /// Returns true if some read may have seen a write without a version. Otherwise [`Sources::Versioned`] is the same
    /// as [`Sources::Earlier`].
    pub(super) fn has_unversioned_source(&self) -> bool {
        self.writes.values().any(|writes| writes.first_unversioned.is_some())
    }

    /// Returns the version that a call has reported, if it has to be that of a write.
    pub(super) fn believed(&self, at: usize) -> Option<i64> {
        let call = &self.record.calls[at];
        let is_write = call.access.produces().is_some();
        call.version.filter(|version| is_write || (!call.is_empty && *version >= self.lowest_written[call.key]))
    }

    /// Returns the write of `null` whose version a read of nothing has reported.
    pub(super) fn null_write_seen_by(&self, at: usize) -> Option<NullWrite> {
        let call = &self.record.calls[at];
        let finds_nothing = call.is_empty && call.access.produces().is_none();
        let version = call.version.filter(|_| finds_nothing)?;
        self.null_writes.get(&(call.key, version)).copied()
    }

    /// Returns what is known about the version of a call.
    pub(super) fn of(&self, at: usize, sources: Sources) -> Version<'_> {
        if let Some(version) = self.believed(at) {
            return Version::Reported(version);
        }

        let call = &self.record.calls[at];
        let RegisterAccess::Read(value) = call.access else { return Version::Unknown };
        let Some(of_value) = self.writes.get(&(call.key, value)) else { return Version::Unknown };
        let horizon = call.ret().filter(|_| sources != Sources::Any).unwrap_or(usize::MAX);

        // A read with the version of a write of `null` has seen that write, or a deletion that has left it as it was.
        if let Some(NullWrite { version, at: write, overwritten }) = self.null_write_seen_by(at) {
            let oldest = Some(Candidate { version, source: Some(write) });
            let writes = of_value.between(version, overwritten);
            return Version::Inferred(Candidates::new(oldest, writes, horizon));
        }

        if sources != Sources::Versioned && of_value.first_unversioned.is_some_and(|called| called < horizon) {
            return Version::Unknown;
        }

        // A value with a version below those of all writes comes from none of them.
        let precedes_writes = call.version.is_some() && !call.is_empty;
        let writes = if precedes_writes { &[][..] } else { &of_value.versioned };
        let oldest = may_be_initial(self.record, call).then_some(Candidate::INITIAL_STATE);
        Version::Inferred(Candidates::new(oldest, writes, horizon))
    }
}

/// Returns true if the value of a read may be the one that its key had at first.
fn may_be_initial(record: &RegisterRecord<'_>, read: &RegisterCall<'_>) -> bool {
    read.access.leaves() == record.initial || record.has_unrecorded_value(read)
}

/// Returns the writes of `null` by their key and version.
fn null_writes(record: &RegisterRecord<'_>) -> FxHashMap<(usize, i64), NullWrite> {
    let is_null_write =
        |call: &RegisterCall<'_>| call.is_empty && call.access.produces().is_some() && !call.is_deletion();
    if !record.calls.iter().any(is_null_write) {
        return FxHashMap::default();
    }

    // A read of a value shows a write, too, whose own answer may have been lost.
    let changes = record.calls.iter().filter(|call| !call.is_empty || is_null_write(call));
    let changes = BTreeSet::from_iter(changes.filter_map(|call| Some((call.key, call.version?))));

    let mut writes = FxHashMap::default();
    for (at, call) in record.calls.iter().enumerate() {
        let Some(version) = call.version.filter(|_| is_null_write(call)) else { continue };
        let later = (Bound::Excluded((call.key, version)), Bound::Included((call.key, i64::MAX)));
        let overwritten = changes.range(later).next().map(|(_, version)| *version);
        writes.insert((call.key, version), NullWrite { version, at, overwritten });
    }
    writes
}
