//! Linearizable and sequential orders for histories with versions, in O(n log n).
//!
//! Versions fix the order of all writes. Only the reads have to be placed: one of version v of a key comes after that
//! version's write and before the next of that key. So each operation gets a *place*, a version: for a write its own;
//! for a read the newest of the version that it read and of the places of all operations before it, in real time or in
//! its session. These are the lowest places that keep the order. There is a legal order if and only if each write's own
//! place is above all that comes before it, and each read's place is below the next version of its key: then sorting by
//! place, each write before the reads that share its place, and these by their calls, is legal.
//!
//! A compare-and-set must also have replaced the value of the version before its own.
//!
//! Operations that succeeded without a version are left out: a contradiction between the others is still one, but
//! without a contradiction the result is unknown. If a read found a value for which no write reported a version, the
//! write is the one of unknown outcome with that value, if there is only one.
//!
//! The deletion of an absent key may repeat the newest version. The versions do not show whether the key was absent, so
//! the result is also unknown if the only contradiction is that a deletion has the same place as another call.

use std::cmp::Ordering;
use std::collections::BTreeMap;

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_linearizability::model::Datum;
use rustc_hash::FxHashMap;

use super::record::{CallEvent, RegisterAccess, RegisterRecord};
use super::versions::{NOTHING, Sources, Version, Versions};

/// The order of operations that must be kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OrderMode {
    /// An operation that returned comes before those that were called later.
    RealTime,
    /// The same within each session.
    Session,
}

/// Result of the check.
pub(super) enum VersionResult {
    /// There is a legal order.
    Order,
    /// There is none.
    Violation(Witness),
    /// The other operations do not contradict each other, but this one could not be placed.
    Gap(usize),
}

/// The newest place among some calls.
#[derive(Clone, Copy)]
struct NewestPlace {
    place: i64,
    /// The call that has this place; none if there was no call yet.
    by: Option<usize>,
}

/// One version of a key.
#[derive(Clone, Copy)]
struct KnownVersion {
    value: Datum,
    /// The call that shows it: its write, or else a read.
    shown: usize,
    /// Its write, if it is known.
    write: Option<usize>,
}

/// Searches for a legal order that keeps the order of the versions.
pub(super) fn check_versions(record: &RegisterRecord<'_>, mode: OrderMode) -> VersionResult {
    let inferred = Versions::new(record);

    // An order in which no read sees a later write is legal in both modes, but only real time demands one.
    match check_with(record, &inferred, mode, Sources::Earlier) {
        VersionResult::Violation(_) if mode == OrderMode::Session => check_with(record, &inferred, mode, Sources::Any),
        result => result,
    }
}

fn check_with(
    record: &RegisterRecord<'_>,
    inferred: &Versions<'_, '_>,
    mode: OrderMode,
    sources: Sources,
) -> VersionResult {
    let mut versions = match VersionOrder::read(record, |at| inferred.of(at, sources)) {
        Ok(versions) => versions,
        Err(witness) => return VersionResult::Violation(witness),
    };

    if let Err(witness) = versions.check_compared().and_then(|()| versions.place(mode)) {
        return VersionResult::Violation(witness);
    }
    versions.gap.map_or(VersionResult::Order, VersionResult::Gap)
}

struct VersionOrder<'r, 'h> {
    record: &'r RegisterRecord<'h>,
    /// The versions of each key.
    keys: Vec<BTreeMap<i64, KnownVersion>>,
    /// For each call its own version, or that of the value it read.
    of: Vec<Option<i64>>,
    /// The writes of each value of a key.
    writers: FxHashMap<(usize, Datum), Vec<usize>>,
    /// The first call that cannot be placed.
    gap: Option<usize>,
}

