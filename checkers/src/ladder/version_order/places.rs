//! Gives each call the lowest place that keeps the order, and checks that its version allows that place.

use std::ops::Bound;

use grudge_checkers_core::verdict::Witness;
use rustc_hash::FxHashMap;

use super::OrderMode;
use super::assignment::Assignment;
use crate::ladder::record::{CallEvent, RegisterRecord};
use crate::ladder::versions::{Candidate, NOTHING, Sources, Versions};

/// Returns the first call that has no place, if the others do not contradict each other.
pub(super) fn place_all(
    record: &RegisterRecord<'_>,
    inferred: &Versions<'_, '_>,
    sources: Sources,
    assigned: Assignment,
    mode: OrderMode,
) -> Result<Option<usize>, Witness> {
    let mut placer = Placer { record, inferred, sources, assigned, choices: FxHashMap::default() };
    placer.place(mode)?;
    Ok(placer.assigned.gap)
}

/// The newest place among some calls.
#[derive(Clone, Copy)]
struct NewestPlace {
    place: i64,
    /// The call that has this place; none if there was no call yet.
    by: Option<usize>,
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

struct Placer<'r, 'h> {
    record: &'r RegisterRecord<'h>,
    inferred: &'r Versions<'r, 'h>,
    sources: Sources,
    assigned: Assignment,
    /// The reads whose version was chosen among several.
    choices: FxHashMap<usize, VersionChoice>,
}

impl Placer<'_, '_> {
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
                    if let Some(own) = self.assigned.of[at].filter(|own| *own > newest.place) {
                        *newest = NewestPlace { place: own, by: Some(at) };
                    }
                }
            }
        }

        Ok(())
    }

    /// Gives a read that may have several versions the oldest that its key can have in this place or later.
    fn choose_version(&mut self, at: usize, NewestPlace { place, by }: NewestPlace) {
        if self.assigned.of[at].is_some() {
            return;
        }

        let current = self.assigned.keys[self.record.calls[at].key].known.range(..=place).next_back();
        let floor = current.map_or(NOTHING, |(version, _)| *version);
        let Some(Candidate { version, source }) = self.inferred.of(at, self.sources).closest_to(floor) else { return };

        // A write that began after the read had ended refutes nothing, but it is no proof that all is well either.
        let calls = &self.record.calls;
        if source.is_some_and(|source| calls[at].precedes(&calls[source])) {
            self.assigned.gap.get_or_insert(at);
        }

        let current = current.map(|(_, known)| known.shown);
        self.assigned.of[at] = Some(version);
        self.choices.insert(at, VersionChoice { source, follows: by.filter(|_| current.is_some()), current });
    }

    /// Checks that a call can come after all that comes before it.
    fn check(&mut self, at: usize, NewestPlace { place, by }: NewestPlace) -> Result<(), Witness> {
        let record = self.record;
        let call = &record.calls[at];
        let Some(version) = self.assigned.of[at] else { return Ok(()) };
        let Some(by) = by else { return Ok(()) };
        let versions = &self.assigned.keys[call.key].known;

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
            self.assigned.gap.get_or_insert(at);
        }
        Ok(())
    }

    /// Makes the counterexample for a call that cannot come after `by`, as the version of `shown` proves.
    fn out_of_order(&self, at: usize, by: usize, shown: usize, more: &str) -> Witness {
        let record = self.record;
        let mut calls = vec![at, shown];

        // An update that only a compare-and-set has seen is needed because of the value before it.
        let versions = &self.assigned.keys[record.calls[at].key].known;
        if let Some(version) = self.assigned.of[at].filter(|_| !record.calls[at].happened)
            && versions.get(&version).is_some_and(|known| known.write != Some(at))
        {
            calls.extend(versions.range(..version).next_back().map(|(_, before)| before.shown));
        }

        // A call may have its version from another one, or from a choice that earlier calls have forced.
        let mut earlier = Some(by);
        while let Some(cause) = earlier {
            let call = &record.calls[cause];
            let known = self.assigned.of[cause].and_then(|version| self.assigned.keys[call.key].known.get(&version));
            calls.push(cause);
            calls.extend(known.map(|known| known.shown).filter(|_| call.version != self.assigned.of[cause]));

            let choice = self.choices.get(&cause);
            calls.extend(choice.into_iter().flat_map(|choice| [choice.source, choice.current]).flatten());
            earlier = choice.and_then(|choice| choice.follows);
        }

        // Without its write, the version of a read of nothing would say nothing.
        let null_writes = Vec::from_iter(calls.iter().filter_map(|&call| self.inferred.null_write_seen_by(call)));
        calls.extend(null_writes.iter().map(|write| write.at));

        let reason = format!("{}, although {} before that began{more}", record.describe(at), record.describe(by));
        record.witness(reason, calls)
    }
}
