//! Linearizable and sequential orders for histories with versions, in O(n log n).
//!
//! Versions fix the order of all writes. Only the reads have to be placed: one of version v of a key comes after that
//! version's write and before the next of that key. So each operation gets a *place*, a version: for a write its own;
//! for a read the newest of the version that it read and of the places of all operations before it, in real time or in
//! its session. These are the lowest places that keep the order. There is a legal order if and only if each write's own
//! place is above all that comes before it, and each read's place is below the next version of its key: then sorting by
//! place, each write before the reads that share its place, and these by their calls, is legal.
//!
//! A read that may have several versions gets the oldest that fits its place, which again keeps the places lowest.
//!
//! A compare-and-set must also have replaced the value of the version before its own.
//!
//! Operations that succeeded without a version are left out: a contradiction between the others is still one, but
//! without a contradiction the result is unknown. If a read found a value for which no write reported a version, the
//! write is the one of unknown outcome with that value, if there is only one.
//!
//! The deletion of an absent key may repeat the newest version. It makes no version of its key, and may share its place.
//! If a deletion shares its place although its key seems to have had a value, the result is unknown: another deletion,
//! whose outcome is unknown, may have come first.

use std::collections::BTreeMap;
use std::ops::Bound;

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_linearizability::model::Datum;
use rustc_hash::FxHashMap;

use super::record::{CallEvent, RegisterAccess, RegisterRecord};
use super::versions::{Candidate, NOTHING, Sources, Version, Versions};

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

        // An update of unknown outcome need not have happened, so it leaves no gap if there is an order without it.
        gap @ VersionResult::Gap(_) => match check_with(record, &inferred, mode, Sources::Versioned) {
            VersionResult::Order => VersionResult::Order,
            VersionResult::Violation(_) | VersionResult::Gap(_) => gap,
        },
        result => result,
    }
}

/// Returns the proof that a version of some key stands for two writes or two values.
pub(super) fn contradiction(record: &RegisterRecord<'_>, inferred: &Versions<'_, '_>) -> Option<Witness> {
    VersionOrder::collect(record, inferred, Sources::Any).err()
}

fn check_with(
    record: &RegisterRecord<'_>,
    inferred: &Versions<'_, '_>,
    mode: OrderMode,
    sources: Sources,
) -> VersionResult {
    match VersionOrder::collect(record, inferred, sources).and_then(|versions| versions.place_all(mode)) {
        Ok(gap) => gap.map_or(VersionResult::Order, VersionResult::Gap),
        Err(witness) => VersionResult::Violation(witness),
    }
}

/// The reason why a read has got one of its several versions, and no older one.
#[derive(Clone, Copy)]
struct VersionChoice {
    /// The write that has this version.
    source: Option<usize>,
    /// The call with the newest place before the read.
    follows: Option<usize>,
    /// The call that shows the version which the key had in that place.
    current: Option<usize>,
}

struct VersionOrder<'r, 'h> {
    record: &'r RegisterRecord<'h>,
    inferred: &'r Versions<'r, 'h>,
    sources: Sources,
    /// The versions of each key.
    keys: Vec<BTreeMap<i64, KnownVersion>>,
    /// For each call its own version, or that of the value it read.
    of: Vec<Option<i64>>,
    /// The writes of each value of a key.
    writers: FxHashMap<(usize, Datum), Vec<usize>>,
    /// The reads whose version was chosen among several.
    choices: FxHashMap<usize, VersionChoice>,
    /// The first call that cannot be placed.
    gap: Option<usize>,
}

