//! The versions of the calls that have reported none, as far as other calls show them.

use grudge_checkers_core::verdict::Witness;
use grudge_checkers_linearizability::model::Datum;
use rustc_hash::FxHashMap;

use super::key_versions::{KeyVersions, KnownVersion};
use crate::ladder::record::{RegisterAccess, RegisterRecord};
use crate::ladder::versions::{NOTHING, Sources, Versions};

/// The versions that are certain before any call is placed.
pub(super) struct Assignment {
    /// The versions of each key.
    pub(super) keys: Vec<KeyVersions>,
    /// For each call its own version, or that of the value it read.
    pub(super) of: Vec<Option<i64>>,
    /// The first call that cannot be placed.
    pub(super) gap: Option<usize>,
}

impl Assignment {
    /// Adds the versions that other calls show to those that were reported.
    ///
    /// # Errors
    /// The proof that a version stands for two writes or two values, that no write fits it, or that a compare-and-set
    /// did not find its value.
    pub(super) fn new(
        record: &RegisterRecord<'_>,
        inferred: &Versions<'_, '_>,
        sources: Sources,
    ) -> Result<Assignment, Witness> {
        let keys = KeyVersions::of_each_key(record, inferred)?;

        let mut writers: FxHashMap<(usize, Datum), Vec<usize>> = FxHashMap::default();
        for (at, call) in record.calls.iter().enumerate() {
            let Some(value) = call.access.produces() else { continue };
            writers.entry((call.key, value)).or_default().push(at);
        }

        let of = (0..record.calls.len()).map(|at| inferred.of(at, sources).certain()).collect();
        let mut assigner = Assigner { record, writers, assigned: Assignment { keys, of, gap: None } };
        assigner.find_lost_writes()?;
        assigner.find_sources(inferred, sources);
        assigner.check_compared()?;
        Ok(assigner.assigned)
    }
}

/// An [`Assignment`] in the making.
struct Assigner<'r, 'h> {
    record: &'r RegisterRecord<'h>,
    /// The writes of each value of a key.
    writers: FxHashMap<(usize, Datum), Vec<usize>>,
    assigned: Assignment,
}

impl Assigner<'_, '_> {
    /// Assigns versions that only reads show to writes of unknown outcome.
    fn find_lost_writes(&mut self) -> Result<(), Witness> {
        let record = self.record;
        for (key, versions) in self.assigned.keys.iter_mut().enumerate() {
            let mut taken: FxHashMap<usize, usize> = FxHashMap::default();
            for (version, seen) in versions.known.iter_mut().filter(|(_, seen)| seen.write.is_none()) {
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
                        self.assigned.of[*write] = Some(*version);
                    }
                    _ => {
                        self.assigned.gap.get_or_insert(seen.shown);
                    }
                }
            }
        }

        Ok(())
    }

    /// Assigns reads without a version to the only write of their value, whose version may be known only now, from
    /// another read. If a call that happened has no version afterwards, it is the gap.
    fn find_sources(&mut self, inferred: &Versions<'_, '_>, sources: Sources) {
        for (at, call) in self.record.calls.iter().enumerate() {
            // These get their version when they are placed.
            if inferred.of(at, sources).closest_to(NOTHING).is_some() {
                continue;
            }

            if let (RegisterAccess::Read(value), None) = (call.access, self.assigned.of[at]) {
                let is_nothing = value == self.record.initial;
                self.assigned.of[at] = match self.writers.get(&(call.key, value)).map_or(&[][..], Vec::as_slice) {
                    [write] if !is_nothing => self.assigned.of[*write],
                    _ => None,
                };
            }

            if call.happened && self.assigned.of[at].is_none() {
                self.assigned.gap.get_or_insert(at);
            }
        }
    }

    /// Checks that each compare-and-set replaced the value of the version before, or of an update in between that no
    /// other operation observed.
    fn check_compared(&mut self) -> Result<(), Witness> {
        let keys = std::mem::take(&mut self.assigned.keys);
        for (key, versions) in keys.iter().enumerate() {
            let mut before: Option<KnownVersion> = None;
            for (number, version) in &versions.known {
                let found = before.map_or(self.record.initial, |before| before.value);
                if let Some(write) = version.write.filter(|&write| !self.explains(key, *number, write, found)) {
                    return Err(self.not_found(write, *number, version.shown, before));
                }
                before = Some(*version);
            }
        }

        self.assigned.keys = keys;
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
            let hidden: Vec<usize> = writers.filter(|&writer| self.assigned.of[writer].is_none()).collect();
            match hidden[..] {
                [] => return false,
                [only] if !self.record.calls[only].happened => {
                    self.assigned.of[only] = Some(number);
                    next = only;
                }
                _ => {
                    self.assigned.gap.get_or_insert(update);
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
}