impl<'r, 'h> VersionOrder<'r, 'h> {
    /// Collects the versions of all keys.
    fn read<'v>(record: &'r RegisterRecord<'h>, version_of: impl Fn(usize) -> Version<'v>) -> Result<Self, Witness> {
        let mut versions = VersionOrder {
            record,
            keys: record.keys.iter().map(|_| BTreeMap::new()).collect(),
            of: (0..record.calls.len()).map(|at| version_of(at).certain()).collect(),
            writers: FxHashMap::default(),
            gap: None,
        };

        for (at, call) in record.calls.iter().enumerate() {
            let Some(value) = call.access.produces() else { continue };
            versions.writers.entry((call.key, value)).or_default().push(at);
            let Some(version) = call.version else { continue };
            versions.add_write(at, value, version)?;
        }

        for (at, call) in record.calls.iter().enumerate() {
            let RegisterAccess::Read(value) = call.access else { continue };
            let Version::Reported(version) = version_of(at) else { continue };

            // A read may show a version whose write has reported none. All who show a version must agree on its value.
            let new = KnownVersion { value, shown: at, write: None };
            let known = *versions.keys[call.key].entry(version).or_insert(new);
            if known.value != value {
                let one = record.describe(known.shown);
                let other = record.describe(at);
                let reason = format!("one version has two values: {one}, and {other}");
                return Err(record.witness(reason, [known.shown, at]));
            }
        }

        versions.find_lost_writes()?;
        versions.find_sources();
        Ok(versions)
    }

    /// Notes the version that a write has made.
    fn add_write(&mut self, at: usize, value: Datum, version: i64) -> Result<(), Witness> {
        let record = self.record;
        let new = KnownVersion { value, shown: at, write: Some(at) };
        let known = self.keys[record.calls[at].key].entry(version).or_insert(new);
        let other = known.shown;

        // Of the writes that have emptied a key with one version, all but one have found it absent.
        if other == at || (known.value == value && record.may_repeat_version(at)) {
            return Ok(());
        }
        if known.value == value && record.may_repeat_version(other) {
            *known = new;
            return Ok(());
        }

        let one = record.describe(other);
        let two = record.describe(at);
        Err(record.witness(format!("two writes have the same version: {one}, and {two}"), [other, at]))
    }

    /// Assigns reads without a version to the only write of their value, whose version may be known only now, from
    /// another read. If a call that happened has no version afterwards, it is the gap.
    fn find_sources(&mut self) {
        for (at, call) in self.record.calls.iter().enumerate() {
            if let (RegisterAccess::Read(value), None) = (call.access, self.of[at]) {
                let is_nothing = value == self.record.initial;
                self.of[at] = match self.writers.get(&(call.key, value)).map_or(&[][..], Vec::as_slice) {
                    [write] if !is_nothing => self.of[*write],
                    _ => None,
                };
            }

            if call.happened && self.of[at].is_none() {
                self.gap.get_or_insert(at);
            }
        }
    }

    /// Assigns versions that only reads show to writes of unknown outcome.
    fn find_lost_writes(&mut self) -> Result<(), Witness> {
        let record = self.record;
        for (key, versions) in self.keys.iter_mut().enumerate() {
            let mut taken: FxHashMap<usize, usize> = FxHashMap::default();
            for (version, seen) in versions.iter_mut().filter(|(_, seen)| seen.write.is_none()) {
                let writers = self.writers.get(&(key, seen.value)).into_iter().flatten().copied();
                let lost: Vec<usize> = writers.filter(|&write| record.calls[write].version.is_none()).collect();

                // With several candidates the write stays unknown, which is a gap and no contradiction.
                match &lost[..] {
                    [] => {
                        let reason = format!("{}, but no write can have this version", record.describe(seen.shown));
                        return Err(record.witness(reason, [seen.shown]));
                    }
                    [write] => {
                        if let Some(other) = taken.insert(*write, seen.shown) {
                            let one = record.describe(other);
                            let two = record.describe(seen.shown);
                            let reason = format!("a value that was written once has two versions: {one}, and {two}");
                            return Err(record.witness(reason, [other, seen.shown, *write]));
                        }

                        seen.write = Some(*write);
                        self.of[*write] = Some(*version);
                    }
                    _ => {
                        self.gap.get_or_insert(seen.shown);
                    }
                }
            }
        }

        Ok(())
    }

    /// Checks that each compare-and-set replaced the value of the version before, or of an update in between that no
    /// other operation observed.
    fn check_compared(&mut self) -> Result<(), Witness> {
        let keys = std::mem::take(&mut self.keys);
        for (key, versions) in keys.iter().enumerate() {
            let mut before: Option<KnownVersion> = None;
            for (number, version) in versions {
                let found = before.map_or(self.record.initial, |before| before.value);
                if let Some(write) = version.write.filter(|&write| !self.explains(key, *number, write, found)) {
                    return Err(self.not_found(write, *number, version.shown, before));
                }
                before = Some(*version);
            }
        }

        self.keys = keys;
        Ok(())
    }

    /// Returns true if an update of this version can have come after this value. Updates in between get the same
    /// version: they came just before it.
    fn explains(&mut self, key: usize, number: i64, update: usize, found: Datum) -> bool {
        let mut next = update;
        while let RegisterAccess::Cas(old, _) = self.record.calls[next].access
            && old != found
        {
            let writers = self.writers.get(&(key, old)).into_iter().flatten().copied();
            let hidden: Vec<usize> = writers.filter(|&writer| self.of[writer].is_none()).collect();
            match hidden[..] {
                [] => return false,
                [only] if !self.record.calls[only].happened => {
                    self.of[only] = Some(number);
                    next = only;
                }
                _ => {
                    self.gap.get_or_insert(update);
                    return true;
                }
            }
        }

        true
    }

    fn not_found(&self, write: usize, number: i64, shown: usize, before: Option<KnownVersion>) -> Witness {
        let then = before.map_or("nothing had been written".to_owned(), |before| self.record.describe(before.shown));
        let reason = format!("{}, but before its version {number} {then}", self.record.describe(write));
        self.record.witness(reason, before.map(|before| before.shown).into_iter().chain([write, shown]))
    }

    /// Places each call.
    fn place(&mut self, mode: OrderMode) -> Result<(), Witness> {
        let record = self.record;

        // In real time all calls are ordered together, otherwise only those of one session.
        let groups = if mode == OrderMode::RealTime { 1 } else { record.sessions };
        let group = |at: usize| if mode == OrderMode::RealTime { 0 } else { record.calls[at].session };

        let initial = NewestPlace { place: NOTHING, by: None };
        let mut newest = vec![initial; groups];
        let mut before = vec![initial; record.calls.len()];

        for (_, moment) in record.moments() {
            match moment {
                CallEvent::Call(at) => {
                    before[at] = newest[group(at)];

                    // A call of unknown outcome has no return, so it is checked now and precedes nothing.
                    if !record.calls[at].happened {
                        self.check(at, before[at])?;
                    }
                }

                CallEvent::Return(at) => {
                    self.check(at, before[at])?;
                    let newest = &mut newest[group(at)];
                    if let Some(own) = self.of[at].filter(|own| *own > newest.place) {
                        *newest = NewestPlace { place: own, by: Some(at) };
                    }
                }
            }
        }

        Ok(())
    }

    /// Checks that a call can come after all that comes before it.
    fn check(&mut self, at: usize, NewestPlace { place, by }: NewestPlace) -> Result<(), Witness> {
        let record = self.record;
        let Some(version) = self.of[at] else { return Ok(()) };
        let Some(by) = by else { return Ok(()) };

        let reason =
            |more: &str| format!("{}, although {} before that began{more}", record.describe(at), record.describe(by));
        let versions = &self.keys[record.calls[at].key];

        // A write that has reported no version has that of a read, which is then part of the proof.
        let shows_place = self.keys[record.calls[by].key].get(&place).map(|known| known.shown);
        let shows_place = shows_place.filter(|_| record.calls[by].version.is_none());

        // A write's own place has to be above all that comes before it.
        if record.calls[at].access.produces().is_some() {
            let shown = versions.get(&version).map_or(at, |version| version.shown);
            return match place.cmp(&version) {
                Ordering::Less => Ok(()),
                Ordering::Equal if record.may_repeat_version(at) => self.leave_unplaced(at),
                _ => Err(record.witness(reason(""), [at, by, shown].into_iter().chain(shows_place))),
            };
        }

        // A read's place has to be below the next version of its key.
        let above = (std::ops::Bound::Excluded(version), std::ops::Bound::Unbounded);
        let is_absent = record.calls[at].access == RegisterAccess::Read(record.null);
        match versions.range(above).next() {
            Some((next, known)) if *next == place && is_absent && record.may_repeat_version(known.shown) => {
                self.leave_unplaced(known.shown)
            }
            Some((next, KnownVersion { shown, .. })) if *next <= place => {
                let more = if *shown == by {
                    String::new()
                } else {
                    format!("; between the two, {}", record.describe(*shown))
                };
                Err(record.witness(reason(&more), [at, by, *shown].into_iter().chain(shows_place)))
            }
            _ => Ok(()),
        }
    }

    /// Notes that a call has no certain place, which is no contradiction.
    fn leave_unplaced(&mut self, at: usize) -> Result<(), Witness> {
        self.gap.get_or_insert(at);
        Ok(())
    }
}