impl<'r, 'h> VersionOrder<'r, 'h> {
    /// Collects the versions of all keys.
    fn collect(
        record: &'r RegisterRecord<'h>,
        inferred: &'r Versions<'r, 'h>,
        sources: Sources,
    ) -> Result<Self, Witness> {
        let version_of = |at| inferred.of(at, sources);
        let mut versions = VersionOrder {
            record,
            inferred,
            sources,
            keys: record.keys.iter().map(|_| BTreeMap::new()).collect(),
            of: (0..record.calls.len()).map(|at| version_of(at).certain()).collect(),
            writers: FxHashMap::default(),
            choices: FxHashMap::default(),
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

        Ok(versions)
    }

    /// Returns the first call that has no place, if the others do not contradict each other.
    fn place_all(mut self, mode: OrderMode) -> Result<Option<usize>, Witness> {
        self.find_lost_writes()?;
        self.find_sources();
        self.check_compared()?;
        self.forget_idle_deletions();
        self.place(mode)?;
        Ok(self.gap)
    }

    /// Notes the version that a write has made.
    fn add_write(&mut self, at: usize, value: Datum, version: i64) -> Result<(), Witness> {
        let record = self.record;
        let new = KnownVersion { value, shown: at, write: Some(at) };
        let known = self.keys[record.calls[at].key].entry(version).or_insert(new);
        let other = known.shown;

        if other == at {
            return Ok(());
        }

        // Of the writes that have emptied a key with one version, all but one are deletions that have found it absent.
        let empties = |call: usize| record.calls[call].is_deletion() || !self.inferred.lacks_values;
        if known.value == value && empties(at) && empties(other) {
            if record.calls[at].is_deletion() {
                return Ok(());
            }
            if record.calls[other].is_deletion() {
                *known = new;
                return Ok(());
            }
        }

        let one = record.describe(other);
        let two = record.describe(at);
        Err(record.witness(format!("two writes have the same version: {one}, and {two}"), [other, at]))
    }

    /// Assigns reads without a version to the only write of their value, whose version may be known only now, from
    /// another read. If a call that happened has no version afterwards, it is the gap.
    fn find_sources(&mut self) {
        for (at, call) in self.record.calls.iter().enumerate() {
            // These get their version when they are placed.
            if self.inferred.of(at, self.sources).closest_to(NOTHING).is_some() {
                continue;
            }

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

    /// Removes the versions of deletions that have found their key absent.
    fn forget_idle_deletions(&mut self) {
        for versions in &mut self.keys {
            let mut before = Some(self.record.initial);
            versions.retain(|_, version| {
                let is_deletion = self.record.calls[version.shown].is_deletion();
                let is_idle = is_deletion && before == Some(version.value);

                // In a history without values, a write leaves an unknown one.
                before = (is_deletion || !self.inferred.lacks_values).then_some(version.value);
                !is_idle
            });
        }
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
                    self.choose_version(at, before[at]);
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

    /// Gives a read that may have several versions the oldest that its key can have in this place or later.
    fn choose_version(&mut self, at: usize, NewestPlace { place, by }: NewestPlace) {
        if self.of[at].is_some() {
            return;
        }

        let current = self.keys[self.record.calls[at].key].range(..=place).next_back();
        let floor = current.map_or(NOTHING, |(version, _)| *version);
        let Some(Candidate { version, source }) = self.inferred.of(at, self.sources).closest_to(floor) else { return };

        // A write that began after the read had ended refutes nothing, but it is no proof that all is well either.
        let calls = &self.record.calls;
        if source.is_some_and(|source| calls[at].precedes(&calls[source])) {
            self.gap.get_or_insert(at);
        }

        let current = current.map(|(_, known)| known.shown);
        self.of[at] = Some(version);
        self.choices.insert(at, VersionChoice { source, follows: by.filter(|_| current.is_some()), current });
    }

    /// Checks that a call can come after all that comes before it.
    fn check(&mut self, at: usize, NewestPlace { place, by }: NewestPlace) -> Result<(), Witness> {
        let record = self.record;
        let call = &record.calls[at];
        let Some(version) = self.of[at] else { return Ok(()) };
        let Some(by) = by else { return Ok(()) };
        let versions = &self.keys[call.key];

        // A read's place has to be below the next version of its key.
        if call.access.produces().is_none() {
            let next = versions.range((Bound::Excluded(version), Bound::Unbounded)).next();
            let Some((_, newer)) = next.filter(|(next, _)| **next <= place) else { return Ok(()) };
            let more = match newer.shown == by {
                true => String::new(),
                false => format!("; the key had changed by then: {}", record.describe(newer.shown)),
            };
            return Err(self.out_of_order(at, by, newer.shown, &more));
        }

        // A write's own place has to be above all that comes before it.
        let made = versions.get(&version);
        let may_repeat = call.is_deletion() && call.version.is_some();
        if place > version || (place == version && !may_repeat) {
            return Err(self.out_of_order(at, by, made.map_or(at, |made| made.shown), ""));
        }

        if place == version && made.is_some_and(|made| made.write == Some(at)) {
            self.gap.get_or_insert(at);
        }
        Ok(())
    }

    /// Makes the counterexample for a call that cannot come after `by`, as the version of `shown` proves.
    fn out_of_order(&self, at: usize, by: usize, shown: usize, more: &str) -> Witness {
        let record = self.record;
        let mut calls = vec![at, shown];

        // An update that only a compare-and-set has seen is needed because of the value before it.
        let versions = &self.keys[record.calls[at].key];
        if let Some(version) = self.of[at].filter(|_| !record.calls[at].happened)
            && versions.get(&version).is_some_and(|known| known.write != Some(at))
        {
            calls.extend(versions.range(..version).next_back().map(|(_, before)| before.shown));
        }

        // A call may have its version from another one, or from a choice that earlier calls have forced.
        let mut earlier = Some(by);
        while let Some(cause) = earlier {
            let call = &record.calls[cause];
            let known = self.of[cause].and_then(|version| self.keys[call.key].get(&version));
            calls.push(cause);
            calls.extend(known.map(|known| known.shown).filter(|_| call.version != self.of[cause]));

            let choice = self.choices.get(&cause);
            calls.extend(choice.into_iter().flat_map(|choice| [choice.source, choice.current]).flatten());
            earlier = choice.and_then(|choice| choice.follows);
        }

        let reason = format!("{}, although {} before that began{more}", record.describe(at), record.describe(by));
        record.witness(reason, calls)
    }
}
